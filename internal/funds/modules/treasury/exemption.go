package treasury

import (
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/funds/modules/policy"
)

// maxColdObservations leaves room in a command for other modules' observations.
const maxColdObservations = 16

// ownCold lists the payouts that were cold for this member when it first saw them, unless the state has recorded that.
type ownCold struct {
	store   *payoutStore // a snapshot replaces it
	next    uint64       // the first payout number that hasn't been looked at
	payouts []coldPayout
}

func (r *Reactor) unrecordedCold() []coldPayout {
	if r.cold.store != r.m.payouts {
		r.cold = ownCold{store: r.m.payouts, next: 1}
	}
	for ; r.cold.next < r.m.payouts.nextNumber(); r.cold.next++ {
		list, _ := r.m.List(r.m.payouts.get(r.cold.next).id) // Without a list, nothing is cold.
		counted := r.cfg.Policy.Counted(policy.Spend{Kind: KindPayout, Payees: list.Payees, Rest: list.Rest})
		if counted.Fee > 0 && counted.Rest == nil {
			cold := coldPayout{number: r.cold.next, hot: counted.Leaving() - counted.Fee, fee: counted.Fee}
			r.cold.payouts = append(r.cold.payouts, cold)
		}
	}
	r.cold.payouts = slices.DeleteFunc(r.cold.payouts, func(c coldPayout) bool {
		return r.m.isRecordedCold(c.number) || r.m.hasLeftLimit(c.number)
	})
	return r.cold.payouts
}

// coldObservations takes the newest payouts, because older ones may be cold for too few members.
func (r *Reactor) coldObservations() (observations [][]byte) {
	for _, cold := range slices.Backward(r.unrecordedCold()) {
		if r.m.version >= 3 && len(observations) < maxColdObservations {
			o := coldObservation{cold, r.m.payouts.get(cold.number).hash}
			observations = append(observations, codec.Write(o.layout))
		}
	}
	return observations
}

// coldAmount returns how much of the queue and of the wallet's outflow belongs to cold payouts, less the fees that are
// set aside for their queued rows.
func (r *Reactor) coldAmount() (total bitcoin.Sat) {
	for _, cold := range slices.Concat(r.m.cold, r.unrecordedCold()) {
		p := r.m.payouts.get(cold.number)
		counted := p.queuedAmount
		if len(p.queued) > 0 {
			total -= cold.fee
		}
		for _, part := range p.parts {
			if part.State == Paying {
				payment, _ := r.m.wallet.Payment(part.Payment) // see openPart
				if open := r.m.openPart(cold.number, part); open.State == Confirmed {
					counted += open.Amount
				} else if r.m.wallet.CountsOriginal(payment) {
					counted += part.Amount // the first attempt's, because later ones can pay less of the rest
				}
			} else if r.m.isInOutflow(part) {
				counted += part.Amount
			}
		}
		total += max(0, counted-cold.hot)
	}
	return total
}
