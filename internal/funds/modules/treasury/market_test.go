package treasury_test

import (
	"fmt"
	"math"
	"os"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

func perVByte(sat float64) bitcoin.SatPerKWU { return bitcoin.SatPerKWU(math.Round(sat * 250)) }

// steadyAt returns a funded two-member federation whose market has been steady at the given fee rate.
func steadyAt(t *testing.T, rate bitcoin.SatPerKWU, o options, utxos ...bitcoin.Sat) *world {
	o.founders = 2
	w := newWorld(t, o)
	w.Unchecked = true
	w.fund(utxos...)
	if w.node().wallet.BaselineRate() != rate {
		w.market.SetFeeRate(rate)
		w.step(2)
		w.mine(2 * wallet.SpikeBlocks)
	}
	return w
}

// recordedFees reads the estimates that a real node produced under synthetic load. The file is named after the length
// of its spike in blocks. Each line is one block: the estimate, and the lowest rate in the block, in sat/vB.
func recordedFees(name string) (fees []market.Fees) {
	for line := range strings.Lines(string(must.Get(os.ReadFile("testdata/estimates-" + name + ".txt")))) {
		var estimate, clearing float64
		must.Get(fmt.Sscan(line, &estimate, &clearing))
		fees = append(fees, market.Fees{Clearing: perVByte(clearing), Floor: perVByte(1), Estimate: perVByte(estimate)})
	}
	return fees
}

// risingFees returns exact estimates that double every 12 blocks, from 2 to 400 sat/vB.
func risingFees() (fees []market.Fees) {
	for block := range 120 {
		fees = append(fees, market.FeesAt(perVByte(min(400, 2*math.Exp2(float64(block)/12)))))
	}
	return fees
}

// TestPayoutsInRecordedMarkets checks rule wallet-13. A real estimate stays high long after a spike, so a payout must
// not wait for it and then pay it. The last row is the price of waiting, which docs/operations/wallet.md quotes.
func TestPayoutsInRecordedMarkets(t *testing.T) {
	level.Need(t, level.CI)
	const (
		interval  = 6
		lastStart = 43 // The recorded estimates count as a spike until about block 47.
	)
	cases := []struct {
		name       string
		fees       []market.Fees
		mostBlocks int
		mostRate   int64 // in sat/vB
	}{
		{"spike of 18 blocks", recordedFees("18"), 18, 20},
		{"spike of 18 blocks with overpayers", recordedFees("18-overpayers"), 21, 20},
		{"spike of 6 blocks", recordedFees("6"), 6, 20},
		{"spike of 30 blocks", recordedFees("30"), 32, 20},
		{"rising fees", risingFees(), 70, 450},
	}

	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			w := steadyAt(t, c.fees[0].Estimate, options{}, repeat(btc, 10)...)
			var lists []bitcoin.PayoutList
			for block := 0; block <= lastStart || len(w.node().wallet.AllUnconfirmed()) > 0; block++ {
				if block == len(c.fees) {
					t.Fatalf("payouts are unconfirmed after %d blocks; waits: %v", block, w.Members[0].Waits())
				}
				w.market.SetFees(c.fees[block])
				w.mine(1)
				if block%interval == 1 && block <= lastStart {
					lists = append(lists, w.pay(list(fmt.Sprint("at block ", block), btc/10)))
				}
			}

			for _, l := range lists {
				w.wantPaid(l)
				p, isOpen := w.node().wallet.Payment(w.payout(l.PayoutID).Parts[0].Payment)
				if !isOpen { // It confirmed 100 blocks ago, before fees rose.
					continue
				}
				blocks := int(p.Height - p.Attempts[0].Since)
				rate := int64(p.Mined().Fee()) / p.Mined().Weight().VBytes()
				t.Logf("the payout %s waits %d blocks and pays %d sat/vB", l.PayoutID, blocks, rate)
				if blocks > c.mostBlocks {
					t.Errorf("it waits %d blocks, want at most %d", blocks, c.mostBlocks)
				}
				if rate > c.mostRate {
					t.Errorf("it pays %d sat/vB, want at most %d", rate, c.mostRate)
				}
			}
		})
	}
}

func TestEstimateCountsEveryOutputOfChange(t *testing.T) {
	const amount = btc / 10
	tests := []struct {
		name  string
		utxos []bitcoin.Sat
	}{
		{"one UTXO, so change is split", repeat(btc, 1)},
		{"three UTXOs, so change is split", repeat(btc, 3)},
		{"four UTXOs", repeat(btc, 4)},
		{"just enough change to split", repeat(amount+201_000, 1)},
		{"too little change after the fee", repeat(amount+200_000, 1)},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			w := newWorld(t, options{founders: 2})
			w.setRate(2)
			w.fund(test.utxos...)
			payout := list("a", amount)

			estimate, _ := w.node().treasury.Estimate(payout)
			w.pay(payout)

			if fee := w.payment("a").Newest().Fee(); fee > estimate || fee < estimate*95/100 {
				t.Errorf("the payout bids %v, want about the estimate of %v", fee, estimate)
			}
		})
	}
}

// TestForecastsComeTrue checks rules wallet-13 and wallet-20: while the estimate stays the same, a payout pays the
// estimated fee, and is bumped if and only if its status said it would be.
func TestForecastsComeTrue(t *testing.T) {
	for _, c := range []struct {
		name   string
		rate   int64
		reason string
	}{
		{"calm", 2, wallet.WaitUnconfirmed},
		{"spike", 100, wallet.WaitAtLimit},
		{"above fee_max", 600, wallet.WaitAtLimit},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := steadyAt(t, perVByte(2), options{}, repeat(btc, 5)...)
			w.market.SetFeeRate(bitcoin.PerVByte(c.rate))
			w.step(2)
			l := list("a", btc/10)
			estimate, _ := w.node().treasury.Estimate(l)
			w.pay(l)
			if fee := w.payment("a").Newest().Fee(); fee > estimate || fee < estimate*95/100 {
				t.Errorf("the payout bids %v, want about the estimate of %v", fee, estimate)
			}
			wait := w.waits("a")[0]
			w.market.MineEmpty(wallet.BumpAge)
			w.sync()
			isBumped := len(w.payment("a").Attempts) > 1
			if wait.Reason != c.reason || isBumped != strings.Contains(wait.Until, "is bumped after") {
				t.Errorf("bumped: %t after the wait %v; want a true forecast and %q", isBumped, wait, c.reason)
			}
		})
	}
}
