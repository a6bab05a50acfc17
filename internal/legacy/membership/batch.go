package membership

import (
	"bytes"
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/protocols"
)

// plan is the change of members that follows from a batch of proposals.
type plan struct {
	proposals []ID       // ascending
	exited    [][32]byte // bond keys of members whose bonds are gone, ascending

	members  []epoch.Member // of the next epoch, ascending by host key
	changes  []epoch.Change
	joins    []*Proposal
	departs  int
	renewing bool // somebody's wish, and approved

	stay, left int // members of this epoch that stay, and that leave by their own wish
}

// has reports whether somebody with that bond key belongs to the next epoch.
func (p *plan) has(bond [32]byte) bool {
	return slices.ContainsFunc(p.members, func(o epoch.Member) bool { return o.Bond == bond })
}

// join returns the proposal that admits the applicant with that bond key, or nil.
func (p *plan) join(bond [32]byte) *Proposal {
	return protocols.Find(p.joins, func(q *Proposal) bool { return q.Bond == bond })
}

// heard reports whether members that stay hear each other, if more of them leave: liars may
// be as many as before, and the others must be a quorum without them. Then a member that is not
// heard in key generation is to blame for it.
func (p *plan) heard(more int) bool {
	stay, liars := p.stay-more, protocols.MaxFaulty(p.stay+p.left)
	return stay-liars >= protocols.EchoQuorum(stay)
}

// mayGo reports whether one more member may leave or be removed. Once a key generation failed with nobody to blame, no
// more leave than let members hear each other: so the next one ends with a key, or with a name.
func (r *era) mayGo(p *plan, kind Kind) bool {
	stay := p.stay - 1
	if kind == Remove {
		// A member that took its bond, or stopped a key generation, goes in any case, and must not keep a liar here: the next epoch
		// may be so small that it cannot sign without the liar.
		stay = r.n() - p.departs - 1
	}
	return p.departs < r.terms.departures(r.n(), r.state.Threshold) && spares(r.n(), r.state.Threshold, stay, kind) &&
		(kind != Leave || len(r.dead) == 0 || p.heard(1))
}

// pick plans the next epoch from the approved proposals, in order, as far as limits and the
// proposals before let them. So nobody can leave out who wants to go.
func (m *Machine) pick(r *era) *plan {
	var exited [][32]byte
	for i := range r.state.Members {
		if m.exited(r, i) {
			exited = append(exited, r.state.Members[i].Bond)
		}
	}
	sortKeys(exited)
	hosts := r.nextHosts()
	joins := min(int(r.terms.Joins), protocols.MaxMembers-r.n())
	if r.slots >= joinSlots {
		joins = 0
	}
	return r.plan(exited, func(p *plan, en *entry) bool {
		q := en.proposal
		if !r.holds(en, m.chain.Height) {
			return false
		}
		switch q.Kind {
		case Remove, Leave:
			return r.mayGo(p, q.Kind)
		case Join:
			return len(p.joins) < joins && m.funded(r, q.Application) && !r.inUse(q.Application.Card, hosts) &&
				!slices.ContainsFunc(p.joins, func(o *Proposal) bool { return clash(o.Application.Card, q.Application.Card) })
		default:
			return !p.renewing // one wish to renew is enough, and a decision has no room for all
		}
	})
}

// plan takes the proposals that fits lets through, and works out who is in the next
// epoch. Members whose fault stopped a key generation, by an earlier decision, go.
func (r *era) plan(exited [][32]byte, fits func(*plan, *entry) bool) *plan {
	p := &plan{exited: exited, stay: r.n()}
	hosts := r.nextHosts()
	gone := make(map[[32]byte]bool)
	goes := func(c epoch.Change) {
		gone[c.Bond] = true
		p.stay--
		p.changes = append(p.changes, c)
	}
	for _, bond := range exited {
		goes(epoch.Change{Bond: bond, Kind: epoch.Exited})
	}
	for _, bond := range r.stopped {
		if r.member(bond) >= 0 && !gone[bond] {
			goes(epoch.Change{Bond: bond, Kind: epoch.Removed, Class: epoch.Silence, Evidence: r.stoppedBy})
		}
	}
	for _, en := range r.entries {
		q := en.proposal
		if !fits(p, en) {
			continue
		}
		switch q.Kind {
		case Remove, Leave:
			if r.member(q.Bond) < 0 || gone[q.Bond] {
				continue
			}
			kind := epoch.Removed
			if q.Kind == Leave {
				kind = epoch.Left
				p.left++
			}
			p.departs++
			goes(epoch.Change{Bond: q.Bond, Kind: kind, Class: q.Class, Evidence: q.evidence()})
		case Join:
			p.joins = append(p.joins, q)
			p.changes = append(p.changes, epoch.Change{Bond: q.Bond, Kind: epoch.Joined, Evidence: q.evidence()})
		case Refresh:
			p.renewing = true
		}
		p.proposals = append(p.proposals, q.id)
	}
	sortKeys(p.proposals)
	for i := range r.state.Members {
		if member := r.state.Members[i]; !gone[member.Bond] {
			member.Host = hosts[i]
			p.members = append(p.members, member)
		}
	}
	for _, q := range p.joins {
		a := q.Application
		p.members = append(p.members, epoch.Member{Host: a.Card.Host, Peer: string(a.Card.NodeID()), Bond: a.Card.Bond, Refund: a.Refund, Value: a.Value})
	}
	slices.SortFunc(p.members, func(a, b epoch.Member) int { return bytes.Compare(a.Host[:], b.Host[:]) })
	return p
}

// inUse reports whether a key of card is one of the epoch's: all keys of a new member must be new.
func (r *era) inUse(card *Card, hosts [][33]byte) bool {
	for i := range r.state.Members {
		o := &r.state.Members[i]
		if o.Bond == card.Bond || o.Peer == string(card.NodeID()) || sameX(o.Host, card.Host) || sameX(hosts[i], card.Host) {
			return true
		}
	}
	return false
}

func clash(a, b *Card) bool {
	return a.Bond == b.Bond || a.Identity == b.Identity || sameX(a.Host, b.Host) || a.Overlay == b.Overlay
}

// chooseBatch begins the next epoch, if there is a reason to.
func (m *Machine) chooseBatch(r *era) *value {
	born := m.born(r)
	if born == 0 || m.chain.Height < born+bitcoin.Height(r.terms.MinEpoch) {
		return nil // once it is that old it is final too, by Terms.check
	}
	if r.slots >= quickSlots && r.begun != nil && m.chain.Height < r.begun.height+bitcoin.Height(r.terms.Keygen) {
		return nil
	}
	p, due := m.pick(r), m.chain.Height >= born+bitcoin.Height(r.terms.Refresh) || r.last != nil // payments wait for the next epoch, see Ending
	if len(p.members) == 0 || len(p.changes) == 0 && !p.renewing && !due {
		return nil
	}
	return &value{kind: valueBatch, height: m.chain.Height, proposals: p.proposals, exited: p.exited}
}
