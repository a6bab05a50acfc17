package policy

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/protocols/module"
)

// Used returns the amount that counts against the daily limit at present (V3).
func (r *Reactor) Used() bitcoin.Sat {
	used := r.cfg.Wallet.Outflow() + r.promised
	for _, queued := range r.queues {
		used += queued()
	}
	return used
}

// Allowance returns the most that a module's next draft can pay in total and to one payee, with 0 for no limit. own
// returns that module's part of Used. That part and open votes are left out, because a draft can wait for their end.
func (r *Reactor) Allowance(own func() bitcoin.Sat) (total, payee bitcoin.Sat) {
	l := r.cfg.Limits
	if l.Daily == 0 {
		return l.Spend, l.Payee
	}

	usedByOthers := r.Used() - r.promised - own()
	room := max(1, l.Daily-usedByOthers) // at least 1, because 0 would mean no limit
	return min(room, cmp.Or(l.Spend, room)), l.Payee
}

// dailyWait reports whether a spend must wait for room in the daily limit, of which Used plus correction is taken.
func (r *Reactor) dailyWait(local module.Local, spend Spend, correction bitcoin.Sat) (module.Wait, bool) {
	limit := r.cfg.Limits.Daily
	if limit == 0 {
		return module.Wait{}, false
	}
	used := r.Used() + correction
	if used+spend.Leaving() <= limit {
		return module.Wait{}, false
	}

	wait := ownWait(local, WaitDailyLimit, "%v fit into the limit of %v for 144 blocks, of which %v are used",
		spend.Leaving(), limit, used)
	if i := slices.IndexFunc(r.reviews, func(v *review) bool { return v.promised > 0 }); i >= 0 {
		wait.Until += fmt.Sprintf("; the operator frees %v by rejecting proposal %d",
			r.reviews[i].promised, r.reviews[i].id)
	}
	return wait, true
}

// precedence returns the correction to Used that gives older spends the first claim on the daily limit (V3). It adds
// what older spends than v wait for, and subtracts the votes for newer spends, which can be retracted.
func (r *Reactor) precedence(v *review) (correction bitcoin.Sat) {
	if r.cfg.Limits.Daily == 0 {
		return 0
	}
	for _, other := range r.reviews {
		if other.id < v.id {
			correction += other.claimed
		} else if other.id > v.id && !other.isOverride {
			correction -= other.promised
		}
	}
	return correction
}

// Retractions implements [module.Retractor]. It takes back the newest votes until the oldest spend that waits for them
// fits. Otherwise members that approve two spends in different orders would use up their limits for different spends,
// and neither spend might get enough votes (V3).
func (r *Reactor) Retractions() []module.ProposalID {
	i := slices.IndexFunc(r.reviews, func(v *review) bool { return v.claimed > 0 })
	if i < 0 || r.cfg.Limits.Daily == 0 {
		return nil
	}

	var ids []module.ProposalID
	excess := r.Used() + r.reviews[i].claimed - r.cfg.Limits.Daily
	for _, v := range slices.Backward(r.reviews[i+1:]) {
		if excess > 0 && v.isYes && !v.isOverride {
			ids = append(ids, v.id)
			excess -= v.promised
		}
	}
	return ids
}
