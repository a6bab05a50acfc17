package treasury_test

import (
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/policy"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/sim/moduletest"
	"github.com/frostfed/frostfed/internal/testutil/level"
)

// TestEachObstacleToASweepHoldsChangesUntilItIsCured checks rule membership-10.
func TestEachObstacleToASweepHoldsChangesUntilItIsCured(t *testing.T) {
	level.Need(t, level.CI)
	rotate := func(w *world) { w.Rotate() }
	approve := func(w *world) { w.Approve(w.SystemProposals(treasury.Name)[0]) }
	obstacles := map[string]struct {
		options     options
		cause, cure func(*world)
	}{
		"validators postpone it": {options: options{validate: always(policy.RetryLater)}, cause: rotate, cure: approve},
		"validators refuse it":   {options: options{validate: always(policy.Refuse)}, cause: rotate, cure: approve},
		"it exceeds a limit":     {options: options{limits: policy.Limits{Spend: 1}}, cause: rotate, cure: approve},
		"it expires during a pause": {
			cause: func(w *world) {
				w.Members[2].Pause("")
				w.Members[3].Pause("")
				w.Rotate()
				w.Run(8 * moduletest.Day)
				w.Members[2].Resume()
				w.Members[3].Resume()
				w.wantReported(policy.WaitRefused, true)
			},
			cure: approve,
		},
		"operators cancel it": {
			cause: func(w *world) {
				w.Rotate()
				w.MustDecide(wallet.Name, wallet.CancelProposal(1))
			},
			cure: func(w *world) {
				w.mine(wallet.FinalDepth)
				approve(w)
			},
		},
		"a faulty member decides it and does not sign": {
			cause: func(w *world) {
				w.Members[2].Pause("")
				w.Members[3].Pause("stands in for a member that withholds its signature")
				w.Rotate()
				w.Members[3].Vote(w.SystemProposals(treasury.Name)[0], true)
			},
			cure: func(w *world) { w.Members[2].Resume() },
		},
		"an unrecognized spend": {
			cause: func(w *world) { w.steal(wire.OutPoint{Hash: w.fund(btc).TxHash()}) },
			cure: func(w *world) {
				w.MustDecide(wallet.Name, wallet.ResumeProposal(w.node().wallet.UnrecognizedSpends()[0].TxID))
			},
		},
	}

	for name, obstacle := range obstacles {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, obstacle.options)
			w.fund(btc, btc)

			obstacle.cause(w)
			w.fund(3 * btc) // The obstacle must hold membership changes even though most funds are at the current key.
			for blocks := range 2 {
				w.Members[0].LoseDisk() // It must find the same hold in a snapshot.
				for _, m := range w.Members {
					if m.App.treasury.CheckSweeps() == nil {
						t.Fatalf("after %d blocks membership changes aren't held at %v", blocks, m)
					}
				}
				w.step(1)
			}

			obstacle.cure(w)
			w.Settle()
			w.step(1)
			if err := w.node().treasury.CheckSweeps(); err != nil {
				t.Errorf("after the cure: %v, want no hold", err)
			}
		})
	}
}

// TestHoldBeginsAtTheHandover checks rule membership-10 while the new key isn't usable yet, so the old one is still
// current.
func TestHoldBeginsAtTheHandover(t *testing.T) {
	w := newWorld(t, options{founders: 2})
	w.fund(btc)

	w.Holds.KeyProofs = true
	w.Rotate()
	if w.node().treasury.CheckSweeps() == nil {
		t.Error("CheckSweeps before the new key is usable = nil, want a hold")
	}

	w.Holds.KeyProofs = false
	w.Settle()
	w.step(1)
	if err := w.node().treasury.CheckSweeps(); err != nil {
		t.Errorf("CheckSweeps after the sweep = %v, want nil", err)
	}
}

// TestWaitingPayoutDoesNotEndAHold checks rules membership-10 and treasury-11. A refused or expired sweep proposal
// isn't replaced while a payout is waiting for change, which any customer can cause.
func TestWaitingPayoutDoesNotEndAHold(t *testing.T) {
	w, old := rotatedWorld(t, options{validate: always(policy.RetryLater)})
	w.fundAt(old, repeat(btc/100, 21)...) // one more than a payout would pick up
	w.pay(list("first", btc/2))
	w.pay(list("second", btc/4))

	w.Refuse(w.SystemProposals(treasury.Name)[0])
	if sweeps := w.SystemProposals(treasury.Name); len(sweeps) > 0 {
		t.Fatalf("the proposals are %v, want none", sweeps)
	}
	if w.node().treasury.CheckSweeps() == nil {
		t.Error("membership changes aren't held")
	}

	w.step(2)
	if err := w.node().treasury.CheckSweeps(); err != nil {
		t.Errorf("after the payouts have moved the funds: %v, want no hold", err)
	}
}

// TestMoreThanATenthHoldsChangesUntilItHasMoved checks rule membership-10 before the block that confirms a sweep.
func TestMoreThanATenthHoldsChangesUntilItHasMoved(t *testing.T) {
	tests := map[string]struct {
		old, current      bitcoin.Sat
		isRetired, isHeld bool
	}{
		"all":                   {old: btc, isHeld: true},
		"more than a tenth":     {old: btc + 1, current: 9 * btc, isHeld: true},
		"a tenth":               {old: btc, current: 9 * btc},
		"all, at a retired key": {old: btc, isRetired: true},
		"all, but only as dust": {old: 330},
		"all, but negligible":   {old: 100_000},
		"all, and just enough":  {old: 100_001, isHeld: true},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, options{founders: 2})
			old := w.script(bitcoin.Receive, 0)
			w.Rotate()
			if test.isRetired {
				w.retire(1)
			}
			if test.current > 0 {
				w.fund(test.current)
			}

			w.fundAt(old, test.old)
			if err := w.node().treasury.CheckSweeps(); (err != nil) != test.isHeld {
				t.Errorf("the hold is %v, want held = %t", err, test.isHeld)
			}

			w.step(1)
			if err := w.node().treasury.CheckSweeps(); err != nil {
				t.Errorf("after a block: %v, want no hold", err)
			}
		})
	}
}

// TestDustDoesNotHoldChanges checks rule membership-10. The treasury is at the current key, and a stranger triggers a
// sweep.
func TestDustDoesNotHoldChanges(t *testing.T) {
	tests := map[string]func(*testing.T) *world{
		"it waits for the operators": func(t *testing.T) *world {
			w, old := rotatedWorld(t, options{validate: always(policy.Refuse)})
			w.fundAt(old, 2900)
			return w
		},
		"it is canceled": func(t *testing.T) *world {
			w, old := rotatedWorld(t, options{})
			w.fundAt(old, 20_000)
			w.MustDecide(wallet.Name, wallet.CancelProposal(1))
			return w
		},
		"there is no older key": func(t *testing.T) *world {
			w := newWorld(t, options{validate: always(policy.Refuse)})
			w.setRate(1)
			w.fund(btc)
			w.fundAt(w.script(bitcoin.Receive, 1), repeat(330, treasury.ManyUTXOs)...)
			return w
		},
	}

	for name, setUp := range tests {
		t.Run(name, func(t *testing.T) {
			w := setUp(t)
			w.step(3)
			if err := w.node().treasury.CheckSweeps(); err != nil {
				t.Errorf("CheckSweeps = %v, want nil", err)
			}
		})
	}
}

// TestFeeSpikeDoesNotEndAHold checks rule membership-10 for a treasury of deposits that are too small to sweep at high
// fees. They only count as dust once the high fees have lasted.
func TestFeeSpikeDoesNotEndAHold(t *testing.T) {
	w := newWorld(t, options{founders: 2, validate: always(policy.RetryLater)})
	w.fund(repeat(50_000, 20)...)
	w.Rotate()

	w.setRate(100)
	if w.node().treasury.CheckSweeps() == nil {
		t.Error("CheckSweeps during the spike = nil, want a hold")
	}

	w.mine(wallet.SpikeBlocks)
	if err := w.node().treasury.CheckSweeps(); err != nil {
		t.Errorf("CheckSweeps after fees stayed high = %v, want nil", err)
	}
}
