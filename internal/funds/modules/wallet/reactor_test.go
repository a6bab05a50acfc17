package wallet_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/sim/moduletest"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/module"
)

// TestEveryMemberSignsWithEveryKey checks rule wallet-4: no member's policy has seen the decision, a faulty member
// doesn't sign, and the inputs belong to two different keys.
func TestEveryMemberSignsWithEveryKey(t *testing.T) {
	w := newWorld(t)
	w.fund(shop, 200_000, 100_000)
	w.Rotate()
	w.fund(shop, 300_000)
	w.Members[1].RefusesToSign = true
	id := w.pay("alice", 550_000)
	a := w.payment(id).Newest()
	if len(a.Inputs) != 3 || len(w.Signatures) != 2 {
		t.Fatalf("%d inputs were signed in %d tasks, want 3 inputs and 2 tasks", len(a.Inputs), len(w.Signatures))
	}
	if got := market.Size(w.signed(a)); got != a.Weight().VBytes() {
		t.Errorf("the signed transaction has %d vB, and Weight returns %d", got, a.Weight().VBytes())
	}
	w.mine(1)
	w.wantPaid("alice", 550_000)
}

// TestPartlySignedAttemptSurvivesARestart signs an attempt whose inputs alternate between two keys, and restarts the
// members between the two signing tasks (spec wallet-4).
func TestPartlySignedAttemptSurvivesARestart(t *testing.T) {
	w := newSmallWorld(t)
	old := w.fund(shop, 200_000, 100_000)
	w.Rotate()
	current := w.fund(shop, 300_000)
	w.Members[1].RefusesToSign = true
	must.Do(t, w.decide(func(t *toy, env module.Env) error {
		inputs := []wallet.Input{t.input(old[0]), t.input(current[0]), t.input(old[1])}
		a := must.Get(t.Build(order{Payee: "alice", Amount: 550_000}, inputs, must.Get(t.wallet.Quote())))
		return t.begin(env, wallet.Terms{Owner: shop}, a)
	}))

	oldKeyTask := w.Members[0].Signing()[0]
	signatures := xslices.Map(oldKeyTask.Items, func(item module.SigningItem) []byte {
		return moduletest.Sign(moduletest.TreasurySecret(1), item)
	})
	for _, m := range w.Members {
		must.Do(t, m.Call(wallet.Name, func(local module.Local) (module.Effects, error) {
			return m.App.reactor.Signed(local, oldKeyTask.ID, signatures), nil
		}))
		m.Restart()
	}
	if len(w.submitted) > 0 {
		t.Fatal("a partly signed transaction was broadcast")
	}
	if tasks := w.Members[0].Signing(); len(tasks) != 1 {
		t.Fatalf("got %d signing tasks after the restart, want 1", len(tasks))
	}

	w.Members[1].RefusesToSign = false
	w.Settle()
	w.mine(1)
	w.wantPaid("alice", 550_000)
}

// TestOrphanedPaymentIsNotSigned checks that members stop signing when a reorg removes a payment's input. Operators may
// abandon the payment and pay again, and a signature would let the original confirm too (spec wallet-4, wallet-9).
func TestOrphanedPaymentIsNotSigned(t *testing.T) {
	w := newSmallWorld(t)
	deposit := w.market.Tx(w.fund(shop, 1_000_000)[0].Hash)
	w.Members[1].RefusesToSign = true
	id := w.pay("alice", 300_000)
	w.reorg(wallet.DepositDepth)
	w.wantState("after the reorg", id, wallet.Orphaned)

	w.Members[1].RefusesToSign = false
	w.Settle()
	if len(w.Signatures) > 0 {
		t.Fatal("an orphaned payment was signed")
	}

	w.force(deposit)
	w.mine(1)
	w.wantPaid("alice", 300_000)
}

// TestSignaturesLastUntilThePaymentEnds checks rule wallet-4: signatures survive a restart and are deleted when the
// payment ends. A member that loses them gets them from a peer, even if too few members are signing.
func TestSignaturesLastUntilThePaymentEnds(t *testing.T) {
	w := newWorld(t)
	w.fund(shop, 1_000_000)
	id := w.pay("alice", 300_000)
	w.mine(1)
	w.skip(50)

	w.Members[0].RefusesToSign = true
	w.Members[3].RefusesToSign = true
	w.Members[1].Restart()
	w.Members[2].LoseDisk()
	if w.status(w.Members[2], id).Signed {
		t.Fatal("a member without its disk still has the signatures")
	}

	w.reorg(51)
	for _, m := range w.Members {
		if _, ok := m.App.reactor.Transaction(id); !ok {
			t.Errorf("after the reorganization %v is missing the signed transaction", m)
		}
	}

	w.mine(1)
	w.skip(wallet.FinalDepth - 2)
	if records := w.Members[1].Records(wallet.Name); len(records) != 1 {
		t.Errorf("at depth 99 a member has %d records, want 1", len(records))
	}

	w.skip(1)
	for _, m := range w.Members {
		if records := m.Records(wallet.Name); len(records) != 0 {
			t.Errorf("after the payment has ended %v has %d records, want none", m, len(records))
		}
	}
}

// TestOwnerHoldsBackTheSignature checks rule wallet-4.
func TestOwnerHoldsBackTheSignature(t *testing.T) {
	w := newWorld(t)
	w.fund(shop, 1_000_000)
	reason := errors.New("the fallback payouts are not published")
	for _, m := range w.Members {
		m.App.reactor.SetHold(shop, func(module.Local, wallet.Payment) error { return reason })
	}
	id := w.pay("alice", 300_000)
	want := "this member can sign: " + reason.Error()
	if wait := w.wantWait("while it is held", id, wallet.WaitSignature); wait.Until != want {
		t.Errorf("the payment is waiting until %q, want %q", wait.Until, want)
	}
	reason = nil
	w.Settle()
	w.wantWait("after the hold", id, wallet.WaitUnconfirmed)
	w.pause(w.Members[:2]...)
	w.idle(2)
	if wait := w.status(w.Members[0], id).Wait; !strings.Contains(wait.Until, "member resumes") {
		t.Errorf("a bump that is due is waiting until %q, want the end of this member's pause", wait.Until)
	}
}

// TestHoldCoversExemptPaymentsButNotOtherOwners checks the scope of a hold. A pool's renewal is exempt from pauses, but
// must still wait until its fallback payout is published (spec wallet-4).
func TestHoldCoversExemptPaymentsButNotOtherOwners(t *testing.T) {
	w := newSmallWorld(t)
	w.deposit(bank, 1_000_000)
	w.fund(shop, 1_000_000)
	for _, m := range w.Members {
		m.App.reactor.SetHold(shop, func(module.Local, wallet.Payment) error { return errors.New("not yet") })
	}

	w.order(shop, order{Payee: "alice", Amount: 300_000, Exempt: true})
	w.order(bank, order{Payee: "bob", Amount: 200_000})
	w.mine(1)

	w.wantPaid("alice")
	w.wantPaid("bob", 200_000)
}

// TestNothingIsSignedWithoutASyncedNode checks rules wallet-4 and wallet-20, including for an exempt payment.
func TestNothingIsSignedWithoutASyncedNode(t *testing.T) {
	w := newWorld(t)
	w.fund(shop, 1_000_000)
	w.nodes[0].Syncing, w.nodes[1].Down = true, true
	w.sync()
	id := w.order(shop, order{Payee: "alice", Amount: 300_000, Exempt: true})
	w.wantWait("with two nodes missing", id, wallet.WaitChainBehind)
	if len(w.Signatures) != 0 {
		t.Fatal("the payment was signed although two members cannot see the chain")
	}
	w.nodes[0].Syncing = false
	w.sync()
	w.wantWait("with one node missing", id, wallet.WaitUnconfirmed)
}

// TestPausedMembersStopAllButExemptPayments checks rule wallet-11.
func TestPausedMembersStopAllButExemptPayments(t *testing.T) {
	w := newWorld(t)
	w.fund(shop, 1_000_000, 900_000, 800_000)
	w.pause(w.Members[3])
	w.wantWait("with one paused member", w.pay("alice", 100_000), wallet.WaitUnconfirmed)

	w.pause(w.Members[2])
	w.Members[2].LoseDisk()
	held := w.pay("bob", 100_000)
	w.order(shop, order{Payee: "carol", Amount: 100_000, Exempt: true})
	w.mine(3)
	w.wantPaid("alice", 100_000)
	w.wantPaid("bob")
	w.wantPaid("carol", 100_000)
	wait := w.wantWait("with two paused members", held, wallet.WaitSignature)
	if len(wait.Members) != 2 || !strings.Contains(wait.Until, "audit") {
		t.Errorf("the wait is %+v, want the two members and their reason", wait)
	}

	w.Members[2].Resume()
	w.Settle()
	w.mine(1)
	w.wantPaid("bob", 100_000)
}

// TestReplacementPassesAPauseOnlyIfItReleasesNothing checks each condition of rule wallet-16 for an attempt that drops
// one of two payees. The dropped payee is never broadcast again.
func TestReplacementPassesAPauseOnlyIfItReleasesNothing(t *testing.T) {
	for _, obstacle := range []string{"none", "original unsigned", "original lost an input", "payee gets more"} {
		t.Run(obstacle, func(t *testing.T) {
			w := newWorldWith(t, moduletest.Config{Founders: 2, Unchecked: true}, false)
			w.fund(shop, 500_000, 400_000)
			if obstacle == "original unsigned" {
				w.pause(w.Members...)
			}
			decide := func(f func(*toy, module.Env) error) {
				must.Do(t, w.decide(f))
			}

			decide(func(t *toy, env module.Env) error {
				first := must.Get(t.Build(order{Payee: "alice", Amount: 100_000}, nil, must.Get(t.wallet.Quote())))
				second := must.Get(t.wallet.Input(t.wallet.Spendable(shop)[1]))
				both := t.wallet.NewAttempt(append(first.Inputs, second),
					append(first.Tx.TxOut, market.Output(market.Script("wrong"), second.Value-1000)))
				both.Change = first.Change
				both.Note = first.Note
				return t.begin(env, wallet.Terms{Owner: shop}, both)
			})

			w.pause(w.Members...)
			p := w.payment(1)
			kept := order{Payee: "alice", Amount: 100_000}
			w.market.Evict(p.Newest().TxID)
			switch obstacle {
			case "payee gets more":
				kept.Amount++
			case "original lost an input":
				theft := []*wire.TxOut{market.Output(market.Script("thief"), 300_000)}
				w.force(w.market.Trust(w.wallet().NewAttempt(p.Newest().Inputs[1:], theft).Tx))
			}

			decide(func(t *toy, env module.Env) error {
				inputs := t.wallet.Remaining(p.Newest())
				return t.addAttempt(env, 1, must.Get(t.Build(kept, inputs, must.Get(t.wallet.QuoteReplacement(p)))))
			})
			if obstacle == "none" {
				w.market.SetFeeRate(bitcoin.PerVByte(15)) // so that only a bump confirms
			}
			w.mine(4)

			w.wantPaid("wrong")
			if obstacle == "none" {
				w.wantPaid("alice", kept.Amount)
			} else if s := w.status(w.Members[0], 1); s.Signed || !strings.Contains(s.Wait.Until, "other payouts too") {
				t.Errorf("the replacement is signed: %t, and is waiting for %v; want the advice to cancel",
					s.Signed, s.Wait)
			}
		})
	}
}

// TestReplacementOfAPartlySignedAttemptWaitsForAPause checks rule wallet-16. The original has inputs at two keys, but
// only one key has signed, so it can't confirm. Signing a replacement that only spends from that key would release
// funds.
func TestReplacementOfAPartlySignedAttemptWaitsForAPause(t *testing.T) {
	w := newWorldWith(t, moduletest.Config{Founders: 2, Unchecked: true}, false)
	atOldKey := w.fund(shop, 500_000)[0]
	w.Rotate()
	atNewKey := w.fund(shop, 400_000)[0]

	w.Members[1].RefusesToSign = true
	kept := order{Payee: "alice", Amount: 100_000}
	must.Do(t, w.decide(func(t *toy, env module.Env) error {
		first := must.Get(t.Build(kept, []wallet.Input{t.input(atOldKey)}, must.Get(t.wallet.Quote())))
		both := t.wallet.NewAttempt(append(first.Inputs, t.input(atNewKey)),
			append(first.Tx.TxOut, market.Output(market.Script("wrong"), 399_000)))
		both.Change = first.Change
		both.Note = first.Note
		return t.begin(env, wallet.Terms{Owner: shop}, both)
	}))

	// Only the old key signs before everyone pauses.
	oldKeyTask := w.Members[0].Signing()[0]
	signatures := [][]byte{moduletest.Sign(moduletest.TreasurySecret(1), oldKeyTask.Items[0])}
	for _, m := range w.Members {
		must.Do(t, m.Call(wallet.Name, func(local module.Local) (module.Effects, error) {
			return m.App.reactor.Signed(local, oldKeyTask.ID, signatures), nil
		}))
	}
	w.pause(w.Members...)
	w.Members[1].RefusesToSign = false

	p := w.payment(1)
	must.Do(t, w.decide(func(t *toy, env module.Env) error {
		quote := must.Get(t.wallet.QuoteReplacement(p))
		return t.addAttempt(env, 1, must.Get(t.Build(kept, p.Newest().Inputs[:1], quote)))
	}))
	w.mine(2)

	w.wantPaid("alice") // nothing
}

// TestPauseActsBeforeTheLogHasIt checks rule wallet-11.
func TestPauseActsBeforeTheLogHasIt(t *testing.T) {
	w := newWorld(t)
	m := w.Members[1]
	m.Muted = true
	w.pause(m)
	if err := m.App.reactor.CheckSpending(m.Local(wallet.Name)); !errors.Is(err, wallet.ErrPaused) {
		t.Errorf("CheckSpending of a paused member that cannot reach the log: %v, want %v", err, wallet.ErrPaused)
	}
}

// TestUnrecognizedSpendPausesEverybody checks rule wallet-10: neither a reorganization nor an outdated Resume ends the
// pause.
func TestUnrecognizedSpendPausesEverybody(t *testing.T) {
	w := newWorld(t)
	banks := w.deposit(bank, 10_000, 20_000)
	w.fund(shop, 1_000_000, 900_000)
	w.pause(w.Members[2], w.Members[3])
	id := w.pay("alice", 300_000)
	first := w.market.Spend(banks[:1], market.Output(market.Script("thief"), 9_000))
	w.force(first)
	w.Members[2].Resume()
	w.reorg(1)
	w.wantWait("after the theft was reorganized away", id, wallet.WaitUnrecognizedSpend)
	if len(w.Signatures) != 0 {
		t.Fatal("a payment was signed after an unrecognized spend")
	}
	if err := w.wallet().CheckTerms(wallet.Terms{Owner: shop}); !errors.Is(err, wallet.ErrUnrecognizedSpend) {
		t.Errorf("CheckTerms after an unrecognized spend: %v, want %v", err, wallet.ErrUnrecognizedSpend)
	}
	exempt := w.order(shop, order{Payee: "bob", Amount: 100_000, Exempt: true})
	w.wantWait("as an exempt payment", exempt, wallet.WaitUnconfirmed)

	outdated := w.Members[1].Open(wallet.Name, wallet.ResumeProposal(first.TxHash()))
	if !outdated.IsOpen() {
		t.Fatalf("the proposal to resume has ended without operators: %v, %v", outdated.Outcome, outdated.Err)
	}
	second := w.market.Spend(banks[1:], market.Output(market.Script("thief"), 19_000))
	w.force(second)
	w.Approve(outdated)
	w.wantWait("after a Resume that knew only the first theft", id, wallet.WaitUnrecognizedSpend)

	w.force(first)
	w.Approve(w.Members[1].Open(wallet.Name, wallet.ResumeProposal(first.TxHash())))
	w.wantWait("after the first theft confirmed again", id, wallet.WaitUnrecognizedSpend)

	w.MustDecide(wallet.Name, wallet.ResumeProposal(second.TxHash()))
	w.force(w.signed(w.payment(id).Newest()))
	w.wantPaid("alice", 300_000)
	w.wantBalanced("at the end")
}

// TestStatusShowsWhyCancellationCannotBeBuilt checks rules wallet-16 and wallet-20.
func TestStatusShowsWhyCancellationCannotBeBuilt(t *testing.T) {
	w := newSmallWorld(t)
	w.fund(shop, 1_000_000)
	id := w.pay("alice", 300_000)
	m := w.Members[0]

	m.App.wallet.FailCancellation(id, errors.New("no change address"))

	if wait := w.status(m, id).Wait; !strings.Contains(wait.Until, "cancellation can't be built: no change address") {
		t.Errorf("the payment is waiting until %q, want the cancellation's error", wait.Until)
	}
}
