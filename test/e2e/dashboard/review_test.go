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

func TestCorrectionUnderANewIDOffersToTakeBackTheFirst(t *testing.T) {
	p := newPage(t, frostfedtest.WithBitcoin())
	p.logIn("alice", pb.AccessLevel_ACCESS_LEVEL_ADMIN)
	p.AwaitText("No pending approvals.")
	const overlap, offer = "has 3 of this list's 3 addresses, 2 with the same amount", "take back my approval"
	wantVote := func(name string, want pb.Vote) {
		t.Helper()
		if got := p.proposal(name).OwnVote; got != want {
			t.Errorf("Alice's vote on %s is %v, want %v", name, got, want)
		}
	}
	first := p.proposeFile(list(t, "first", 1100, 1200, 1300))
	p.confirm("Close")

	// The form doesn't take anything back unless it's asked to.
	second := p.proposeFile(list(t, "second", 1100, 1200, 1301), overlap, offer)
	p.confirm("Close")
	wantVote(first, pb.Vote_VOTE_YES)

	p.checkFile(list(t, "third", 1100, 1200, 1302))
	p.awaitDialog(overlap, offer)
	p.run(`document.querySelector('dialog [type=checkbox]').click()`)
	p.CheckLayout("form-overlap")
	p.Click("Propose and approve")
	p.awaitDialog("is open and needs")
	p.confirm("Close")
	wantVote(first, pb.Vote_VOTE_NO)
	wantVote(second, pb.Vote_VOTE_YES)

	fourth := p.propose("bob", payout(t, "fourth", 1100, 1200, 1303))
	p.clickOnCard(fourth, "Review and approve")
	p.awaitDialog(overlap, offer)
	p.run(`document.querySelector('dialog [type=checkbox]').click()`)
	p.confirm("Approve")
	wantVote(second, pb.Vote_VOTE_NO)
	wantVote(fourth, pb.Vote_VOTE_YES)
	p.clearProposals()

	// If the replaced list is approved while the dialog is open, Alice doesn't vote for the new one.
	stale := p.proposeFile(list(t, "stale", 2100, 2200, 2300))
	p.confirm("Close")
	p.checkFile(list(t, "late", 2100, 2200, 2301))
	p.awaitDialog(offer)
	p.run(`document.querySelector('dialog [type=checkbox]').click()`)
	p.approve(stale, "bob", "carol")
	p.awaitDialog("The approved payout")
	p.Click(acknowledge)
	p.Click("Propose and approve")
	p.awaitDialog("was already approved")
	p.confirm("Close")
	p.wantNoApproval()
}
