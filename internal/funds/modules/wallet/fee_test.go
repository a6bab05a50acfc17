package wallet_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/sim/moduletest"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/toyowner"
	"github.com/frostfed/frostfed/protocols/module"
)

// TestFeesFollowTheFormula checks rules wallet-13 and wallet-16 with hand-calculated figures.
func TestFeesFollowTheFormula(t *testing.T) {
	const none = bitcoin.MaxMoney
	rate := bitcoin.PerVByte
	first := func(r bitcoin.SatPerKWU) wallet.Quote { return wallet.Quote{Rate: r, Max: rate(100)} }
	bump := func(r bitcoin.SatPerKWU, fee bitcoin.Sat) wallet.Quote { return first(r).Bumping(fee, 4*200) }

	cases := []struct {
		name         string
		quote        wallet.Quote
		size         bitcoin.Weight
		budget, want bitcoin.Sat
		limit        string
	}{
		{name: "first", quote: first(rate(5)), size: 200, budget: none, want: 1000},
		{name: "first with a budget below the market", quote: first(rate(5)), size: 200, budget: 700, want: 200},
		{name: "first with fee_max below the market", quote: first(rate(101)), size: 200, budget: none, want: 200},
		{
			name:   "bump with a budget below the market",
			quote:  bump(rate(50), 1000),
			size:   200,
			budget: 9999,
			want:   0,
			limit:  "the budget",
		},
		{
			name:   "bump with fee_max below the market",
			quote:  bump(rate(101), 1000),
			size:   200,
			budget: none,
			want:   0,
			limit:  "fee_max",
		},
		{
			name:   "1,009 blocks before a lock ends",
			quote:  bump(rate(50), 1000).At(3311).WithLock(0, 4320),
			size:   200,
			budget: 9999,
			want:   0,
			limit:  "budget",
		},
		{
			name:   "1,008 blocks before a lock ends",
			quote:  bump(rate(50), 1000).At(3312).WithLock(0, 4320),
			size:   200,
			budget: 9999,
			want:   9999,
		},
		{
			name:   "fee_max before a lock ends",
			quote:  bump(rate(101), 1000).At(75).WithLock(0, 100),
			size:   200,
			budget: none,
			want:   20_000,
		},
		{
			name:   "first that nodes do not relay",
			quote:  first(rate(5)),
			size:   200,
			budget: 19,
			want:   0,
			limit:  "the budget",
		},

		{name: "bump by half", quote: bump(rate(5), 1000), size: 200, budget: none, want: 1500},
		{name: "bump to the market", quote: bump(rate(50), 1000), size: 200, budget: none, want: 10_000},
		{name: "bump by the increment", quote: bump(rate(1), 200), size: 200, budget: none, want: 400},
		{name: "bump below 1 sat/vB", quote: bump(25, 20), size: 200, budget: none, want: 40},
		{name: "bump with added inputs", quote: bump(rate(5), 2000), size: 400, budget: none, want: 4001},
		{name: "bump to the ceiling", quote: bump(rate(5), 6000), size: 200, budget: none, want: 7000},
		{
			name:   "bump above the ceiling",
			quote:  bump(rate(5), 6801),
			size:   200,
			budget: none,
			want:   0,
			limit:  "the ceiling",
		},
		{name: "bump to fee_max", quote: bump(rate(90), 18_000), size: 200, budget: none, want: 20_000},
		{name: "bump above fee_max", quote: bump(rate(90), 19_900), size: 200, budget: none, want: 0, limit: "fee_max"},
		{name: "bump to the budget", quote: bump(rate(5), 1000), size: 200, budget: 1200, want: 1200},
		{
			name:   "bump above the budget",
			quote:  bump(rate(5), 1000),
			size:   200,
			budget: 1199,
			want:   0,
			limit:  "the budget",
		},

		{name: "first in a spike", quote: first(rate(80)).InSpike(rate(15)), size: 200, budget: none, want: 3000},
		{
			name:   "first in a spike above fee_max",
			quote:  first(rate(101)).InSpike(rate(15)),
			size:   200,
			budget: none,
			want:   200,
		},
		{name: "bump in a spike", quote: bump(rate(80), 2000).InSpike(rate(15)), size: 200, budget: none, want: 3000},
		{
			name:   "bump by less than half in a spike",
			quote:  bump(rate(80), 2001).InSpike(rate(15)),
			size:   200,
			budget: none,
			want:   0,
			limit:  "spike",
		},

		{
			name:   "cancel without payees below 1 sat/vB",
			quote:  first(25).Canceling(20, 800, false),
			size:   100,
			budget: none,
			want:   120,
		},
		{
			name:   "cancel below 1 sat/vB",
			quote:  first(25).Canceling(20, 800, true),
			size:   100,
			budget: none,
			want:   1120,
		},
		{
			name:   "cancel with the largest child",
			quote:  first(rate(5)).Canceling(1000, 800, true),
			size:   100,
			budget: none,
			want:   6100,
		},
		{
			name:   "cancel with an ordinary child",
			quote:  first(rate(60)).Canceling(1000, 800, true),
			size:   200,
			budget: none,
			want:   13_200,
		},
		{
			name:   "cancel up to fee_max",
			quote:  first(rate(60)).Canceling(1000, 800, true),
			size:   100,
			budget: none,
			want:   11_000,
		},
	}

	for _, c := range cases {
		got, err := c.quote.Fee(4*c.size, c.budget)
		if got != c.want {
			t.Errorf("%s: the fee is %v, want %v", c.name, got, c.want)
		}
		isLimited := errors.Is(err, wallet.ErrAtLimit) && strings.Contains(err.Error(), c.limit)
		if isLimited != (c.limit != "") {
			t.Errorf("%s: the error is %v, want the limit %q", c.name, err, c.limit)
		}
	}
}

// TestFeeStopsAtTheCeilingUntilTheMarketRises checks rules wallet-5, wallet-13 and wallet-20: miners ignore the payment
// for a long time.
func TestFeeStopsAtTheCeilingUntilTheMarketRises(t *testing.T) {
	w := newWorld(t)
	w.fund(shop, 1_000_000)
	id := w.pay("alice", 300_000)
	w.idle(1)
	w.wantAttempts("after one block", id, 1)
	w.idle(1)
	w.wantAttempts("after two blocks", id, 2)
	w.idle(16)
	a := w.payment(id).Newest()
	if ceiling := bitcoin.Sat(2 * (2*a.Weight().VBytes() + 1000)); a.Fee() != ceiling {
		t.Fatalf("after 18 blocks the fee is %v, want the ceiling of %v", a.Fee(), ceiling)
	}
	w.wantWait("at the ceiling", id, wallet.WaitAtLimit)

	w.market.SetFeeRate(bitcoin.PerVByte(10))
	w.idle(2)
	w.wantWait("after the market has risen", id, wallet.WaitUnconfirmed)
	w.mine(1)
	w.wantPaid("alice", 300_000)
}

// TestEvictedPaymentsFollowTheMarket checks rules wallet-5 and wallet-15: a rush evicts two payments. Each is bumped
// automatically and confirms during the rush, and neither pays much more than the market.
func TestEvictedPaymentsFollowTheMarket(t *testing.T) {
	w := newWorld(t)
	w.fund(shop, 1_000_000, 900_000)
	ids := []wallet.PaymentID{w.pay("alice", 300_000), w.pay("bob", 200_000)}
	w.market.SetFeeRate(bitcoin.PerVByte(10))
	w.mine(1)
	if status := w.status(w.Members[2], ids[0]); !errors.Is(status.Refusal, market.ErrBelowFloor) {
		t.Errorf("the status shows the node's answer %v, want %v", status.Refusal, market.ErrBelowFloor)
	}
	w.mine(2)
	for _, id := range ids {
		w.wantState("three blocks into the rush", id, wallet.Confirmed)
		if a := w.payment(id).Mined(); a.Fee() != bitcoin.PerVByte(10).Fee(a.Weight()) {
			t.Errorf("payment %d paid %v for %d vB, want 10 sat/vB", id, a.Fee(), a.Weight().VBytes())
		}
	}
}

// TestEvictedAttemptIsSentAgain checks rule wallet-15: after each block, and when the node comes back.
func TestEvictedAttemptIsSentAgain(t *testing.T) {
	w := newWorld(t)
	w.fund(shop, 1_000_000)
	id := w.pay("alice", 300_000)
	txid := w.payment(id).Newest().TxID
	w.market.Evict(txid)
	w.idle(1)
	if status := w.status(w.Members[1], id); !w.market.InMempool(txid) || status.Accepted != txid {
		t.Fatalf("after a block the evicted attempt wasn't resubmitted; the status is %+v", status.Broadcast)
	}
	w.nodes[1].Down = true
	w.sync()
	w.market.Evict(txid)
	w.nodes[1].Down = false
	w.sync()
	if !w.market.InMempool(txid) {
		t.Error("a node that restarted with an empty mempool didn't get the attempt")
	}
}

// TestPinnedPaymentIsOutbid checks rules wallet-12 and wallet-13: the payee attaches the worst possible child to every
// attempt.
func TestPinnedPaymentIsOutbid(t *testing.T) {
	w := newWorld(t)
	w.fund(shop, 1_000_000)
	id := w.pay("mallory", 300_000)
	const rate = 10
	w.market.SetFees(market.Fees{Clearing: bitcoin.PerVByte(rate), Floor: 250, Estimate: bitcoin.PerVByte(rate)})
	blocks, refusals := 0, 0
	for ; w.payment(id).State == wallet.Pending && blocks < 16; blocks++ {
		// Only the first pin must succeed: a later attempt in the mempool pays too much to be pinned.
		err := w.market.Pin(wire.OutPoint{Hash: w.market.Mempool()[0].TxHash()}, bitcoin.PerVByte(rate))
		if err != nil && blocks == 0 {
			t.Fatal(err)
		}
		w.mine(1)
		if errors.Is(w.status(w.Members[0], id).Refusal, market.ErrReplacement) {
			refusals++
		}
	}
	w.wantPaid("mallory", 300_000)
	a := w.payment(id).Mined()
	if ceiling := bitcoin.Sat(rate * (2*a.Weight().VBytes() + 1000)); a.Fee() > ceiling || refusals == 0 {
		t.Errorf("the payment paid %v after %d refusals, want at most %v and a pin that had an effect",
			a.Fee(), refusals, ceiling)
	}
	t.Logf("confirmed after %d blocks for %v", blocks, a.Fee())
}

// TestPaymentsConfirmInAMovingMarket checks rules wallet-5 and wallet-18: payees pin every attempt in a market with
// spikes. Each payee is paid once, and no fee exceeds the ceiling.
func TestPaymentsConfirmInAMovingMarket(t *testing.T) {
	blocks := 60
	if level.AtLeast(level.Long) {
		blocks = 2000
	}
	w := newWorldWith(t, moduletest.Config{Unchecked: level.AtLeast(level.Long)}, false)
	w.fund(shop, 5e8, 4e8, 3e8, 2e8, 1e8, 6e8, 7e8, 8e8, 9e8, 1e9)

	forecast := market.NewForecast(1, 40)
	began := make(map[wallet.PaymentID]bitcoin.Height)
	w.OnEvent = func(m *member, event module.Event) {
		if added, ok := event.(wallet.AttemptAdded); ok {
			rate := m.App.chain.FeeRate()
			if a := added.Payment.Newest(); a.Fee() > rate.Fee(2*a.Weight()+4000) {
				t.Errorf("an attempt pays %v at a market rate of %v, which is above the ceiling", a.Fee(), rate)
			}
		}
	}

	var longest bitcoin.Height
	for i := 0; i < blocks || len(w.wallet().Unconfirmed(shop)) > 0; i++ {
		if i < blocks && i%4 == 0 {
			id := w.pay(fmt.Sprint("payee", len(began)), 100_000)
			began[id] = w.market.Height()
		}

		fees := forecast.Next()
		w.market.SetFees(fees)
		for _, p := range w.wallet().Unconfirmed(shop) {
			if txid := p.Newest().TxID; w.market.InMempool(txid) {
				_ = w.market.Pin(wire.OutPoint{Hash: txid}, fees.Clearing) // fails if the attempt pays enough
			}
			longest = max(longest, w.market.Height()+1-began[p.ID])
		}
		if longest > 40+wallet.SpikeBlocks {
			t.Fatalf("after %d blocks a payment has waited for %d blocks, want at most 40 and a spike", i, longest)
		}
		w.mine(1)
	}

	for i := range len(began) {
		w.wantPaid(fmt.Sprint("payee", i), 100_000)
	}
	w.wantBalanced("at the end")
	t.Logf("%d payments; the longest wait was %d blocks", len(began), longest)
}

// TestOneMemberNeitherForcesNorBlocksABump checks rule wallet-14.
func TestOneMemberNeitherForcesNorBlocksABump(t *testing.T) {
	w := newWorld(t)
	w.fund(shop, 1_000_000)
	id := w.pay("alice", 300_000)
	if err := w.Observe(wallet.Name, wallet.BumpObservation(id, 1)); !errors.Is(err, wallet.ErrNotDue) {
		t.Errorf("a bump before it is due: %v, want %v", err, wallet.ErrNotDue)
	}
	w.Members[3].Muted = true
	w.idle(2)
	w.wantAttempts("with one silent member", id, 2)
	w.Members[3].Muted = false

	w.pause(w.Members[2], w.Members[3])
	w.idle(4)
	w.wantAttempts("with two paused members", id, 2)
	if wait := w.wantWait("with two paused members", id, wallet.WaitUnconfirmed); len(wait.Members) != 2 {
		t.Errorf("the wait names the members %v, want the two paused members", wait.Members)
	}
	if err := w.Observe(wallet.Name, wallet.BumpObservation(id, 1)); !errors.Is(err, wallet.ErrStale) {
		t.Errorf("the first bump again: %v, want %v", err, wallet.ErrStale)
	}
}

// TestNoBumpWhileTheStateIsBehind checks rule wallet-14: an old block says nothing about the newest attempt.
func TestNoBumpWhileTheStateIsBehind(t *testing.T) {
	w := newWorld(t)
	w.fund(shop, 1_000_000)
	id := w.pay("alice", 300_000)
	w.market.MineEmpty(2)
	w.market.Mine(1)
	w.nodes[2].Lag, w.nodes[3].Lag = 1, 1
	w.sync()
	w.wantAttempts("while two nodes are a block ahead of the state", id, 1)
	w.wantWait("while two nodes are a block ahead of the state", id, wallet.WaitChainBehind)
	w.nodes[2].Lag = 0
	w.sync()
	w.wantState("at the tip", id, wallet.Confirmed)
}

// TestOperatorsCanBumpAFeeImmediately checks the proposal of rule wallet-5.
func TestOperatorsCanBumpAFeeImmediately(t *testing.T) {
	w := newWorld(t)
	w.fund(shop, 1_000_000)
	id := w.pay("alice", 300_000)
	rate := bitcoin.PerVByte(30)
	proposal := w.Members[1].Open(wallet.Name, wallet.BumpProposal(id, rate))
	w.wantAttempts("before operators vote", id, 1)
	w.Approve(proposal)
	w.wantAttempts("after operators have voted", id, 2)
	if a := w.payment(id).Newest(); a.Fee() != rate.Fee(a.Weight()) {
		t.Errorf("the bump pays %v, want %v", a.Fee(), rate.Fee(a.Weight()))
	}
	for _, bad := range []bitcoin.SatPerKWU{rate, rate - 1, bitcoin.MaxFeeRate, 1 << 62} {
		if err := w.Decide(wallet.Name, wallet.BumpProposal(id, bad)).Err; !errors.Is(err, wallet.ErrRate) {
			t.Errorf("another bump to %v: %v, want %v", bad, err, wallet.ErrRate)
		}
	}
	w.mine(1)
	w.wantPaid("alice", 300_000)
	if err := w.Decide(wallet.Name, wallet.BumpProposal(id, 2*rate)).Err; !errors.Is(err, wallet.ErrState) {
		t.Errorf("bumping a confirmed payment: %v, want %v", err, wallet.ErrState)
	}
	w.wantBalanced("at the end")
}

// TestUrgentBumpOverridesASpike checks that a payment stops waiting out a fee spike if the operators request a bump or
// a time lock is about to expire (spec wallet-13).
func TestUrgentBumpOverridesASpike(t *testing.T) {
	rate := bitcoin.PerVByte(100)
	causes := map[string]func(*world){
		"operators": func(w *world) { w.MustDecide(wallet.Name, wallet.BumpProposal(1, rate)) },
		"time lock": func(w *world) { w.configure(toyowner.Settings{IsUrgent: true}) },
	}
	for name, makeUrgent := range causes {
		t.Run(name, func(t *testing.T) {
			w := newSmallWorld(t)
			w.fund(shop, 1_000_000)
			w.pay("alice", 300_000)
			w.market.SetFeeRate(rate)
			w.mine(3)
			w.wantPaid("alice")

			makeUrgent(w)
			w.mine(2)

			w.wantPaid("alice", 300_000)
		})
	}
}

// TestBumpMayGiveUpDustChange checks that a bump may drop its change output, but only if that gives the miner no more
// than the dust limit (spec wallet-13).
func TestBumpMayGiveUpDustChange(t *testing.T) {
	const fee = 10 * 142 // for one input, a payee and change
	dust := bitcoin.P2TR.Dust()
	cases := map[bitcoin.Sat]error{dust: nil, dust + 1: wallet.ErrFee}
	for change, want := range cases {
		w := newSmallWorld(t)
		w.fund(shop, 300_000+fee+change)
		id := w.pay("alice", 300_000)
		w.script.tamper = func(_ *toy, _ wallet.Payment, a *wallet.Attempt) {
			a.Tx.TxOut = a.Tx.TxOut[:1]
			a.Change = nil
		}

		err := w.Decide(wallet.Name, wallet.BumpProposal(id, bitcoin.PerVByte(10))).Err

		if !errors.Is(err, want) {
			t.Errorf("dropping change of %v: got %v, want %v", change, err, want)
		}
	}
}

// TestMarketAboveFeeMaxDoesNotTriggerABump checks rule wallet-13: a bid of fee_max would only be paid after the spike.
func TestMarketAboveFeeMaxDoesNotTriggerABump(t *testing.T) {
	w := newWorld(t)
	w.fund(shop, 1_000_000)
	id := w.pay("alice", 300_000)
	w.market.SetFeeRate(bitcoin.PerVByte(600))
	w.idle(4)
	w.wantAttempts("during the spike", id, 1)
	wait := w.wantWait("during the spike", id, wallet.WaitAtLimit)
	if !strings.Contains(wait.Until, "confirms at 2.0 sat/vB") || !strings.Contains(wait.Until, "changes: fee_max") {
		t.Errorf("the payment is waiting until %q, want its fee rate and the limit (wallet-20)", wait.Until)
	}
	w.market.SetFeeRate(bitcoin.PerVByte(2))
	w.mine(2)
	w.wantPaid("alice", 300_000)
}

// TestSpikeIsMeasuredAgainstTheMedian checks rule wallet-13 at its edges.
func TestSpikeIsMeasuredAgainstTheMedian(t *testing.T) {
	w := newWorld(t)
	for i, step := range []struct {
		rate    int64
		blocks  int
		isSpike bool
	}{
		{1, 72, false}, {10, 1, false}, {11, 1, true},
		{30, 72, false}, {1, 5, false}, {150, 1, false}, {151, 1, true},
		{900, wallet.SpikeBlocks - 1, true}, {900, 1, false},
	} {
		w.market.SetFeeRate(bitcoin.PerVByte(step.rate))
		w.sync()
		w.market.MineEmpty(step.blocks)
		w.sync()
		if w.wallet().IsSpike() != step.isSpike {
			t.Errorf("step %d: the baseline rate is %v, want %+v", i, w.wallet().BaselineRate(), step)
		}
	}
}
