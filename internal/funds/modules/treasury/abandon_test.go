package treasury_test

import (
	"errors"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// wantNoAbandoning checks that an orphaned payout can't be abandoned, and that its wait doesn't suggest it.
func (w *world) wantNoAbandoning(id string) {
	w.t.Helper()
	w.wantWait(id, wallet.WaitReorganized, "because this one spends its output")
	if err := w.Decide(wallet.Name, wallet.AbandonProposal(w.payment(id).ID)).Err; !errors.Is(err, wallet.ErrState) {
		w.t.Fatalf("abandoning %q: %v, want %v", id, err, wallet.ErrState)
	}
}

// payChain pays "a" from 1 BTC, then "b" from all of its change, then "c" from the change of "b". It takes two blocks.
func (w *world) payChain() []bitcoin.PayoutList {
	a := w.pay(list("a", btc/100))
	w.mine(1)
	b := w.pay(list("b", btc*95/100))
	w.mine(1)
	c := w.pay(list("c", btc/100))
	if w.payment("c").Conflict.Hash != w.payment("b").Newest().TxID {
		w.t.Fatal("bad test setup: c doesn't spend the change of b")
	}
	return []bitcoin.PayoutList{a, b, c}
}

func (w *world) reorg(depth int, txs ...*wire.MsgTx) {
	must.Do(w.t, w.market.Reorg(depth, txs...))
	w.sync()
}

// TestChildOfAnUnconfirmedPaymentCannotBeAbandoned checks rule wallet-9 after a shallow reorg. Whichever of the first
// payment's attempts confirms, its descendants are paid once without the operators.
func TestChildOfAnUnconfirmedPaymentCannotBeAbandoned(t *testing.T) {
	replacements := map[string]func(*world){
		"unchanged": func(*world) {},
		"bumped": func(w *world) {
			w.MustDecide(wallet.Name, wallet.BumpProposal(w.payment("a").ID, perVByte(100)))
		},
		"canceled": func(w *world) { w.cancel("a") },
	}
	for name, replace := range replacements {
		for _, winner := range []string{"first", "newest"} {
			t.Run(name+"/"+winner, func(t *testing.T) {
				w := steadyAt(t, perVByte(1), options{}, btc)
				lists := w.payChain()
				w.reorg(2)
				replace(w)
				w.wantNoAbandoning("b")
				w.wantNoAbandoning("c")

				mined := w.payment("a").Newest()
				if winner == "first" {
					mined = w.payment("a").Attempts[0]
				}
				w.mineTx(mined.Tx)
				w.mine(wallet.FinalDepth)
				w.step(8)
				w.wantPaid(lists[1])
				w.wantPaid(lists[2])
			})
		}
	}
}

// TestPaymentsFromADoubleSpentDepositAreAbandonedInOrder checks that rule wallet-9 leaves no descendant stuck.
func TestPaymentsFromADoubleSpentDepositAreAbandonedInOrder(t *testing.T) {
	w := newWorld(t, options{})
	deposit := w.fund(btc)
	lists := w.payChain()
	w.reorg(wallet.DepositDepth+2, w.market.DoubleSpend(deposit.TxHash()))

	for i, l := range lists {
		for _, later := range lists[i+1:] {
			w.wantNoAbandoning(later.PayoutID)
		}
		w.wantWait(l.PayoutID, wallet.WaitReorganized, "only if a double spend with 100 confirmations rules that out")
		w.MustDecide(wallet.Name, wallet.AbandonProposal(w.payment(l.PayoutID).ID))
	}
	w.fund(btc)
	w.step(8)
	for _, l := range lists {
		w.wantPaid(l)
	}
}

// TestChildOfABrokenPaymentIsNotStuck checks rule wallet-9 when the parent can't be abandoned: it has kept its
// conflict input, but can't be rebuilt without a double-spent deposit.
func TestChildOfABrokenPaymentIsNotStuck(t *testing.T) {
	remedies := map[string]func(*world){
		"cancel":  func(w *world) { w.cancel("a") },
		"deposit": func(w *world) { w.fund(btc) },
		"abandon the child": func(w *world) {
			w.MustDecide(wallet.Name, wallet.AbandonProposal(w.payment("b").ID))
			w.fund(btc)
		},
	}
	for name, remedy := range remedies {
		t.Run(name, func(t *testing.T) {
			w := steadyAt(t, perVByte(1), options{}, btc)
			deposit := w.fund(btc)
			w.pay(list("a", 3*btc/2))
			w.mine(1)
			child := w.pay(list("b", btc/10))
			w.reorg(wallet.DepositDepth+1, w.market.DoubleSpend(deposit.TxHash()))
			w.mine(2 * wallet.FinalDepth)
			w.wantWait("a", wallet.WaitReorganized, "rebuilt")

			remedy(w)
			w.step(4)
			w.mine(wallet.FinalDepth)
			w.step(4)
			w.wantPaid(child)
		})
	}
}

// TestChildOfAStuckSweepCanBeAbandoned checks rule wallet-9 when the parent may never end. The sweep has lost
// everything but its conflict input, which can't pay enough for a new attempt or a cancellation.
func TestChildOfAStuckSweepCanBeAbandoned(t *testing.T) {
	cases := map[string]struct {
		conflictInput bitcoin.Sat
		want          wallet.State
	}{
		"it can't be rebuilt":          {bitcoin.P2TR.Dust(), wallet.Broken},
		"it can't pay the market rate": {600, wallet.Pending},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			w := steadyAt(t, perVByte(1)/2, options{}, c.conflictInput)
			deposit := w.fund(btc)
			w.Rotate()
			w.mine(1)
			child := w.pay(list("a", btc/10))
			w.setRate(5)
			w.reorg(w.market.Depth(deposit.TxHash()), w.market.DoubleSpend(deposit.TxHash()))
			w.fund(btc)

			sweep := w.node().wallet.AllUnconfirmed()[0].ID
			w.Decide(wallet.Name, wallet.CancelProposal(sweep)) // It doesn't help, even if it's accepted.
			w.mine(wallet.FinalDepth)
			if p, _ := w.node().wallet.Payment(sweep); p.State != c.want {
				t.Fatalf("bad test setup: the sweep is %v, want %v", p.State, c.want)
			}

			w.MustDecide(wallet.Name, wallet.AbandonProposal(w.payment("a").ID))
			w.step(2)
			w.wantPaid(child)
		})
	}
}

// TestChildOfABrokenPaymentWaitsForItsGrandparent checks rule wallet-9 when the input that broke the parent is the
// federation's own change, which a shallow reorg has removed.
func TestChildOfABrokenPaymentWaitsForItsGrandparent(t *testing.T) {
	w := steadyAt(t, perVByte(1), options{}, btc, btc)
	grandparent := w.pay(list("a", btc/2))
	w.mine(1)
	parent := w.pay(list("b", btc*5/4))
	w.mine(1)
	child := w.pay(list("c", btc/10))
	w.reorg(2)
	if got := w.payment("b").State; got != wallet.Broken {
		t.Fatalf("bad test setup: the parent is %v", got)
	}
	w.wantNoAbandoning("c")

	w.step(3)
	for _, l := range []bitcoin.PayoutList{grandparent, parent, child} {
		w.wantPaid(l)
	}
}

// TestChildOfAStuckSweepWaitsIfTheDepositReturns checks that the exception in rule wallet-9 ends once the sweep's first
// attempt can confirm again. Its newest attempt can't pay the market rate, so the way out is to cancel it.
func TestChildOfAStuckSweepWaitsIfTheDepositReturns(t *testing.T) {
	w := steadyAt(t, perVByte(1)/2, options{}, 600)
	deposit := w.fund(btc)
	w.Rotate()
	w.mine(1)
	child := w.pay(list("a", btc/10))
	w.setRate(5)
	w.reorg(w.market.Depth(deposit.TxHash()))
	w.market.Evict(w.payment("a").Conflict.Hash)
	w.wantWait("a", wallet.WaitReorganized, "operators should abandon")

	w.mineTx(deposit)
	w.mine(wallet.FinalDepth)
	w.wantNoAbandoning("a")

	w.MustDecide(wallet.Name, wallet.CancelProposal(w.node().wallet.AllUnconfirmed()[0].ID))
	w.mine(wallet.FinalDepth)
	w.step(2)
	w.wantPaid(child)
}
