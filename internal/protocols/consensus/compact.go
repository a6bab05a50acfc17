package consensus

import (
	"math/bits"
	"slices"

	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols"
)

// An entry consists mostly of commands that their authors have already sent to every member, so sending it in full
// would waste the leader's bandwidth. Instead, messages carry a compact entry, in which each large part is replaced by
// its hash (spec consensus-15). The receiver fills in the parts it already has and requests the rest from the sender
// with WANT.
//
// This can't affect safety, because the voting rules only see an entry once it's complete. From their point of view, a
// missing part is a delayed message, and a withheld part is a message that was never sent.

const (
	// MinHashedPart is the size in bytes at which a compact entry replaces a part with its hash. Smaller parts are sent
	// inline, since the savings aren't worth risking a round trip.
	MinHashedPart = 256

	// MaxParts is the maximum number of parts in a compact entry.
	MaxParts = protocols.MaxMembers + 1

	// maxLookups is how many compact entries a member will fill from local parts, per peer and per round. An honest
	// peer needs one for each kind of message, plus one for its proposal in a later slot.
	maxLookups = 4

	// minBandwidth is the lowest bandwidth we expect from a peer, in bytes per millisecond (1 Mbit/s).
	minBandwidth = 125
)

// HashPart returns the hash that stands in for a part in a compact entry.
func HashPart(data []byte) [32]byte { return memberkey.Hash(tagPart, data) }

// A part is a section of an entry.
type part struct {
	size int
	hash hash   // set only if isHashed
	data []byte // nil until the part arrives
}

func (p part) isHashed() bool  { return p.size >= MinHashedPart }
func (p part) isMissing() bool { return p.data == nil }

// A compactEntry lists the parts of an entry in order. Their sizes add up to at most MaxEntry.
type compactEntry []part

func (ce compactEntry) size() int {
	size := 0
	for _, p := range ce {
		size += p.size
	}
	return size
}

func (ce *compactEntry) layout(c *codec.Codec) {
	codec.List(c, 1, (*[]part)(ce), func(p *part) {
		codec.Int(c, 3, &p.size)
		c.Check(p.size > 0)
		if p.isHashed() {
			c.Fixed(p.hash[:])
		} else {
			c.Next(p.size, &p.data)
		}
	})
	c.Check(len(*ce) <= MaxParts && ce.size() <= MaxEntry && slices.ContainsFunc(*ce, part.isHashed))
}

// fill fills in any missing parts that find can supply.
func (ce compactEntry) fill(find func(hash) []byte) {
	for i, p := range ce {
		if !p.isMissing() {
			continue
		}
		if data := find(p.hash); len(data) == p.size {
			ce[i].data = data
		}
	}
}

// An offer is a compact entry that we sent to a peer. The peer may request its parts once.
type offer struct {
	kind    kind // kind of message that carried it
	entry   hash
	compact compactEntry
}

// An assembly collects the parts of the entry in a peer's message. It's kept until the slot is decided or the peer
// sends another compact entry in the same kind of message, so a part that arrives too late for its own round can still
// be used in a later one.
type assembly struct {
	msg         *message       // msg.entry has no data; msg.compact holds the parts received so far
	askAt       protocols.Time // when to request the missing parts from the peer
	needsUpload bool           // only parts from the peer itself count; see maxLookups
	isRequested bool           // the parts have been requested since the last PeerUp
	isDone      bool           // all parts have arrived and the message has been handled
}

// withCompactEntry returns msg with its entry in compact form, or msg itself if the entry can't be compacted.
func (m *Machine) withCompactEntry(msg *message) *message {
	if msg.entry == nil {
		return msg
	}
	ce := m.compactEntryOf(msg.entry.data)
	if len(ce) > MaxParts || !slices.ContainsFunc(ce, part.isHashed) {
		return msg
	}
	return &message{vote: msg.vote, entry: msg.entry, compact: ce}
}

func (m *Machine) compactEntryOf(entry []byte) compactEntry {
	return xslices.Map(m.cfg.Entries.Split(entry), func(data []byte) part {
		return part{size: len(data), hash: HashPart(data), data: data}
	})
}

// noteOffer allows the peer to request the parts of a message that we're sending to it.
func (p *peer) noteOffer(msg *message) {
	if msg.compact != nil {
		p.offers = slices.DeleteFunc(p.offers, func(o offer) bool { return o.kind == msg.kind })
		p.offers = append(p.offers, offer{kind: msg.kind, entry: msg.entry.hash, compact: msg.compact})
	}
}

// handleWant sends the parts that a peer requested. Each offer is answered only once, so a peer can't make us send more
// than we would have by sending full entries.
func (m *Machine) handleWant(from int, msg *message, out *Effects) {
	p := &m.peers[from]
	i := slices.IndexFunc(p.offers, func(o offer) bool { return o.entry == msg.hash })
	if i < 0 {
		return
	}

	for _, x := range p.offers[i].compact {
		if x.isHashed() && slices.Contains(msg.wanted, x.hash) {
			m.send(from, &message{vote: vote{kind: kindPart, slot: msg.slot}, part: x.data}, out)
		}
	}
	p.offers = slices.Delete(p.offers, i, i+1)
}

// handleCompactEntry counts a vote or ROUND-CHANGE immediately, then starts collecting the entry's parts.
func (m *Machine) handleCompactEntry(from int, msg *message, out *Effects) {
	if msg.kind != kindDecision {
		m.handle(from, &message{vote: msg.vote}, out)
	}
	if !m.needsEntry(msg) {
		return
	}

	// If the peer repeats an entry that we're still collecting, keep its parts. The peer only answers one WANT, which
	// may be the one that we've already sent.
	p := &m.peers[from]
	for _, a := range p.assemblies {
		if !a.isDone && a.msg.kind == msg.kind && a.msg.entry.hash == msg.entry.hash {
			msg.compact = a.msg.compact
		}
	}

	// A small compact entry can expand into a large entry that we have to copy, hash and verify, at the expense of
	// whoever supplies its last part (spec timing-7). To bound that work, we only fill a peer's first few compact
	// entries in each round from other sources. After that, the peer has to upload the parts itself.
	p.lookups++
	needsUpload := p.lookups > maxLookups
	if !needsUpload {
		m.lookUp(msg.compact)
	}

	p.assemblies = slices.DeleteFunc(p.assemblies, func(a *assembly) bool { return a.msg.kind == msg.kind })
	a := &assembly{msg: msg, askAt: m.now + m.wantDelay(msg), needsUpload: needsUpload}
	p.assemblies = append(p.assemblies, a)
	m.assemble(from, a, out)
}

// lookUp fills in the parts that are available locally.
func (m *Machine) lookUp(ce compactEntry) {
	ce.fill(func(h hash) []byte { return m.cfg.Entries.Find(h) })
	if slices.ContainsFunc(ce, part.isMissing) {
		held := m.heldParts()
		ce.fill(func(h hash) []byte { return held[h] })
	}
}

// needsEntry reports whether the entry in msg could still have any effect.
func (m *Machine) needsEntry(msg *message) bool {
	if msg.kind == kindPrevote {
		return m.ballot(m.self, msg.slot) != nil
	}
	if msg.kind == kindRoundChange {
		return msg.slot == m.slot && (m.prepared == nil || msg.entry.round > m.prepared.round)
	}
	return msg.slot == m.slot || m.isFork(msg)
}

// heldParts indexes the hashed parts of all assemblies and of the prepared entry. Only the prepared entry survives a
// restart.
func (m *Machine) heldParts() map[hash][]byte {
	held := make(map[hash][]byte)
	add := func(ce compactEntry) {
		for _, p := range ce {
			if p.isHashed() && !p.isMissing() {
				held[p.hash] = p.data
			}
		}
	}
	if m.prepared != nil {
		add(m.compactEntryOf(m.prepared.data))
	}
	for _, a := range m.assemblies {
		add(a.msg.compact)
	}
	return held
}

// assemblies yields each assembly along with the peer that sent it. It's safe for the loop body to decide the slot.
func (m *Machine) assemblies(yield func(int, *assembly) bool) {
	for i := range m.peers {
		for _, a := range slices.Clone(m.peers[i].assemblies) {
			if !yield(i, a) {
				return
			}
		}
	}
}

// wantDelay returns how long to wait for a message's parts to arrive from elsewhere before requesting them from the
// sender. For a proposal or ROUND-CHANGE, other members have no way to extend this wait.
func (m *Machine) wantDelay(msg *message) protocols.Time {
	if msg.kind == kindPrevote {
		// Leave enough of the round for the reply to arrive. Otherwise, a member that sent a part only to the leaders
		// could make every honest leader's round fail.
		return m.timeout() / 4
	}
	if msg.kind == kindRoundChange {
		return 0 // The proposal is waiting for this entry.
	}

	// Many peers may offer the same decision, and we only need one copy. Ask the first peer immediately, the second
	// after one step, the next two after two steps, the next four after three, and so on. A step is one round trip plus
	// the time to transfer the entry over a slow link.
	var earlier uint
	for _, a := range m.assemblies {
		if !a.isDone && a.msg.entry.hash == msg.entry.hash {
			earlier++
		}
	}
	step := m.pace().Bound + protocols.Time(msg.compact.size()/minBandwidth)
	return protocols.Time(bits.Len(earlier)) * step
}

// askForParts sends a WANT for each compact entry that has been incomplete for too long.
func (m *Machine) askForParts(out *Effects) {
	for from, a := range m.assemblies {
		if a.isDone || a.isRequested || !m.needsEntry(a.msg) {
			continue
		}
		if m.now < a.askAt {
			m.wakeAt(a.askAt)
			continue
		}

		a.isRequested = true
		want := &message{vote: vote{kind: kindWant, slot: a.msg.slot, hash: a.msg.entry.hash}}
		for _, p := range a.msg.compact {
			if p.isMissing() {
				want.wanted = append(want.wanted, p.hash)
			}
		}
		m.send(from, want, out)
	}
}

// Supply passes in a part that the caller has received, in case a compact entry is waiting for it. The machine may
// retain the slice. Like Step, Supply decides at most one slot.
func (m *Machine) Supply(now protocols.Time, part []byte) Effects {
	m.noteInput(now)
	var out Effects
	m.handlePart(m.self, part, &out)
	m.saveLatestVotes(&out)
	return out
}

// handlePart adds a part, which its hash authenticates, to the assemblies that are missing it. We fill only one
// position per compact entry; otherwise a peer could build a large entry by listing one small part many times.
func (m *Machine) handlePart(sender int, data []byte, out *Effects) {
	h := hash(HashPart(data))
	fits := func(p part) bool { return p.isMissing() && p.hash == h && p.size == len(data) }
	for from, a := range m.assemblies {
		if i := slices.IndexFunc(a.msg.compact, fits); i >= 0 && (from == sender || !a.needsUpload) {
			a.msg.compact[i].data = data
			m.assemble(from, a, out)
		}
	}
}

// assemble rebuilds the entry and handles the assembly's message, provided all parts have arrived.
func (m *Machine) assemble(from int, a *assembly, out *Effects) {
	a.isDone = !slices.ContainsFunc(a.msg.compact, part.isMissing)
	if !a.isDone || !m.needsEntry(a.msg) {
		return
	}

	x := *a.msg.entry
	x.data = slices.Concat(xslices.Map(a.msg.compact, func(p part) []byte { return p.data })...)
	if hashEntry(x.data) != x.hash {
		out.Blame(m.cfg.Members[from], FaultMalformed, "compact entry does not match its hash")
		return
	}
	m.handle(from, &message{vote: a.msg.vote, entry: &x}, out)
}
