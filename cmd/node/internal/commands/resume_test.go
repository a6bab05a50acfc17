package commands

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/protobuf/proto"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/testutil/level"
)

const resumeQuestion = `Resume\? \[y/N\]`

func TestResumeAlwaysListsWhatItKnowsAndAsks(t *testing.T) {
	listing := func(state pb.Payout_State, parts ...*pb.Payout_Part) responses {
		payout := &pb.Payout{Name: "payouts/rent", State: state, RowCount: 1, Parts: parts}
		return responses{"ListPayouts": &pb.ListPayoutsResponse{Payouts: []*pb.Payout{payout}}}
	}
	unsigned := &pb.Payout_Part{RowCount: 1, State: pb.Payout_STATE_PAYING, Txid: "ab"}
	broadcast := proto.CloneOf(unsigned)
	broadcast.NodeAnswer = &pb.NodeAnswer{AcceptedTxid: "ab"}

	tests := map[string]struct {
		responses responses
		failing   string // a method
		want      string
	}{
		"no payouts":  {want: "doesn't know of any"},
		"queued":      {responses: listing(pb.Payout_STATE_QUEUED), want: "^rent +queued"},
		"unsigned":    {responses: listing(pb.Payout_STATE_PAYING, unsigned), want: "^rent +paying"},
		"broadcast":   {responses: listing(pb.Payout_STATE_PAYING, broadcast), want: "^rent +paying"},
		"confirmed":   {responses: listing(pb.Payout_STATE_CONFIRMED), want: "^rent +confirmed"},
		"out of date": {responses: responses{"GetStatus": &pb.Status{StaleWarning: "cut off"}}, want: "out of date"},
		"no list":     {failing: "ListPayouts", want: "couldn't list"},
		"no details": {
			responses: listing(pb.Payout_STATE_QUEUED), failing: "GetPayout", want: "(?s)^rent .*couldn't list",
		},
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
			for line, change := range commands {
				for _, answer := range answers {
					var resumed atomic.Bool
					url := test.responses.serve(t, func(method string, _ *http.Request) {
						if method == test.failing {
							panic(http.ErrAbortHandler)
						}
						if method == change {
							resumed.Store(true)
						}
					})
					got := execute(t, "", answer.stdin, strings.Fields(line+" --api "+url+" "+answer.flag)...)

					code := cli.ExitError
					if answer.isYes {
						code = cli.ExitOK
					}
					if answer.flag == "" {
						got.want(t, code, test.want, resumeQuestion)
					}
					if resumed.Load() != answer.isYes {
						t.Errorf("%s with %+v: resumed = %t, want %t", line, answer, resumed.Load(), answer.isYes)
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
	alice.exec("y\n", "admin resume").want(t, cli.ExitOK, "doesn't know of any")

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
	alice.run("admin resume", cli.ExitError, "^rent +paying", "not confirmed") // It may still need a fee bump.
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
func TestResumeSaysIfThePayoutsAreUnknown(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	c := newCluster(t, 2, frostfedtest.WithBitcoin())
	terminalsOf(t, c)[0].invite(c, "erin")
	erin := terminal{t, c.Config("erin").Dir}
	erin.run("admin pause", cli.ExitOK)

	erin.run("admin resume", cli.ExitError, "couldn't list", "not confirmed")
	erin.exec("y\n", "admin resume").want(t, cli.ExitOK, "has been lifted")
}
