package commands

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/testutil/level"
)

const resumeQuestion = `Resume\? \[y/N\]`

func TestResumeAsksAboutEveryPayoutThatItCouldRelease(t *testing.T) {
	paying := func(accepted string) *pb.Payout_Part {
		answer := &pb.NodeAnswer{AcceptedTxid: accepted}
		return &pb.Payout_Part{RowCount: 1, State: pb.Payout_STATE_PAYING, Txid: "newest", NodeAnswer: answer}
	}
	inState := func(state pb.Payout_State) *pb.Payout_Part { return &pb.Payout_Part{RowCount: 1, State: state} }
	mined := paying("")
	mined.NodeConfirmation = &pb.NodeConfirmation{State: pb.NodeConfirmation_STATE_CONFIRMED, Txid: "newest"}
	conflicted := paying("")
	conflicted.NodeConfirmation = &pb.NodeConfirmation{State: pb.NodeConfirmation_STATE_CONFLICTED, Txid: "another"}

	type parts = []*pb.Payout_Part
	tests := map[string]struct {
		rows         int32
		parts        parts
		cancellation pb.Cancellation
		wait         pb.Wait_Reason
		wantQuestion bool
	}{
		"queued":                    {rows: 1, wantQuestion: true},
		"unsigned":                  {rows: 1, parts: parts{paying("")}, wantQuestion: true},
		"an unsigned replacement":   {rows: 1, parts: parts{paying("older")}, wantQuestion: true},
		"the last row is queued":    {rows: 2, parts: parts{paying("newest")}, wantQuestion: true},
		"the last row is unsigned":  {rows: 2, parts: parts{paying("newest"), paying("")}, wantQuestion: true},
		"broadcast":                 {rows: 1, parts: parts{paying("newest")}},
		"confirmed":                 {rows: 1, parts: parts{inState(pb.Payout_STATE_CONFIRMED)}},
		"confirmed during a halt":   {rows: 1, parts: parts{mined}},
		"the last row was canceled": {rows: 2, parts: parts{paying("newest"), inState(pb.Payout_STATE_CANCELED)}},
		"broadcast, but lost an input": {
			rows: 1, parts: parts{paying("newest")}, wait: pb.Wait_REASON_REORGANIZED, wantQuestion: true,
		},
		"conflicted during a halt": {
			rows: 1, parts: parts{conflicted}, wait: pb.Wait_REASON_CONFLICT_UNRECORDED, wantQuestion: true,
		},
		"being canceled": {
			rows: 1, parts: parts{paying("")}, cancellation: pb.Cancellation_CANCELLATION_PENDING, wantQuestion: true,
		},
		"replaced": {rows: 1, parts: parts{paying("")}, cancellation: pb.Cancellation_CANCELLATION_SUCCEEDED},
	}
	commands := map[string]string{
		"admin resume": "Resume",
		"admin resume --after " + strings.Repeat("ab", 32): "Approve",
	}
	answers := []struct {
		flag, stdin string
		isYes       bool
	}{{stdin: ""}, {stdin: "n\n"}, {stdin: "y\n", isYes: true}, {flag: "--yes", isYes: true}}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			payout := &pb.Payout{Name: "payouts/rent", RowCount: test.rows, Parts: test.parts}
			payout.Cancellation = test.cancellation
			payout.Waits = []*pb.Wait{{Reason: test.wait}}
			r := responses{"ListPayouts": &pb.ListPayoutsResponse{Payouts: []*pb.Payout{payout}}}

			for line, change := range commands {
				for _, answer := range answers {
					var resumed atomic.Bool
					url := r.serve(t, func(method string, _ *http.Request) {
						if method == change {
							resumed.Store(true)
						}
					})
					got := execute(t, "", answer.stdin, strings.Fields(line+" --api "+url+" "+answer.flag)...)

					wantList := test.wantQuestion && answer.flag == ""
					if strings.Contains(got.stderr, "rent") != wantList {
						t.Errorf("%s with %+v printed %q, want a list = %t", line, answer, got.stderr, wantList)
					}
					if want := !test.wantQuestion || answer.isYes; resumed.Load() != want {
						t.Errorf("%s with %+v: resumed = %t, want %t", line, answer, resumed.Load(), want)
					}
				}
			}
		})
	}
}

func TestResumeOnlyReleasesAPayoutOnceConfirmed(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	c := newCluster(t, 2, frostfedtest.WithBitcoin())
	c.Fund(1_000_000)
	all := terminalsOf(t, c)
	alice, bob := all[0], all[1]
	alice.run("admin pause", cli.ExitOK)
	alice.run("admin resume", cli.ExitOK) // Nothing is waiting yet.

	// Alice pauses after voting, so the payout is approved but can't be signed.
	create := "payout create --id rent " + alice.list(100_000, 10_000)
	alice.run(create, cli.ExitOK)
	alice.run("admin pause", cli.ExitOK)
	bob.run(create, cli.ExitOK)
	alice.until("payout list", "^rent +paying")

	alice.exec("n\n", "admin resume").want(t, cli.ExitError, "^rent +paying +2 +0.00110000", resumeQuestion)
	alice.run("status", cli.ExitOK, "^paused +member1")

	alice.exec("y\n", "admin resume").want(t, cli.ExitOK, "has been lifted")
	alice.run("payout show rent --wait", cli.ExitOK, "has accepted it")
	alice.run("admin resume", cli.ExitOK) // It has been sent, so there's no question.
}

func TestResumeShowsThatAPayoutTakesTheRemainingBalance(t *testing.T) {
	listed := &pb.Payout{Name: "payouts/all", RowCount: 2, AmountSat: 10_000, QueuedSat: 10_000}
	r := responses{
		"ListPayouts": &pb.ListPayoutsResponse{Payouts: []*pb.Payout{listed}},
		"GetPayout":   &pb.Payout{Name: listed.Name, Order: &pb.PayoutOrder{RestAddress: "cold"}},
	}
	url := r.serve(t, func(string, *http.Request) {})

	got := execute(t, "", "n\n", "admin", "resume", "--api", url)

	got.want(t, cli.ExitError, "^all .* 0.00010000 and the rest", resumeQuestion)
}

// A node that hasn't verified the log can't list the payouts, which doesn't mean that there are none.
func TestResumeNeedsYesIfThePayoutsAreUnknown(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	c := newCluster(t, 2, frostfedtest.WithBitcoin())
	terminalsOf(t, c)[0].invite(c, "erin")
	erin := terminal{t, c.Config("erin").Dir}
	erin.run("admin pause", cli.ExitOK)

	erin.run("admin resume", cli.ExitError, "pass --yes")
	erin.run("admin resume --yes", cli.ExitOK, "has been lifted")
}
