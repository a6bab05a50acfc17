package treasury

import (
	"math"
	"slices"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/internal/legacy/pool"
)

// View is the information against which a member checks an entry: the chain up to the anchor of the entry, as its own
// node reports it, and the payloads that it holds. Two members with the same anchor and payloads answer alike.
type View interface {
	// Verify reports whether a member signed a command.
	Verify(c *Command) bool
	// Coin returns an output of the federation's keys that the chain up to the anchor holds.
	Coin(o wire.OutPoint) (Coin, bool)
	// Unspent lists those that nothing spends up to the anchor, the most valuable first.
	Unspent() []Coin
	// Key returns a key that can sign.
	Key(id KeyID) (bitcoin.Key, bool)
	// Payout and Transaction return a payload, and false while it is not here.
	Payout(id PayloadID) (*bitcoin.PayoutList, bool)
	Transaction(id PayloadID) (*Foreign, bool)
	// Owners returns a table of owners of the pool's coins, and false while it is not here.
	Owners(id PayloadID) (pool.Table, bool)
	// Complete reports whether the signatures of a live attempt are here.
	Complete(txid chainhash.Hash) bool
	// Own returns the path of an address of a key.
	Own(key KeyID, script []byte) (bitcoin.Path, bool)
	// Later reports whether a script belongs to the key of the next epoch: what goes there does
	// not leave the federation.
	Later(script []byte) bool
	// Heir returns the script of the pool's address in the next epoch, and false while that is not here.
	Heir() ([]byte, bool)
	// PoolKey returns the output key of the pool's address that certificates may name, and false while that is not here.
	PoolKey() ([32]byte, bool)
	// FormerPoolKey returns the same for the epoch before, zero if there was none. It is false if this member does not know.
	FormerPoolKey() ([32]byte, bool)
	// Change returns what the membership's words in the State and the chain up to the anchor have the
	// members decide next (membership.Machine.Decide), or nil. It is false while this member
	// cannot tell.
	Change() ([]byte, bool)
	// Ending reports whether the transition to the next epoch is decided, by the entries before this
	// one: from then on the next epoch makes payments, see State.Handover.
	Ending() bool
	// Began returns the transaction that began this epoch, and the height at which it is final: 0 if there was no epoch
	// before, NoHeight while the chain does not hold it.
	Began() (txid chainhash.Hash, final bitcoin.Height)
	// Over reports whether the next epoch is final. Then payments no longer keep coins from moving
	// there: the key of this epoch will be erased.
	Over() bool
}

// NoHeight is above all blocks.
const NoHeight bitcoin.Height = math.MaxUint32

// Coin is an output that pays a key of the federation.
type Coin struct {
	bitcoin.Coin
	Key      KeyID
	Coinbase bool
	// SpentBy is the transaction that spends it up to the anchor, at SpentAt; 0: none does.
	SpentBy chainhash.Hash
	SpentAt bitcoin.Height
}

// sight is a View together with what the log knows: outputs of signed attempts that no block
// holds yet can be spent as well.
type sight struct {
	View
	s      *State
	anchor bitcoin.Height

	keepers map[wire.OutPoint][]DebtID // of outputs that attempts hold; nil: not known
}

// depth returns the confirmations of a block, which counts as one.
func (v *sight) depth(h bitcoin.Height) bitcoin.Height {
	if h == 0 || h > v.anchor {
		return 0
	}
	return v.anchor - h + 1
}

// spendable returns a coin that a new attempt may spend, as far as the chain goes.
func (v *sight) spendable(o wire.OutPoint) (Coin, bool) {
	c, parent, ok := v.unspent(o)
	return c, ok && (parent == nil || v.open(parent))
}

// unspent returns a coin that is ripe and unspent, or an output of a signed attempt that no block holds, with that attempt.
func (v *sight) unspent(o wire.OutPoint) (Coin, *Attempt, bool) {
	if c, ok := v.Coin(o); ok {
		return c, nil, c.SpentAt == 0 && v.ripe(c)
	}
	if parent := v.s.Attempt(o.Hash); parent != nil && parent.Signed && v.confirmed(parent) == 0 {
		if c, ok := parent.Coin(o.Index); ok {
			return Coin{Coin: c, Key: parent.Key}, parent, true
		}
	}
	return Coin{}, nil, false
}

// everyInput reports whether all inputs of an attempt pass a test, and those of the parents that the test names. It looks at each
// attempt once: the ways to it double with each transaction that spends two outputs of the last.
func everyInput(a *Attempt, test func(wire.OutPoint) (parent *Attempt, ok bool)) bool {
	attempts := []*Attempt{a}
	for i := 0; i < len(attempts); i++ {
		for _, in := range attempts[i].Inputs {
			parent, ok := test(in)
			if !ok {
				return false
			}
			if parent != nil && !slices.Contains(attempts, parent) {
				attempts = append(attempts, parent)
			}
		}
	}
	return true
}

// ripe reports whether a coin is deep enough. Change of the log's own payments is at once, and what the transition
// to this epoch brought: if they are undone, so is what spends it.
func (v *sight) ripe(c Coin) bool {
	began, _ := v.Began()
	switch {
	case c.Coinbase:
		return v.depth(c.Height) >= membership.CoinbaseMaturity
	case v.s.Attempt(c.OutPoint.Hash) != nil, c.OutPoint.Hash == began:
		return true
	}
	return v.depth(c.Height) >= v.s.confirmations()
}

// bound reports whether no chain can hold an attempt without the transition to this epoch, until that is final. If a
// reorganisation undoes the transition, the last epoch may pay the same debts, so it must undo these payments too.
func (v *sight) bound(a *Attempt) bool {
	began, final := v.Began()
	return v.anchor >= final || final != NoHeight && slices.ContainsFunc(a.Inputs, func(in wire.OutPoint) bool {
		parent := v.s.Attempt(in.Hash)
		return in.Hash == began || parent != nil && parent.Began == began
	})
}

// root returns the transition that an attempt made now is bound to, or zero.
func (v *sight) root() chainhash.Hash {
	if began, final := v.Began(); v.anchor < final {
		return began
	}
	return chainhash.Hash{}
}

// open reports whether all that an attempt spends is still unspent, up to the anchor.
func (v *sight) open(a *Attempt) bool {
	return everyInput(a, func(in wire.OutPoint) (*Attempt, bool) {
		_, parent, ok := v.unspent(in)
		return parent, ok
	})
}

// confirmed returns the height of the block that holds an attempt, or 0.
func (v *sight) confirmed(a *Attempt) bitcoin.Height {
	if c, ok := v.Coin(a.Inputs[0]); ok && c.SpentAt != 0 && c.SpentBy == a.TxID {
		return c.SpentAt
	}
	return 0
}

// gone reports whether an attempt can only confirm after a reorganisation of so many blocks.
func (v *sight) gone(a *Attempt, depth bitcoin.Height) bool {
	if began, final := v.Began(); a.Began != (chainhash.Hash{}) && a.Began != began && v.anchor >= final {
		return true // another variant of the transition is final
	}
	return slices.ContainsFunc(a.Inputs, func(in wire.OutPoint) bool {
		c, ok := v.Coin(in)
		return ok && c.SpentAt != 0 && c.SpentBy != a.TxID && v.depth(c.SpentAt) >= depth
	})
}

// holds reports whether an attempt keeps its coins from other debts: while they are there, and
// it is signed, or young and wanted. Nothing holds a coin for ever.
func (v *sight) holds(a *Attempt) bool {
	d := v.s.debts[a.Debt]
	transaction := d != nil && d.Kind == Transaction
	switch {
	case transaction && a.Paid == 0:
		return false // it moves coins to the federation itself: no reason to make others wait
	case a.Signed:
		return (!transaction || v.s.clock < a.At+expiry) && v.open(a)
	}
	return d != nil && d.Chosen == a.Payload && v.s.clock < a.At+v.s.release().hold && v.open(a)
}

// held reports whether an attempt for another debt keeps an output.
func (v *sight) held(o wire.OutPoint, debt DebtID) bool {
	if v.keepers == nil {
		v.keepers = make(map[wire.OutPoint][]DebtID)
		for _, a := range v.s.Live() {
			if v.holds(a) {
				for _, in := range a.Inputs {
					v.keepers[in] = append(v.keepers[in], a.Debt)
				}
			}
		}
	}
	return slices.ContainsFunc(v.keepers[o], func(keeper DebtID) bool { return keeper != debt })
}

// Held reports whether a live attempt keeps an output from everything else.
func (s *State) Held(anchor Block, v View, o wire.OutPoint) bool {
	return (&sight{View: v, s: s, anchor: anchor.Height}).held(o, DebtID{})
}

// Sure reports whether the transition to the next epoch may spend an output: no live attempt spends it before, and a
// reorganisation of fewer than depth blocks leaves it in the chain or brings it back. A signed attempt may
// confirm at any time, even after all members took back their consent.
func (s *State) Sure(anchor Block, view View, o wire.OutPoint, depth bitcoin.Height) bool {
	v := &sight{View: view, s: s, anchor: anchor.Height}
	return v.stays(o, depth) && !slices.ContainsFunc(v.spenders(o, depth), func(a *Attempt) bool {
		return a.Signed || s.clock < a.At+s.release().hold
	})
}

// spenders lists the live attempts that may spend an output, unless a reorganisation of so many blocks has to come first.
func (v *sight) spenders(o wire.OutPoint, depth bitcoin.Height) (out []*Attempt) {
	for _, a := range v.s.Live() {
		if slices.Contains(a.Inputs, o) && !v.gone(a, depth) {
			out = append(out, a)
		}
	}
	return out
}

// stays reports whether an output is that deep, or change of an attempt that no other one can replace, nor any of
// those on which it rests.
func (v *sight) stays(o wire.OutPoint, depth bitcoin.Height) bool {
	rests := func(o wire.OutPoint) (on *Attempt, ok bool) {
		if c, ok := v.Coin(o); ok && v.depth(c.Height) >= depth {
			return nil, true
		}
		on = v.s.Attempt(o.Hash)
		return on, on != nil
	}
	parent, ok := rests(o)
	return ok && (parent == nil || everyInput(parent, func(in wire.OutPoint) (*Attempt, bool) {
		on, ok := rests(in)
		return on, ok && len(v.spenders(in, depth)) <= 1
	}))
}
