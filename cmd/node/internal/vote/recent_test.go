package vote

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/api/v1/frostfedv1connect"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// A requestLister serves ListSigningRequests, and counts the pages.
type requestLister struct {
	frostfedv1connect.MemberServiceClient
	requests  []*pb.SigningRequest // oldest first
	approvals []*pb.SigningApproval
	pages     int
}

// newRequestLister returns a member whose nth request has an ID that starts with n, as 12 digits.
func newRequestLister(count int, open ...int) *requestLister {
	l := new(requestLister)
	for i := range count {
		r := &pb.SigningRequest{Name: nthRequest(i), State: pb.SigningRequest_STATE_SIGNED}
		if slices.Contains(open, i) {
			r.State = pb.SigningRequest_STATE_OPEN
		}
		l.requests = append(l.requests, r)
	}
	return l
}

func (l *requestLister) client() cli.MemberClient { return &client.Client{MemberServiceClient: l} }

func nthRequest(n int) string { return fmt.Sprintf("signingRequests/%012d%052d", n, 0) }

func (l *requestLister) ListSigningRequests(
	_ context.Context, query *pb.ListSigningRequestsRequest,
) (*pb.ListSigningRequestsResponse, error) {
	l.pages++
	matches := slices.DeleteFunc(slices.Clone(l.requests), func(r *pb.SigningRequest) bool {
		if prefix, ok := strings.CutPrefix(query.Filter, `name = "`); ok {
			return !strings.HasPrefix(r.Name, strings.TrimSuffix(prefix, `*"`))
		}
		return query.Filter != "" && query.Filter != "state = "+r.State.String()
	})
	if query.NewestFirst {
		slices.Reverse(matches)
	}

	start := must.Get(strconv.Atoi(cmp.Or(query.PageToken, "0")))
	end := min(start+int(query.PageSize), len(matches))
	page := &pb.ListSigningRequestsResponse{SigningRequests: matches[start:end]}
	if end < len(matches) {
		page.NextPageToken = strconv.Itoa(end)
	}
	if query.ShowApprovals && start == 0 {
		page.Approvals = l.approvals
	}
	return page, nil
}

func TestShortListHasEveryOpenRequest(t *testing.T) {
	for _, count := range []int{0, 3, cli.PageSize, cli.PageSize + 1, 4 * cli.PageSize} {
		open := []int{1, count - 1}
		var want []string
		for i := range count {
			if i >= count-cli.PageSize || slices.Contains(open, i) {
				want = append(want, nthRequest(i))
			}
		}

		res := must.Get(RecentRequests(t.Context(), newRequestLister(count, open...).client()))

		if got := xslices.Map(res.SigningRequests, (*pb.SigningRequest).GetName); !slices.Equal(got, want) {
			t.Errorf("of %d requests, got %d; want the %d open and newest ones in order", count, len(got), len(want))
		}
		if got, want := res.NextPageToken != "", count > cli.PageSize; got != want {
			t.Errorf("with %d requests, cut short = %t, want %t", count, got, want)
		}
	}
}

func TestShortIDIsFoundWithoutReadingEverything(t *testing.T) {
	const count = 4 * cli.PageSize
	tests := map[string]struct {
		prefix                 string
		wantMatches, wantPages int
	}{
		"newest":               {prefix: "000000001999", wantMatches: 1, wantPages: 1},
		"old but open":         {prefix: "000000000001", wantMatches: 1, wantPages: 1},
		"only approved":        {prefix: "000000007777", wantMatches: 1, wantPages: 1},
		"on the second page":   {prefix: "000000001200", wantMatches: 1, wantPages: 1},
		"oldest":               {prefix: "000000000000", wantMatches: 1, wantPages: 1},
		"lookalike of an open": {prefix: "000000001998", wantMatches: 2, wantPages: 1},
		"many matches":         {prefix: "000000001", wantMatches: 1001, wantPages: 3},
		"unknown":              {prefix: "ffffffffffff", wantPages: 1},
	}
	for name, test := range tests {
		l := newRequestLister(count, 1, 2)
		l.requests[2].Name = fmt.Sprintf("signingRequests/000000001998%052d", 1)
		l.approvals = []*pb.SigningApproval{{SigningRequest: nthRequest(7777)}, {SigningRequest: nthRequest(1999)}}

		found := must.Get(matchSigning(t.Context(), l.client(), test.prefix))

		if len(found) != test.wantMatches || l.pages != test.wantPages {
			t.Errorf("%s: %d matches in %d pages, want %d in %d",
				name, len(found), l.pages, test.wantMatches, test.wantPages)
		}
	}
}
