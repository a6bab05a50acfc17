package sim

import (
	"slices"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/protocols/channels"
	"github.com/frostfed/frostfed/internal/protocols/consensus"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/protocols"
)

// A compactEntry is a proposal that refers to the large parts of its entry by hash (spec consensus-15).
type compactEntry struct {
	round   uint32
	signers protocols.Members
	sigs    []byte
	entry   [32]byte
	parts   []entryPart
}

// An entryPart is part of a compact entry. Large parts only have a hash, and small parts only have data.
type entryPart struct {
	size int
	hash [32]byte
	data []byte
}

func (ce *compactEntry) certificateLayout(c *codec.Codec) {
	codec.Int(c, 4, &ce.round)
	c.Fixed(ce.signers[:])
	c.Next(consensus.SignatureSize*ce.signers.Len(), &ce.sigs)
}

func (ce *compactEntry) layout(c *codec.Codec) {
	ce.certificateLayout(c)
	c.Const(1)
	c.Fixed(ce.entry[:])
	codec.List(c, 1, &ce.parts, func(p *entryPart) {
		codec.Int(c, 3, &p.size)
		if p.size >= consensus.MinHashedPart {
			c.Fixed(p.hash[:])
		} else {
			c.Next(p.size, &p.data)
		}
	})
}

func parseCompactProposal(p protocols.Protocol, raw []byte) (v vote, ce compactEntry, ok bool) {
	v, ok = parseVote(p, raw)
	ok = ok && codec.Read(v.proposal, ce.layout)
	return v, ce, ok
}

func parsePart(p protocols.Protocol, raw []byte) (part []byte, ok bool) {
	m, ok := parseLog(p, raw, logConsensus)
	ok = ok && codec.Read(m.body, func(c *codec.Codec) {
		c.Const(kindPart)
		codec.Number(c, new(uint64))
		c.Rest(&part)
	})
	return part, ok
}

// consensusMessage encodes a DECISION, WANT or PART message for a round's slot.
func consensusMessage(kind byte, r round, rest []byte) []byte {
	body := codec.Append([]byte{kind}, func(c *codec.Codec) { codec.Number(c, &r.slot) })
	return logMessage{kind: logConsensus, number: r.committee, body: append(body, rest...)}.encode()
}

func (a *agent) rememberPart(p protocols.Protocol, raw []byte) {
	part, ok := parsePart(p, raw)
	if m, isCommand := parseLog(p, raw, logCommand); isCommand {
		part, ok = m.body, true
	}
	if ok && len(part) >= consensus.MinHashedPart {
		a.parts[consensus.HashPart(part)] = part
	}
}

// expand turns the Core's compact proposal into one with the full entry, which tactics can modify. It returns nil if
// the agent is missing a part.
func (a *agent) expand(v vote, ce compactEntry) []byte {
	v.proposal = append(codec.Write(ce.certificateLayout), 0)
	for _, p := range ce.parts {
		if p.data == nil {
			p.data = a.parts[p.hash]
		}
		if p.data == nil {
			return nil
		}
		v.proposal = append(v.proposal, p.data...)
	}
	return v.encode()
}

// VaryCommands sends each member a different large version of each command, so that no one has the version a leader
// refers to.
var VaryCommands = Tactic{Name: "vary commands", command: func(a *agent, cmd *command) {
	if cmd.size() < replica.MaxDirectOpSize {
		cmd.Ops = append(cmd.Ops, replica.Op{Body: string(a.randomBytes(consensus.MinHashedPart))})
	}
}}

// WithholdParts ignores WANT messages and proposes each new entry as a single part that no one has. Some members get
// that part eventually, some get a bogus one, and some get nothing.
var WithholdParts = Tactic{Name: "withhold parts", send: func(a *agent, m *message) {
	if _, ok := parsePart(m.protocol, m.body); ok {
		m.body = nil
	}

	v, ok := parseVote(m.protocol, m.body)
	part := slices.Clone(v.newEntry())
	if !ok || len(part) < consensus.MinHashedPart {
		return
	}

	ce := compactEntry{entry: v.hash, parts: []entryPart{{size: len(part), hash: consensus.HashPart(part)}}}
	v.proposal = codec.Write(ce.layout)
	m.body = v.encode()

	if a.chance(4) {
		part[0]++
	}
	if !a.chance(4) {
		body := consensusMessage(kindPart, v.round, part)
		delay := m.delay + pick(a, []Time{1, 1, Second / 4, Second})
		a.transmit(message{to: m.to, protocol: m.protocol, body: body, delay: delay})
	}
}}

// WantAllParts repeatedly asks every node for all parts of the latest proposal.
var WantAllParts = Tactic{Name: "want all parts", move: func(a *agent) {
	v, ce, ok := parseCompactProposal(a.lastCompactProposal.Protocol, a.lastCompactProposal.Body)
	if !ok {
		return
	}

	want := consensusMessage(kindWant, v.round, codec.Write(func(c *codec.Codec) {
		c.Fixed(ce.entry[:])
		codec.List(c, 1, &ce.parts, func(p *entryPart) { c.Fixed(p.hash[:]) })
	}))
	for _, to := range a.others() {
		a.transmit(message{to: to, protocol: protocols.Log, body: want})
	}
}}

// ForgeCompactEntries follows some prevotes with compact entries that have a forged certificate and a nonexistent part.
// It sends a DECISION for the proposed entry, so that it's the first to be asked for it, and a ROUND-CHANGE, to keep
// the next leader waiting for a lock.
var ForgeCompactEntries = Tactic{Name: "forge compact entries", send: func(a *agent, m *message) {
	v, ok := parseVote(m.protocol, m.body)
	if !ok || v.kind != prevote || !a.chance(2) {
		return
	}

	ce := compactEntry{round: v.round.number, sigs: v.signature[:], entry: v.hash, parts: []entryPart{{size: maxEntry}}}
	ce.signers.Add(0)
	forged := codec.Write(ce.layout)
	next := v.round
	next.number++
	a.transmit(message{to: m.to, protocol: m.protocol, body: consensusMessage(kindDecision, v.round, forged)})
	a.transmit(message{to: m.to, protocol: m.protocol, body: append(roundChange(next), forged...)})
}}

// ForgeNotices lies about which large commands it has (spec replica-8). Some members get the truth, some get nothing,
// and some get a notice about a different version or author.
var ForgeNotices = Tactic{Name: "forge notices", send: func(a *agent, m *message) {
	notice, ok := parseLog(m.protocol, m.body, logHold)
	if !ok {
		return
	}

	notice.body = slices.Clone(notice.body) // author u8 | hash [32]
	switch a.intN(4) {
	case 0:
		m.body = nil
		return
	case 1:
		notice.body[0] = byte(a.intN(len(a.committee(notice.number).Members)))
	case 2:
		notice.body[1]++
	}
	m.body = notice.encode()
}}

// SplitHolders sends each member a different version of each command, large enough that a quorum must have it (spec
// replica-8). It also tells each member that it has whatever that member has, which helps its colluders' commands.
var SplitHolders = Tactic{
	Name:     "split holders",
	isCostly: true,
	command: func(a *agent, cmd *command) {
		if cmd.size() < replica.MaxDirectOpSize-largeCommand {
			cmd.Ops = append(cmd.Ops, replica.Op{Body: string(a.randomBytes(largeCommand))})
		}
	},
	receive: func(a *agent, m channels.Received) {
		if _, ok := parseLog(m.Protocol, m.Body, logHold); ok && a.world.byID[m.From].IsHonest() {
			a.transmit(message{to: a.world.byID[m.From], protocol: m.Protocol, body: m.Body})
		}
	},
}
