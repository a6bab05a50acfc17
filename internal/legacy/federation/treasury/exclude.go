package treasury

import (
	"maps"
	"slices"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"
)

// thread stands for the output that all variants of the transition to this epoch spend.
var thread wire.OutPoint

// needs adds to spent what must have been spent for a to be in a chain: its inputs, and those
// of the live attempts whose outputs it uses, each with the transaction that spends it. It
// returns false if a needs two transactions that spend one output, so that no chain holds it.
func (s *State) needs(a *Attempt, spent map[wire.OutPoint]chainhash.Hash) bool {
	if a.Began != (chainhash.Hash{}) {
		if by, ok := spent[thread]; ok && by != a.Began {
			return false
		}
		spent[thread] = a.Began
	}
	for _, in := range a.Inputs {
		if by, ok := spent[in]; ok && by != a.TxID {
			return false
		}
		spent[in] = a.TxID
		parent := s.Attempt(in.Hash)
		if parent == nil || spent[parent.Inputs[0]] == parent.TxID {
			continue // each once: the ways to it double with each transaction that spends two outputs of the last
		}
		if !s.needs(parent, spent) {
			return false
		}
	}
	return true
}

// Exclusive reports whether no chain can ever hold both attempts, because what they need
// spends one output twice. To spend the change of an attempt does not exclude it.
func (s *State) Exclusive(a, b *Attempt) bool { return s.excludes(a)(b) }

// excludes is Exclusive for one attempt and many others.
func (s *State) excludes(a *Attempt) func(b *Attempt) bool {
	x, y := make(map[wire.OutPoint]chainhash.Hash), make(map[wire.OutPoint]chainhash.Hash)
	possible := s.needs(a, x)
	return func(b *Attempt) bool {
		clear(y)
		if !possible || !s.needs(b, y) {
			return true
		}
		for o, by := range x {
			if other, ok := y[o]; ok && other != by {
				return true
			}
		}
		return false
	}
}

// drop forgets live attempts and leaves their debts tidy. It also forgets who owns their change, unless that is settled.
func (s *State) drop(gone []*Attempt) {
	s.live = arrange(slices.DeleteFunc(slices.Clone(s.live.all), func(a *Attempt) bool { return slices.Contains(gone, a) }))
	for _, a := range gone {
		if s.settled[a.Debt].TxID != a.TxID {
			for _, o := range a.Own {
				delete(s.rewards, wire.OutPoint{Hash: a.TxID, Index: o.Index})
			}
		}
		switch d := s.debts[a.Debt]; {
		case d == nil:
		case d.Kind == Payday && len(s.Attempts(d.ID)) == 0:
			delete(s.debts, d.ID) // the next one pays all
			s.payday.more = true
		default:
			s.tidy(s.edit(d))
		}
	}
}

// settle ends the debt that a pays: what a excludes can never confirm.
func (s *State) settle(a *Attempt, f Fact) {
	gone, excluded := []*Attempt{a}, s.excludes(a)
	for _, other := range s.Live() {
		if other != a && excluded(other) {
			gone = append(gone, other)
		}
	}
	if s.borrowed {
		s.settled, s.history, s.borrowed = maps.Clone(s.settled), slices.Clip(s.history), false
	}
	s.enter(Settled{Debt: a.Debt, Payload: a.Payload, TxID: a.TxID, Height: f.Height, Paid: a.Paid, Title: a.Title})
	delete(s.debts, a.Debt)
	for _, in := range a.Inputs {
		delete(s.rewards, in)
	}
	s.drop(gone)
	// Attempts that the last epoch handed over may have excluded each other by Began alone. None may outlive its debt.
	for len(s.Attempts(a.Debt)) > 0 {
		s.bury(s.Attempts(a.Debt)[0].TxID)
	}
}

// enter notes a settled debt. Its caller owns settled and history.
func (s *State) enter(v Settled) {
	s.settled[v.Debt] = v
	s.history = append(s.history, v)
	s.chain = v.link(s.chain)
}

// bury forgets an attempt that can never confirm, and those that need it.
func (s *State) bury(id chainhash.Hash) {
	gone := []*Attempt{s.Attempt(id)}
	for i := 0; i < len(gone); i++ {
		for _, a := range s.Live() {
			if !slices.Contains(gone, a) && a.spendsOf(gone[i].TxID) {
				gone = append(gone, a)
			}
		}
	}
	s.drop(gone)
}

// Spends reports whether a live attempt spends an output.
func (s *State) Spends(o wire.OutPoint) bool {
	return slices.ContainsFunc(s.Live(), func(a *Attempt) bool { return slices.Contains(a.Inputs, o) })
}
