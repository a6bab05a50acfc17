package membership

import (
	"errors"
	"slices"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/protocols"
)

const (
	// maxSwept bounds how many coins a transition takes along, so that a seal fits into an entry of
	// the log whatever the number of members.
	maxSwept = 256
	// maxVariants is more doublings than lie between the lowest and the highest rate.
	maxVariants = 16
)

// seal is a transition that was decided. There may be several for one thread, but all
// but the last one were abandoned.
type seal struct {
	slot      int
	height    bitcoin.Height // of the block on which the decision rests
	proposal  *epoch.Proposal
	abandoned bool
	signed    map[int]*wire.MsgTx // by variant

	variants []*epoch.Transition // volatile: from the lowest fee to the highest
	built    chainhash.Hash      // volatile: transaction of the state they continue
	asked    int                 // volatile: how many variants' signing was asked for
}

// has reports whether a member has a share of the key.
func (p *report) has(o epoch.Member) bool { return p.made && !slices.Contains(p.bonds, o.Bond) }

// descriptor returns the descriptor of the next epoch, with those members of the plan that have a share. Only
// applicants may be missing, since every member's bond must move on, and the threshold for the members that remain must
// be that of the key: applicants that stay away could otherwise leave an epoch without a member to spare.
func (p *plan) descriptor(r *era, key *report) (*epoch.Descriptor, []*Proposal, bool) {
	threshold := r.terms.Threshold(len(p.members))
	var members []epoch.Member
	changes := slices.Clone(p.changes)
	var joins []*Proposal
	for _, member := range p.members {
		join := p.join(member.Bond)
		switch {
		case key.has(member):
			members = append(members, member)
			if join != nil {
				joins = append(joins, join)
			}
		case join == nil:
			return nil, nil, false
		default:
			changes = slices.DeleteFunc(changes, func(c epoch.Change) bool { return c.Bond == member.Bond })
		}
	}
	if r.terms.Threshold(len(members)) != threshold {
		return nil, nil, false
	}
	d := r.state.Successor(key.key, threshold, members, changes)
	return &d, joins, true
}

// chooseSeal is the transition to the key on which the members agree, or nil.
func (m *Machine) chooseSeal(r *era, key *report) *value {
	// The log makes no payments after a seal, nor raises their fees.
	if m.chain.Paying && m.chain.Height < r.begun.height+bitcoin.Height(min(r.terms.Bump, r.terms.Keygen/2)) {
		return nil
	}
	d, joins, ok := r.begun.plan.descriptor(r, key)
	if !ok {
		return nil
	}
	if m.chain.Handover != nil {
		if d.Handover, ok = m.chain.Handover(); !ok {
			return nil
		}
	}
	next, err := epoch.New(*d)
	if err != nil {
		return nil
	}
	prop := &epoch.Proposal{Next: next, FeeRate: min(max(m.chain.FeeRate, bitcoin.MinFeeRate), r.terms.MaxFeeRate),
		Deposits: protocols.Map(joins, func(q *Proposal) epoch.Deposit { return epoch.Deposit{Bond: q.Bond, OutPoint: q.Application.Deposit} })}
	if !m.present(r, prop) || !m.lasting(r, prop) {
		return nil
	}
	for _, c := range m.chain.Coins {
		if len(prop.Sweep) < maxSwept && c.Amount > bitcoin.InputFee(r.terms.MaxFeeRate) {
			prop.Sweep = append(prop.Sweep, c) // others are moved later, by a transaction that pays for itself
		}
	}
	if prop.TopUp, err = topUp(r, *prop); err != nil {
		return nil
	}
	if _, err := epoch.Build(r.state, *prop); err != nil {
		return nil
	}
	return &value{kind: valueSeal, height: m.chain.Height, seal: prop}
}

// topUp returns the amount that swept coins add to the pot: up to the target and what they add to the highest fee, and
// all of it if the rest would be dust. So many small payments to the federation cannot make its next transition too
// expensive for the pot.
func topUp(r *era, p epoch.Proposal) (bitcoin.Sat, error) {
	var swept bitcoin.Sat
	for _, c := range p.Sweep {
		swept += c.Amount
	}
	p.TopUp = 0
	if swept == 0 {
		return 0, nil
	}
	var pot bitcoin.Sat
	t, err := epoch.Build(r.state, p)
	if err == nil {
		pot = bitcoin.Sat(t.Spend.Tx.TxOut[0].Value)
	} else if !errors.Is(err, epoch.ErrPot) {
		return 0, err
	}
	target := r.terms.PotTarget + bitcoin.Sat(len(p.Sweep))*bitcoin.InputFee(r.terms.MaxFeeRate)
	want := min(max(target-pot, 0), swept)
	if swept-want < bitcoin.P2TR.Dust() {
		want = swept
	}
	return want, nil
}

// present reports whether all that the transition spends is there and unspent. Each
// deposit counts only when it is deep: an applicant could take back a younger one.
func (m *Machine) present(r *era, prop *epoch.Proposal) bool {
	for _, op := range locked(r, prop) {
		if o := m.outs[op]; o.Height == 0 || o.SpentAt != 0 {
			return false
		}
	}
	for _, d := range prop.Deposits {
		if m.chain.Height+1 < m.outs[d.OutPoint].Height+bitcoin.Height(r.terms.Depth) {
			return false
		}
	}
	return true
}

// lasting reports whether deposits stay locked for a quarter of their delay at least, in
// which the transition can be mined, with higher fees if need be. An applicant that takes
// its deposit back makes the transition impossible, and that costs Terms.Final blocks.
func (m *Machine) lasting(r *era, prop *epoch.Proposal) bool {
	return !slices.ContainsFunc(prop.Deposits, func(d epoch.Deposit) bool {
		age := m.depth(m.outs[d.OutPoint].Height) // it is present
		return age >= bitcoin.Height(r.terms.DepositDelay)*3/4
	})
}

// locked are the outpoints of thread, bonds and deposits that a transition spends.
func locked(r *era, prop *epoch.Proposal) []wire.OutPoint {
	out := []wire.OutPoint{r.state.ThreadOutPoint()}
	for i := range r.state.Members {
		if !slices.ContainsFunc(prop.Next.Changes, func(c epoch.Change) bool {
			return c.Kind == epoch.Exited && c.Bond == r.state.Members[i].Bond
		}) {
			out = append(out, r.state.BondOutPoint(i))
		}
	}
	for _, d := range prop.Deposits {
		out = append(out, d.OutPoint)
	}
	return out
}

// inputs returns all outpoints that a transition spends.
func inputs(r *era, prop *epoch.Proposal) []wire.OutPoint {
	return append(locked(r, prop), protocols.Map(prop.Sweep, func(c bitcoin.Coin) wire.OutPoint { return c.OutPoint })...)
}

// build makes all variants of a seal: each with twice the fee rate of the one before,
// up to what terms and pot allow. They differ in the pot and nothing else, so whichever
// is mined begins the same epoch, and it takes no agreement which to sign.
func (s *seal) build(r *era) []*epoch.Transition {
	if s.variants != nil && s.built == r.state.TxID {
		return s.variants
	}
	s.variants, s.built = nil, r.state.TxID
	t, err := epoch.Build(r.state, *s.proposal)
	for rate := s.proposal.FeeRate; err == nil && len(s.variants) < maxVariants; {
		s.variants = append(s.variants, t)
		rate *= 2
		t, err = t.At(rate)
	}
	return s.variants
}

// dead reports whether a sealed transition can never confirm, as far as one can say so: an input was
// spent elsewhere for as long as it takes to be final, or is not there that long after the seal.
// Should it come back, the chain decides: both transitions spend the thread.
func (m *Machine) dead(r *era, s *seal) bool {
	final := bitcoin.Height(r.terms.Final)
	return slices.ContainsFunc(inputs(r, s.proposal), func(op wire.OutPoint) bool {
		o := m.outs[op]
		if o.Height == 0 {
			return m.chain.Height >= s.height+final && !slices.Contains(m.chain.Unknown, op)
		}
		return o.SpentAt != 0 && s.variant(r, o.SpentBy) < 0 && m.depth(o.SpentAt) >= final
	})
}

// variant returns the index of the variant with that ID, or -1.
func (s *seal) variant(r *era, txid chainhash.Hash) int {
	return slices.IndexFunc(s.build(r), func(t *epoch.Transition) bool { return t.Spend.TxID() == txid })
}
