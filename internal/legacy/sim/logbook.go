package sim

import (
	"bytes"
	"encoding/hex"
	"maps"
	"slices"
	"strings"

	"github.com/btcsuite/btcd/chainhash/v2"

	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
	"github.com/frostfed/frostfed/protocols"
)

// logbook is what members decided in their logs, as it stands on their disks. It holds I9, and of
// I3 what follows from the order of the entries.
type logbook struct {
	w        *world
	pages    map[[32]byte]*page                         // by hash of the State
	attempts map[chainhash.Hash]*treasury.Attempt       // all that there ever were
	requests map[federation.RequestID]*treasury.Attempt // by the ID under which members sign them
	left     map[[32]byte][]byte                        // what logs left when members changed, by its hash
	named    map[treasury.DebtID]bool                   // by a consent
}

// page is a State of a log, and the entry that follows it.
type page struct {
	log   *journal
	state *treasury.State
	entry []byte // nil: none is decided
}

// journal is one log.
type journal struct {
	era      *roster
	consents map[treasury.DebtID]map[int]treasury.PayloadID // that stand after the last entry, by author
}

func newLogbook(w *world) *logbook {
	return &logbook{w: w, pages: make(map[[32]byte]*page), attempts: make(map[chainhash.Hash]*treasury.Attempt), requests: make(map[federation.RequestID]*treasury.Attempt),
		left: make(map[[32]byte][]byte), named: make(map[treasury.DebtID]bool)}
}

// open begins the log of an era, unless it is known.
func (b *logbook) open(r *roster, handover [32]byte) {
	rules := treasury.Rules{Members: r.n(), Threshold: r.t}
	state, err := treasury.New(rules, r.log)
	if handover != ([32]byte{}) {
		state, err = treasury.Succeed(rules, r.log, b.left[handover])
	}
	if err != nil {
		b.w.fail("I9", "the log of an epoch begins with what none left: %v", err)
		return
	}
	if b.pages[state.Hash()] == nil {
		b.pages[state.Hash()] = &page{log: &journal{era: r, consents: make(map[treasury.DebtID]map[int]treasury.PayloadID)}, state: state}
	}
}

// entryOf takes the votes away that stand before an entry.
func entryOf(raw []byte) []byte {
	signed := protocols.Members(raw[4:20]) // after the round, members whose signatures follow
	return raw[20+64*signed.Len():]
}

// read takes a record of an honest member.
func (b *logbook) read(m *member, r protocols.Record) {
	m.decided = m.decided || r.Key[0] == 'T' // a State that others sent
	if owner, slot, ok := strings.Cut(r.Key, "/e/"); !ok || len(slot) != 16 || owner[0] != 't' || r.Value == nil {
		return
	}
	m.decided = true
	raw := entryOf(r.Value[1:]) // after the version
	e, err := treasury.DecodeEntry(raw)
	if err != nil || b.pages[e.Parent] == nil {
		b.w.fail("I9", "member %d has an entry that follows nothing: %v", m.index, err)
		return
	}
	switch p := b.pages[e.Parent]; {
	case p.entry == nil:
		p.entry = raw
		b.w.check.stats.Entries++
		b.follow(p.log, e)
		if len(e.Change) > 0 {
			left := p.state.Handover()
			b.left[treasury.HandoverID(left)] = left
		}
		next, err := p.state.Fold(raw)
		if err != nil {
			b.w.fail("I9", "an entry that was decided does not fold: %v", err)
		}
		b.pages[e.State] = &page{log: p.log, state: next}
		if b.w.mining != nil && next != nil {
			b.w.mining.decided(next)
		}
	case !bytes.Equal(p.entry, raw):
		b.w.fail("I9", "member %d has another entry than others at position %d", m.index, p.state.Position())
	}
}

// follow keeps account of consents, and holds I3: what is paid has the consent of t members, and
// honest ones consent to what their operators want.
func (b *logbook) follow(j *journal, e *treasury.Entry) {
	w := b.w
	for _, c := range e.Commands {
		author := w.members[j.era.place(c.Author)]
		for _, op := range c.Ops {
			switch op := op.(type) {
			case treasury.Consent:
				if op.Kind == treasury.Payout && !author.faulty && !w.wanted(author, op.Payload) {
					w.fail("I3", "member %d consents to a list that its operator never wanted", author.index)
				}
				if j.consents[op.Debt] == nil {
					j.consents[op.Debt] = make(map[int]treasury.PayloadID)
				}
				j.consents[op.Debt][c.Author], b.named[op.Debt] = op.Payload, true
			case treasury.Withdraw:
				delete(j.consents[op.Debt], c.Author)
			}
		}
	}
	for _, a := range e.Attempts {
		consents := slices.DeleteFunc(slices.Collect(maps.Values(j.consents[a.Debt])), func(id treasury.PayloadID) bool { return id != a.Payload })
		w.trace.add(w.now, "attempt %v for %x, %d consents", a.TxID, a.Debt[:4], len(consents))
		if len(consents) < j.era.t && !b.isPayday(a) {
			w.fail("I3", "transaction %v has the consent of %d members, and t is %d", a.TxID, len(consents), j.era.t)
		}
		b.attempts[a.TxID], b.requests[memberkey.Hash("frostfed/v1/log/attempt", j.era.log[:], a.TxID[:])] = a, a
	}
}

// wanted reports whether the operator of a member ever wanted a list.
func (w *world) wanted(m *member, id treasury.PayloadID) bool {
	return slices.ContainsFunc(w.bills, func(b *bill) bool {
		for version, list := range b.lists {
			if treasury.PayloadID(list.ID()) == id {
				return b.added[version][m.index]
			}
		}
		return false
	})
}

// consents reports whether a member wants what it signs under an ID, as its disk says.
func (b *logbook) consents(m *member, id federation.RequestID) bool {
	a := b.requests[id]
	if a == nil {
		return false
	}
	if b.isPayday(a) {
		return m.hasWills(a)
	}
	wish := m.disk.records["f/v/"+hex.EncodeToString(a.Payload[:])]
	return len(wish) > 3 && wish[3] == 1 // after version, kind and force
}

// settled holds I9 for a member: its State is one that the log has.
func (b *logbook) settled(m *member) {
	if !m.decided || m.faulty {
		return
	}
	m.decided = false
	if log := m.core.Log(); log.State != ([32]byte{}) && b.pages[log.State] == nil {
		b.w.fail("I9", "member %d has another state than others at position %d", m.index, log.Position)
	}
}

// tellLogs adds to the trace how far members are with their payments.
func (w *world) tellLogs() {
	for _, m := range w.honest() {
		if m.core == nil {
			continue
		}
		log := m.core.Log()
		w.trace.add(w.now, "member %d: position %d of the log, silent: %v", m.index, log.Position, log.Silent)
		for _, r := range m.core.Requests() {
			w.trace.add(w.now, "  %s %s %s, transaction %v, waits for %q", r.Kind, r.ID.String()[:8], r.State, r.TxID, r.Waits)
		}
		if v, err := m.core.Pool(); err == nil && len(v.Coins) > 0 {
			w.trace.add(w.now, "  next payday at block %d of %d", v.Payday, v.Height)
			for _, c := range v.Coins {
				w.trace.add(w.now, "  coin %v %s of block %d, %d sat, %d tables, last will %v, spent by %v", c.OutPoint, c.State, c.Height, c.Amount, len(c.Tables), c.Will, c.SpentBy)
			}
		}
	}
}
