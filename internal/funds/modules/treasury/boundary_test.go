package treasury_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/policy"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/recording"
)

type sat = bitcoin.Sat

// A boundary is a history that depends on a number x. It must return true for least, and false for one less. It starts
// with an empty treasury at 2 sat/vB (500 sat/kWU), whose sweeps wait for the operators.
type boundary struct {
	rule    string
	least   sat
	history func(w *world, x sat) bool
}

func (b boundary) run(t *testing.T, x sat) bool {
	w := newWorld(t, options{founders: 2, validate: always(policy.RetryLater)})
	w.Unchecked = true
	return b.history(w, x)
}

func checkBoundaries(t *testing.T, boundaries []boundary) {
	level.Need(t, level.CI)
	for _, b := range boundaries {
		t.Run(b.rule, func(t *testing.T) {
			if below, at := b.run(t, b.least-1), b.run(t, b.least); below || !at {
				t.Errorf("got %t for %d and %t for %d, want false and true", below, b.least-1, at, b.least)
			}
		})
	}
}

// at adds an empty block, with which the state adopts a fee rate. Like the next few helpers, it can be chained.
func (w *world) at(rate bitcoin.SatPerKWU) *world {
	w.market.SetFeeRate(rate)
	for w.node().chain.MarketRate() != rate {
		w.market.MineEmpty(1)
		w.sync()
	}
	return w
}

// with funds the current key, without confirming any payments.
func (w *world) with(values ...sat) *world {
	return w.withAt(w.script(bitcoin.Receive, 0), values...)
}

func (w *world) withAt(script []byte, values ...sat) *world {
	var outputs []*wire.TxOut
	for _, value := range values {
		outputs = append(outputs, market.Output(script, value))
	}
	deposit := w.market.PayMany(outputs...)
	must.Get(w.market.MineBlock(market.Template{Txs: []*wire.MsgTx{deposit}, IgnoreMempool: true}))
	w.market.MineEmpty(wallet.DepositDepth - 1)
	w.sync()
	return w
}

// withOld funds the current key and then replaces it.
func (w *world) withOld(values ...sat) *world {
	w.with(values...).Rotate()
	return w
}

// paying accepts lists in a single entry.
func (w *world) paying(lists ...bitcoin.PayoutList) *world {
	w.Together(func() {
		for _, l := range lists {
			w.pay(l)
		}
	})
	return w
}

func (w *world) canceling(id string) *world {
	w.cancel(id)
	return w
}

// canBump asks for a higher fee for the first payment, and reports whether the wallet agreed.
func (w *world) canBump(rate bitcoin.SatPerKWU) bool {
	return w.Decide(wallet.Name, wallet.BumpProposal(1, rate)).Err == nil
}

func (w *world) bumping(rate bitcoin.SatPerKWU) *world {
	w.canBump(rate)
	return w
}

// withBlock puts f's operations in the same entry as the next block, by withholding a quorum until both are ready.
func (w *world) withBlock(f func()) {
	w.Together(func() {
		f()
		w.Members[1].Muted = true
	})
	w.mine(1)
	w.Members[1].Muted = false
	w.Settle()
}

// unsigned keeps all payments from being signed.
func (w *world) unsigned() *world {
	for _, m := range w.Members {
		m.RefusesToSign = true
	}
	return w
}

// sweeping approves the proposed sweep, if any.
func (w *world) sweeping() *world {
	for _, sweep := range w.SystemProposals(treasury.Name) {
		w.Approve(sweep)
	}
	return w
}

// proposed returns the number of UTXOs in the open sweep proposal.
func (w *world) proposed() int {
	for _, sweep := range w.SystemProposals(treasury.Name) {
		return len(must.Get(treasury.ParseProposal(sweep.Body)).UTXOs)
	}
	return 0
}

// attempt returns the newest attempt of the first payment.
func (w *world) attempt() wallet.Attempt {
	p, _ := w.node().wallet.Payment(1)
	return p.Newest()
}

func (w *world) inputs() int          { return len(w.attempt().Inputs) }
func (w *world) changes() int         { return len(w.attempt().Change) }
func (w *world) payments() int        { return len(w.node().wallet.Unconfirmed(treasury.Name)) }
func (w *world) began(id string) bool { return w.payout(id).State != treasury.Queued }
func (w *world) holds() bool          { return w.node().treasury.CheckSweeps() != nil }

// wideList returns list "a" with rows of 1,000 sat, the first few of which are a byte larger because they pay P2SH.
func wideList(rows int, larger sat) bitcoin.PayoutList {
	all := payees("a", repeat(1000, rows)...)
	for i := range larger {
		all[i].Script = slices.Concat([]byte{0xa9}, all[i].Script[1:], []byte{0x87})
	}
	return must.Get(bitcoin.NewPayoutList(bitcoin.Regtest, "a", all))
}

// TestPayoutBoundaries checks rules treasury-2 to treasury-4: when a payout begins, and with which transaction.
func TestPayoutBoundaries(t *testing.T) { checkBoundaries(t, payoutBoundaries) }

var payoutBoundaries = []boundary{
	{"a lone payout is worth twice its fee", 576, func(w *world, x sat) bool {
		return w.with(btc).paying(list("a", x)).began("a")
	}},
	{"a payout that shares a payment is worth twice its outputs' fee", 620, func(w *world, x sat) bool {
		return w.with(btc).at(2500).paying(list("a", x), list("b", 50_000), list("c", 700)).began("a")
	}},
	{"small payouts are together worth twice their fee", 1500, func(w *world, x sat) bool {
		return w.with(btc).at(2500).paying(list("a", 2000), list("b", x)).began("a")
	}},
	{"the funds cover the payout and its fee", 50_318, func(w *world, x sat) bool {
		return w.with(x, 50_000).paying(list("a", 100_000)).began("a")
	}},
	{"the funds also cover the batch so far", 100_264, func(w *world, x sat) bool {
		return w.with(x).paying(list("a", 50_000), list("b", 50_000)).began("b")
	}},
	{"145 rows count as one transaction", 154_130, func(w *world, x sat) bool {
		return w.with(x).paying(wideList(145, 0)).began("a")
	}},
	{"18,000 weight units of rows count as two", 154_568, func(w *world, x sat) bool {
		return w.with(x).paying(wideList(145, 5)).began("a")
	}},
	{"a payout exceeds even the pending change, so it blocks no others", 149_399, func(w *world, x sat) bool {
		w.with(200_000, 50_000).paying(list("a", 100_000))
		return w.paying(list("b", x), list("c", 10_000)).began("c")
	}},
	{"one UTXO covers the payout and its fee", 100_202, func(w *world, x sat) bool {
		return w.with(x, 50_000).paying(list("a", 100_000)).inputs() == 1
	}},
	{"change isn't dust", 100_614, func(w *world, x sat) bool {
		return w.with(x).paying(list("a", 100_000)).changes() == 1
	}},
	{"change is enough to split", 300_370, func(w *world, x sat) bool {
		return w.with(x).paying(list("a", 100_000)).changes() == 2
	}},
	{"enough UTXOs not to split change", 4, func(w *world, x sat) bool {
		return w.with(repeat(btc, int(x))...).paying(list("a", 100_001)).changes() == 1
	}},
	{"the rows exceed the first attempt's weight", 10, func(w *world, x sat) bool {
		return w.with(btc, btc).at(2500).paying(wideList(285, x)).payments() == 2
	}},
	{"the rows and a second input exceed that weight", 14, func(w *world, x sat) bool {
		return w.with(repeat(200_000, 3)...).paying(wideList(283, x)).payments() == 2
	}},
	{"a payout needs too many inputs", 1_482_663, func(w *world, x sat) bool {
		return w.with(repeat(10_000, 151)...).paying(list("a", x)).proposed() > 0
	}},
	{"more than 300 UTXOs don't cover a payout", 3_046_394, func(w *world, x sat) bool {
		return w.at(750).with(repeat(10_000, 310)...).paying(list("a", x)).proposed() == 0
	}},
	{"the wallet has no room for a list's second part", 255, func(w *world, x sat) bool {
		w.unsigned().at(750).with(repeat(400_000, 260)...)
		for i := range x {
			w.pay(list(fmt.Sprint(int(i)), 1000))
		}
		return len(w.paying(wideList(600, 0)).payout("a").Parts) == 1
	}},
	{"pending change wouldn't spare a payout the sweep", 1_582_467, func(w *world, x sat) bool {
		w.with(append(repeat(10_000, 160), 200_000)...).paying(list("a", 100_000))
		return w.paying(list("b", x)).proposed() > 0
	}},
	{"a UTXO at an older key is worth spending first", 1160, func(w *world, x sat) bool {
		return w.withOld(x).with(btc).paying(list("a", 100_000)).inputs() == 2
	}},
	{"only 20 UTXOs at older keys go first", 22, func(w *world, x sat) bool {
		w.withOld(repeat(2000, 15)...).withOld(repeat(3000, 15)...).with(btc)
		return w.paying(list("a", 2000*x)).inputs() == 21
	}},
	{"older UTXOs give way if they would fill the transaction", 1_322_663, func(w *world, x sat) bool {
		w.withOld(repeat(2000, 20)...).with(repeat(10_000, 150)...)
		return w.paying(list("a", x)).inputs() < treasury.MaxInputs
	}},
	{"the funds cover a lone rest", 772, func(w *world, x sat) bool {
		return w.with(x).at(250).paying(listWithRest("a")).began("a")
	}},
	{"the change of the fixed rows covers the rest", 101_282, func(w *world, x sat) bool {
		w.with(x).paying(listWithRest("a", 100_000)).at(1000).mineTx(w.attempt().Tx)
		return w.payments() == 1
	}},
	{"the rest is worth twice its fee", 3020, func(w *world, x sat) bool {
		return w.with(append(repeat(1000, 5), x)...).at(2500).paying(listWithRest("a")).began("a")
	}},
	{"the funds cover the fixed rows and the rest", 101_060, func(w *world, x sat) bool {
		return w.with(x).paying(listWithRest("a", 100_000)).began("a")
	}},
	{"a UTXO is worth more than its input", 581, func(w *world, x sat) bool {
		return w.with(btc, x).at(2500).paying(listWithRest("a")).inputs() == 2
	}},
	{"the rest would leave more than a thousandth behind", 15_016, func(w *world, x sat) bool {
		return !w.with(append(repeat(100_000, 150), x)...).paying(listWithRest("a")).began("a")
	}},
	{"the next 150 UTXOs that the rest would leave behind are worth sweeping", 750, func(w *world, x sat) bool {
		w.with(slices.Concat(repeat(10_000, 150), repeat(462, 149), []sat{x}, repeat(400, 2))...)
		return !w.at(501).paying(listWithRest("a")).began("a")
	}},
	{"too many UTXOs are worth spending for the rest, even in a spike", 151, func(w *world, x sat) bool {
		w.at(750).with(slices.Concat(repeat(100_000, int(x)), repeat(3000, 40))...)
		return w.at(25_000).paying(listWithRest("a")).proposed() > 0
	}},
}

// TestReplacementBoundaries checks rules treasury-4 and treasury-8: the inputs, change and fee of later attempts.
func TestReplacementBoundaries(t *testing.T) { checkBoundaries(t, replacementBoundaries) }

var replacementBoundaries = []boundary{
	{"a bump keeps its change", 101_750, func(w *world, x sat) bool {
		return w.with(x).paying(list("a", 100_000)).bumping(2500).changes() == 1
	}},
	{"a bump needs no further input", 100_990, func(w *world, x sat) bool {
		return w.with(x, 50_000).paying(list("a", 100_000)).bumping(2500).inputs() == 1
	}},
	{"a bump adds the smallest UTXO that covers twice the fee", 2870, func(w *world, x sat) bool {
		w.with(100_300, 50_000, x, 1000).paying(list("a", 100_000)).bumping(2500)
		return w.attempt().Inputs[1].Value == x || w.attempt().Inputs[0].Value == x
	}},
	{"a bump keeps an input that's worth its fee", 1740, func(w *world, x sat) bool {
		w.withOld(20_000, x, x).with(btc).paying(list("a", 100_000)).bumping(7500)
		return w.inputs() == 4
	}},
	{"a bump has no room for its last input", 27, func(w *world, x sat) bool {
		return w.with(305_000).paying(wideList(281, x)).with(repeat(3850, 30)...).bumping(2500).inputs() < 21
	}},
	{"a bump has no room to split its change", 15, func(w *world, x sat) bool {
		w.with(305_000).paying(wideList(280, x)).with(repeat(3950, 19)...).bumping(2500)
		return w.with(btc).bumping(4000).changes() == 1
	}},
	{"a bump of the rest leaves more than dust", 1284, func(w *world, x sat) bool {
		return w.with(x).paying(listWithRest("a")).bumping(2500).attempt().Fee() > 500
	}},
	{"a canceled amount is worth a race", 1731, func(w *world, x sat) bool {
		w.with(150_000).paying(list("a", x), list("b", 100_000)).at(2500)
		return w.canceling("a").attempt().Fee() > 5000
	}},
	{"fees are high enough for a cancellation to drop inputs", 2501, func(w *world, x sat) bool {
		w.with(repeat(100_000, 4)...).paying(list("a", 350_000)).at(bitcoin.SatPerKWU(x))
		return w.canceling("a").inputs() == 1
	}},
	{"fees have more than doubled before a cancellation", 4001, func(w *world, x sat) bool {
		w.with(repeat(100_000, 4)...).at(2000).paying(list("a", 350_000)).at(bitcoin.SatPerKWU(x))
		return w.canceling("a").inputs() == 1
	}},
	{"a partial cancellation needs its second input", 89_067, func(w *world, x sat) bool {
		w.with(100_000, 100_000).paying(list("a", 70_000), list("b", x)).at(3000)
		return w.canceling("a").inputs() == 2
	}},
	{"a partial cancellation can only drop the first of its smallest inputs", 148_779, func(w *world, x sat) bool {
		w.with(100_000, 60_000, 40_000, 40_000).paying(list("a", 230_000-x), list("b", x)).at(3000)
		return w.canceling("a").inputs() > 2
	}},
	{"a later bump takes a dropped input back", 50_506, func(w *world, x sat) bool {
		w.with(100_000, 50_000).paying(list("a", 30_000), list("b", 80_000)).at(3000).canceling("a")
		return w.bumping(bitcoin.SatPerKWU(x)).inputs() == 2
	}},
	{"a partial cancellation below the market rate keeps its change", 472, func(w *world, x sat) bool {
		w.with(100_270+x).paying(list("a", x), list("b", 100_000)).at(2500)
		return w.canceling("a").changes() == 1
	}},
	{"a full cancellation pays far more than its amount to win the race", 869, func(w *world, x sat) bool {
		w.with(btc).paying(list("a", 600)).at(bitcoin.SatPerKWU(x))
		return w.canceling("a").attempt().Fee() >= 4000
	}},
	{"a cancellation returns more than the dust limit", 2726, func(w *world, x sat) bool {
		return w.with(x).paying(list("a", 600)).canceling("a").attempt().Tx.TxOut[0].Value > 330
	}},
	{"a rebuilt payment covers its payees", 100_313, func(w *world, x sat) bool {
		w.with(x)
		lost := w.fund(50_000)
		w.paying(list("a", 100_000, 300), list("b", 20_000)).market.MineEmpty(1)
		w.reorg(wallet.DepositDepth+1, w.market.DoubleSpend(lost.TxHash()))
		return w.canceling("b").inputs() == 1
	}},
	{"both parts of a list are dead, and share the next payment", 93, func(w *world, x sat) bool {
		w.unsigned().at(750).with(repeat(10_000, 190)...).paying(list("a", 900_000, 900_001))
		payments := w.node().wallet.Unconfirmed(treasury.Name)
		w.mineTx(w.market.Spend([]wire.OutPoint{payments[0].Conflict, payments[1].Conflict},
			market.Output(market.Script("thief"), 330)))
		w.MustDecide(wallet.Name, w.resumeProposal())
		w.with(btc).mine(int(x))
		if next, ok := w.node().wallet.Payment(3); ok {
			w.mineTx(next.Newest().Tx)
			w.mine(wallet.FinalDepth)
		}
		return w.payout("a").State == treasury.Paid
	}},
}

// TestSweepBoundaries checks rule treasury-11, and the hold of rule membership-10.
func TestSweepBoundaries(t *testing.T) { checkBoundaries(t, sweepBoundaries) }

var sweepBoundaries = []boundary{
	{"a UTXO is worth sweeping", 1160, func(w *world, x sat) bool { return w.withOld(btc, x).proposed() == 2 }},
	{"a sweep leaves more than dust", 342, func(w *world, x sat) bool { return w.at(25).withOld(x).proposed() == 1 }},
	{"a proposed sweep costs at most a quarter", 4520, func(w *world, x sat) bool {
		return w.withOld(x).at(2500).proposed() == 1
	}},
	{"a sweep costs at most a quarter after a block in the entry that approves it", 4520, func(w *world, x sat) bool {
		w.withOld(x).market.SetFeeRate(2500)
		w.withBlock(func() { w.sweeping() })
		return w.payments() == 1
	}},
	{"a payout needs a sweep of two keys", 1_482_663, func(w *world, x sat) bool {
		w.withOld(repeat(10_000, 60)...).with(repeat(10_000, 91)...).paying(list("a", x))
		return !w.sweeping().began("a") && w.inputs() == treasury.MaxInputs
	}},
	{"a proposed UTXO is still worth its input", 1741, func(w *world, x sat) bool {
		return w.withOld(btc, x).at(7500).sweeping().inputs() == 2
	}},
	{"a second sweep is needed", 151, func(w *world, x sat) bool {
		return w.withOld(repeat(10_000, int(x))...).sweeping().proposed() > 0
	}},
	{"the more valuable of two older keys goes first", 50_001, func(w *world, x sat) bool {
		w.withOld(25_000, 25_000).withOld(x).Refuse(w.SystemProposals(treasury.Name)[0])
		return w.proposed() == 1
	}},
	{"another sweep outweighs the proposed one", 100_001, func(w *world, x sat) bool {
		return w.withOld(25_000, 25_000).withOld(x).proposed() == 1
	}},
	{"there are too many UTXOs", 201, func(w *world, x sat) bool {
		return w.with(repeat(10_000, int(x))...).proposed() > 0
	}},
	{"a UTXO counts toward too many", 1160, func(w *world, x sat) bool {
		return w.with(append(repeat(10_000, 200), x)...).proposed() > 0
	}},
	{"fees are too high to propose a consolidation", 501, func(w *world, x sat) bool {
		return w.at(bitcoin.SatPerKWU(x)).with(repeat(10_000, 201)...).proposed() == 0
	}},
	{"fees are too high to keep proposing it", 501, func(w *world, x sat) bool {
		w.at(250).with(repeat(10_000, 201)...).paying(list("unaffordable", btc))
		return w.at(bitcoin.SatPerKWU(x)).proposed() == 0
	}},
	{"fees are too high to consolidate dust", 357, func(w *world, x sat) bool {
		return w.at(bitcoin.SatPerKWU(x)).with(append(repeat(500, 200), 330)...).proposed() == 0
	}},
	{"a payout stops waiting for change, which allows a consolidation", 2_182_381, func(w *world, x sat) bool {
		w.unsigned().with(2_000_000).paying(list("a", 100_000)).paying(list("b", x))
		return w.with(repeat(2000, 201)...).proposed() > 0
	}},
	{"a consolidation isn't urgent if another payout has change", 100_614, func(w *world, x sat) bool {
		w.with(append(repeat(10_000, 200), x)...).sweeping().paying(list("a", 100_000)).paying(list("b", 1_500_000))
		return !w.canBump(2500)
	}},
	{"32 sweeps are unconfirmed", 32, func(w *world, x sat) bool { return w.afterSweeps(x, 2000).proposed() == 0 }},
	{"a sweep moves more than the 32 others", 56_897, func(w *world, x sat) bool {
		return w.afterSweeps(32, x).proposed() == 1
	}},
	{"the rest waits for a sweep that can follow the market", 4884, func(w *world, x sat) bool {
		return !w.withOld(x).with(btc).sweeping().at(2500).paying(listWithRest("a")).began("a")
	}},
	{"the rest doesn't wait for a canceled sweep below the market", 751, func(w *world, x sat) bool {
		w.withOld(50_000).with(btc).sweeping().MustDecide(wallet.Name, wallet.CancelProposal(1))
		return w.at(bitcoin.SatPerKWU(x)).paying(listWithRest("a")).began("a")
	}},
	{"a sweep's bump costs at most a quarter", 4440, func(w *world, x sat) bool {
		return w.withOld(x).sweeping().canBump(2500)
	}},
	{"a sweep's bump leaves more than dust", 419, func(w *world, x sat) bool {
		return w.at(25).withOld(x).sweeping().canBump(200)
	}},
	{"a sweep's cancellation follows the market", 6736, func(w *world, x sat) bool {
		w.withOld(x-3000, 3000).sweeping().at(2500).MustDecide(wallet.Name, wallet.CancelProposal(1))
		return w.attempt().Fee() > 1000
	}},
	{"a bump of a sweep's cancellation follows the market", 6736, func(w *world, x sat) bool {
		w.withOld(x-3000, 3000).sweeping().MustDecide(wallet.Name, wallet.CancelProposal(1))
		return w.canBump(2500)
	}},
	{"a sweep started too high to be capped at 2 sat/vB", 501, func(w *world, x sat) bool {
		w.with(repeat(10_000, 151)...).at(bitcoin.SatPerKWU(x)).paying(list("a", 1_485_000)).sweeping()
		return w.canceling("a").canBump(2500)
	}},
	{"more than a negligible amount is at older keys", 100_001, func(w *world, x sat) bool {
		return w.withOld(50_000).withOld(x - 50_000).holds()
	}},
	{"more than a tenth is at older keys", 1_000_001, func(w *world, x sat) bool {
		return w.withOld(x).with(8_999_670, 330).holds()
	}},
	{"a UTXO counts toward the hold, even in a spike", 1160, func(w *world, x sat) bool {
		return w.withOld(100_000, x).at(25_000).holds()
	}},
	{"a key counts toward the hold if its sweep leaves more than dust", 342, func(w *world, x sat) bool {
		return w.at(25).withOld(100_000).withOld(x).holds()
	}},
}

// afterSweeps leaves count small sweeps unconfirmed, and then pays last to their key.
func (w *world) afterSweeps(count, last sat) *world {
	old := w.script(bitcoin.Receive, 0)
	w.Rotate()
	w.unsigned().with(btc).paying(list("not a sweep", 1000))
	for range count {
		w.withAt(old, 2000).sweeping()
	}
	return w.withAt(old, last)
}

// TestAddressBoundaries checks rules treasury-9 and treasury-10.
func TestAddressBoundaries(t *testing.T) { checkBoundaries(t, addressBoundaries) }

var addressBoundaries = []boundary{
	{"a payment near the end of the range is large", 100_000, func(w *world, x sat) bool {
		waits := w.withAt(w.script(bitcoin.Receive, gapLimit-1), x).Members[0].Waits()
		return strings.Contains(fmt.Sprint(waits), "gap limit")
	}},
	{"an early deposit that a reorg moved is forgotten", 100, func(w *world, x sat) bool {
		w.market.Pay(w.script(bitcoin.Receive, 0), 1000)
		w.mine(1)
		w.reorg(1)
		w.mine(1)
		w.mine(int(x))
		w.reorg(1)
		return len(w.node().treasury.Blobs()) == 0
	}},
}

// TestVolumeIsWrittenAtItsRealSize checks rule treasury-6 one byte short of a volume, with more than fits in a blob,
// and at exactly a volume.
func TestVolumeIsWrittenAtItsRealSize(t *testing.T) {
	level.Need(t, level.Long)
	const volumeSize = 448 << 10
	w := newWorld(t, options{founders: 2})
	w.Unchecked = true
	w.pay(list("still queued", btc))

	var number, overhead int // overhead is the size of the latest records, less their IDs
	end := func(count, idSize int) (volumes, size int) {
		_, before := w.node().treasury.Archive()
		w.Together(func() {
			for i := range count {
				id := fmt.Sprintf("%0*d", idSize, number+i)
				w.pay(must.Get(bitcoin.NewPayoutList(bitcoin.Regtest, id, payees("a", 1000))))
			}
		})
		w.Together(func() {
			for i := range count {
				w.cancel(fmt.Sprintf("%0*d", idSize, number+i))
			}
		})
		number += count
		volumes, size = w.node().treasury.Archive()
		if size > before {
			overhead = (size-before)/count - idSize
		}
		return volumes, size
	}
	fill := func(target int) {
		end(130, bitcoin.MaxPayoutID) // From here on, the numbers in a record take two bytes.
		_, size := end(1, bitcoin.MaxPayoutID)
		for left := target - size; left > 0; {
			longest := overhead + bitcoin.MaxPayoutID
			records := (left + longest - 1) / longest
			count, each := 1, left/records
			if records > 16 {
				count, each = min(records-8, 500), longest
			}
			end(count, each-overhead)
			left -= count * each
		}
	}

	fill(volumeSize - 1)
	if volumes, size := w.node().treasury.Archive(); volumes != 0 || size != volumeSize-1 {
		t.Fatalf("got %d volumes and %d bytes, want none and one byte short", volumes, size)
	}
	if volumes, size := end(600, bitcoin.MaxPayoutID); volumes != 1 || size == 0 {
		t.Fatalf("got %d volumes and %d bytes, want one and the records that didn't fit", volumes, size)
	}
	fill(volumeSize)
	if volumes, size := w.node().treasury.Archive(); volumes != 2 || size != 0 {
		t.Fatalf("got %d volumes and %d bytes, want two and nothing else", volumes, size)
	}

	w.step(recording.ReloadEvery)
	w.wantRefusal(proposal(list(fmt.Sprintf("%064d", 0), 1000)), treasury.ErrCanceled)
}
