package funds

import (
	"context"
	"errors"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/policy"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/module"
)

func (n *testNode) approveNumber(ctx context.Context, id module.ProposalID) error {
	_, err := n.Proposals().Approve(ctx, member.Approval{Proposal: id})
	return err
}

// approveAt has nodes approve a change at the same moment. It doesn't wait for the decision.
func (f *federation) approveAt(nodes []*testNode, c member.Change) {
	f.t.Helper()
	f.each(nodes, func(ctx context.Context, n *testNode) error {
		_, err := n.Proposals().Approve(ctx, member.Approval{Change: c})
		return err
	})
}

func (b *bank) rent() member.Change {
	body, err := treasury.PayoutProposal(b.list("rent", 100_000), nil, false)
	must.Do(b.t, err)
	return member.Change{Module: treasury.Name, Body: body}
}

func TestApprovalsThatOverlapAddUp(t *testing.T) {
	inBank(t, nil, nil, func(t *testing.T, b *bank) {
		b.approveAt(b.nodes[:3], b.rent())
		b.settle()
		b.wantPayout("rent", treasury.Queued, 0)
		b.approveAt(b.founders, b.rent()) // three repetitions and a late approval
		if all, err := b.nodes[0].allProposals(b.context()); err != nil || len(all) != 1 {
			t.Errorf("proposals = %+v, %v; want one", all, err)
		}
	})
}

// The pauses delay the votes, so only the approvals are in the log when the callers give up and a member restarts.
func TestApprovalsOutlastAWithdrawalAndARestart(t *testing.T) {
	inBank(t, nil, nil, func(t *testing.T, b *bank) {
		faulty := b.nodes[0]
		early := b.founders[2:]
		b.each(early, func(ctx context.Context, n *testNode) error { return n.Pause(ctx, "audit") })
		id := b.open(faulty, treasury.Name, b.rent().Body)
		b.settle()
		must.Do(t, early[0].approveNumber(b.context(), id))
		b.approveAt(early[1:], b.rent())

		if err := faulty.Proposals().Withdraw(b.context(), id); !errors.Is(err, replica.ErrCosponsored) {
			t.Fatalf("Withdraw = %v, want %v", err, replica.ErrCosponsored)
		}

		b.nodes[3].stopLoop()
		b.start(3)
		b.each(early, func(ctx context.Context, n *testNode) error { return n.Resume(ctx) })
		must.Do(t, <-b.startPay(b.nodes[1], b.list("rent", 100_000)))
	})
}

// A caller who is told that a payout failed may pay it some other way.
func TestApprovalByNumberSucceedsIfADuplicateIsPaid(t *testing.T) {
	inBank(t, nil, nil, func(t *testing.T, b *bank) {
		ctx := b.context()
		faulty := b.nodes[0]
		bait := b.rent()
		_, err := faulty.Proposals().OpenOnce(ctx, member.Opening{RequestID: "original", Change: bait})
		must.Do(t, err)
		p, err := faulty.Proposals().OpenOnce(ctx, member.Opening{RequestID: "bait", Change: bait})
		must.Do(t, err)
		b.settle()

		result := make(chan error, 1)
		go func() {
			_, err := b.nodes[3].Proposals().Approve(ctx, member.Approval{Proposal: p.ID, Wait: true})
			result <- err
		}()
		b.settle()
		b.approveAt(b.nodes[:3], b.rent())
		b.settle()

		b.wantPayout("rent", treasury.Queued, 0)
		if err := errors.Join(<-result, b.nodes[3].approveNumber(ctx, p.ID)); err != nil {
			t.Errorf("Approve (called twice) = %v, want success", err)
		}
	})
}

func TestRepeatedApprovalReportsNoFailureWhileItsVoteCounts(t *testing.T) {
	shortLived := func(cfg *nodeConfig) { cfg.Core.Tuning.ProposalLifetime = 30_000 }
	inBank(t, nil, shortLived, func(t *testing.T, b *bank) {
		n := b.nodes[0]
		rent := b.rent()
		b.approveAt(b.nodes[:2], rent)
		repeat := func(reason error) {
			_, err := n.Proposals().Approve(b.context(), member.Approval{Change: rent})
			if !errors.Is(err, reason) || !errors.As(err, new(*member.UnknownOutcomeError)) {
				t.Errorf("Approve = %v, want an unknown outcome with the reason %q", err, reason)
			}
		}

		must.Do(t, n.Policy().SetLimits(b.context(), Limits{Payee: 1000}))
		repeat(policy.ErrPayeeLimit)
		must.Do(t, n.Policy().SetLimits(b.context(), Limits{}))

		for _, other := range b.founders[1:] { // n can't tell whether they've continued without it
			other.stopLoop()
		}
		b.pass()
		repeat(replica.ErrExpired)
	})
}

func TestRefusedApprovalDoesNotBlockAWithdrawal(t *testing.T) {
	inBank(t, nil, nil, func(t *testing.T, b *bank) {
		author, strict := b.nodes[0], b.nodes[1]
		must.Do(t, strict.Policy().SetLimits(b.context(), Limits{Payee: 1000}))
		id := b.open(author, treasury.Name, b.rent().Body)
		b.settle()
		if err := strict.approveNumber(b.context(), id); !errors.Is(err, member.ErrObjection) {
			t.Fatalf("Approve = %v, want %v", err, member.ErrObjection)
		}
		must.Do(t, author.Proposals().Withdraw(b.context(), id))
	})
}

// TestNewLimitsStillRefuseTheRest checks rule policy-1: only policy.allow permits a payout of the remaining balance.
func TestNewLimitsStillRefuseTheRest(t *testing.T) {
	inBank(t, nil, func(cfg *nodeConfig) { cfg.wiring.Limits.NoRest = true }, func(t *testing.T, b *bank) {
		n := b.nodes[0]
		list := must.Get(bitcoin.NewPayoutListWithRest(bitcoin.Regtest, "all", nil, market.Script("payee")))
		change := member.Change{Module: treasury.Name, Body: must.Get(treasury.PayoutProposal(list, nil, false))}

		must.Do(t, n.Policy().SetLimits(b.context(), Limits{}))

		_, err := n.Proposals().Approve(b.context(), member.Approval{Change: change})
		if !errors.Is(err, policy.ErrRest) {
			t.Errorf("Approve = %v, want %v", err, policy.ErrRest)
		}
	})
}
