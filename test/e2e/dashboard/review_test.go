package dashboard

import (
	"strings"
	"testing"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/testutil/browser"
)

func TestReviewOfANewKeyShowsItsOptionsAndItsRival(t *testing.T) {
	p := newPage(t)
	majority := &pb.Proposal_CreateKey{KeyId: "ssh", Suite: pb.Suite_SUITE_ED25519, Majority: true}
	protected := &pb.Proposal_CreateKey{KeyId: "ssh", Suite: pb.Suite_SUITE_ED25519, DoubleSignProtection: true}
	p.propose("carol", &pb.Proposal{Change: &pb.Proposal_CreateKey_{CreateKey: protected}})
	p.propose("bob", &pb.Proposal{Change: &pb.Proposal_CreateKey_{CreateKey: majority}})

	p.logIn("alice", pb.AccessLevel_ACCESS_LEVEL_ADMIN)
	p.AwaitText("Threshold a quorum, currently 3 of 4 Double-sign protection yes", "carol asked for a different suite")
	p.Click("Review and approve") // the last proposal

	dialog := browser.Eval[string](p.Browser, `document.querySelector('dialog').innerText`)
	for _, want := range []string{"a simple majority, currently 3 of 4", "carol asked for a different suite"} {
		if !strings.Contains(dialog, want) {
			t.Errorf("the dialog shows %q, want it to contain %q", dialog, want)
		}
	}
	p.CheckLayout("new-key-review")
}

// The list only has the rows that differ for the first few rivals.
func TestReviewOfALateRivalShowsTheRowsThatDiffer(t *testing.T) {
	p := newPage(t, frostfedtest.WithBitcoin())
	for i := range int64(6) {
		order := &pb.PayoutOrder{Payees: []*pb.Payee{{Address: address(t, 1), AmountSat: 1000 + i}}}
		payout := &pb.Proposal_CreatePayout{PayoutId: "rent", Order: order}
		request := &pb.CreateProposalRequest{Proposal: &pb.Proposal{
			Change: &pb.Proposal_CreatePayout_{CreatePayout: payout},
		}}
		_, err := p.cluster.Server("bob").Client().CreateProposal(t.Context(), request) // approving would withdraw one
		p.check("propose", err)
	}

	p.logIn("alice", pb.AccessLevel_ACCESS_LEVEL_ADMIN)
	p.AwaitText("6 proposals waiting for you.")
	p.Click("Review and approve") // the last proposal
	p.awaitDialog("Approve: Pay", "Differs from")

	dialog := browser.Eval[string](p.Browser, `document.querySelector('dialog').innerText`)
	for _, want := range []string{"0.00001005", "0.00001004"} {
		if !strings.Contains(dialog, want) {
			t.Errorf("the dialog shows %q, want it to contain %q", dialog, want)
		}
	}
}
