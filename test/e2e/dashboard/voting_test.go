package dashboard

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/testutil/browser"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/rpctest"
)

// This file has the steps of TestOperatorReceivesAndPays in which something changes around a vote. Each one starts and
// ends without open proposals.

const acknowledge = "I’ve read this"

// proposal returns Alice's view of a proposal.
func (p page) proposal(name string) *pb.Proposal {
	p.t.Helper()
	got, err := p.cluster.Server("alice").Client().GetProposal(p.t.Context(), &pb.GetProposalRequest{Name: name})
	p.check("get "+name, err)
	return got
}

// catchUp returns once Alice has applied every entry that another member has.
func (p page) catchUp() {
	p.t.Helper()
	request := &pb.CheckHealthRequest{Timeout: durationpb.New(time.Minute)}
	hasCommitted := func(health *pb.CheckHealthResponse) bool { return health.Latency != nil }
	rpctest.Until(p.t, p.cluster.Server("alice").Client().CheckHealth, request, hasCommitted)
}

// reject has members vote against a proposal as soon as it reaches them.
func (p page) reject(name string, members ...string) {
	p.t.Helper()
	for _, member := range members {
		kit.Eventually(p.t, member+" rejects "+name, func(ctx context.Context) error {
			_, err := p.cluster.Server(member).Client().RejectProposal(ctx, &pb.RejectProposalRequest{Name: name})
			return err
		})
	}
}

func (p page) withdraw(name, author string) {
	p.t.Helper()
	_, err := p.cluster.Server(author).Client().WithdrawProposal(p.t.Context(), &pb.WithdrawProposalRequest{Name: name})
	p.check("withdraw "+name, err)
}

// clearProposals rejects every open proposal.
func (p page) clearProposals() {
	p.t.Helper()
	for _, open := range p.openProposals() {
		for _, member := range []string{"carol", "dave"} {
			if p.proposal(open.Name).State == pb.Proposal_STATE_OPEN {
				p.reject(open.Name, member)
				p.catchUp()
			}
		}
	}
	p.await(`!document.querySelector('#inbox .card')`)
}

// wantNoApproval checks that Alice's operator hasn't approved any open proposal.
func (p page) wantNoApproval() {
	p.t.Helper()
	for _, open := range p.openProposals() {
		if open.OperatorApproved {
			p.t.Errorf("Alice approved %s, want no approval", open.Name)
		}
	}
}

// oneRow returns a list that pays the i-th address.
func (p page) oneRow(payoutID string, i byte) string {
	return fmt.Sprintf("id,%s\naddress,sats\n%s,70000", payoutID, address(p.t, i))
}

// proposeFile proposes a list through the form, and returns the newest proposal.
func (p page) proposeFile(content string, texts ...string) string {
	p.t.Helper()
	p.checkFile(content)
	p.awaitDialog(append(texts, "Propose and approve")...)
	p.Click("Propose and approve")
	p.awaitDialog("is open and needs")
	open := p.openProposals()
	return open[len(open)-1].Name
}

func aCorrectedListTakesBackTheFirst(p page) {
	wrong := p.proposeFile(p.oneRow("rent", 8))

	// The corrected file has the same name as the wrong one.
	p.Click("Pay a list")
	p.chooseFile(p.oneRow("rent", 8))
	p.chooseFile(p.oneRow("rent", 9))

	// The next button gets the second half of a double click, or an impatient second click.
	p.run(`const observer = new MutationObserver(() => {
			const button = [...document.querySelectorAll('dialog button')].at(-1);
			if (!button?.innerText.includes('Propose and approve')) return;
			observer.disconnect();
			for (const detail of [2, 1]) button.dispatchEvent(new MouseEvent('click', {bubbles: true, detail}));
		});
		observer.observe(document.querySelector('dialog'), {childList: true, subtree: true})`)
	p.Click("Check the list")
	p.awaitDialog("This takes back your approval of proposal " + strings.TrimPrefix(wrong, "proposals/"))
	p.wantDialogButtons("Back", "Close", "Propose and approve")
	p.CheckLayout("form-correction")

	// A single click works once the view has settled.
	p.await(`(b => b?.dispatchEvent(new MouseEvent('click', {bubbles: true, detail: 1})) ?? true)(
		document.querySelector('dialog button.main')) && !document.querySelector('dialog button.main')`)
	p.awaitDialog("is open and needs")
	p.confirm("Close")

	if got := p.proposal(wrong).State; got != pb.Proposal_STATE_WITHDRAWN {
		p.t.Errorf("the wrong list is in %v, want it withdrawn", got)
	}
	open := p.openProposals()
	if len(open) != 1 || open[0].GetCreatePayout().Order.Payees[0].Address != address(p.t, 9) {
		p.t.Errorf("the open proposals are %v, want only the corrected list", open)
	}
	p.clearProposals()
}

func aCorrectionRejectsWhatItCannotWithdraw(p page) {
	wrong := p.proposeFile(p.oneRow("rent", 8))
	p.AwaitText("Withdraw…")
	p.approve(wrong, "bob")
	p.catchUp()
	p.await(`!document.querySelector('#inbox').innerText.includes('Withdraw…')`)

	right := p.proposeFile(p.oneRow("rent", 9), "This takes back your approval")
	p.awaitDialog("is still open, and could be paid instead")
	p.confirm("Close")
	p.approve(wrong, "carol")
	p.catchUp()

	if got := p.proposal(wrong); got.State != pb.Proposal_STATE_OPEN || got.OwnVote != pb.Vote_VOTE_NO {
		p.t.Fatalf("the wrong list is in %v with Alice's %v, want it open and rejected", got.State, got.OwnVote)
	}
	title := `Pay "rent": 0.00070000 BTC to 1 address (proposal `
	p.AwaitText(strings.Replace(wrong, "proposals/", title, 1), strings.Replace(right, "proposals/", title, 1))
	p.AwaitText("which this node voted against", "which you approved")

	// Approving a rival from its card takes back the earlier vote too.
	third := p.propose("dave", payout(p.t, "rent", 70_000))
	p.clickOnCard(third, "Review and approve")
	p.awaitDialog("This takes back your approval")
	p.confirm("Approve")
	if got := p.proposal(right).State; got != pb.Proposal_STATE_WITHDRAWN {
		p.t.Errorf("Alice's own list is in %v, want it withdrawn", got)
	}
	p.clearProposals()
}

func aDialogFollowsItsProposal(p page) {
	name := p.propose("bob", payout(p.t, "audit", 81_000))
	p.clickOnCard(name, "Reject")
	p.awaitDialog(address(p.t, 0), "0.00081000 BTC to 1 address")
	p.confirm("Close")
	p.clickOnCard(name, "Review and approve")
	p.awaitDialog("1 of 3 approvals")

	p.propose("carol", payout(p.t, "audit", 82_000))
	p.awaitDialog("carol proposed a different list", "Differs from proposal", "0.00082000")
	p.reject(name, "carol")
	p.awaitDialog("1 of 3 approvals: bob. carol voted no.")
	p.await(`document.querySelector('dialog [role=alert]')?.innerText.includes('carol voted no')`)
	p.wantDialogButtons("Close", acknowledge)
	p.CheckLayout("approve-changed")
	p.Click(acknowledge)
	p.wantDialogButtons("Close", "Approve")

	p.withdraw(name, "bob")
	p.awaitDialog("has ended as “withdrawn”", address(p.t, 0))
	p.wantDialogButtons("Close")
	p.confirm("Close")
	p.wantNoApproval()
	p.clearProposals()
}

// The page only polls for votes, so a rejection can be missing from the screen when the operator clicks.
func approvingChecksForChangesFirst(p page) {
	name := p.propose("bob", payout(p.t, "audit", 83_000))
	p.clickOnCard(name, "Review and approve")
	p.run(`const real = fetch, held = new Promise(resolve => window.release = resolve);
		window.fetch = (url, options) => held.then(() => real(url, options))`)
	p.reject(name, "dave")
	p.catchUp()

	p.Click("Approve")
	p.run(`window.release()`)

	p.awaitDialog("dave voted no", acknowledge)
	p.wantNoApproval()
	p.Click(acknowledge)
	p.confirm("Approve")
	if !p.proposal(name).OperatorApproved {
		p.t.Errorf("Alice hasn't approved %s after acknowledging the rejection", name)
	}
	p.clearProposals()
}

func theFormDoesNotReopenAList(p page) {
	name := p.propose("bob", payout(p.t, "audit", 84_000))
	p.catchUp()
	p.checkFile(list(p.t, "audit", 84_000))
	p.awaitDialog("contains exactly the same list")

	// The withdrawal arrives after the dialog's last check.
	p.replaceAnswers("Approve", `new Promise(resolve => window.releaseApproval = resolve).then(send)`)
	p.Click("Approve")
	p.await(`window.releaseApproval`)
	p.withdraw(name, "bob")
	p.catchUp()
	p.run(`window.releaseApproval()`)

	p.awaitDialog(nothingChanged, "has ended as “withdrawn”")
	p.wantDialogButtons("Back", "Close")
	if open := p.openProposals(); len(open) != 0 {
		p.t.Fatalf("the form reopened the list: %v", open)
	}

	name = p.propose("bob", payout(p.t, "audit", 84_000))
	p.reject(name, "alice")
	p.checkFile(list(p.t, "audit", 84_000))
	p.awaitDialog("This node has voted against this list", "Approve anyway")
	p.wantDialogButtons("Back", "Close")
	p.confirm("Close")
	p.clearProposals()
}

func anApprovalDuringAPauseIsShown(p page) {
	p.Click("Pause signing")
	p.confirm("Pause")
	name := p.propose("bob", payout(p.t, "audit", 85_000))
	p.clickOnCard(name, "Review and approve")
	p.awaitDialog("can then vote without asking you again")
	p.confirm("Approve")

	p.AwaitText("You approved, vote on hold", "To take it back, reject the proposal")
	p.WantNoText("Review and approve")
	p.CheckLayout("approval-held")
	p.Click("Resume signing")
	p.awaitDialog("Your earlier approvals can then become votes", `Pay "audit"`)
	p.confirm("Resume")
	p.AwaitText("2 of 3 approvals")
	p.clearProposals()
}

func aCosignerComparesAListWithTheirFile(p page) {
	name := p.propose("bob", payout(p.t, "wages", 31_000, 32_000, 33_000))
	compare := func(amounts ...int64) {
		p.clickOnCard(name, "Compare with my list")
		p.chooseFile(strings.TrimPrefix(list(p.t, "wages", amounts...), "id,wages\n")) // The card fills in the ID.
		p.Click("Check the list")
	}

	// A comparison doesn't leave its ID in the form for new payouts.
	p.clickOnCard(name, "Compare with my list")
	p.Press(browser.Escape)
	p.await(`!document.querySelector('dialog').open`)
	p.Click("Pay a list")
	p.await(`![...document.querySelectorAll('dialog[open] input')].some(field => field.value === 'wages')`)
	p.confirm("Close")

	compare(31_000, 42_000, 33_000)
	p.awaitDialog("by bob 1 row differs", "0.00042000", "0.00032000")
	p.CheckLayout("compare")
	p.confirm("Close")
	p.CheckLayout("compare-card")

	compare(31_000, 32_000, 33_000)
	p.awaitDialog("contains exactly the same list")
	p.wantDialogButtons("Back", "Close", "Approve")
	p.confirm("Close")
	p.clearProposals()
}

func theFormShowsEveryRowInOrder(p page) {
	var want []string
	for i := range byte(20) {
		want = append(want, address(p.t, i))
	}

	p.checkFile(list(p.t, "payroll", slices.Repeat([]int64{10_000}, len(want))...))
	p.awaitDialog("0.00200000 BTC to 20 addresses")

	got := browser.Eval[[]string](p.Browser, `[...document.querySelectorAll('dialog tbody th')].map(c => c.innerText)`)
	if !slices.Equal(got, want) {
		p.t.Errorf("the rows are %q, want %q", got, want)
	}
	if browser.Eval[bool](p.Browser, `(e => e.scrollHeight > e.clientHeight)(document.querySelector('dialog .rows'))`) {
		p.t.Error("the table hides some of its rows")
	}
	p.CheckLayout("form-long")

	p.checkPayment("everything", address(p.t, 0), "rest")
	p.awaitDialog("Amount all remaining funds to 1 address")
	p.WantNoText("0 addresses")
	p.confirm("Close")
}
