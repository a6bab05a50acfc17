package signer

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

func TestListFindsEveryRequestWithAnIDPrefix(t *testing.T) {
	c := newCluster(t, 2, 2)
	n := c.nodes[0]
	setValidators(hang, c.nodes...)
	var ids []string
	for i := range 40 { // Some first digits must repeat.
		id := n.propose(hashRequest(fmt.Sprint(i)))
		if i%4 != 0 {
			n.cancel(id)
		}
		ids = append(ids, id.String())
	}
	prefixes := []string{"x", ids[1] + "0"}
	for _, id := range ids {
		prefixes = append(prefixes, id[:1], id[:12], id)
	}

	for _, newestFirst := range []bool{false, true} {
		for _, prefix := range prefixes {
			var got []string
			query := Query{IDPrefix: prefix, NewestFirst: newestFirst, PageSize: 1}
			for more := true; more; more = query.Cursor != 0 {
				page, next, err := n.reactor.List(n, query)
				must.Do(t, err)
				got = append(got, xslices.Map(page, func(s Status) string { return s.ID.String() })...)
				query.Cursor = next
			}

			want := slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return !strings.HasPrefix(id, prefix) })
			if !slices.Equal(got, want) {
				t.Errorf("query %+v = %v, want %v", query, got, want)
			}
		}
		slices.Reverse(ids)
	}
}
