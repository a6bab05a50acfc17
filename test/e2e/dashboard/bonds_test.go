package dashboard

import (
	"context"
	"testing"

	"github.com/frostfed/frostfed"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/testutil/browser"
)

// TestDashboardShowsDepositsAndReturns checks rules bonds-1 and bonds-13, with the address that the page shows.
func TestDashboardShowsDepositsAndReturns(t *testing.T) {
	terms := funds.DefaultBondTerms(1_000_000)
	p := newPage(t, frostfedtest.WithBonds(terms))
	cfg := p.cluster.Config("erin")
	card, err := frostfed.Init(cfg, "erin")
	p.check("init", err)
	p.cluster.Each(func(ctx context.Context, m *frostfed.Member) error { return m.Admit(ctx, 1, card) })
	invitation, err := p.cluster.Member("alice").Invite(t.Context())
	p.check("invite", err)
	p.check("join", frostfed.Join(cfg, invitation))
	p.cluster.Start("erin")
	p.logIn("erin", pb.AccessLevel_ACCESS_LEVEL_READ)
	p.AwaitText("Locked", "erin Missing", "0.01050000")

	shown := browser.Eval[string](p.Browser, `document.querySelector('.bonds .mono').textContent`)
	p.cluster.Send(shown, terms.Amount)
	p.cluster.Mine(1)
	p.AwaitText("erin Missing", "sat short", p.cluster.FundsConfig("erin").RefundAddress, "enough confirmations")
	p.CheckLayout("bonds")

	p.cluster.Send(shown, terms.Amount+terms.EntryFee)
	p.cluster.Mine(1)
	p.AwaitText("erin Deposited")
	p.WantNoText(shown)

	// Erin isn't a member yet, so she has no vote.
	closing := &pb.Proposal_CloseFederation{ReserveAddress: address(t, 0)}
	proposal := p.propose("bob", &pb.Proposal{Change: &pb.Proposal_CloseFederation_{CloseFederation: closing}})
	p.approve(proposal, "carol")
	p.AwaitText("2 of 3 approvals", "No one can be admitted afterward")
	p.WantNoText("deciding vote")

	p.logIn("alice", pb.AccessLevel_ACCESS_LEVEL_ADMIN)
	p.AwaitText("Yours is the deciding vote", "New address…")
	p.approve(proposal, "dave")
	p.AwaitText("Bonds Clos")
	p.WantNoText("New address…", "Reserve a new address")

	// Each refund is both a bond's last stage and a return, but it must only be listed once.
	p.cluster.AwaitBroadcast()
	p.cluster.Mine(1)
	p.AwaitText("bob Return Refund, to " + p.cluster.FundsConfig("bob").RefundAddress)
	p.await(`[...document.querySelectorAll('.bonds li b')].filter(name => name.innerText === 'bob').length === 1`)
	p.CheckLayout("refunds")
}
