//go:build unix

package poolstate_test

import (
	"fmt"
	"runtime/debug"
	"testing"
	"time"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
	"github.com/frostfed/frostfed/internal/testutil/cputime"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// A stopwatch finds the longest call on the event loop.
type stopwatch struct {
	longest time.Duration
	name    string
}

// measure begins a measurement, and returns the function that ends it. The garbage collector is disabled in between,
// because it runs alongside the loop and would be counted as part of it.
func (s *stopwatch) measure(name string) (stop func()) {
	percent := debug.SetGCPercent(-1)
	start := cputime.Used()
	return func() {
		if took := cputime.Used() - start; took > s.longest {
			s.longest, s.name = took, name
		}
		debug.SetGCPercent(percent)
	}
}

type timedModule struct {
	*poolstate.Module
	*stopwatch
}

func (m timedModule) Check(view module.View, p module.Motion) error {
	defer m.measure("Check")()
	return m.Module.Check(view, p)
}

func (m timedModule) Decide(env module.Env, p module.Motion) error {
	defer m.measure("Decide")()
	return m.Module.Decide(env, p)
}

func (m timedModule) EndEntry(env module.Env) {
	defer m.measure("EndEntry")()
	m.Module.EndEntry(env)
}

func (m timedModule) Store(env module.Env) {
	defer m.measure("Store")()
	m.Module.Store(env)
}

type timedReactor struct {
	*poolstate.Reactor
	*stopwatch
}

func (r timedReactor) Desired(local module.Local) (directOps, observations [][]byte) {
	defer r.measure("Desired")()
	return r.Reactor.Desired(local)
}

func (r timedReactor) Review(local module.Local, proposal module.Motion) error {
	defer r.measure("Review")()
	return r.Reactor.Review(local, proposal)
}

func (r timedReactor) Advance(local module.Local) (module.Effects, bool, protocols.Time) {
	defer r.measure("Advance")()
	return r.Reactor.Advance(local)
}

const benchmarkMiners = 100_000

// newTimedWorld returns a world whose first member is timed, and the shares of miners of many sizes.
func newTimedWorld(b *testing.B, watch *stopwatch) (*world, pool.Shares) {
	ws := make(weights, benchmarkMiners)
	for i := range benchmarkMiners {
		ws[fmt.Sprint("miner", i)] = uint64(1 + i%1000)
	}
	return newWorld(b, setup{unchecked: true, wrap: func(index int, in module.Instance) module.Instance {
		if index != 0 {
			return in
		}
		state, reactor := in.Module.(*poolstate.Module), in.Reactor.(*poolstate.Reactor)
		return module.Instance{Module: timedModule{state, watch}, Reactor: timedReactor{reactor, watch}}
	}}), ws.shares()
}

// measure reports one member's CPU time for an action, and its longest call on the event loop. The time includes the
// lower modules and the test cluster, but not consensus or threshold signing.
func measure(b *testing.B, w *world, watch *stopwatch, action func()) {
	*watch = stopwatch{}
	start := cputime.Used()
	action()
	b.ReportMetric((cputime.Used()-start).Seconds()/float64(len(w.Members)), "cpu-s/member")
	b.ReportMetric(watch.longest.Seconds()*1000, "longest-call-ms")
	b.ReportMetric(0, "ns/op")
	b.Logf("the longest call was %s", watch.name)
}

// BenchmarkCredit measures a reward of 100,000 miners, from its block to the published fallback payout and statement.
func BenchmarkCredit(b *testing.B) {
	for b.Loop() {
		watch := new(stopwatch)
		w, shares := newTimedWorld(b, watch)
		op, block := w.mineReward(3 * btc)
		w.setShares(block, shares)
		measure(b, w, watch, w.read)
		if rows, report := len(w.pool().BalanceTable(op)), w.check(0, "miner999"); rows != benchmarkMiners ||
			report.Provisional == 0 || report.Uncovered > 0 {
			b.Fatalf("the table has %d rows and a miner's check shows %+v, want all miners and a fallback payout",
				rows, report)
		}
	}
}

// BenchmarkPayday measures a payday of three rewards of 100,000 miners, from its proposal until its 100 batch outputs
// are paid.
func BenchmarkPayday(b *testing.B) {
	for b.Loop() {
		watch := new(stopwatch)
		w, shares := newTimedWorld(b, watch)
		w.market.SetFeeRate(bitcoin.PerVByte(1))
		for range 3 {
			_, block := w.mineReward(3 * btc)
			w.setShares(block, shares)
		}
		w.sync()
		w.market.Mine(99)
		w.afterStep = func() { // Each member also takes an overview for its payment history.
			for _, m := range w.Running() {
				stop := watch.measure("Overview")
				m.App.reactor.Overview()
				stop()
			}
		}
		measure(b, w, watch, func() { w.sync(); w.mine(2) })
		w.wantPaid("miner999", 17_990, 3)
	}
}

// BenchmarkBalance measures the part of a lookup that the history's benchmark leaves out. 10,000 miners share 10
// immature rewards, and a payday of 10 more is in flight. Only the overview is computed on the event loop.
func BenchmarkBalance(b *testing.B) {
	w := newWorld(b, setup{founders: 2, unchecked: true})
	shares := equalMiners(10_000).shares()
	mineRewards := func() {
		for range 10 {
			_, block := w.mineReward(3 * btc)
			w.setShares(block, shares)
		}
	}
	w.market.SetFeeRate(bitcoin.PerVByte(1))
	mineRewards()
	w.market.Mine(90)
	mineRewards()
	w.pause(0, 1)
	w.sync()
	w.skipTo(w.pool().NextPayday())
	w.unpause()

	id := account("miner5000")
	balances := w.pool().Balances()
	if got := balances.Of(id); got.Provisional == 0 || got.InFlight == 0 || got.Undecided > 0 {
		b.Fatalf("the balance is %+v, want provisional and in-flight amounts", got)
	}

	b.Run("overview", func(b *testing.B) {
		for b.Loop() {
			w.Running()[0].App.reactor.Overview()
		}
	})
	b.Run("lookup", func(b *testing.B) {
		for b.Loop() {
			balances.Of(id)
		}
	})
}
