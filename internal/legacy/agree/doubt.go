package agree

import (
	"errors"
	"slices"

	"github.com/frostfed/frostfed/protocols"
)

// Reasons to abstain, in View.
var (
	ErrListening = errors.New("not enough members have shown yet which votes of this member they know")
	ErrOlder     = errors.New("other members may know votes that are not in this database; this member votes again in a later slot")
	ErrCopied    = errors.New("a second process runs with the same identity; stop one of them and vouch for the other")
	ErrForked    = errors.New("two entries were decided for one slot, so too many members lied")
)

// doubt is what this member knows of votes that its disk may lack. A member that forgets
// its votes may vote again, and then it counts as one more liar.
type doubt struct {
	below    uint64 // the member abstains in slots below this one
	vouched  uint64 // the operator vouched for slots below this one
	restored bool   // Config.Restored, until the next vote
	copied   bool
	forked   bool
}

// abstains returns why this member casts no votes, or nil.
func (m *Machine) abstains() error {
	switch {
	case m.doubt.forked:
		return ErrForked
	case m.doubt.copied:
		return ErrCopied
	case !m.informed():
		return ErrListening
	case m.slot < m.doubt.below:
		return ErrOlder
	case m.doubt.restored && m.slot < m.began() && m.quorum < len(m.peers):
		// Forgotten votes may be known to liars only. In a federation of one or two
		// nothing is decided without this member, and there is no room for liars.
		return ErrOlder
	}
	return nil
}

// informed reports whether enough members have shown which votes of this member they know:
// a quorum together with this member.
func (m *Machine) informed() bool {
	return 1+protocols.Count(m.peers, func(p peer) bool { return p.began > 0 }) >= m.quorum
}

// began returns the first slot that was not open yet when this process started. At least
// f+1 members confirm it, so liars alone cannot name a far slot.
func (m *Machine) began() uint64 {
	slots := protocols.Map(m.peers, func(p peer) uint64 { return p.began })
	slices.Sort(slots)
	return slots[len(slots)-1-m.faulty]
}

// knows reports whether v, a vote of this member, is on its disk or no longer matters: its
// slot is decided, or this member has voted in a later round.
func (m *Machine) knows(v *vote) bool {
	if v.kind == 0 || v.slot < m.slot {
		return true
	}
	own := m.own().last(v.kind)
	return v.slot == m.slot && own.kind != 0 && (own.round > v.round || own.same(v))
}

// shown handles a genuine vote of this member that came from another one. If it was cast
// since this process started, and not by it, a second process runs.
func (m *Machine) shown(v vote, since bool, e *Effects) {
	d := &m.doubt
	if m.knows(&v) || v.slot < max(d.below, d.vouched) {
		return
	}
	d.below = v.slot + 1
	if !d.copied {
		d.copied = since
		e.Out = append(e.Out, Older{v.slot, since})
	}
	m.saveDoubt(e)
}

// Vouch records that the operator made sure that no other process runs with this identity,
// and accepts that votes may be forgotten. The member votes again, unless the log is forked.
func (m *Machine) Vouch(now protocols.Time) Effects {
	m.now, m.wake = now, now
	m.doubt = doubt{vouched: max(m.doubt.below, m.slot+1), forked: m.doubt.forked}
	var e Effects
	m.saveDoubt(&e)
	return e
}

// fork reports that another entry was decided for slot, too.
func (m *Machine) fork(slot uint64, e *Effects) {
	if m.doubt.forked {
		return
	}
	m.doubt.forked = true
	m.saveDoubt(e)
	e.Out = append(e.Out, Forked{slot})
}
