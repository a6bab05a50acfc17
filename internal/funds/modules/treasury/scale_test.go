package treasury_test

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/testutil/cputime"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// payMany lets the members accept single-row payouts in one entry. Their payout IDs are "name 0", "name 1" and so on.
func (w *world) payMany(name string, count int) {
	w.Together(func() {
		for i := range count {
			w.pay(list(fmt.Sprint(name, " ", i), 10_000))
		}
		w.Events = nil
	})
}

// TestPaidPayoutIDsAreKeptForever checks rule treasury-6: neither later payouts nor new members cause a payout ID to be
// forgotten.
func TestPaidPayoutIDsAreKeptForever(t *testing.T) {
	level.Need(t, level.CI)
	w := newWorld(t, options{founders: 2})
	w.fund(repeat(btc, 10)...)
	first := w.pay(list("first", 50_000))

	w.Unchecked = true
	rounds := 4
	if level.AtLeast(level.Long) {
		rounds = 9
	}
	for round := range rounds {
		w.payMany(fmt.Sprint("round ", round), 1000)
		w.mine(1)
	}
	w.mine(wallet.FinalDepth)
	w.Unchecked = false

	joiner := w.Admit()
	w.Members[0].LoseDisk()
	for _, m := range []*member{w.Members[0], joiner} {
		count := 0
		for p := range m.App.treasury.Select(treasury.Query{}) {
			if p.State == treasury.Paid {
				count++
			}
		}
		if count != 1+rounds*1000 {
			t.Errorf("member %d knows %d paid payouts, want %d", m.Index, count, 1+rounds*1000)
		}
	}

	w.wantRefusal(proposal(first), treasury.ErrDuplicate)
	w.wantPaid(first)
	if size := len(w.Snapshot(treasury.Name)); size > 3000 {
		t.Errorf("the snapshot has %d bytes, want at most 3000, because ended payouts move into volumes", size)
	}
}

// TestUnsettledPayoutsDoNotBlockNewOnes checks rules treasury-6 and treasury-12: there is no silent limit.
func TestUnsettledPayoutsDoNotBlockNewOnes(t *testing.T) {
	level.Need(t, level.CI)
	w := newWorld(t, options{founders: 2})
	w.Unchecked = true
	w.payMany("a", 1000)
	w.payMany("b", 100)
	waits := w.node().reactor.Waits(w.Members[0].Local(treasury.Name))
	if len(waits) != 1 || waits[0].Reason != treasury.WaitFunds || !strings.Contains(waits[0].Until, "1099 more") {
		t.Fatalf("waits = %v, want one wait for funds that counts all payouts", waits)
	}
	w.fund(repeat(btc, 5)...)
	w.mine(1)
	w.wantState("b 99", treasury.Confirmed)
	next := w.pay(list("next", 50_000))
	w.mine(1)
	w.wantPaid(next)
}

// TestLimitOfUnconfirmedPaymentsIsNamed checks rule treasury-12.
func TestLimitOfUnconfirmedPaymentsIsNamed(t *testing.T) {
	level.Need(t, level.CI)
	w := newWorld(t, options{founders: 2})
	w.Unchecked = true
	w.fund(repeat(1000, wallet.MaxUnconfirmed+10)...)
	for _, m := range w.Members {
		m.HoldsJobs = true // The payments don't need signatures yet.
	}
	for i := range wallet.MaxUnconfirmed + 1 {
		w.pay(list(fmt.Sprint(i), 600))
	}
	last := fmt.Sprint(wallet.MaxUnconfirmed)
	w.wantWait(last, treasury.WaitUTXOsBusy, "256 unconfirmed payments")
	for _, m := range w.Members {
		m.HoldsJobs = false
	}
	w.Settle()
	w.stepUntilConfirmed(last, 2)
}

// TestWaitingPayoutDoesNotReadAllDust checks rules chain-8 and treasury-2. It counts allocated bytes, because timings
// are noisy.
func TestWaitingPayoutDoesNotReadAllDust(t *testing.T) {
	w := newWorld(t, options{founders: 2})
	w.Unchecked = true
	w.setRate(3)
	l := w.pay(list("large", btc))
	costAfter := func(dust int) uint64 {
		w.fund(repeat(1000, dust)...)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		w.step(3)
		w.Members[0].Waits()
		runtime.ReadMemStats(&after)
		return after.TotalAlloc - before.TotalAlloc
	}
	if few, many := costAfter(400), costAfter(1600); many > 2*few {
		t.Errorf("blocks allocate %d bytes with 400 small UTXOs, and %d with 2,000", few, many)
	}

	// The totals leave out reserved and immature UTXOs, like the estimate, which reads all UTXOs.
	w.market.Pay(w.script(bitcoin.Receive, 0), 50_000)
	w.mine(1)
	w.pay(list("small", 5000))
	l.Payees[0].Amount = 0
	_, missing := w.node().treasury.Estimate(l)
	w.wantWait("large", treasury.WaitFunds, fmt.Sprint(missing))
}

// measure runs a benchmark, and reports its CPU time.
func measure(b *testing.B, run func()) {
	start := cputime.Used()
	for b.Loop() {
		run()
	}
	b.ReportMetric(float64((cputime.Used()-start).Microseconds())/float64(b.N), "cpu-µs/op")
}

// BenchmarkAfterDust measures an empty block in a federation of two, and one member's balances and waits. At the
// market's 2 sat/vB the dust can be spent, but is not consolidated.
func BenchmarkAfterDust(b *testing.B) {
	for _, count := range []int{0, 10_000} {
		w := newWorld(b, options{founders: 2})
		w.Unchecked = true
		w.fund(btc)
		for range count / 1000 {
			w.fund(repeat(chainstate.DustLimit, 1000)...)
		}
		w.mine(wallet.FinalDepth)
		if len(w.utxos()) != count+1 {
			b.Fatalf("the treasury has %d UTXOs, want %d", len(w.utxos()), count+1)
		}
		b.Run(fmt.Sprint("block/", count), func(b *testing.B) { measure(b, func() { w.mine(1) }) })
		b.Run(fmt.Sprint("status/", count), func(b *testing.B) {
			measure(b, func() {
				w.node().treasury.Balance()
				w.node().wallet.Balance(treasury.Name)
				w.Members[0].Waits()
			})
		})
	}
}

// BenchmarkStart measures a member with 100,000 reserved addresses at 20 keys, from startup until it has read a block.
// Each key has the default gap limit. Reserving the addresses takes over a minute; use -benchtime 1x.
func BenchmarkStart(b *testing.B) {
	const (
		keyCount = 20
		perKey   = 5000
		perBlock = chainstate.DefaultGapLimit / 2
	)
	w := newWorld(b, options{founders: 2})
	w.Unchecked = true
	quota := treasury.Quota{GapLimit: chainstate.DefaultGapLimit, Unpaid: perKey}
	w.MustDecide(treasury.Name, must.Get(treasury.WatchProposal(quota)))

	for reserved := 0; reserved < keyCount*perKey; reserved += perBlock {
		if reserved > 0 && reserved%perKey == 0 {
			w.Rotate()
		}
		w.Together(func() {
			for range perBlock {
				_, _ = w.reserve(w.Members[0]) // After a failure the last address is missing, which is checked below.
			}
		})
		w.mine(1)
	}

	last, ok := w.node().treasury.Address(keyCount*perKey - 1)
	if !ok {
		b.Fatal("the last address was not reserved")
	}

	measure(b, func() {
		w.Members[0].Restart()
		w.market.Pay(scriptOf(last), btc)
		w.mine(1)
	})
	if len(w.utxos()) != b.N {
		b.Fatalf("the treasury has %d UTXOs, want %d", len(w.utxos()), b.N)
	}
}
