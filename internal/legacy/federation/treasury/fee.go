package treasury

import (
	"slices"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
)

const (
	// maxRate is the limit of members that have not reported one: 500 sat/vB.
	maxRate = 500 * bitcoin.MinFeeRate
	// minConfirmations is the default for members that have not reported a value.
	minConfirmations = 6
	// feeShare is the part of what a payout pays to others that its fee may be at most: one in
	// that many. Above it the payout waits.
	feeShare = 2
)

// median returns the lower median over all members; those without a report count with missing.
func median[T bitcoin.SatPerKWU | uint32](s *State, missing T, value func(Report) T) T {
	all := make([]T, len(s.reports))
	for i, r := range s.reports {
		if all[i] = missing; r.Release != 0 {
			all[i] = value(r)
		}
	}
	slices.Sort(all)
	return all[(len(all)-1)/2]
}

func (s *State) confirmations() bitcoin.Height {
	return bitcoin.Height(median(s, minConfirmations, func(r Report) uint32 { return r.Confirmations }))
}

// FeeRate returns what transactions of the log pay now.
func (s *State) FeeRate() bitcoin.SatPerKWU {
	return min(median(s, bitcoin.MinFeeRate, func(r Report) bitcoin.SatPerKWU { return r.FeeRate }), s.MaxFeeRate())
}

// MaxFeeRate returns what they pay at most.
func (s *State) MaxFeeRate() bitcoin.SatPerKWU {
	return median(s, maxRate, func(r Report) bitcoin.SatPerKWU { return r.MaxFeeRate })
}

// wished is the fee rate of a new attempt for a debt without earlier ones. An operator may ask
// for twice the members' estimate at most, since its wish costs all of them, or for what every node relays.
func (s *State) wished(d *Debt) bitcoin.SatPerKWU {
	rate := s.FeeRate()
	return min(max(rate, min(d.Wish, max(2*rate, bitcoin.MinFeeRate))), s.MaxFeeRate())
}

// rate returns the fee rate of the next attempt for a debt whose last one is last, or 0 if no
// node would relay what the limit allows. A replacement pays a quarter more, and at least as
// much more as nodes ask for their own bandwidth (BIP 125, rule 4).
func (s *State) rate(d *Debt, last *Attempt) bitcoin.SatPerKWU {
	rate := s.wished(d)
	if last == nil {
		return rate
	}
	rate = max(rate, last.Rate+max((last.Rate+3)/4, bitcoin.LowestFeeRate))
	if rate = max(rate, last.Rate+rate.Increment()); rate > s.MaxFeeRate() {
		return 0
	}
	return rate
}

// lacking returns what the unconfirmed transactions that a needs lack to reach its fee rate: a
// child pays for its parents, since replacing a parent would throw the child out.
func (v *sight) lacking(a *Attempt) bitcoin.Sat {
	var weight bitcoin.Weight
	var fees bitcoin.Sat
	needed := []*Attempt{a}
	for i := 0; i < len(needed); i++ {
		for _, in := range needed[i].Inputs {
			if parent := v.s.Attempt(in.Hash); parent != nil && !slices.Contains(needed, parent) && v.confirmed(parent) == 0 {
				needed = append(needed, parent)
				weight, fees = weight+parent.Weight, fees+parent.Fee
			}
		}
	}
	return max(0, a.Rate.Fee(weight)-fees)
}

// family returns how many other debts have unconfirmed transactions that a needs, or that need
// one of those, and their weight: nodes relay only so much together. Of the attempts for one
// debt only one can be relayed; the heaviest counts.
func (v *sight) family(a *Attempt) (debts int, weight bitcoin.Weight) {
	members := make(map[chainhash.Hash]*Attempt)
	for grown := true; grown; {
		grown = false
		for id, other := range v.s.live.byID {
			if members[id] != nil || other.Debt == a.Debt || v.confirmed(other) != 0 {
				continue
			}
			related := a.spendsOf(id) || slices.ContainsFunc(other.Inputs, func(in wire.OutPoint) bool { return members[in.Hash] != nil })
			for _, member := range members {
				related = related || member.spendsOf(id)
			}
			if related {
				members[id], grown = other, true
			}
		}
	}
	heaviest := make(map[DebtID]bitcoin.Weight)
	for _, m := range members {
		heaviest[m.Debt] = max(heaviest[m.Debt], m.Weight)
	}
	for _, w := range heaviest {
		weight += w
	}
	return len(heaviest), weight
}

// proposed returns the weight of other transactions that the member proposed which proposed a, as long as they are not settled. The
// others agree by rule to what pays only the federation: one member, who perhaps mines, could turn all coins into fees.
func (s *State) proposed(a *Attempt, d *Debt) (weight bitcoin.Weight) {
	author := d.claim(a.Payload).Author
	heaviest := make(map[DebtID]bitcoin.Weight) // at most one for each debt confirms
	for _, other := range s.Live() {
		o := s.debts[other.Debt]
		if o == nil || o.Kind != Transaction || o.ID == d.ID || other.Key != a.Key || o.claim(other.Payload).Author != author {
			continue
		}
		weight += max(0, other.Weight-heaviest[o.ID])
		heaviest[o.ID] = max(heaviest[o.ID], other.Weight)
	}
	return weight
}

func (a *Attempt) spendsOf(txid chainhash.Hash) bool {
	return slices.ContainsFunc(a.Inputs, func(in wire.OutPoint) bool { return in.Hash == txid })
}
