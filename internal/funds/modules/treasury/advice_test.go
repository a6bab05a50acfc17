package treasury_test

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// The tests in this file do what the status advises, and check that the wait ends and nobody is paid twice.

// advisedNumber returns the number that a pattern captures in a payout's first wait.
func (w *world) advisedNumber(id, pattern string) int64 {
	w.t.Helper()
	match := regexp.MustCompile(pattern).FindStringSubmatch(w.waits(id)[0].Until)
	if match == nil {
		w.t.Fatalf("payout %q is waiting for %v, want a match for %q", id, w.waits(id), pattern)
	}
	return must.Get(strconv.ParseInt(match[1], 10, 64))
}

// raiseFeeMax restarts a quorum of the members with a higher fee_max.
func (w *world) raiseFeeMax(rate bitcoin.SatPerKWU) {
	w.feeMax = rate
	for _, m := range w.Members[:w.Committee().Threshold()] {
		m.Restart()
	}
	w.Settle()
}

func (w *world) bump(id string, rate bitcoin.SatPerKWU) error {
	return w.Decide(wallet.Name, wallet.BumpProposal(w.payment(id).ID, rate)).Err
}

// TestAdviceForEachFeeLimit checks rule wallet-20. A bump only overcomes some of the limits. If the market calms down
// right after the operators act, a miner may still confirm the first attempt.
func TestAdviceForEachFeeLimit(t *testing.T) {
	const rate = 600
	bump := func(w *world) { must.Do(w.t, w.bump("a", perVByte(rate))) }
	raiseFeeMax := func(w *world) {
		if err := w.bump("a", perVByte(rate)); !errors.Is(err, wallet.ErrRate) {
			w.t.Fatalf("a bump above fee_max: %v, want %v", err, wallet.ErrRate)
		}
		w.raiseFeeMax(perVByte(2 * rate))
	}

	type step struct {
		limit  string
		follow func(*world)
	}
	cases := map[string]struct {
		usualRate, feeMax float64
		steps             []step
	}{
		"a spike":               {usualRate: 2, feeMax: 2 * rate, steps: []step{{"spike", bump}}},
		"fee_max":               {usualRate: 400, feeMax: 500, steps: []step{{"fee_max", raiseFeeMax}}},
		"a spike above fee_max": {usualRate: 2, feeMax: 500, steps: []step{{"fee_max", raiseFeeMax}, {"spike", bump}}},
	}
	for name, c := range cases {
		for _, calmsDown := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/calms down=%t", name, calmsDown), func(t *testing.T) {
				w := steadyAt(t, perVByte(c.usualRate), options{}, btc, btc)
				w.raiseFeeMax(perVByte(c.feeMax))
				w.market.SetFeeRate(perVByte(rate))
				w.step(2)
				l := w.pay(list("a", btc/10))

				for _, s := range c.steps {
					w.wantWait("a", wallet.WaitAtLimit, s.limit)
					s.follow(w)
					w.market.MineEmpty(wallet.BumpAge) // so that the state adopts a new fee_max, and bumps
					w.sync()
				}
				if calmsDown {
					w.market.SetFeeRate(perVByte(c.usualRate))
					w.mineTx(w.payment("a").Attempts[0].Tx)
				}

				w.stepUntilConfirmed("a", wallet.BumpAge+1)
				w.mine(wallet.FinalDepth)
				w.step(2)
				w.wantPaid(l)
			})
		}
	}
}

// TestOperatorsCanBumpWithoutAFeeEstimate checks rule wallet-5 for the advice in 'frostfed doctor'.
func TestOperatorsCanBumpWithoutAFeeEstimate(t *testing.T) {
	w := newWorld(t, options{founders: 2})
	w.fund(btc)
	w.market.SetFees(market.Fees{Clearing: perVByte(50), Floor: perVByte(1)})
	l := w.pay(list("a", btc/10))
	w.step(20)
	w.wantUnpaid(l)

	must.Do(t, w.bump("a", perVByte(50)))

	w.step(1)
	w.wantPaid(l)
}

// TestRefusedCancellationNamesTheLimitThatPreventsABump checks rule wallet-20 when a payee outbids fee_max.
func TestRefusedCancellationNamesTheLimitThatPreventsABump(t *testing.T) {
	w := steadyAt(t, perVByte(10), options{}, btc)
	wrong := w.pay(list("wrong", btc/10))
	w.spendOnwards(wrong, 100_000)
	w.cancel("wrong")
	bumpAsAdvised := func() {
		rate := w.advisedNumber("wrong", `bump payment 1 to (\d+) sat/vB`)
		must.Do(t, w.bump("wrong", bitcoin.PerVByte(rate)))
	}

	bumpAsAdvised()
	bumpAsAdvised()
	w.wantWait("wrong", wallet.WaitRefused, "fee_max")
	w.raiseFeeMax(perVByte(2000))
	w.market.MineEmpty(1)
	w.sync()
	bumpAsAdvised()

	w.step(1)
	w.wantCancellation("wrong", wallet.CancellationSucceeded)
	w.wantUnpaid(wrong)
}

// TestAdviceForMissingFunds checks rule treasury-12, including for funds that were about to become available anyway.
func TestAdviceForMissingFunds(t *testing.T) {
	shortages := map[string]func(*world){
		"the treasury is empty": func(*world) {},
		"it has too little":     func(w *world) { w.fund(btc / 4) },
		"a deposit is on its way": func(w *world) {
			w.market.Pay(w.script(bitcoin.Receive, 0), btc)
		},
		"a reorg removed the deposit": func(w *world) {
			w.fund(btc)
			w.reorg(wallet.DepositDepth)
		},
	}
	for name, cause := range shortages {
		for _, cancels := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/cancel=%t", name, cancels), func(t *testing.T) {
				w := newWorld(t, options{founders: 2})
				cause(w)
				l := w.pay(list("a", btc/2))
				w.wantWait("a", treasury.WaitFunds, "or operators cancel the payout")

				if cancels {
					w.cancel("a")
				} else {
					w.market.Pay(w.script(bitcoin.Receive, 0), bitcoin.Sat(w.advisedNumber("a", `another (\d+) sat`)))
				}

				w.step(wallet.DepositDepth + 2)
				if cancels {
					w.wantState("a", treasury.Canceled)
					w.wantUnpaid(l)
				} else {
					w.wantState("a", treasury.Confirmed)
					w.wantPaid(l)
				}
			})
		}
	}
}

// TestRotationHelpsIfNoGapLimitIsLargeEnough checks rule treasury-10.
func TestRotationHelpsIfNoGapLimitIsLargeEnough(t *testing.T) {
	w := newWorld(t, options{founders: 2})
	key, _ := w.node().chain.CurrentKey()
	path := bitcoin.Path{Branch: bitcoin.Receive, Index: chainstate.MaxGapLimit}
	missed := w.market.Pay(w.script(path.Branch, path.Index), btc)
	w.mine(wallet.DepositDepth)
	imports := []chainstate.Import{{OutPoint: missed, Key: key.PublicKey(), Path: path}}
	w.MustDecide(chainstate.Name, chainstate.ImportProposal(imports))
	w.sync()
	if waits := fmt.Sprint(w.Members[0].Waits()); !strings.Contains(waits, "no gap limit is large enough") {
		t.Fatalf("the waits are %s, want the advice to rotate", waits)
	}

	w.Rotate()

	w.wantReported(treasury.WaitGapLimit, false)
}
