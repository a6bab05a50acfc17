package federation

import (
	"bytes"
	"slices"

	"github.com/frostfed/frostfed/internal/legacy/dkg"
	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/protocols"
)

// The log decides who takes part in a key generation. Members accuse participants there, and all members
// exclude a participant at the same word. The log of the current epoch also decides about the key of the
// next one. Applicants do not follow that log. Their invitation says who is excluded, and they get a new one when that changes.

// wordAccuse is the kind of a word that accuses a participant of a key generation. The first bytes of the
// ceremony ID follow, and the participant.
const (
	wordAccuse     = membership.WordOther + 1
	accusationSize = 1 + tagSize + 1
)

// accusation returns the beginning of a word that accuses a participant.
func accusation(ceremony [32]byte) []byte { return append([]byte{wordAccuse}, ceremony[:tagSize]...) }

// logOfKeys returns the log that decides who takes part in the key generations of an era, or nil if this
// member does not have it.
func (c *Core) logOfKeys(e *era) *log {
	if e.making != nil && c.bonded != nil {
		e = c.eraOfEpoch(e.number - 1)
	}
	if e == nil {
		return nil
	}
	return e.log
}

// accuse notes whom this member accuses. It accuses no bonded member of silence: the next epoch needs all
// of them, and membership removes members that are away for long.
func (c *Core) accuse(out *Effects, e *era, event dkg.Accused) {
	p := c.keys.proposals[event.CeremonyID]
	p.accused = slices.Clone(event.Guilty)
	for _, id := range event.Silent {
		if e.making == nil || e.guest(id) {
			p.accused = append(p.accused, id)
		}
	}
	l := c.logOfKeys(e)
	if l == nil {
		return
	}
	if l.outdated = true; len(p.accused) > 0 {
		out.Out = append(out.Out, KeyProgress{Ceremony: event.CeremonyID, Phase: PhaseAccused, Waiting: p.accused})
	}
}

// words returns what this member has to say in a log about keys and the membership.
func (l *log) words() (out []treasury.Op) {
	if l.era.making != nil {
		return l.core.bonded.foundingWords()
	}
	for _, p := range inOrder(l.core.keys.asked) {
		if p.era == l.era {
			out = append(out, treasury.Say{Text: string(p.word())})
		}
	}
	for _, id := range protocols.SortedIDs(l.core.keys.proposals) {
		p := l.core.keys.proposals[id]
		for _, member := range p.accused {
			if l.core.logOfKeys(p.era) == l {
				out = append(out, treasury.Say{Text: string(append(accusation(id), byte(p.era.scope.Index(member))))})
			}
		}
	}
	for e := range l.core.live() {
		if l == l.core.acting.log && l.core.invites(e) {
			out = append(out, treasury.Say{Text: string(l.core.bonded.vouch(e))})
		}
	}
	if l.core.bonded != nil && l.core.bonded.machine != nil && l.era.state != nil {
		for _, text := range l.core.bonded.machine.Words(l.era.number) {
			out = append(out, treasury.Say{Text: string(text)})
		}
	}
	return out
}

// takeAccusation counts a word of a log, if it accuses a participant of this key generation. The participant
// is excluded when enough members have accused it.
func (l *log) takeAccusation(now protocols.Time, out *Effects, w membership.Word, id [32]byte) {
	p := l.core.keys.proposals[id]
	if w.Author == membership.All || len(w.Text) != accusationSize || !bytes.HasPrefix(w.Text, accusation(id)) || l.core.logOfKeys(p.era) != l {
		return
	}
	i := int(w.Text[accusationSize-1])
	if i >= p.era.n() || p.era.scope.Index(l.era.members[w.Author]) < 0 {
		return
	}
	if p.accusers == nil {
		p.accusers = make([]int, p.era.n())
	}
	p.accusers[i]++ // the log holds each word of a member once
	if f := protocols.MaxFaulty(l.era.n()); p.accusers[i] > f && p.accusers[i] == max(f+1, l.judges(p.era)-max(f, 1)) {
		p.excluded = append(p.excluded, p.era.members[i])
		l.core.exclude(now, out, p, id, p.excluded)
		if making := p.era.making; making != nil {
			making.excluded, making.invited = append(making.excluded, byte(i)), false
			l.core.bonded.invite(now, p.era)
		}
	}
}

// judges counts the members that take part in a key generation. All but f of them must accuse a
// participant, and at least f+1, so that one is honest.
func (l *log) judges(making *era) int {
	return protocols.Count(l.era.members, func(id protocols.NodeID) bool { return making.scope.Index(id) >= 0 })
}

// exclude begins the next attempt at a key, unless the members are excluded already.
func (c *Core) exclude(now protocols.Time, out *Effects, p *ceremony, id [32]byte, members []protocols.NodeID) {
	e := p.era
	if !e.alive() {
		return
	}
	fx := e.dkg.Exclude(id, members...)
	if len(fx.Persist) == 0 {
		return
	}
	out.Out = append(out.Out, KeyProgress{Ceremony: id, Phase: PhaseExcluded, Have: e.n() - len(members), Need: p.least(), Waiting: members})
	c.fromDKG(now, out, e, fx)
	c.takeEarly(now, out, e)
}
