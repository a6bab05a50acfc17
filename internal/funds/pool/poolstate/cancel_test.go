package poolstate_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/policy"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols/module"
)

func (w *world) wantCancellation(id wallet.PaymentID, want wallet.Cancellation) {
	w.t.Helper()
	if p, _ := w.Members[0].App.wallet.Payment(id); p.Cancellation() != want {
		w.t.Fatalf("the cancellation is %q, want %q; waits: %v", p.Cancellation(), want, w.Members[0].Waits())
	}
}

// TestCancellationCanLoseToTheFanOut checks rule pool-21: the payday then runs its course, and its batch output can't
// be stopped.
func TestCancellationCanLoseToTheFanOut(t *testing.T) {
	w := newWorld(t, setup{})
	w.reward(btc, weights{"alice": 1})
	w.skip(99)
	id := w.payments()[0].ID
	original := w.market.Mempool()[0]

	w.MustDecide(wallet.Name, wallet.CancelProposal(id))
	err := w.Members[0].Check(wallet.Name, module.Proposal, wallet.CancelProposal(id))
	if !errors.Is(err, module.ErrDecided) {
		t.Errorf("canceling twice: %v, want %v", err, module.ErrDecided)
	}

	w.sync()
	w.mine(1)
	w.reorg(1, original)
	w.wantCancellation(id, wallet.CancellationFailed)

	batch := wallet.CancelProposal(w.payments()[0].ID)
	if err := w.Decide(wallet.Name, batch).Err; !errors.Is(err, wallet.ErrCannotCancel) {
		t.Errorf("canceling a batch output: %v, want %v", err, wallet.ErrCannotCancel)
	}

	w.mine(1)
	w.wantPaid("alice", btc, 1)
	w.wantExactAccounts()
}

// TestOrphanedPaydayCanBeCanceled checks rule wallet-16 for a payday that spends the carry of a fan-out whose block is
// reorged out. That fan-out either confirms again or is replaced.
func TestOrphanedPaydayCanBeCanceled(t *testing.T) {
	level.Need(t, level.CI)
	for _, returns := range []bool{true, false} {
		w := newWorld(t, setup{unchecked: true, limits: policy.Limits{Spend: btc}})
		w.reward(2*btc, weights{"alice": 1})
		w.skip(99)
		first := w.payments()[0].ID
		parent := w.market.Mempool()[0]
		w.mine(2)
		w.skipTo(w.pool().NextPayday())
		second := w.payments()[0].ID

		w.reorg(w.market.Depth(parent.TxHash()))
		w.MustDecide(wallet.Name, wallet.CancelProposal(second))
		w.wantCancellation(second, wallet.CancellationPending)

		if returns {
			w.reorg(1, parent)
		} else {
			w.market.Evict(parent.TxHash())
			w.MustDecide(wallet.Name, wallet.CancelProposal(first))
			w.sync()
		}
		w.mine(2)
		w.wantCancellation(second, wallet.CancellationSucceeded)
	}
}

// TestCancellationFollowsARenewedReward checks rules pool-21 and wallet-2. A fallback payout defeats a fan-out, whose
// other input leaves its retired key and may enter a second payday. A reorganization then revives the fan-out.
func TestCancellationFollowsARenewedReward(t *testing.T) {
	level.Need(t, level.CI)
	for _, second := range []string{"none", "canceled", "paid"} {
		t.Run(second, func(t *testing.T) {
			w := newWorld(t, setup{founders: 2, unchecked: true})
			taken, renewed := w.reward(btc, weights{"alice": 1}), w.reward(btc, weights{"bob": 1})
			wt := w.newWatchtower()
			wt.poll()
			rootTx := wt.rootTxOf(taken)
			w.skip(100)
			first := w.payments()[0].ID

			w.market.MineEmpty(100)
			w.reorg(1, rootTx)
			if second == "none" {
				w.pause(0, 1)
			}
			w.Rotate()
			w.MustDecide(keys.Name, keys.RetireProposal(w.Members[0].Keys.Keys()[0].Name))
			w.mine(1)
			isRenewal := func(tx *wire.MsgTx) bool { return tx.TxIn[0].PreviousOutPoint == renewed }
			renewal := w.market.Mempool()[slices.IndexFunc(w.market.Mempool(), isRenewal)]
			w.reorg(w.market.Depth(rootTx.TxHash()), renewal)
			w.market.Evict(rootTx.TxHash())

			w.MustDecide(wallet.Name, wallet.CancelProposal(first))
			if second == "canceled" {
				p, _ := w.Members[0].App.wallet.ReservedBy(wire.OutPoint{Hash: renewal.TxHash()})
				w.MustDecide(wallet.Name, wallet.CancelProposal(p.ID))
			}
			w.unpause()
			w.sync()
			w.mine(3)

			if second != "paid" {
				w.wantUnpaid("bob")
				if got := w.pool().CanceledBalanceTable(renewed); !slices.Equal(got, w.credited[renewed]) {
					t.Fatalf("the canceled table is %v, want %v", got, w.credited[renewed])
				}
				w.correct(renewed, w.credited[renewed], 0, 1)
			}
			w.correct(taken, w.credited[taken], 0, 1)

			for range 2 {
				w.skip(int(testParams.PaydayEvery))
				w.mine(2)
			}
			w.wantPaid("alice", btc, 1)
			w.wantPaid("bob", btc, 1)
			w.wantExactAccounts()
		})
	}
}

// TestCancellationOutbidsAFanOutOfManyInputs checks rule pool-21 when 5% of one input is less than the fan-out's fee.
func TestCancellationOutbidsAFanOutOfManyInputs(t *testing.T) {
	w := newWorld(t, setup{founders: 2, unchecked: true})
	for range 3 {
		w.reward(100_000, weights{"thief": 1})
	}
	w.pause(0, 1)
	w.skip(99)
	w.skipTo(w.pool().NextPayday())
	w.unpause()
	id := w.payments()[0].ID
	w.MustDecide(wallet.Name, wallet.BumpProposal(id, bitcoin.PerVByte(40)))
	w.sync()
	w.MustDecide(wallet.Name, wallet.CancelProposal(id))
	w.sync()
	w.mine(1)
	w.wantCancellation(id, wallet.CancellationSucceeded)
	for _, reward := range w.pool().Rewards() {
		w.correct(reward.OutPoint, w.credited[reward.OutPoint], 0, 1)
	}
	w.wantExactAccounts()
}

// TestApprovedPaydayReleasesNoOtherCarry checks rule pool-21. The cancellation keeps the carry reserved, while the
// operators approve a payday of the reward alone.
func TestApprovedPaydayReleasesNoOtherCarry(t *testing.T) {
	level.Need(t, level.CI)
	params := testParams
	params.RenewAfter = 1000
	params.Terms.FallbackDelay = 2000
	w := newWorld(t, setup{params: params, founders: 2, limits: policy.Limits{Payee: btc / 2}})
	w.reward(btc, weights{"thief": 1})
	reward := w.reward(btc, weights{"alice": 1})
	w.skip(98)
	w.mine(2)
	w.setLimits(policy.Limits{})
	w.skipTo(w.pool().NextPayday())

	w.MustDecide(wallet.Name, wallet.CancelProposal(w.payments()[0].ID))
	w.mine(1)
	w.correct(reward, w.credited[reward], 0, 1)

	w.skipTo(w.pool().NextPayday())
	w.Approve(w.SystemProposals(poolstate.Name)[0])
	w.mine(3)
	w.wantPaid("alice", btc, 1)
	w.skip(wallet.FinalDepth)
	w.wantWait(0, policy.WaitOperator)

	w.Approve(w.SystemProposals(poolstate.Name)[0])
	w.mine(3)
	w.reward(btc, weights{"bob": 1})
	w.skip(99)
	w.mine(2)
	w.wantPaid("bob", btc, 1)
	w.wantExactAccounts()
}

// wantCountedOnce checks that every member counts amount against its daily limit, give or take fees.
func (w *world) wantCountedOnce(when string, amount bitcoin.Sat) {
	w.t.Helper()
	for _, m := range w.Members {
		if used := m.App.policy.Used(); used < amount || used > amount+10_000 {
			w.t.Errorf("%s: %v counts %v, want %v plus fees", when, m, used, amount)
		}
	}
}

// TestCanceledPaydayCountsForSixBlocks checks rules policy-3 and pool-21.
func TestCanceledPaydayCountsForSixBlocks(t *testing.T) {
	for _, isUndone := range []bool{false, true} {
		t.Run(fmt.Sprint("undone: ", isUndone), func(t *testing.T) {
			w := newWorld(t, setup{founders: 2, limits: policy.Limits{Daily: 3 * btc}})
			w.reward(btc, weights{"alice": 1})
			w.skip(99)
			original := w.market.Mempool()[0]

			w.MustDecide(wallet.Name, wallet.CancelProposal(w.payments()[0].ID))
			w.sync()
			w.wantCountedOnce("before the cancellation confirms", btc)
			w.mine(1)
			w.wantCountedOnce("after one block", btc)
			w.Members[0].Restart()
			w.mine(wallet.DepositDepth - 2)
			w.wantCountedOnce("after five blocks and a restart", btc)

			if isUndone {
				w.reorg(wallet.DepositDepth-1, original)
				w.wantCountedOnce("after the reorg", btc)
				w.mine(1)
				w.wantPaid("alice", btc, 1)
				w.wantCountedOnce("once it's paid", btc)
			} else {
				w.mine(1)
				w.wantCountedOnce("after six blocks", 0)
			}
		})
	}
}

// TestReorganizedPaydayCountsOnce checks rule policy-3. The payment of a batch output stays open after a reorg removes
// its fan-out, even if another version of the fan-out confirms.
func TestReorganizedPaydayCountsOnce(t *testing.T) {
	bump := func(id wallet.PaymentID) []byte { return wallet.BumpProposal(id, bitcoin.PerVByte(10)) }
	cases := map[string]struct {
		replace  func(wallet.PaymentID) []byte
		inTheEnd bitcoin.Sat
	}{
		"unchanged": {inTheEnd: btc},
		"bumped":    {replace: bump, inTheEnd: btc},
		"canceled":  {replace: wallet.CancelProposal},
	}

	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, setup{founders: 2, limits: policy.Limits{Daily: 3 * btc}})
			w.reward(btc, weights{"alice": 1})
			w.skip(99)
			id := w.payments()[0].ID
			original := w.market.Mempool()[0]
			w.mine(2)

			w.reorg(2)
			w.wantCountedOnce("after the reorg", btc)
			if c.replace != nil {
				w.MustDecide(wallet.Name, c.replace(id))
				w.market.Evict(original.TxHash()) // Its child would outbid the replacement.
				w.market.MineEmpty(1)
				w.sync()
			}
			for depth := 1; depth < wallet.DepositDepth; depth++ {
				w.mine(1)
				w.wantCountedOnce(fmt.Sprint("at depth ", depth), btc)
			}
			w.mine(1)
			w.wantCountedOnce("at depth 6", c.inTheEnd)
			w.skip(wallet.FinalDepth)
			w.wantCountedOnce("once it's final", c.inTheEnd)
		})
	}
}

// TestRebuiltPaydayCountsInFullForSixBlocks checks rule policy-3. A reorg takes a late payday's carry from the next
// payday, which confirms without it. Another reorg can still bring back the original.
func TestRebuiltPaydayCountsInFullForSixBlocks(t *testing.T) {
	w := newWorld(t, setup{founders: 2, limits: policy.Limits{Daily: 4 * btc, Payee: btc}})
	w.reward(2*btc, weights{"alice": 1})
	w.skip(10)
	w.reward(3*btc/2, weights{"bob": 1})
	w.skip(88)
	w.market.MineEmpty(int(w.pool().NextPayday()-w.market.Height()) - 1)
	w.sync()
	late := w.payments()[0].Newest().Tx
	w.mine(1)
	second := func() *wire.MsgTx { return w.payments()[len(w.payments())-1].Newest().Tx }
	original := second()

	w.reorg(1)
	w.reorg(0, w.market.Trust(second()))
	w.wantCountedOnce("once the rebuilt fan-out confirms", 3*btc)

	w.reorg(1, w.market.Trust(late), w.market.Trust(original))
	w.mine(3)
	if paid := w.market.Balance(market.Script("alice")); paid < 2*btc-10_000 {
		t.Errorf("alice received %v, want both paydays", paid)
	}
	w.wantCountedOnce("once the original is paid", 3*btc)
}
