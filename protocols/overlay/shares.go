package overlay

import (
	"slices"

	"github.com/frostfed/frostfed/protocols"
)

// saveFor is the time in milliseconds for which an unused account keeps its savings. It spans four of the longest
// time-outs of package acked.
const saveFor = 120_000

// shares is a budget in bytes with an account for each destination, so that no destination can use up another's part.
// The income goes in equal parts to the accounts that are not full, and the rest to a pool for all. Only take and
// distribute write the balances.
type shares struct {
	rate           int64          // income per second
	at             protocols.Time // of the last income
	pool, poolSize int64          // the balance that any destination may spend, and its limit
	reserve        int64          // the size of an account without a goal
	accounts       []account
}

type account struct {
	saved int64
	goal  int64          // the account pays nothing until it has saved so much
	until protocols.Time // when the goal, and all savings above the reserve, are dropped
}

// newShares returns a full budget for n destinations. Half of the burst is in the pool, and half in the accounts.
func newShares(rate, burst int64, n int) shares {
	s := shares{rate: rate, pool: burst / 2, poolSize: burst / 2, reserve: burst / 2 / int64(n)}
	s.accounts = slices.Repeat([]account{{saved: s.reserve}}, n)
	return s
}

// take pays cost for a destination, and reports whether it could. After a refusal, the account pays nothing until it
// has saved goal. Otherwise small frames would spend each income, and a large frame would never be paid.
func (s *shares) take(now protocols.Time, to uint16, cost, goal int64) bool {
	s.distribute(now)
	a := &s.accounts[to]
	a.until = now + saveFor

	if a.saved < a.goal || a.saved+s.pool < cost {
		a.goal = max(a.goal, goal)
		return false
	}

	fromSavings := min(a.saved, cost)
	a.saved -= fromSavings
	a.goal = 0
	s.pool -= cost - fromSavings
	return true
}

// distribute adds the income since its last call.
func (s *shares) distribute(now protocols.Time) {
	var savers []*account
	for i := range s.accounts {
		a := &s.accounts[i]
		if now >= a.until {
			a.saved = min(a.saved, s.reserve)
			a.goal = 0
		}
		if a.saved < s.reserve+a.goal {
			savers = append(savers, a)
		}
	}

	elapsed := min(now-s.at, saveFor)
	s.pool += s.rate * int64(elapsed) / 1000
	s.at = now

	// The remainder of the division stays in the pool. If one account got it, frequent calls would starve the others.
	each := s.pool / int64(max(len(savers), 1))
	for _, a := range savers {
		part := min(each, s.reserve+a.goal-a.saved)
		a.saved += part
		s.pool -= part
	}
	s.pool = min(s.pool, s.poolSize)
}
