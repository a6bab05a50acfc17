package commands

import (
	"regexp"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/txscript/v2"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// TestPayoutCommandsDuringAHalt checks rules wallet-20 and replica-6 with two members down and a payout in flight.
func TestPayoutCommandsDuringAHalt(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	c := newCluster(t, 4, frostfedtest.WithBitcoin())
	all := terminalsOf(t, c)
	alice := all[0]
	c.Fund(100_000_000)
	for _, term := range all[:3] {
		term.run("payout create --id rent --amount 0.01btc --to "+firstPayee, cli.ExitOK)
	}
	c.AwaitBroadcast()
	c.Stop("member3")
	c.Stop("member4")
	must.Get(c.Regtest().Mine(6, []byte{txscript.OP_TRUE}))

	const confirmed = `in block \d+ \(6 confirmations\)`
	alice.until("payout show rent", confirmed)
	misleading := regexp.MustCompile("unconfirmed|bumped")
	for _, line := range []string{"payout show rent", "payout show rent --wait", "payout list"} {
		o := alice.run(line, cli.ExitOK, "confirmed by your Bitcoin node "+confirmed)
		if misleading.MatchString(o.stdout + o.stderr) {
			t.Errorf("%s calls the payout unconfirmed:\n%s%s", line, o.stdout, o.stderr)
		}
	}
	alice.run("payout cancel rent", cli.ExitError, "too late to cancel", confirmed)
	alice.run("payout bump rent --fee-rate 50", cli.ExitError, "too late to bump", confirmed)
	status := alice.run("status --timeout 1s", cli.ExitNotReady, "confirmed a transaction that the log hasn't recorded")
	if strings.Contains(status.stdout, "not in the log yet") {
		t.Errorf("the status lists a probe or a refused vote:\n%s", status.stdout)
	}

	for range 2 {
		alice.run("payout create --timeout 2s --id limbo --amount 0.02btc --to "+secondPayee, cli.ExitUnknown)
	}
	for line, code := range map[string]int{
		"status --timeout 1s": cli.ExitNotReady,
		"payout list":         cli.ExitOK,
		"proposal list":       cli.ExitOK,
		"payout show limbo":   cli.ExitNotReady,
	} {
		o := alice.run(line, code, "in the log yet", "(?i)a restart\\smay drop")
		if n := strings.Count(o.stdout+o.stderr, `as "limbo"`); n != 1 {
			t.Errorf("%s lists the submission %d times, want once:\n%s%s", line, n, o.stdout, o.stderr)
		}
	}
	alice.run("doctor", cli.ExitError, "^warning +submissions: 1 not in the log yet")

	c.Start("member3")
	alice.until("payout list", `(?s)limbo +proposal.*rent +confirmed +1`)
}

func TestOnlyAConclusiveConfirmationStopsACancellationOrBump(t *testing.T) {
	mined := func(state pb.NodeConfirmation_State, isConclusive bool) *pb.NodeConfirmation {
		return &pb.NodeConfirmation{State: state, Txid: "mined", ConfirmationCount: 1, Conclusive: isConclusive}
	}
	const (
		goesAhead = "goes ahead"
		warns     = "warns"
		refuses   = "refuses"
	)
	cases := []struct {
		node         *pb.NodeConfirmation
		cancel, bump string
	}{
		{&pb.NodeConfirmation{State: pb.NodeConfirmation_STATE_UNCONFIRMED}, goesAhead, goesAhead},
		{&pb.NodeConfirmation{State: pb.NodeConfirmation_STATE_CHECKING}, goesAhead, goesAhead},
		{&pb.NodeConfirmation{State: pb.NodeConfirmation_STATE_UNKNOWN}, goesAhead, goesAhead},
		{mined(pb.NodeConfirmation_STATE_CONFIRMED, false), warns, warns},
		{mined(pb.NodeConfirmation_STATE_CONFIRMED, true), refuses, refuses},
		{mined(pb.NodeConfirmation_STATE_REPLACED, true), goesAhead, refuses},
		{mined(pb.NodeConfirmation_STATE_CONFLICTED, true), goesAhead, refuses},
	}
	for _, c := range cases {
		part := &pb.Payout_Part{State: pb.Payout_STATE_PAYING, Payment: "payments/12", NodeConfirmation: c.node}
		attempts := []*pb.Payment_Attempt{{Txid: "newest", FeeSat: 100, Weight: 400}}
		member := responses{
			"Approve":    new(pb.Proposal),
			"GetPayment": &pb.Payment{Name: "payments/12", Attempts: attempts, NodeConfirmation: c.node},
			"GetPayout":  &pb.Payout{Name: "payouts/a", Parts: []*pb.Payout_Part{part}, NodeConfirmation: c.node},
		}

		for line, want := range map[string]string{
			"payout cancel a":                       c.cancel,
			"payout cancel --unknown a":             c.cancel,
			"payout cancel --payment 12":            c.cancel,
			"payout bump a --fee-rate 9":            c.bump,
			"payout bump --payment 12 --fee-rate 9": c.bump,
		} {
			o := member.execute(t, "", line)
			got := goesAhead
			switch {
			case o.code != cli.ExitOK && strings.Contains(o.stderr, "too late"):
				got = refuses
			case o.code != cli.ExitOK:
				got = "fails"
			case strings.Contains(o.stderr, "probably too late"):
				got = warns
			}
			if got != want {
				t.Errorf("with {%v}, %s %s, want that it %s:\n%s", c.node, line, got, want, o.stderr)
			}
		}
	}
}

func TestReorganizedCancellationIsNotCalledInForce(t *testing.T) {
	payout := &pb.Payout{
		Name:             "payouts/a",
		State:            pb.Payout_STATE_PAYING,
		Cancellation:     pb.Cancellation_CANCELLATION_SUCCEEDED,
		NodeConfirmation: &pb.NodeConfirmation{State: pb.NodeConfirmation_STATE_REORGANIZED, Description: "a reorg"},
	}
	member := responses{"Approve": new(pb.Proposal), "GetPayout": payout}

	o := member.execute(t, "", "payout cancel a")

	if want := "In doubt: a reorg."; !strings.Contains(o.stdout, want) {
		t.Errorf("got\n%s%s\nwant %q", o.stdout, o.stderr, want)
	}
}
