package commands

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"sync/atomic"
	"testing"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
)

func TestTheAmountOfAPayoutIncludesItsRest(t *testing.T) {
	order := &pb.PayoutOrder{RestAddress: "address"}
	payouts := map[string]*pb.Payout{
		"0.00000000 BTC":              {}, // an ID that was canceled before any list was approved
		"the rest":                    {RowCount: 1},
		"0.00000005 BTC and the rest": {AmountSat: 5, QueuedSat: 5, Order: order},
		"0.00000070 BTC":              {Order: order, Parts: []*pb.Payout_Part{{AmountSat: 70}}},
		"0.00000075 BTC":              {AmountSat: 5, Parts: []*pb.Payout_Part{{AmountSat: 5}, {AmountSat: 70}}},
		"0.00000008 BTC":              {AmountSat: 8, QueuedSat: 3, Parts: []*pb.Payout_Part{{AmountSat: 5}}},
	}
	for want, p := range payouts {
		responses{"GetPayout": p}.execute(t, "", "payout show a").want(t, cli.ExitOK, "^amount +"+want+"$")
	}
}

func TestAPayoutIsPayingOnlyUntilItsCancellationConfirms(t *testing.T) {
	states := map[pb.Cancellation]string{
		pb.Cancellation_CANCELLATION_UNSPECIFIED: "paying",
		pb.Cancellation_CANCELLATION_PENDING:     "paying, being canceled",
		pb.Cancellation_CANCELLATION_SUCCEEDED:   "replaced, original ruled out",
		pb.Cancellation_CANCELLATION_FAILED:      "paying, canceled TOO LATE",
		pb.Cancellation_CANCELLATION_PARTIAL:     "paying, canceled in time for ONLY SOME ROWS",
	}
	for cancellation, want := range states {
		p := &pb.Payout{State: pb.Payout_STATE_PAYING, Cancellation: cancellation}
		responses{"GetPayout": p}.execute(t, "", "payout show a").want(t, cli.ExitOK, "^state +"+want)
	}
}

// Only the member can tell whether a payout that it doesn't have can still be paid.
func TestAPayoutIsOnlyNotFoundIfTheMemberSaysSo(t *testing.T) {
	for _, reason := range []pb.ErrorInfo_Reason{pb.ErrorInfo_REASON_NOT_FOUND, pb.ErrorInfo_REASON_NOT_READY} {
		for _, line := range []string{"show a", "show a --wait", "cancel a", "bump a --fee-rate 9"} {
			t.Run(reason.String()+"/"+line, func(t *testing.T) {
				server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
					if path.Base(req.URL.Path) == "GetPayout" {
						writeMemberError(w, req, reason)
						return
					}
					w.Header().Set("Content-Type", "application/proto")
				}))
				defer server.Close()

				o := execute(t, "", "", strings.Fields("payout "+line+" --json --api "+server.URL)...)

				if got := o.failure(t); string(got.Reason) != reason.String() {
					t.Errorf("got %+v, want %s", got, reason)
				}
			})
		}
	}
}

func TestPayoutCommandsExitWithTheMembersOutcome(t *testing.T) {
	codes := map[pb.Payout_Outcome]int{
		pb.Payout_OUTCOME_CANCELED:     cli.ExitPayoutCanceled,
		pb.Payout_OUTCOME_NEEDS_REVIEW: cli.ExitPayoutNeedsReview,
	}
	for outcome, code := range codes {
		p := &pb.Payout{
			Name:               "payouts/a",
			State:              pb.Payout_STATE_CANCELED,
			Cancellation:       pb.Cancellation_CANCELLATION_SUCCEEDED,
			Outcome:            outcome,
			OutcomeDescription: "the member's words",
		}
		r := responses{"GetPayout": p}

		r.execute(t, "", "payout show a").want(t, cli.ExitOK, "^outcome .*the member's words")
		r.execute(t, "", "payout show a --wait").want(t, code, "the member's words")
		if outcome == pb.Payout_OUTCOME_NEEDS_REVIEW {
			r.execute(t, "", "payout cancel a").want(t, cli.ExitOK, "needs review: the member's words")
			r.execute(t, "", "payout cancel a --wait").want(t, code, "the member's words")
		}
	}
}

// Listing proposals is slow when there are many, which is when operators most need to cancel. Even so, a payout that's
// approved during the listing must be found.
func TestProposalsAreOnlyListedForAnUnapprovedPayout(t *testing.T) {
	for _, wasApproved := range []bool{true, false} {
		for _, line := range []string{"show a", "cancel a"} {
			t.Run(fmt.Sprintf("%s/approved=%t", line, wasApproved), func(t *testing.T) {
				var hasListed atomic.Bool
				server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
					method := path.Base(req.URL.Path)
					if method == "ListProposals" {
						hasListed.Store(true)
					}
					if method == "GetPayout" && !wasApproved && !hasListed.Load() {
						writeMemberError(w, req, pb.ErrorInfo_REASON_NOT_READY)
						return
					}
					w.Header().Set("Content-Type", "application/proto")
				}))
				defer server.Close()

				execute(t, "", "", strings.Fields("payout "+line+" --api "+server.URL)...).want(t, cli.ExitOK)

				if hasListed.Load() == wasApproved {
					t.Errorf("listed the proposals: %t, want %t", hasListed.Load(), !wasApproved)
				}
			})
		}
	}
}
