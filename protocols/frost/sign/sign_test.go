package sign

import (
	"fmt"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/crypto/rfc9591"
)

func TestSignatures(t *testing.T) {
	tests := []struct{ t, n, items int }{
		{1, 1, 1},
		{1, 3, 1},
		{2, 3, 1},
		{3, 4, 2},
		{4, 5, 20},
		{5, 7, 1},
		{1, 1, 130},
		{2, 2, 64},
		{2, 3, 65},
	}

	for _, row := range tests {
		t.Run(fmt.Sprintf("%d-of-%d/%d", row.t, row.n, row.items), func(t *testing.T) {
			w := newWorld(t, 1, row.t, row.n, nil)
			id := reqID(1)
			w.approveAll(id, w.items(row.items))
			w.Run(60_000)
			w.mustSign(id)
			w.mustNotBlame()

			batches := (row.items + maxBatch - 1) / maxBatch
			for i, nd := range w.nodes {
				// Batches go to the members in turn.
				want := (batches + row.n - 1 - slices.Index(w.ranked(id), i)) / row.n
				if nd.sessions[id] != want {
					t.Errorf("member %d started %d sessions, want %d", i, nd.sessions[id], want)
				}
				if len(nd.M.requests)+len(nd.M.open) != 0 {
					t.Errorf("member %d still holds the request", i)
				}
			}
		})
	}
}

// Members that approve at different times all get a signature, in every suite.
func TestSuites(t *testing.T) {
	for _, suite := range rfc9591.Suites() {
		t.Run(suite.String(), func(t *testing.T) {
			w := newKeyWorld(t, 1, dealSuite(t, suite, 3, 4), nil)
			for k := range byte(3) {
				w.approveAll(reqID(k), w.items(1+int(k)))
				w.Run(100)
			}
			w.Run(60_000)
			for k := range byte(3) {
				w.mustSign(reqID(k))
			}
			w.mustNotBlame()
		})
	}
}
