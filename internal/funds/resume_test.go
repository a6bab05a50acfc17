package funds

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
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

func (b *bank) setMute(nodes []*testNode, isMute bool) {
	for _, n := range nodes {
		n.Set(func() { n.IsMute = isMute })
	}
}

// whileCutOff runs f while nodes are disconnected from every founder. If they were only muted, their links would later
// deliver every version of a command, and a leader might propose an early one.
func (b *bank) whileCutOff(nodes []*testNode, f func()) {
	announce := func(event func(protocols.NodeID) p2p.Event) {
		for _, n := range nodes {
			for _, peer := range b.founders {
				if peer != n {
					n.Incoming <- event(peer.Card.NodeID())
					peer.Incoming <- event(n.Card.NodeID())
				}
			}
		}
		synctest.Wait()
	}

	announce(func(id protocols.NodeID) p2p.Event { return p2p.PeerDown{ID: id} })
	f()
	announce(func(id protocols.NodeID) p2p.Event { return p2p.PeerUp{ID: id} })
}

// approveInVain gives an approval that can't reach the log, and leaves it queued.
func (b *bank) approveInVain(nodes []*testNode, a member.Approval) {
	b.t.Helper()
	for _, n := range nodes {
		ctx, cancel := context.WithTimeout(b.context(), time.Second)
		_, err := n.Proposals().Approve(ctx, a)
		cancel()
		if _, isUnknown := errors.AsType[*member.UnknownOutcomeError](err); !isUnknown {
			b.t.Fatalf("Approve = %v, want an unknown outcome", err)
		}
	}
}

// restartLast restarts the last founder, which is the only one that start reconnects to all the others.
func (b *bank) restartLast() {
	b.nodes[3].stopLoop()
	b.start(3)
	b.settle()
}

// TestCancellationTakesBackAQueuedVoteToResume checks rule wallet-11. Dave is faulty, and only votes to resume.
func TestCancellationTakesBackAQueuedVoteToResume(t *testing.T) {
	approvals := map[string]func(b *bank, resume member.Change) member.Approval{
		"new proposal": func(_ *bank, resume member.Change) member.Approval { return member.Approval{Change: resume} },
		"by content": func(b *bank, resume member.Change) member.Approval {
			b.approveAt(b.nodes[3:4], resume)
			return member.Approval{Change: resume}
		},
		"by number": func(b *bank, resume member.Change) member.Approval {
			b.approveAt(b.nodes[3:4], resume)
			b.settle()
			return member.Approval{Proposal: b.openProposals()[0].ID}
		},
	}
	for name, prepare := range approvals {
		t.Run(name, func(t *testing.T) {
			inBank(t, nil, nil, func(t *testing.T, b *bank) {
				honest, faulty := b.nodes[:2], b.nodes[3:4]
				resume := b.spendUnrecognized()
				cancel := member.Change{Module: treasury.Name, Body: must.Get(treasury.CancelIDProposal("rent"))}
				approval := prepare(b, resume)
				b.settle()

				b.whileCutOff(honest, func() {
					b.approveInVain(faulty, member.Approval{Change: resume})
					b.approveInVain(honest, approval)
					b.approveInVain(honest, member.Approval{Change: cancel})
				})
				b.pass()
				b.wantWait(b.nodes[0], wallet.WaitUnrecognizedSpend)

				b.approveAt(b.nodes[2:3], cancel)
				b.settle()
				b.wantPayout("rent", treasury.Canceled, 0)
			})
		})
	}
}

// TestVoteToResumeIsTakenBackAfterARestart checks rule wallet-11. The restart loses Alice's queued votes, both for the
// cancellation and against resuming.
func TestVoteToResumeIsTakenBackAfterARestart(t *testing.T) {
	inBank(t, nil, nil, func(t *testing.T, b *bank) {
		alice, bob, dave := b.nodes[3:4], b.nodes[1:2], b.nodes[:1]
		resume := b.spendUnrecognized()
		cancel := member.Change{Module: treasury.Name, Body: must.Get(treasury.CancelIDProposal("rent"))}
		b.approveAt(alice, resume)
		b.approveAt(bob, resume)

		b.setMute(alice, true)
		b.approveInVain(alice, member.Approval{Change: cancel})
		b.restartLast()
		b.setMute(alice, false)
		b.pass()
		b.approveAt(dave, resume)
		b.settle()

		b.wantWait(bob[0], wallet.WaitUnrecognizedSpend)
	})
}

// TestMemberStaysPausedAfterItsVoteToCancelIsLost checks rule wallet-11, and follows the error's advice.
func TestMemberStaysPausedAfterItsVoteToCancelIsLost(t *testing.T) {
	const lifetime = 10 * time.Minute
	configure := func(cfg *nodeConfig) { cfg.Core.Tuning.ProposalLifetime = 10 * 60_000 }
	losses := map[string]func(*bank, member.Change){
		"expired": func(b *bank, cancel member.Change) {
			b.approveAt(b.founders[2:], cancel)
			<-time.After(lifetime)
		},
		"restarted": func(b *bank, cancel member.Change) {
			b.setMute(b.founders[3:], true)
			b.approveInVain(b.founders[3:], member.Approval{Change: cancel})
			b.restartLast()
			b.setMute(b.founders[3:], false)
		},
	}
	endings := map[string]func(*bank, member.Change, module.ProposalID){
		"approved": func(b *bank, cancel member.Change, _ module.ProposalID) { b.approveAt(b.nodes[1:3], cancel) },
		"rejected": func(b *bank, _ member.Change, id module.ProposalID) {
			must.Do(b.t, b.nodes[3].Proposals().Reject(b.context(), id))
		},
		"withdrawn": func(b *bank, _ member.Change, id module.ProposalID) {
			must.Do(b.t, b.nodes[3].Proposals().Withdraw(b.context(), id))
		},
	}

	for loss, lose := range losses {
		for ending, end := range endings {
			t.Run(loss+"/"+ending, func(t *testing.T) {
				inBank(t, nil, configure, func(t *testing.T, b *bank) {
					alice := b.nodes[3]
					cancel := b.queueRent()
					must.Do(t, alice.Pause(b.context(), "audit"))
					lose(b, member.Change{Module: treasury.Name, Body: must.Get(treasury.CancelIDProposal("rent"))})
					b.pass()

					err := alice.Resume(b.context())
					if !errors.Is(err, member.ErrCanceling) || !strings.Contains(err.Error(), `cancel payout "rent"`) {
						t.Errorf("Resume = %v, want ErrCanceling for the rent", err)
					}

					// She repeats it in its other form, which must count as the same cancellation.
					id := must.Get(alice.Proposals().Approve(b.context(), member.Approval{Change: cancel}))
					end(b, cancel, id)
					b.settle()
					if err := alice.Resume(b.context()); err != nil {
						t.Errorf("Resume afterward = %v, want nil", err)
					}
				})
			})
		}
	}
}

// TestRevocationWaitsForVotesBeforeARecalledOne checks rule wallet-11. A recalled vote to resume ends out of order, so
// it says nothing about the token's earlier votes.
func TestRevocationWaitsForVotesBeforeARecalledOne(t *testing.T) {
	inBank(t, nil, nil, func(t *testing.T, b *bank) {
		alice := b.nodes[:1]
		resume := b.spendUnrecognized()
		cancel := member.Change{Module: treasury.Name, Body: must.Get(treasury.CancelIDProposal("wages"))}
		b.setMute(alice, true)
		b.approveInVain(alice, member.Approval{Change: b.rent(), Override: true, Credential: "thief"})
		b.approveInVain(alice, member.Approval{Change: resume, Credential: "thief"})
		b.approveInVain(alice, member.Approval{Change: cancel})

		if err := alice[0].Revoke(b.context(), "thief"); err == nil {
			t.Error("Revoke = nil, want an error while the thief's vote is queued")
		}
		b.setMute(alice, false)
		b.pass()

		if rent := b.openProposals()[0]; len(rent.Yes) > 0 {
			t.Errorf("yes votes for the thief's payout = %v, want none", rent.Yes)
		}
	})
}

// TestCancellationTakesBackAVoteToResumeInALargeCommand checks rule wallet-11. A member doesn't replace a large command
// just to add to it. There are two honest members, because one may lead the open slot and propose its own vote at once.
func TestCancellationTakesBackAVoteToResumeInALargeCommand(t *testing.T) {
	inBank(t, nil, nil, func(t *testing.T, b *bank) {
		honest, faulty := b.nodes[:2], b.nodes[3:4]
		resume := b.spendUnrecognized()
		cancel := member.Change{Module: treasury.Name, Body: must.Get(treasury.CancelIDProposal("rent"))}
		var payees []bitcoin.Payee
		for i := range 1000 {
			payees = append(payees, bitcoin.Payee{Script: market.Script(strconv.Itoa(i)), Amount: 1000})
		}
		list := must.Get(bitcoin.NewPayoutList(bitcoin.Regtest, "wages", payees))
		wages := must.Get(treasury.PayoutProposal(list, nil, false))
		b.approveAt(faulty, resume)
		b.settle()

		b.whileCutOff(honest, func() {
			b.approveInVain(honest, member.Approval{Change: resume})
			b.approveInVain(honest, member.Approval{Change: member.Change{Module: treasury.Name, Body: wages}})
			b.approveInVain(honest, member.Approval{Change: cancel})
		})
		b.pass()

		b.wantWait(honest[0], wallet.WaitUnrecognizedSpend)
	})
}

// TestOnlyWithdrawingItsOwnApprovalEndsAMembersCancellation checks rule wallet-11. Alice's vote has expired, so only
// her stored approval keeps her paused.
func TestOnlyWithdrawingItsOwnApprovalEndsAMembersCancellation(t *testing.T) {
	const lifetime = 10 * time.Minute
	configure := func(cfg *nodeConfig) { cfg.Core.Tuning.ProposalLifetime = 10 * 60_000 }
	proposals := map[string]func(*bank, member.Change) module.ProposalID{
		"from a token that can only propose": func(b *bank, cancel member.Change) module.ProposalID {
			return b.open(b.nodes[0], cancel.Module, cancel.Body)
		},
		"another member's": func(b *bank, cancel member.Change) module.ProposalID {
			b.open(b.nodes[1], cancel.Module, cancel.Body)
			return must.Get(b.nodes[0].Proposals().Approve(b.context(), member.Approval{Change: cancel}))
		},
		"approved by another member too": func(b *bank, cancel member.Change) module.ProposalID {
			b.approveAt(b.nodes[:1], cancel)
			return must.Get(b.nodes[1].Proposals().Approve(b.context(), member.Approval{Change: cancel}))
		},
	}
	for name, propose := range proposals {
		t.Run(name, func(t *testing.T) {
			inBank(t, nil, configure, func(t *testing.T, b *bank) {
				alice := b.nodes[0]
				cancel := b.queueRent()
				must.Do(t, alice.Pause(b.context(), "audit"))
				b.approveAt(b.nodes[:1], cancel)
				<-time.After(lifetime)
				b.pass()

				id := propose(b, cancel)
				b.settle()
				_ = alice.Proposals().Withdraw(b.context(), id) // Only the token's proposal can be withdrawn.
				<-time.After(lifetime)
				b.pass()

				if err := alice.Resume(b.context()); !errors.Is(err, member.ErrCanceling) {
					t.Errorf("Resume = %v, want ErrCanceling", err)
				}
			})
		})
	}
}

// TestPassedCancellationIsNoLongerStored checks rule wallet-11. Each attempt to resume reads every stored approval.
func TestPassedCancellationIsNoLongerStored(t *testing.T) {
	inBank(t, nil, nil, func(t *testing.T, b *bank) {
		alice := b.nodes[0]
		cancel := b.queueRent()
		wantStored := func(want bool) {
			t.Helper()
			b.settle()
			const prefix = protocols.LazyPrefix + "cancellation/"
			var record protocols.Record
			alice.Set(func() { record = must.Get(protocols.LazyRecords(alice.Disk.Seek).First(prefix, "")) })
			if got := record.Value != nil; got != want {
				t.Errorf("approval is stored: %t, want %t", got, want)
			}
		}

		b.approveAt(b.nodes[:1], cancel)
		wantStored(true)

		b.approveAt(b.nodes[1:3], cancel)
		wantStored(false)
	})
}

// TestMemberCanResumeAfterItsCancellationIsOutvoted checks rule wallet-11, and follows the error's advice.
func TestMemberCanResumeAfterItsCancellationIsOutvoted(t *testing.T) {
	inBank(t, nil, nil, func(t *testing.T, b *bank) {
		alice := b.nodes[0]
		cancel := member.Approval{Change: b.queueRent()}
		must.Do(t, alice.Pause(b.context(), "audit"))
		id := must.Get(alice.Proposals().Approve(b.context(), cancel))
		b.settle()
		b.each(b.nodes[1:3], func(ctx context.Context, n *testNode) error { return n.Proposals().Reject(ctx, id) })
		b.settle()
		if err := alice.Resume(b.context()); !errors.Is(err, member.ErrCanceling) {
			t.Errorf("Resume = %v, want ErrCanceling", err)
		}

		id = must.Get(alice.Proposals().Approve(b.context(), cancel))
		must.Do(t, alice.Proposals().Reject(b.context(), id))

		if err := alice.Resume(b.context()); err != nil {
			t.Errorf("Resume afterward = %v, want nil", err)
		}
	})
}

// TestMemberCanResumeAfterItsVoteToCancelExpiresAlone checks rule wallet-11. The proposal is still open, and doesn't
// accept her vote, so the error must not tell her to repeat it.
func TestMemberCanResumeAfterItsVoteToCancelExpiresAlone(t *testing.T) {
	configure := func(cfg *nodeConfig) {
		if cfg.Name == "node0" {
			cfg.Core.Tuning.ProposalLifetime = 30_000
		}
	}
	inBank(t, nil, configure, func(t *testing.T, b *bank) {
		alice := b.nodes[0]
		cancel := member.Change{Module: treasury.Name, Body: must.Get(treasury.CancelIDProposal("rent"))}
		must.Do(t, alice.Pause(b.context(), "audit"))
		id := must.Get(alice.Proposals().Approve(b.context(), member.Approval{Change: cancel}))
		b.pass()
		if _, err := alice.Proposals().Approve(b.context(), member.Approval{Change: cancel}); err == nil {
			t.Fatal("Approve = nil, want the proposal to have expired")
		}

		err := alice.Resume(b.context())
		if !errors.Is(err, member.ErrCanceling) || !strings.Contains(err.Error(), "if no proposal for it is open") {
			t.Errorf("Resume = %v, want ErrCanceling with advice that fits an open proposal", err)
		}

		must.Do(t, alice.Proposals().Reject(b.context(), id))
		if err := alice.Resume(b.context()); err != nil {
			t.Errorf("Resume afterward = %v, want nil", err)
		}
	})
}
