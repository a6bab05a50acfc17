package treasury

import (
	"slices"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/protocols"
)

// Lost says that an input of a live attempt can never exist again: a reorganisation undid the payment that made it, and a block
// that is Final deep spends otherwise what the payer had spent.
//
// That is no Fact, since the chain alone does not show it. Only members know it that read the payment's block before it was undone.
// Those who voted for the attempt did, so it is dropped when as many say so as were honest among them.
type Lost struct{ TxID chainhash.Hash }

func (o *Lost) form(c *codec.Codec) { c.Fixed(o.TxID[:]) }

func (o Lost) fold(s *State, author int) bool {
	a := s.Attempt(o.TxID)
	if a == nil || a.Witnesses.Has(author) {
		return false
	}
	x := *a
	x.Witnesses.Add(author)
	live := slices.Clone(s.Live())
	live[slices.Index(live, a)] = &x
	s.live = arrange(live)
	if n := s.rules.Members; x.Witnesses.Len() >= protocols.EchoQuorum(n)-protocols.MaxFaulty(n) {
		s.bury(o.TxID)
	}
	return true
}

// judgeLost checks the part that all can see. So however many lie, no attempt is dropped whose inputs are there.
func (s *State) judgeLost(o Lost, v *sight) error {
	if a := s.Attempt(o.TxID); a != nil && (v.anchor == 0 || !v.orphaned(a)) {
		return waits("transaction %v may still confirm", o.TxID)
	}
	return nil
}

// orphaned reports whether an input of an attempt is neither in the chain nor made by a live attempt.
func (v *sight) orphaned(a *Attempt) bool {
	return slices.ContainsFunc(a.Inputs, func(in wire.OutPoint) bool {
		_, there := v.Coin(in)
		return !there && v.s.Attempt(in.Hash) == nil
	})
}
