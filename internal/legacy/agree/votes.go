package agree

import (
	"bytes"
	"cmp"
	"fmt"

	"github.com/frostfed/frostfed/protocols"
)

// window is the number of slots of which votes are kept: the open one and the next two,
// because other members may decide a moment earlier.
const window = 3

// seat holds the newest votes of one member in one slot. Honest members never return to
// an earlier round, and a liar that names a far round replaces only its own votes.
type seat struct {
	votes [2]cast // prevote and precommit
	offer *entry  // what the member proposed with its prevote
	wish  uint32  // the latest round that it asked for
	lied  bool    // it was caught lying: no more signatures are checked for it
}

// cast is a vote, and whether its signature was checked. That happens when a quorum needs
// it, so a third of the votes costs no check.
type cast struct {
	vote
	checked bool
}

func (s *seat) last(kind byte) *cast { return &s.votes[kind-kindPrevote] }

// voted reports whether the member voted in round or a later one.
func (s *seat) voted(kind byte, round uint32) bool {
	c := s.last(kind)
	return c.kind != 0 && c.round >= round
}

// seat returns nil for a slot of which no votes are kept.
func (m *Machine) seat(i int, slot uint64) *seat {
	if slot < m.slot || slot-m.slot >= window {
		return nil
	}
	return &m.seats[slot-m.slot][i]
}

func (m *Machine) own() *seat { return &m.seats[0][m.self] }

func (m *Machine) onVote(i int, b *message, e *Effects) {
	if x := b.entry; x != nil && m.leader(b.slot, b.round) != i {
		e.Blame(m.cfg.Members[i], FaultNotLeader, "")
		return
	} else if x != nil && x.certified() && x.round >= b.round {
		e.Blame(m.cfg.Members[i], FaultMalformed, "certificate of a later round")
		return
	}
	p := &m.peers[i]
	p.slot = max(p.slot, b.slot)
	if b.kind == kindConfirm && !m.complete(i, &b.vote) {
		return
	}
	if !b.before(&p.newest) {
		p.newest, p.stored = b.vote, false
	}
	s := m.seat(i, b.slot)
	if s == nil {
		return // a late vote is no sign that its sender needs help
	}
	old := s.last(b.kind)
	switch {
	case old.kind == 0 || b.round > old.round:
		*old = cast{vote: b.vote}
		if b.kind == kindPrevote {
			s.offer = b.entry
		}
	case b.round < old.round || s.lied:
	case b.hash == old.hash:
		if b.entry != nil {
			s.offer = b.entry
		}
	default:
		// Two processes may run with one identity: this one learns of the other's vote.
		m.greet(i, old.vote, e)
		if !m.genuine(i, b.vote, e) {
			s.lied = true
			e.Blame(m.cfg.Members[i], FaultBadSignature, "")
		}
	}
}

// complete makes a CONFIRM of member i the precommit that it stands for. It returns false if the last prevote that came
// from the member is for something else: then a second process of it sent that one.
func (m *Machine) complete(i int, v *vote) bool {
	prevote := &m.peers[i].newest
	if s := m.seat(i, v.slot); s != nil && s.voted(kindPrevote, v.round) {
		prevote = &s.last(kindPrevote).vote
	}
	if prevote.slot != v.slot || prevote.round != v.round || !bytes.Equal(prevote.hash[:nameSize], v.hash[:nameSize]) {
		return false
	}
	v.kind, v.hash = kindPrecommit, prevote.hash
	return true
}

// before reports whether a member cast v before o.
func (v *vote) before(o *vote) bool {
	return cmp.Or(cmp.Compare(v.slot, o.slot), cmp.Compare(v.round, o.round), cmp.Compare(v.kind, o.kind)) < 0
}

// same reports whether v and o are for the same entry in the same round.
func (v *vote) same(o *vote) bool {
	return v.kind == o.kind && v.round == o.round && v.hash == o.hash
}

// majority returns the vote that a quorum cast in the open slot, or nil. Signatures are not
// checked yet.
func (m *Machine) majority(kind byte) *vote {
	type choice struct {
		round uint32
		hash  hash
	}
	if protocols.Count(m.seats[0], func(s seat) bool { return s.voted(kind, 0) }) < m.quorum {
		return nil
	}
	count := make(map[choice]int)
	for i := range m.seats[0] {
		v := &m.seats[0][i].last(kind).vote
		if v.kind == 0 {
			continue
		}
		if count[choice{v.round, v.hash}]++; count[choice{v.round, v.hash}] == m.quorum {
			return v
		}
	}
	return nil
}

// certify returns the entry of a majority with the signatures of a quorum. It returns nil
// if this member does not have the entry, or if signatures are wrong.
func (m *Machine) certify(v vote, e *Effects) *entry {
	data := m.find(v.hash)
	if data == nil {
		return nil
	}
	x := &entry{round: v.round, data: data, hash: v.hash, sigs: make([]byte, 0, m.quorum*SignatureSize)}
	for i := range m.seats[0] {
		c := m.seats[0][i].last(v.kind)
		if !c.same(&v) {
			continue
		}
		if !m.genuine(i, c.vote, e) {
			e.Blame(m.cfg.Members[i], FaultBadSignature, "")
			*c = cast{}
			continue
		}
		x.members.Add(i)
		x.sigs = append(x.sigs, c.sig[:]...)
		if len(x.sigs) == m.quorum*SignatureSize {
			return x
		}
	}
	return nil
}

// find returns the entry with this hash if somebody proposed it in the open slot.
func (m *Machine) find(h hash) []byte {
	if m.high != nil && m.high.hash == h {
		return m.high.data
	}
	for i := range m.seats[0] {
		if x := m.seats[0][i].offer; x != nil && x.hash == h {
			return x.data
		}
	}
	return nil
}

// proves reports whether x carries the votes of a quorum, of this kind and for this slot.
func (m *Machine) proves(kind byte, slot uint64, x *entry, e *Effects) bool {
	if x.members.Len() != m.quorum {
		return false
	}
	sigs := x.sigs
	for i := range protocols.MaxMembers {
		if !x.members.Has(i) {
			continue
		}
		v := vote{kind: kind, slot: slot, round: x.round, hash: x.hash, sig: [SignatureSize]byte(sigs)}
		if i >= len(m.peers) || !m.genuine(i, v, e) {
			return false
		}
		sigs = sigs[SignatureSize:]
	}
	return true
}

// genuine reports whether member i signed v. It checks no vote twice, and reports i if it
// voted for two entries in one round.
func (m *Machine) genuine(i int, v vote, e *Effects) bool {
	s, held := m.seat(i, v.slot), new(cast)
	if s != nil {
		held = s.last(v.kind)
	}
	if held.checked && held.vote == v {
		return true
	}
	if !m.verify(i, &v) {
		return false
	}
	switch {
	case i == m.self:
		// A member that catches up finds its forgotten precommits in each decision, but
		// then their slot is decided.
		if since := v.slot >= m.began(); since || v.kind == kindPrevote {
			m.shown(v, since, e)
		}
	case held.vote == v:
		held.checked = true
	case held.kind != 0 && held.round == v.round && held.hash != v.hash && !s.lied:
		s.lied = true
		if !held.checked && !m.verify(i, &held.vote) {
			e.Blame(m.cfg.Members[i], FaultBadSignature, "")
			*held = cast{v, true}
			break
		}
		held.checked = true
		e.Blame(m.cfg.Members[i], FaultTwoVotes, fmt.Sprintf("in slot %d", v.slot))
	}
	return true
}

func (m *Machine) verify(i int, v *vote) bool {
	id := m.cfg.Members[i]
	return m.cfg.Verify(id, v.preimage(m.cfg.Log, id), v.sig[:])
}
