package treasury_test

import (
	"fmt"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/policy"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// A stuckPayment is a world whose first payment began at 2 sat/vB, spends two deposits, and is never mined.
type stuckPayment struct {
	*world
	lastDeposit bitcoin.Height
}

// newStuckPayment begins a payment of the given kind. Except for a sweep, it includes the payout "wrong".
func newStuckPayment(t *testing.T, kind string, isAtRetiredKey bool) stuckPayment {
	w := newWorld(t, options{founders: 2, validate: always(policy.RetryLater)})
	w.Unchecked = true
	w.with(btc)
	lastDeposit := w.market.Height() + 1
	w.with(btc)

	switch kind {
	case "payout":
		w.paying(list("wrong", 3*btc/2))
	case "rest":
		w.paying(listWithRest("wrong"))
	case "large row":
		w.paying(list("right", 5*btc/4), list("wrong", btc/4))
	case "small row":
		w.paying(list("right", 5*btc/4), list("wrong", 1000))
	}
	if kind == "sweep" || isAtRetiredKey {
		w.Rotate()
		w.sweeping()
	}
	if isAtRetiredKey {
		w.retire(1)
	}
	return stuckPayment{w, lastDeposit}
}

func (p stuckPayment) cancel() {
	if _, isPayout := p.node().treasury.Payout("wrong"); isPayout {
		p.world.cancel("wrong")
		return
	}
	p.MustDecide(wallet.Name, wallet.CancelProposal(1))
}

// bump lets the newest attempt become due for a fee bump.
func (p stuckPayment) bump() {
	p.market.MineEmpty(wallet.BumpAge)
	p.sync()
}

// rebuild replaces the second deposit with another one.
func (p stuckPayment) rebuild() {
	other := p.market.PayMany(market.Output(p.script(bitcoin.Receive, 0), btc))
	must.Do(p.t, p.market.Reorg(int(p.market.Height()-p.lastDeposit)+1, other))
	p.sync()
}

// A laterAttempt describes how a stuck payment gets its next attempt.
type laterAttempt struct {
	kind           string
	isAtRetiredKey bool
	isCanceled     bool // before the market moves
	way            string
	rate           int64
}

// The market rates, in sat/vB.
const (
	normalRate  = 8
	spikeRate   = 60
	aboveFeeMax = 2000
)

// TestLaterAttemptsInEachMarket checks rules wallet-5, wallet-13, wallet-16 and treasury-8 for each way of making a
// later attempt.
func TestLaterAttemptsInEachMarket(t *testing.T) {
	level.Need(t, level.CI)
	ways := []laterAttempt{
		{way: "bump"}, {way: "request"}, {way: "rebuild"}, {way: "cancel"},
		{way: "bump", isCanceled: true}, {way: "request", isCanceled: true}, {way: "rebuild", isCanceled: true},
	}
	for _, c := range ways {
		for _, c.kind = range []string{"payout", "rest", "large row", "small row", "sweep"} {
			if c.kind == "sweep" && c.isCanceled && c.way == "rebuild" {
				continue // The cancellation only spends the first deposit.
			}
			for _, c.isAtRetiredKey = range []bool{false, true} {
				for _, c.rate = range []int64{normalRate, spikeRate, aboveFeeMax} {
					t.Run(fmt.Sprintf("%+v", c), c.check)
				}
			}
		}
	}
}

func (c laterAttempt) check(t *testing.T) {
	p := newStuckPayment(t, c.kind, c.isAtRetiredKey)
	if c.isCanceled {
		p.cancel()
	}
	rate := bitcoin.PerVByte(c.rate)
	p.at(rate)

	switch c.way {
	case "bump":
		p.bump()
	case "rebuild":
		p.rebuild()
	case "cancel":
		p.cancel()
	case "request":
		// Only a cancellation may exceed fee_max, which makes the bump urgent.
		if got := p.canBump(p.node().chain.FeeMax() + bitcoin.PerVByte(1)); got != c.isCanceled {
			t.Errorf("accepted a bump above fee_max: %t, want %t", got, c.isCanceled)
		}
		return
	}

	races := (c.isCanceled || c.way == "cancel") && c.kind != "small row"
	want := c.rate == normalRate || c.rate == spikeRate && (races || c.isAtRetiredKey)
	a := p.attempt()
	if got := a.Fee() >= rate.Fee(a.Weight()); got != want {
		t.Errorf("a fee of %v for %v follows the market: %t, want %t", a.Fee(), a.Weight(), got, want)
	}
}
