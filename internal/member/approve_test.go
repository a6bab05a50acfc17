package member

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/modules/approval"
	"github.com/frostfed/frostfed/modules/treasury"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
	"github.com/frostfed/frostfed/protocols/replica"
	"github.com/frostfed/frostfed/test/sim/market"
)

var rotation = Change{Module: membership.Name, Body: membership.RotateProposal(1)}

func (n *testNode) approveNumber(ctx context.Context, id module.ProposalID) error {
	_, err := n.Approve(ctx, Approval{Proposal: id})
	return err
}

// approveAt has nodes approve a change at the same moment. None of them waits for the decision.
func (f *federation) approveAt(nodes []*testNode, c Change) {
	f.t.Helper()
	f.each(nodes, func(ctx context.Context, n *testNode) error {
		_, err := n.Approve(ctx, Approval{Change: c})
		return err
	})
}

func (b *bank) rent() Change {
	body, err := treasury.PayoutProposal(b.list("rent", 100_000), nil)
	b.must(err)
	return Change{Module: treasury.Name, Body: body}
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

// The pauses delay the votes, so only the approvals are in the log when the callers go and a member restarts.
func TestApprovalsOutlastAWithdrawalAndARestart(t *testing.T) {
	inBank(t, nil, nil, func(t *testing.T, b *bank) {
		faulty, early := b.nodes[0], b.founders[2:]
		b.each(early, func(ctx context.Context, n *testNode) error { return n.Pause(ctx, "audit") })
		id := b.open(faulty, treasury.Name, b.rent().Body)
		b.settle()
		b.must(early[0].approveNumber(b.context(), id))
		b.approveAt(early[1:], b.rent())
		if err := faulty.Withdraw(b.context(), id); !errors.Is(err, replica.ErrBacked) {
			t.Fatalf("Withdraw = %v, want %v", err, replica.ErrBacked)
		}
		b.nodes[3].stopLoop()
		b.start(3, nil)
		b.each(early, func(ctx context.Context, n *testNode) error { return n.Resume(ctx) })
		b.must(<-b.startPay(b.nodes[1], b.list("rent", 100_000)))
	})
}

func TestRotateRestartsARunningChange(t *testing.T) {
	inFederation(t, func(t *testing.T, f *federation) {
		f.nodes[3].stopLoop() // so that the change cannot finish
		for range 2 {
			f.each(f.nodes[:3], func(ctx context.Context, n *testNode) error { return n.Rotate(ctx, 1) })
		}
		all, err := f.nodes[0].allProposals(f.context())
		if err != nil || len(all) != 2 || all[1].Outcome != replica.Approved || all[1].Failure != "" {
			t.Errorf("proposals = %+v, %v; want two approved rotations", all, err)
		}
	})
}

// A caller that is told of a failed payout may pay it in another way.
func TestApprovalByNumberSucceedsIfADuplicateIsPaid(t *testing.T) {
	inBank(t, nil, nil, func(t *testing.T, b *bank) {
		ctx, faulty, bait := b.context(), b.nodes[0], b.rent()
		bait.Deadline = time.Now().Add(time.Hour).UnixMilli()
		p, err := faulty.OpenOnce(ctx, Opening{RequestID: "bait", Change: bait})
		b.must(err)
		b.settle()
		result := make(chan error, 1)
		go func() {
			_, err := b.nodes[3].Approve(ctx, Approval{Proposal: p.ID, Wait: true})
			result <- err
		}()
		b.settle()
		b.approveAt(b.nodes[:3], b.rent())
		b.settle()
		b.wantPayout("rent", treasury.Queued, 0)
		if err := errors.Join(<-result, b.nodes[3].approveNumber(ctx, p.ID)); err != nil {
			t.Errorf("Approve and its repetition = %v, want success", err)
		}
	})
}

func TestRepeatedApprovalReportsNoFailureWhileItsVoteCounts(t *testing.T) {
	inBank(t, nil, nil, func(t *testing.T, b *bank) {
		n, rent := b.nodes[0], b.rent()
		rent.Deadline = time.Now().Add(30 * time.Second).UnixMilli()
		b.approveAt(b.nodes[:2], rent)
		repeat := func(reason error) {
			_, err := n.Approve(b.context(), Approval{Change: rent})
			if !errors.Is(err, reason) || !errors.As(err, new(*UnknownOutcomeError)) {
				t.Errorf("Approve = %v, want an unknown outcome with the reason %q", err, reason)
			}
		}
		b.must(n.Policy().SetLimits(b.context(), Limits{Payee: 1000}))
		repeat(approval.ErrPayeeLimit)
		b.must(n.Policy().SetLimits(b.context(), Limits{}))

		for _, other := range b.founders[1:] { // n cannot tell whether they have gone on without it
			other.stopLoop()
		}
		b.pass()
		repeat(replica.ErrExpired)
	})
}

// The skipped entries may have decided the change, and an application's module may accept it a second time.
func TestApprovalIsNotSentAgainAfterASnapshot(t *testing.T) {
	inFederation(t, func(t *testing.T, f *federation) {
		a := &approving{Approval: Approval{Change: rotation}, m: f.nodes[0].Member, ticket: 99}
		err := a.m.do(f.context(), func(t turn) error {
			t.events = []module.Event{replica.Confirmed{Ticket: a.ticket, Err: replica.ErrResultUnknown}}
			_, err := a.step(t)
			return err
		})
		if !errors.As(err, new(*UnknownOutcomeError)) || a.ticket != 99 {
			t.Errorf("step = %v with ticket %d, want an unknown outcome and no new ticket", err, a.ticket)
		}
	})
}

func TestRefusedApprovalDoesNotBlockAWithdrawal(t *testing.T) {
	inBank(t, nil, nil, func(t *testing.T, b *bank) {
		author, strict := b.nodes[0], b.nodes[1]
		b.must(strict.Policy().SetLimits(b.context(), Limits{Payee: 1000}))
		id := b.open(author, treasury.Name, b.rent().Body)
		b.settle()
		if err := strict.approveNumber(b.context(), id); !errors.Is(err, ErrObjection) {
			t.Fatalf("Approve = %v, want %v", err, ErrObjection)
		}
		b.must(author.Withdraw(b.context(), id))
	})
}

// A grants is an application's module whose proposals each spend 100,000 sat.
type grants struct {
	approval.Module
	policy *approval.Reactor
}

func (grants) Name() string                                         { return "grants" }
func (grants) Check(module.View, module.Motion) error               { return nil }
func (grants) Desired(module.Local) (statements, findings [][]byte) { return nil, nil }

func (grants) spendOf(module.Motion) (approval.Spend, bool) {
	return approval.Spend{Payees: []bitcoin.Payee{{Script: market.Script("payee"), Amount: 100_000}}}, true
}

func (g grants) Tick(local module.Local) protocols.Time {
	g.policy.CountVotes(local, g.spendOf)
	return protocols.Never
}

func (g grants) Review(local module.Local, p module.Motion) error {
	spend, _ := g.spendOf(p)
	return g.policy.ReviewSpend(local, p, spend)
}

// Overriding a limit needs a higher right than approving.
func TestApprovalOverridesNoLimitOnASpendOfTheApplication(t *testing.T) {
	inBank(t, []membership.ModuleSpec{{Name: "grants", Version: 1}}, func(cfg *loopConfig) {
		if cfg.Name == "node3" {
			cfg.Core.Bitcoin.Limits.Payee = 1000
		}
		cfg.Core.Bitcoin.Modules = func(b *core.Bitcoin) []module.Instance {
			g := grants{policy: b.Approval}
			return []module.Instance{{Module: g, Reactor: g, Blank: func() module.Module { return grants{} }}}
		}
	}, func(t *testing.T, b *bank) {
		grant := Change{Module: "grants", Body: []byte("grant")}
		id := b.open(b.nodes[0], grant.Module, grant.Body)
		for _, a := range []Approval{{Proposal: id}, {Change: grant}} {
			b.settle()
			if _, err := b.nodes[3].Approve(b.context(), a); !errors.Is(err, ErrObjection) {
				t.Errorf("Approve(%+v) = %v, want %v", a, err, ErrObjection)
			}
			b.nodes[3].stopLoop() // the next process knows of the refusal only from the log
			b.start(3, nil)
		}
	})
}
