package commands

import (
	"regexp"
	"strings"
	"testing"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
)

func TestUnknownCommandsGetSuggestions(t *testing.T) {
	tests := map[string]string{
		"pause":            "did you mean 'frostfed admin pause'",
		"pause --reason x": "did you mean 'frostfed admin pause'",
		"help resume":      "did you mean 'frostfed admin resume'",
		"admin revoke":     "did you mean 'frostfed admin token revoke'",
		"balance":          "did you mean 'frostfed wallet balance' or 'frostfed verify balance'",
		"send":             "did you mean 'frostfed payout create'",
		"wallet send":      "did you mean 'frostfed payout create'",
		"send --to x":      "did you mean 'frostfed payout create'",
		"payout send x 1":  "did you mean 'frostfed payout create'",
		"payout approve x": "did you mean 'frostfed proposal approve'",
		"payout reject x":  "did you mean 'frostfed proposal reject'",
		"payout withdraw":  "did you mean 'frostfed proposal withdraw'",
		"member approve":   "did you mean 'frostfed proposal approve'",
		"stauts":           "did you mean 'frostfed status'",
		"enumerate":        "run 'frostfed --help'", // hidden commands aren't suggested
	}
	for line, want := range tests {
		terminal{t, ""}.run(line, cli.ExitUsage, "hint: "+want)
	}
}

func TestWaitTakesItsValueAfterAnEqualsSign(t *testing.T) {
	// The payout was sent but never confirms, so waiting for a confirmation times out.
	part := &pb.Payout_Part{State: pb.Payout_STATE_PAYING, RowCount: 1}
	r := responses{"GetPayout": &pb.Payout{State: pb.Payout_STATE_PAYING, RowCount: 1, Parts: []*pb.Payout_Part{part}}}

	tests := map[string]int{
		"a --wait":                        cli.ExitOK,
		"--wait a":                        cli.ExitOK,
		"a --wait=sent":                   cli.ExitOK,
		"confirmed --wait":                cli.ExitOK, // a payout with this ID
		"a --wait confirmed":              cli.ExitUsage,
		"--wait confirmed a":              cli.ExitUsage,
		"a --wait=confirmed --timeout 1s": cli.ExitUnknown,
		"a --wait=mined":                  cli.ExitUsage,
	}
	for args, code := range tests {
		t.Run(args, func(t *testing.T) {
			t.Parallel()
			r.execute(t, "", "payout show "+args).want(t, code)
		})
	}
}

func TestPayoutIDListsItsProposalsWithoutVoting(t *testing.T) {
	propose := func(number, payoutID string) *pb.Proposal {
		change := &pb.Proposal_CreatePayout_{CreatePayout: &pb.Proposal_CreatePayout{PayoutId: payoutID}}
		return &pb.Proposal{Name: "proposals/" + number, State: pb.Proposal_STATE_OPEN, Change: change}
	}
	open := []*pb.Proposal{
		propose("1", "rent"), propose("2", "invoice-2027-001"), {Name: "proposals/3"}, propose("4", "rent"),
		propose("5", "202701020001"),
	}
	member := responses{"ListProposals": &pb.ListProposalsResponse{Proposals: open}}

	tests := map[string]string{
		"approve rent --yes":                  "(?s)^1 .*^4 .*instead: 1 or 4;",
		"approve payouts/rent":                "instead: 1 or 4;",
		"approve invoice-2027-001 --yes":      "instead: 2;",
		"approve invoice-2027-001 --override": "instead: 2;",
		"approve 202701020001 --yes":          "instead: 5;", // looks like a signing request ID
		"approve wages":                       "not a proposal number",
		"reject rent":                         "instead: 1 or 4;",
		"reject wages":                        "'frostfed payout cancel ID'", // it may have been approved already
		"withdraw rent":                       "instead: 1 or 4;",
		"show invoice-2027-001":               "instead: 2;",
	}
	for line, want := range tests {
		o, sent := member.record(t, "yes\n", "proposal "+line)

		o.want(t, cli.ExitUsage, want)
		if strings.Contains(sent, "proposals/") || strings.Contains(sent, "signingRequests/") {
			t.Errorf("proposal %s sent %q, want only a query for the list", line, sent)
		}
	}
}

func TestApprovedPayoutIDIsExplainedWithoutVoting(t *testing.T) {
	states := map[pb.Payout_State]string{pb.Payout_STATE_QUEUED: "queued", pb.Payout_STATE_CANCELED: "canceled"}
	for state, text := range states {
		member := responses{"WaitPayout": &pb.Payout{Name: "payouts/week-52", State: state}}
		for _, verb := range []string{"approve", "reject", "withdraw", "show"} {
			o, sent := member.record(t, "yes\n", "proposal "+verb+" week-52")

			o.want(t, cli.ExitUsage, `already approved \(state: `+text, "'frostfed payout show ID'")
			if strings.Contains(sent, "proposals/") {
				t.Errorf("proposal %s sent %q, want only queries", verb, sent)
			}
		}
	}
}

// Any member can choose a payout ID, including one that's also a proposal number or a signing request ID.
func TestApproveRefusesAnAmbiguousArgument(t *testing.T) {
	signingID := strings.Repeat("ab", 32)
	propose := func(number, payoutID string) *pb.Proposal {
		change := &pb.Proposal_CreatePayout_{CreatePayout: &pb.Proposal_CreatePayout{PayoutId: payoutID}}
		return &pb.Proposal{Name: "proposals/" + number, State: pb.Proposal_STATE_OPEN, Change: change}
	}
	open := []*pb.Proposal{
		propose("8", "7"), propose("9", "9"), propose("10", signingID), propose("11", "proposals/7"),
		propose("12", "signingRequests/"+signingID),
	}
	rotation := &pb.Proposal{
		Name:   "proposals/7",
		State:  pb.Proposal_STATE_OPEN,
		Change: &pb.Proposal_RotateShares_{RotateShares: new(pb.Proposal_RotateShares)},
	}
	member := responses{
		"ListProposals": &pb.ListProposalsResponse{Proposals: open},
		"GetProposal":   rotation,
		"Approve":       rotation,
	}

	refused := map[string]string{
		"7":                             "hint: if you meant proposal 7, pass proposals/7; .*instead: 8;",
		"7 --yes":                       "pass proposals/7;",
		signingID + " --yes":            "hint: if you meant the signing request, pass signingRequests/abab",
		signingID + " --yes --override": "instead: 10;",
	}
	for args, want := range refused {
		o, sent := member.record(t, "yes\n", "proposal approve "+args)

		o.want(t, cli.ExitUsage, want)
		if strings.Contains(sent, "proposals/") || strings.Contains(sent, "signingRequests/") {
			t.Errorf("proposal approve %s sent %q, want only a query for the list", args, sent)
		}
	}

	// No payout ID can get in the way of a resource name, a proposal's own number, or a rejection.
	for _, line := range []string{"approve proposals/7 --yes", "approve 9 --yes",
		"approve signingRequests/" + signingID + " --yes --override"} {
		member.execute(t, "", "proposal "+line).want(t, cli.ExitOK)
	}
	member["RejectProposal"] = rotation
	member.execute(t, "", "proposal reject 7").want(t, cli.ExitOK)

	// Without the list, the command can't tell whether 7 is ambiguous.
	malformed := new(pb.ListProposalsResponse)
	malformed.ProtoReflect().SetUnknown([]byte{0xff})
	member["ListProposals"] = malformed
	if _, sent := member.record(t, "", "proposal approve 7 --yes"); strings.Contains(sent, "proposals/") {
		t.Errorf("proposal approve 7 sent %q although the list failed, want only the query for it", sent)
	}
	member.execute(t, "", "proposal reject rent").want(t, cli.ExitUsage, "not a proposal number")
}

func TestPayoutIDInAHintIsNeverAFlag(t *testing.T) {
	const id = "-h"
	want := regexp.MustCompile("'frostfed payout (show|bump) payouts/" + id + "[ ']")
	rejected := &pb.Payout_Part{
		State:      pb.Payout_STATE_PAYING,
		Txid:       "1",
		NodeAnswer: &pb.NodeAnswer{Txid: "1", Refusal: "no"},
	}
	const create = "create --wait --to " + regtestRefund + " --amount 1btc --id=" + id
	tests := []struct {
		line   string
		payout *pb.Payout
	}{
		{"bump --fee-rate 9 payouts/" + id, &pb.Payout{State: pb.Payout_STATE_PAID}},
		{"cancel payouts/" + id, &pb.Payout{Cancellation: pb.Cancellation_CANCELLATION_PARTIAL}},
		{create, &pb.Payout{Outcome: pb.Payout_OUTCOME_NEEDS_REVIEW}},
		{create, &pb.Payout{Outcome: pb.Payout_OUTCOME_CANCELED}},
		{create, &pb.Payout{State: pb.Payout_STATE_PAYING, Parts: []*pb.Payout_Part{rejected}}},
	}
	for _, test := range tests {
		test.payout.Name = "payouts/" + id
		member := responses{
			"GetPayout": test.payout,
			"GetStatus": &pb.Status{Network: "regtest"},
			"Approve":   &pb.Proposal{State: pb.Proposal_STATE_APPROVED},
		}

		if got := member.execute(t, "", "payout "+test.line).stderr; !want.MatchString(got) {
			t.Errorf("payout %s printed %q, want a match for %q", test.line, got, want)
		}
	}
}
