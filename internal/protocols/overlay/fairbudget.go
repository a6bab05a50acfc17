package overlay

import (
	"slices"

	"github.com/frostfed/frostfed/protocols"
)

// keepSavingsFor is how long an unused account keeps its savings, in milliseconds. It's four times the maximum
// retransmission timeout in package acked.
const keepSavingsFor = 120_000

// A fairBudget is a token bucket, measured in bytes, that's shared fairly among destinations. With a single bucket,
// traffic to one faulty destination could starve all the others.
//
// Each destination has a private account, and there's also a shared pool. Refills are split equally among the accounts
// that aren't full, and the rest goes to the pool. When a frame is refused, its account gets a savings goal, which lets
// it grow beyond its normal size until it can pay. Only take, overdraw and distribute modify the balances.
type fairBudget struct {
	rate           int64          // refill rate in bytes per second
	at             protocols.Time // time of the last refill
	pool, poolSize int64          // shared balance available to any destination, and its cap
	reserve        int64          // capacity of an account that has no goal
	accounts       []account
}

// An account is one destination's share of a fairBudget.
type account struct {
	saved int64
	goal  int64          // amount that must be saved before spending resumes, or 0
	until protocols.Time // when the goal and any savings above the reserve expire
}

// newFairBudget returns a full budget for n destinations, with the burst split evenly between pool and accounts.
func newFairBudget(rate, burst int64, n int) fairBudget {
	b := fairBudget{rate: rate, pool: burst / 2, poolSize: burst / 2, reserve: burst / 2 / int64(n)}
	b.accounts = slices.Repeat([]account{{saved: b.reserve}}, n)
	return b
}

// take tries to charge cost to a destination, and reports whether it succeeded. After a refusal, the account can't
// spend anything until it has saved up goal. Otherwise small frames would consume every refill, and a large frame would
// never get through.
func (b *fairBudget) take(now protocols.Time, to uint16, cost, goal int64) bool {
	b.distribute(now)
	a := &b.accounts[to]
	a.until = now + keepSavingsFor

	if a.saved < a.goal || a.saved+b.pool < cost {
		a.goal = max(a.goal, goal)
		return false
	}

	fromSavings := min(a.saved, cost)
	a.saved -= fromSavings
	a.goal = 0
	b.pool -= cost - fromSavings
	return true
}

// takeAlone is like take, for an account that only saves up for one thing at a time. cost replaces any earlier goal.
func (b *fairBudget) takeAlone(now protocols.Time, to uint16, cost int64) bool {
	a := &b.accounts[to]
	a.goal = min(a.goal, cost)
	return b.take(now, to, cost, cost)
}

// overdraw charges cost to a destination, even if that leaves its account in debt.
func (b *fairBudget) overdraw(now protocols.Time, to uint16, cost int64) {
	b.distribute(now)
	fromPool := min(b.pool, cost)
	b.pool -= fromPool
	b.accounts[to].saved -= cost - fromPool
}

// distribute hands out the tokens accrued since it was last called.
func (b *fairBudget) distribute(now protocols.Time) {
	var savers []*account
	for i := range b.accounts {
		a := &b.accounts[i]
		if now >= a.until {
			a.saved = min(a.saved, b.reserve)
			a.goal = 0
		}
		if a.saved < b.reserve+a.goal {
			savers = append(savers, a)
		}
	}

	elapsed := min(now-b.at, keepSavingsFor)
	b.pool += b.rate * int64(elapsed) / 1000
	b.at = now

	// Leave the remainder in the pool. If it went to one account, frequent calls would starve the others.
	each := b.pool / int64(max(len(savers), 1))
	for _, a := range savers {
		part := min(each, b.reserve+a.goal-a.saved)
		a.saved += part
		b.pool -= part
	}
	b.pool = min(b.pool, b.poolSize)
}
