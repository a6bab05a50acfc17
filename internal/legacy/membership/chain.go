package membership

import (
	"bytes"
	"maps"
	"slices"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/protocols"
)

// Chain is the best chain as this member sees it: a snapshot, not a difference. What
// the machine thinks of confirmations is a function of the last one, so that it needs
// no rules for reorganisations, however deep.
type Chain struct {
	Height  bitcoin.Height
	Outputs []Output        // of what Watch asked for; an outpoint that is not in it does not exist
	Unknown []wire.OutPoint // of which this member cannot tell yet

	// For Tip, as this member sees it.
	Silent  []protocols.NodeID // members without a sign of life for Terms.Silent blocks
	Missing []protocols.NodeID // for whose part the last ceremony that was started waits
	Proved  []Accusation       // members against whom this one has evidence

	// For Decide, as all see it.
	Coins   []bitcoin.Coin    // that the key of the acting epoch could sweep, in the order to take them
	FeeRate bitcoin.SatPerKWU // of transactions that confirm soon
	Paying  bool              // a payment waits for a block
	// Handover returns the hash of what the log of the next epoch is to begin with; nil: with nothing. It is false while that
	// is too large.
	Handover func() ([32]byte, bool)
}

// Output is an output in the best chain.
type Output struct {
	OutPoint wire.OutPoint
	Value    bitcoin.Sat
	Script   []byte
	Height   bitcoin.Height // of the block that made it; 0: it is not there
	SpentAt  bitcoin.Height // of the block that spent it; 0: unspent
	SpentBy  chainhash.Hash
}

// watching are the outpoints that matter, sorted.
func (m *Machine) watching() []wire.OutPoint {
	set := make(map[wire.OutPoint]bool)
	for _, r := range m.eras {
		set[r.state.ThreadOutPoint()] = true
		for i := range r.state.Members {
			set[r.state.BondOutPoint(i)] = true
		}
		for _, en := range r.entries {
			if en.proposal.Kind == Join {
				set[en.proposal.Application.Deposit] = true
			}
		}
		for _, s := range r.seals {
			for _, op := range inputs(r, s.proposal) {
				set[op] = true
			}
		}
	}
	for _, w := range m.waiting {
		set[w.application.Deposit] = true
	}
	return slices.SortedFunc(maps.Keys(set), bitcoin.CompareOutPoints)
}

// depth returns the confirmations of a block of the chain.
func (m *Machine) depth(block bitcoin.Height) bitcoin.Height { return m.chain.Height - block + 1 }

// thread returns the output that the transition to r made, and that the next transition spends.
func (m *Machine) thread(r *era) Output { return m.outs[r.state.ThreadOutPoint()] }

// born is the height of the transition that began r, 0 if it is in no block.
func (m *Machine) born(r *era) bitcoin.Height { return m.thread(r).Height }

// age returns the confirmations of the transition that began r.
func (m *Machine) age(r *era) bitcoin.Height {
	if born := m.born(r); born != 0 {
		return m.depth(born)
	}
	return 0
}

// acts reports whether r acts if no later epoch does. The first block is enough: all that a transition
// spends is Depth deep when it is decided, so a shorter reorganisation only delays it. The founding has
// no epoch before it that could act instead, so it may take its time.
func (m *Machine) acts(r *era) bool {
	least := bitcoin.Height(1)
	if r.number() == 0 {
		least = bitcoin.Height(r.terms.Depth)
	}
	return !r.erased && m.age(r) >= least
}

// exited reports whether member i took its bond by script.
func (m *Machine) exited(r *era, i int) bool {
	o := m.outs[r.state.BondOutPoint(i)]
	return o.SpentAt != 0 && r.transition(o.SpentBy) == nil && m.depth(o.SpentAt) >= bitcoin.Height(r.terms.Depth)
}

// transition returns the one with that ID, or nil if this member has not heard that it was decided.
func (r *era) transition(txid chainhash.Hash) *epoch.Transition {
	for _, s := range r.seals {
		if i := s.variant(r, txid); i >= 0 {
			return s.variants[i]
		}
	}
	return nil
}

// funded reports whether the deposit of an application counts: it is there, deep enough and
// young enough.
func (m *Machine) funded(r *era, a *Application) bool {
	return m.deposited(r, a) && r.terms.Ripe(m.outs[a.Deposit].Height, m.chain.Height)
}

// deposited reports whether the deposit of an application is in the chain: the right script
// and value, unspent.
func (m *Machine) deposited(r *era, a *Application) bool {
	o := m.outs[a.Deposit]
	if o.Height == 0 || o.SpentAt != 0 || a.Value < r.terms.MinBond || o.Value != a.Value+r.terms.EntryFee {
		return false
	}
	return bytes.Equal(o.Script, r.state.Deposit(a.Card.Bond).Script)
}

// walk follows the thread from the oldest epoch to the current one.
func (m *Machine) walk(e *effects) *era {
	i, lost := 0, false
	for ; ; i++ {
		r := m.eras[i]
		lost = m.follow(r)
		if r.next == nil {
			break
		}
		m.place(i+1, r.next, e)
	}
	if lost {
		m.cut(i+1, e) // whatever began there, something else did instead
	}
	m.tell(m.eras[i], e)
	if r := m.eras[i]; lost { // after EpochActive, which a restart brings again
		e.Out = append(e.Out, Unknown{State: r.state, TxID: m.thread(r).SpentBy})
	}
	for _, r := range m.eras[:i] {
		final := m.depth(r.mined) >= bitcoin.Height(r.terms.Final)
		if m.alive && final && !r.erased && !r.told { // the next one acts, as far as this member sees
			r.told = true
			e.Out = append(e.Out, EraseShares{Epoch: r.number()})
		}
	}
	return m.eras[i]
}

// place puts an epoch that the chain shows where it belongs among those that are known.
func (m *Machine) place(i int, state *epoch.State, e *effects) {
	if i < len(m.eras) && m.eras[i].state.Hash() != state.Hash() {
		m.cut(i, e) // a reorganisation made the transition impossible that began this epoch, and members decided another one
	}
	if i == len(m.eras) {
		m.add(state, e)
	} else if next := m.eras[i]; next.state.TxID != state.TxID {
		// Another variant is in the chain now: the same epoch, other outpoints.
		next.state = state
		e.Persist = append(e.Persist, stateRecord(state))
	}
}

// cut removes the epochs from eras[i] on.
func (m *Machine) cut(i int, e *effects) {
	for _, o := range m.eras[i:] {
		e.Persist = append(e.Persist, o.remove()...)
	}
	m.eras = m.eras[:i]
}

// follow finds the transaction that spends the thread of r. It returns true when it has
// been one for some time that is not known here.
func (m *Machine) follow(r *era) (lost bool) {
	before := r.lost
	r.next, r.lost = nil, false
	o := m.thread(r)
	if o.SpentAt == 0 {
		return false
	}
	if t := r.transition(o.SpentBy); t != nil {
		r.next = t.State()
	} else if next := m.era(r.number() + 1); next != nil && next.state.TxID == o.SpentBy {
		r.next = next.state // it was Shown
	}
	if r.next != nil {
		r.mined, r.held = o.SpentAt, o.SpentBy
		return false
	}
	// Not at once: the decision may still be on its way here.
	r.lost = m.depth(o.SpentAt) >= bitcoin.Height(r.terms.Depth)
	return r.lost && !before
}

// tell reports to the caller if the current epoch changed.
func (m *Machine) tell(r *era, e *effects) {
	// The oldest epoch known here may have lost its own transition, or its shares: then
	// a reorganisation reached behind what was final.
	over := m.thread(r).SpentAt != 0 // by a transaction of which this member has not heard yet
	alive := m.acts(r) && !over
	if m.acting == r && m.alive == alive {
		return
	}
	switch {
	case m.acting == nil || !m.alive:
	case m.acting == r && over:
		e.Out = append(e.Out, EpochOver{Epoch: r.number()})
	case m.acting == r || m.acting.number() > r.number():
		e.Out = append(e.Out, EpochUndone{Epoch: m.acting.number()})
	}
	if m.acting != nil && m.acting != r {
		m.waiting = nil // applications, and their deposits, are good for one epoch
	}
	m.acting, m.alive = r, alive
	if alive {
		e.Out = append(e.Out, EpochActive{State: r.state, Height: m.born(r), Member: r.self >= 0})
	}
}

// transitions asks for signatures and hands over transactions.
func (m *Machine) transitions(e *effects) {
	for _, r := range m.eras {
		if r.next != nil {
			continue
		}
		for _, s := range r.seals {
			undone := m.undone(r, s)
			if r == m.acting && !r.erased && !s.abandoned && undone < 0 {
				m.sign(r, s, e)
			}
			if !m.fresh || len(s.signed) == 0 || s.abandoned { // the members make another one
				continue
			}
			tx := s.signed[slices.Max(slices.Collect(maps.Keys(s.signed)))] // the one with the highest fee
			if undone >= 0 && s.signed[undone] != nil {
				tx = s.signed[undone]
			}
			e.Out = append(e.Out, SendTx{Tx: tx})
		}
	}
}

// undone returns the variant of a transition that a reorganisation took out of the chain not long ago, or
// -1. Payments of the next epoch spend what it made, so no variant with a higher fee takes its place at once.
func (m *Machine) undone(r *era, s *seal) int {
	if m.chain.Height >= r.mined+bitcoin.Height(r.terms.Bump) {
		return -1
	}
	return s.variant(r, r.held)
}

// sign asks for signatures of the variants that are due, after a restart also of those that this member has: it may be the only one.
func (m *Machine) sign(r *era, s *seal, e *effects) {
	if r.self < 0 || !m.present(r, s.proposal) {
		return
	}
	for s.asked < len(s.build(r)) && m.chain.Height >= s.height+bitcoin.Height(s.asked)*bitcoin.Height(r.terms.Bump) {
		e.Out = append(e.Out, SignTransition{Epoch: r.number(), Slot: s.slot, Variant: s.asked, Transition: s.variants[s.asked]})
		s.asked++
	}
}

// Shown takes an epoch that the chain shows, though this machine never heard that it was decided: the first one of a new member, whose
// machine begins with the one before; or the one with which it began, when a reorganisation put another variant of that
// transition into the chain. One that is permanently over here, or of which the way there is unknown, changes nothing.
func (m *Machine) Shown(state *epoch.State) protocols.Effects[Event] {
	var e effects
	if i := int(state.Number) - int(m.eras[0].number()); i >= 0 && i <= len(m.eras) {
		m.place(i, state, &e)
		m.react(&e)
	}
	return e
}

// Signed takes the signatures of all inputs of a variant.
func (m *Machine) Signed(number uint32, slot, variant int, signatures [][64]byte) (protocols.Effects[Event], error) {
	var e effects
	r := m.era(number)
	if r == nil {
		return e, ErrEpoch
	}
	s := r.sealIn(slot)
	if s == nil || variant < 0 || variant >= len(s.build(r)) {
		return e, ErrEpoch
	}
	tx, err := s.variants[variant].Spend.Finish(signatures)
	if err != nil {
		return e, err
	}
	if s.signed[variant] == nil {
		s.signed[variant] = tx
		e.Persist = append(e.Persist, signedRecord(r, s, variant))
		e.Out = append(e.Out, SendTx{Tx: tx})
	}
	return e, nil
}

// Erased takes note that shares and host keys of an epoch are gone. What its members
// said is forgotten; its signed transition is kept until the next one is final, for a
// chain that goes back further than that.
func (m *Machine) Erased(number uint32) protocols.Effects[Event] {
	var e effects
	r := m.era(number)
	if r == nil || r.erased {
		return e
	}
	r.erased = true
	e.Persist = append(e.Persist, protocols.Record{Key: erasedKey(number), Value: []byte{recordVersion}})
	e.Persist = append(e.Persist, r.forget()...)
	for m.eras[0].number() < number {
		e.Persist = append(e.Persist, m.eras[0].remove()...)
		m.eras = m.eras[1:]
	}
	return e
}
