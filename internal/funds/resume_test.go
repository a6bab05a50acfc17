package funds

import (
	"context"
	"errors"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// queueRent approves a payout that the treasury can't afford yet, and returns the change that cancels it.
func (b *bank) queueRent() member.Change {
	b.payByAll(b.list("rent", 100_000))
	return member.Change{Module: treasury.Name, Body: must.Get(treasury.CancelProposal("rent"))}
}

// spendUnrecognized pauses every member, and returns the change that resumes.
func (b *bank) spendUnrecognized() member.Change {
	utxo := b.fund(500_000)
	var spend *wire.MsgTx
	b.change(func(m *market.Market) {
		spend = m.Spend([]wire.OutPoint{utxo}, market.Output(market.Script("thief"), 499_000))
		_, err := m.MineBlock(market.Template{Txs: []*wire.MsgTx{spend}})
		must.Do(b.t, err)
	})
	return member.Change{Module: wallet.Name, Body: wallet.ResumeProposal(spend.TxHash())}
}

func TestMemberStaysPausedWhileItsCancellationIsOpen(t *testing.T) {
	cancellations := map[string]func(*bank) member.Change{
		"payout": (*bank).queueRent,
		"unknown ID": func(*bank) member.Change {
			return member.Change{Module: treasury.Name, Body: must.Get(treasury.CancelIDProposal("rent"))}
		},
		"sweep": func(b *bank) member.Change {
			b.fund(1_000_000)
			b.each(b.founders, func(ctx context.Context, n *testNode) error { return n.Members().Rotate(ctx, 1) })
			b.pass()
			return member.Change{Module: wallet.Name, Body: wallet.CancelProposal(1)}
		},
	}
	endings := map[string]func(*bank, member.Change){
		"approved": func(b *bank, cancel member.Change) { b.approveAt(b.nodes[1:2], cancel) },
		"taken back": func(b *bank, _ member.Change) {
			must.Do(b.t, b.nodes[3].Proposals().Reject(b.context(), b.openProposals()[0].ID))
		},
	}

	for kind, prepare := range cancellations {
		for ending, end := range endings {
			t.Run(kind+"/"+ending, func(t *testing.T) {
				inBank(t, nil, nil, func(t *testing.T, b *bank) {
					voter, bystander := b.nodes[3], b.nodes[0]
					cancel := prepare(b)
					b.each(b.founders, func(ctx context.Context, n *testNode) error { return n.Pause(ctx, "audit") })
					b.approveAt(b.founders[2:], cancel)
					voter.stopLoop()
					b.start(3)

					if err := voter.Resume(b.context()); !errors.Is(err, member.ErrCanceling) {
						t.Errorf("Resume = %v, want ErrCanceling", err)
					}
					if err := bystander.Resume(b.context()); err != nil {
						t.Errorf("Resume without a vote to cancel = %v, want nil", err)
					}

					b.settle()
					end(b, cancel)
					b.settle()
					if err := voter.Resume(b.context()); err != nil {
						t.Errorf("Resume afterward = %v, want nil", err)
					}
				})
			})
		}
	}
}

func TestMemberStaysPausedWhileItsCancellationIsOnItsWayToTheLog(t *testing.T) {
	inBank(t, nil, nil, func(t *testing.T, b *bank) {
		alice := b.nodes[0]
		cancel := b.queueRent()
		must.Do(t, alice.Pause(b.context(), "audit"))
		alice.Set(func() { alice.IsMute = true })
		_, err := alice.Proposals().Approve(b.context(), member.Approval{Change: cancel})
		if _, isUnknown := errors.AsType[*member.UnknownOutcomeError](err); !isUnknown {
			t.Fatalf("Approve = %v, want an unknown outcome", err)
		}

		if err := alice.Resume(b.context()); !errors.Is(err, member.ErrCanceling) {
			t.Errorf("Resume = %v, want ErrCanceling", err)
		}
	})
}

func TestCancellationThatIsTooLateDoesNotBlockResuming(t *testing.T) {
	inBank(t, nil, nil, func(t *testing.T, b *bank) {
		alice := b.nodes[0]
		b.approveAt(b.nodes[:1], b.queueRent())
		must.Do(t, alice.Pause(b.context(), "audit"))
		b.fund(1_000_000)
		b.mine(1)
		b.wantPayout("rent", treasury.Confirmed, 100_000)

		if err := alice.Resume(b.context()); err != nil {
			t.Errorf("Resume = %v, want nil", err)
		}
	})
}

// Dave is faulty. He votes to resume, but not to cancel the payout that the unrecognized transaction paid.
func TestFaultyMemberCannotPassAResumeAheadOfACancellation(t *testing.T) {
	inBank(t, nil, nil, func(t *testing.T, b *bank) {
		alice, dave := b.nodes[0], b.nodes[3]
		resume := b.spendUnrecognized()
		cancel := member.Change{Module: treasury.Name, Body: must.Get(treasury.CancelIDProposal("rent"))}
		b.approveAt(b.nodes[:2], cancel)
		id := must.Get(dave.Proposals().Approve(b.context(), member.Approval{Change: resume}))
		b.settle()

		approvals := map[string]member.Approval{"content": {Change: resume}, "number": {Proposal: id}}
		for by, approval := range approvals {
			if _, err := alice.Proposals().Approve(b.context(), approval); !errors.Is(err, member.ErrCanceling) {
				t.Errorf("Approve by %s = %v, want ErrCanceling", by, err)
			}
		}
		if _, err := alice.Preview(b.context(), resume); !errors.Is(err, member.ErrCanceling) {
			t.Errorf("Preview = %v, want ErrCanceling", err)
		}

		b.approveAt(b.nodes[2:3], cancel)
		b.settle()
		b.approveAt(b.nodes[:2], resume)
		b.settle()
		if status, err := alice.Wallet().ChainStatus(b.context()); err != nil || status.Held != nil {
			t.Errorf("ChainStatus after both votes = %+v, %v; want nothing held", status, err)
		}
	})
}

// An approval by number is queued as a yes vote, unlike an approval by content.
func TestMemberStaysPausedWhileItsCancellationByNumberIsOnItsWayToTheLog(t *testing.T) {
	inBank(t, nil, nil, func(t *testing.T, b *bank) {
		alice, dave := b.nodes[0], b.nodes[3]
		cancel := b.queueRent()
		id := b.open(dave, cancel.Module, cancel.Body)
		must.Do(t, alice.Pause(b.context(), "audit"))
		b.settle()

		alice.Set(func() { alice.IsMute = true })
		_, err := alice.Proposals().Approve(b.context(), member.Approval{Proposal: id})
		if _, isUnknown := errors.AsType[*member.UnknownOutcomeError](err); !isUnknown {
			t.Fatalf("Approve = %v, want an unknown outcome", err)
		}

		if err := alice.Resume(b.context()); !errors.Is(err, member.ErrCanceling) {
			t.Errorf("Resume = %v, want ErrCanceling", err)
		}
	})
}

func TestCancellationTakesBackAnEarlierVoteToResume(t *testing.T) {
	inBank(t, nil, nil, func(t *testing.T, b *bank) {
		honest, faulty := b.nodes[:2], b.nodes[3:4]
		resume := b.spendUnrecognized()
		cancel := member.Change{Module: treasury.Name, Body: must.Get(treasury.CancelIDProposal("rent"))}
		b.approveAt(honest, resume)
		b.settle()

		b.approveAt(honest, cancel)
		b.approveAt(faulty, resume)
		b.settle()

		b.wantWait(b.nodes[0], wallet.WaitUnrecognizedSpend)
	})
}

// Taking back the vote to resume must not keep the cancellation from being submitted.
func TestCancellationDuringAnOutageReplacesAVoteToResume(t *testing.T) {
	inBank(t, nil, nil, func(t *testing.T, b *bank) {
		alice, bob, dave := b.nodes[0], b.nodes[1], b.nodes[3]
		resume := b.spendUnrecognized()
		cancel := member.Change{Module: treasury.Name, Body: must.Get(treasury.CancelIDProposal("rent"))}
		b.approveAt([]*testNode{alice, bob}, resume)
		must.Do(t, alice.Pause(b.context(), "audit"))
		alice.Set(func() { alice.IsMute = true })

		_, err := alice.Proposals().Approve(b.context(), member.Approval{Change: cancel})
		if _, isUnknown := errors.AsType[*member.UnknownOutcomeError](err); !isUnknown {
			t.Fatalf("Approve = %v, want an unknown outcome", err)
		}
		if err := alice.Resume(b.context()); !errors.Is(err, member.ErrCanceling) {
			t.Errorf("Resume = %v, want ErrCanceling", err)
		}

		alice.Set(func() { alice.IsMute = false })
		b.pass()
		b.approveAt([]*testNode{dave}, resume)
		b.settle()
		b.wantWait(bob, wallet.WaitUnrecognizedSpend)
	})
}

func TestRepeatingADecidedCancellationKeepsTheVoteToResume(t *testing.T) {
	inBank(t, nil, nil, func(t *testing.T, b *bank) {
		resume := b.spendUnrecognized()
		cancel := member.Change{Module: treasury.Name, Body: must.Get(treasury.CancelIDProposal("rent"))}
		b.approveAt(b.founders, cancel)
		b.settle()
		b.approveAt(b.nodes[:2], resume)

		b.approveAt(b.nodes[:2], cancel)
		b.approveAt(b.nodes[2:3], resume)
		b.settle()

		if status, err := b.nodes[0].Wallet().ChainStatus(b.context()); err != nil || status.Held != nil {
			t.Errorf("ChainStatus = %+v, %v; want nothing held", status, err)
		}
	})
}
