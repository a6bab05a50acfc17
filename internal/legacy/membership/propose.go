package membership

import (
	"bytes"
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/protocols"
)

// Of a member's proposals in an epoch some are reserved: the last ones for its operator, others for removals. So strangers, who get
// their deposits back, cannot use up all.
const (
	maxJoins    = maxProposals - 4
	maxRemovals = maxProposals - 2
)

// command runs a request of the operator or of an applicant in the current epoch, if this member belongs to it.
func (m *Machine) command(do func(r *era, e *effects) error) (effects, error) {
	var e effects
	r := m.acting
	if r == nil || !m.alive || r.self < 0 || r.erased {
		return e, ErrOutside
	}
	err := do(r, &e)
	if err == nil {
		m.react(&e)
	}
	return e, err
}

// proposals counts those that this member made or is about to make.
func (r *era) proposals() int {
	return r.proposed[r.self] + protocols.Count(r.own, func(text []byte) bool { return text[0] == wordProposal })
}

func (m *Machine) propose(r *era, p *Proposal, e *effects) {
	p.Expires = m.chain.Height + bitcoin.Height(r.terms.Window)
	m.say(r, append([]byte{wordProposal}, p.encode()...), e)
}

func (m *Machine) ask(p *Proposal) (effects, error) {
	return m.command(func(r *era, e *effects) error {
		switch {
		case p.Kind == Remove && r.member(p.Bond) < 0:
			return ErrUnknown
		case p.Kind == Remove && !p.charged():
			return ErrProposal
		case r.proposals() >= maxProposals:
			return ErrTooMany
		}
		m.propose(r, p, e)
		return nil
	})
}

// Leave asks to leave with the next transition. The others need no consent of theirs:
// every correct member approves, and none accepts a batch without it for long.
func (m *Machine) Leave() (protocols.Effects[Event], error) {
	return m.ask(&Proposal{Kind: Leave})
}

// Renew asks for a new epoch with the same members before its time.
func (m *Machine) Renew() (protocols.Effects[Event], error) {
	return m.ask(&Proposal{Kind: Refresh})
}

// Expel asks to remove the member with that bond key. Evidence names a proof, as Accusation does;
// it is zero if and only if class is epoch.Silence.
func (m *Machine) Expel(bond [32]byte, class epoch.Class, evidence [32]byte) (protocols.Effects[Event], error) {
	return m.ask(&Proposal{Kind: Remove, Bond: bond, Class: class, Evidence: evidence})
}

// Vote approves or rejects a proposal by hand.
func (m *Machine) Vote(id ID, approve bool) (protocols.Effects[Event], error) {
	return m.command(func(r *era, e *effects) error {
		en := r.entry(id)
		if en == nil || m.chain.Height > en.proposal.Expires {
			return ErrUnknown
		}
		if r.voted(en) {
			return ErrVoted
		}
		m.say(r, voteWord(id, approve), e)
		return nil
	})
}

// Apply takes the application of a stranger. It is kept, in memory, until its deposit
// is good for a proposal; applicants send it again now and then. Errors are
// ErrApplication, those of cards, ErrOutside, and ErrTooMany.
func (m *Machine) Apply(raw []byte) (protocols.Effects[Event], error) {
	return m.command(func(r *era, _ *effects) error {
		a, err := DecodeApplication(r.state.Hash(), raw)
		if err != nil {
			return err
		}
		if a.Value < r.terms.MinBond || r.inUse(a.Card, r.nextHosts()) {
			return ErrApplication
		}
		if m.proposed(r, Join, a.Card.Bond) {
			return nil
		}
		if i := slices.IndexFunc(m.waiting, func(w waiting) bool { return w.application.Card.Bond == a.Card.Bond }); i >= 0 {
			// The last word counts: it signs with the key that owns the deposit, which may
			// be another one than before.
			if !bytes.Equal(m.waiting[i].application.Bytes(), a.Bytes()) {
				m.waiting[i] = waiting{a, m.chain.Height}
			}
			return nil
		}
		if len(m.waiting) == maxWaiting {
			i := slices.IndexFunc(m.waiting, func(w waiting) bool { return !m.deposited(r, w.application) })
			if i < 0 {
				return ErrTooMany
			}
			m.waiting = slices.Delete(m.waiting, i, i+1)
		}
		m.waiting = append(m.waiting, waiting{a, m.chain.Height})
		return nil
	})
}

// proposed reports whether members approved what changes the place of an applicant or a member, or can still approve a proposal of
// that kind about it: of removals, one for silence. Any other open one may be a liar's, to stand in the way. An applicant whose
// deposit no longer counts may be proposed again with another one.
func (m *Machine) proposed(r *era, kind Kind, bond [32]byte) bool {
	return slices.ContainsFunc(r.entries, func(en *entry) bool {
		p := en.proposal
		if p.Bond != bond || p.Kind == Join && !m.funded(r, p.Application) {
			return false
		}
		same := p.Kind == kind && (kind != Remove || p.Class == epoch.Silence && m.timely(r, p))
		return r.holds(en, m.chain.Height) || same && m.chain.Height <= p.Expires
	})
}

// turn reports whether it is this member's turn to speak for somebody, and it made fewer proposals than most. Turns go round, so
// that one member is enough and a dead one is waited out.
func (m *Machine) turn(r *era, bond [32]byte, most int) bool {
	at := int(bond[0]) + int(m.chain.Height)/int(r.terms.Round)
	return at%r.n() == r.self && r.proposals() < most && !r.asked(bond)
}

// leaves reports whether a member asked to leave the epoch.
func (r *era) leaves(i int) bool {
	return slices.ContainsFunc(r.entries, func(en *entry) bool { return en.by == i && en.proposal.Kind == Leave })
}

// sponsor proposes applications, and removals for proven misconduct or silence, on this member's turn. It also repeats this member's
// request to leave if the last epoch had to keep it, or if voting ended before t members had voted.
func (m *Machine) sponsor(r *era, e *effects) {
	last, own := m.era(r.number()-1), r.state.Members[r.self].Bond
	leaves := r.leaves(r.self) || last != nil && last.self >= 0 && last.leaves(last.self)
	if leaves && r.proposals() < maxProposals && !m.proposed(r, Leave, own) && !r.asked(own) {
		m.propose(r, &Proposal{Kind: Leave}, e)
	}
	var keep []waiting
	for _, w := range m.waiting {
		bond := w.application.Card.Bond
		switch {
		case m.proposed(r, Join, bond), m.chain.Height > w.since+bitcoin.Height(r.terms.DepositDelay):
		case m.funded(r, w.application) && m.turn(r, bond, maxJoins):
			m.propose(r, &Proposal{Kind: Join, Application: w.application}, e)
		default:
			keep = append(keep, w)
		}
	}
	m.waiting = keep
	for _, a := range m.chain.Proved {
		if i := slices.Index(r.ids, a.Member); i >= 0 && i != r.self && !m.accused(r, a) && m.turn(r, r.state.Members[i].Bond, maxRemovals) {
			m.propose(r, &Proposal{Kind: Remove, Bond: r.state.Members[i].Bond, Class: a.Class, Evidence: a.Evidence}, e)
		}
	}
	for _, peer := range m.chain.Silent {
		i := slices.Index(r.ids, peer)
		if i < 0 || i == r.self {
			continue
		}
		if bond := r.state.Members[i].Bond; !m.proposed(r, Remove, bond) && m.turn(r, bond, maxRemovals) {
			m.propose(r, &Proposal{Kind: Remove, Bond: bond, Class: epoch.Silence}, e)
		}
	}
}

// accused reports whether somebody proposed to remove a member for what it did, or for worse. Members that hold the proof approve that.
func (m *Machine) accused(r *era, a Accusation) bool {
	return slices.ContainsFunc(r.entries, func(en *entry) bool {
		i := r.member(en.proposal.Bond)
		same := en.proposal.Kind == Remove && i >= 0 && r.ids[i] == a.Member && en.proposal.Class >= a.Class && m.proved(a.Member, en.proposal.Class)
		return same && (m.chain.Height <= en.proposal.Expires || r.approved(en))
	})
}

// asked reports whether an own proposal about somebody is on its way into the log.
func (r *era) asked(bond [32]byte) bool {
	return r.says(func(text []byte) bool {
		if text[0] != wordProposal {
			return false
		}
		p, err := decodeProposal(r.state.Hash(), r.state.Members[r.self].Bond, text[1:])
		return err == nil && p.Bond == bond
	})
}
