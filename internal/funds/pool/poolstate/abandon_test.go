package poolstate_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/policy"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
	"github.com/frostfed/frostfed/internal/sim/market"
)

// wantNoAbandoning checks that there are so many payments, all orphaned but the oldest, and that none of them can be
// abandoned or has a wait that suggests it.
func (w *world) wantNoAbandoning(payments int) {
	w.t.Helper()
	if got := len(w.payments()); got != payments {
		w.t.Fatalf("%d payments are unconfirmed, want %d", got, payments)
	}
	for _, p := range w.payments()[1:] {
		if p.State != wallet.Orphaned {
			w.t.Fatalf("payment %d is %v, want it orphaned", p.ID, p.State)
		}
		if err := w.Decide(wallet.Name, wallet.AbandonProposal(p.ID)).Err; !errors.Is(err, wallet.ErrState) {
			w.t.Fatalf("abandoning payment %d: %v, want %v", p.ID, err, wallet.ErrState)
		}
	}
	if wait := w.wantWait(0, wallet.WaitReorganized); strings.Contains(wait.Until, "abandon") {
		w.t.Fatalf("the wait ends when %q, want no suggestion to abandon", wait.Until)
	}
}

// wantAllPaid runs the next paydays, and checks that alice got her credits once and that no payment is left waiting.
func (w *world) wantAllPaid(credits bitcoin.Sat) {
	w.t.Helper()
	w.skip(wallet.FinalDepth)
	for range 2 {
		w.mine(3)
		w.skip(int(testParams.PaydayEvery))
	}

	if got := w.market.Balance(market.Script("alice")); got > credits || got < credits*99/100 {
		w.t.Errorf("alice has %v, want %v less fees; waits: %v", got, credits, w.Members[0].Waits())
	}
	if left := w.payments(); len(left) > 0 {
		w.t.Errorf("%d payments are unconfirmed, want none; waits: %v", len(left), w.Members[0].Waits())
	}
	if n := count[wallet.UnrecognizedSpendSeen](w); n > 0 {
		w.t.Errorf("the members saw %d unrecognized spends, want none", n)
	}
	w.wantExactAccounts()
}

// TestDescendantsOfAPoolPaymentCannotBeAbandoned checks rule wallet-9 for each way that one pool payment can fund
// another. Whichever of the first payment's attempts confirms, the miner is paid once.
func TestDescendantsOfAPoolPaymentCannotBeAbandoned(t *testing.T) {
	params := poolstate.Params{PaydayEvery: testParams.PaydayEvery, RenewAfter: 1000, Terms: testParams.Terms}
	params.Terms.FallbackDelay = 2000

	// Each of these confirms a payment, lets others descend from it, and returns its transaction.
	fanOut := func(w *world) *wire.MsgTx { // A batch and a second fan-out spend it, and another batch spends that.
		w.setLimits(policy.Limits{Spend: btc})
		w.reward(2*btc, weights{"alice": 1})
		w.skip(99)
		first := w.market.Mempool()[0]
		w.mine(2)
		w.skipTo(w.pool().NextPayday())
		w.mine(1)
		return first
	}
	renewal := func(w *world) *wire.MsgTx { // A fan-out spends it, and a batch spends that.
		reward := w.reward(2*btc, weights{"bob": 1})
		w.correct(reward, weights{"alice": uint64(2 * btc)}.table(), 0, 1)
		w.credited[reward] = w.pool().BalanceTable(reward)
		w.pause(0, 1)
		w.skip(99)
		first := w.market.Mempool()[0]
		w.mine(1)
		w.unpause()
		w.sync()
		w.mine(1)
		return first
	}
	bump := func(id wallet.PaymentID) []byte { return wallet.BumpProposal(id, bitcoin.PerVByte(100)) }

	cases := map[string]struct {
		begin        func(*world) *wire.MsgTx
		payments     int
		replace      func(wallet.PaymentID) []byte
		originalWins bool
	}{
		"a fan-out returns":             {begin: fanOut, payments: 4, originalWins: true},
		"a fan-out beats its bump":      {begin: fanOut, payments: 4, replace: bump, originalWins: true},
		"a fan-out loses to its bump":   {begin: fanOut, payments: 4, replace: bump},
		"a fan-out is canceled in time": {begin: fanOut, payments: 4, replace: wallet.CancelProposal},
		"a renewal returns":             {begin: renewal, payments: 3, originalWins: true},
		"a renewal loses to its bump":   {begin: renewal, payments: 3, replace: bump},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, setup{founders: 2, params: params, unchecked: true})
			original := c.begin(w)
			w.reorg(w.market.Depth(original.TxHash()))
			first := w.payments()[0].ID
			if c.replace != nil {
				w.market.Evict(original.TxHash())
				w.MustDecide(wallet.Name, c.replace(first))
				w.sync()
			}
			w.wantNoAbandoning(c.payments)

			if c.originalWins {
				w.reorg(1, original)
			}
			w.mine(1)
			if p, _ := w.Members[0].App.wallet.Payment(first); (p.MinedIndex == 0) != c.originalWins {
				t.Fatalf("bad test setup: the first payment is %v with attempt %d", p.State, p.MinedIndex)
			}
			for reward, table := range w.credited {
				if len(w.pool().CanceledBalanceTable(reward)) > 0 {
					w.correct(reward, table, 0, 1)
				}
			}
			w.wantAllPaid(2 * btc)
		})
	}
}

// TestAbandonedBatchIsPaidOnce checks rule wallet-9 for a batch that spends an output of a fallback payout. Its
// successor spends the same output, so they can't both confirm.
func TestAbandonedBatchIsPaidOnce(t *testing.T) {
	w := newWorld(t, setup{founders: 2, unchecked: true})
	reward := w.reward(btc, weights{"alice": 1})
	wt := w.newWatchtower()
	wt.poll()
	rootTx := wt.rootTxOf(reward)
	w.market.MineEmpty(int(testParams.Terms.FallbackDelay))
	w.reorg(1, rootTx)
	w.skip(wallet.DepositDepth - 2)
	batch := w.payments()[0]

	w.reorg(w.market.Depth(rootTx.TxHash()))
	w.MustDecide(wallet.Name, wallet.AbandonProposal(batch.ID))
	w.reorg(1, rootTx)
	w.market.Evict(batch.Newest().TxID)
	w.mine(wallet.DepositDepth)

	w.wantPaid("alice", btc, 2)
	w.checkAccounts()
}
