package sim

import (
	"slices"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/agree"
	"github.com/frostfed/frostfed/protocols/replica"
)

// An outline is a proposal that names the large parts of its entry by their hashes (A15).
type outline struct {
	round   uint32
	signers protocols.Members
	sigs    []byte
	entry   [32]byte
	parts   []entryPart
}

type entryPart struct {
	size int
	hash [32]byte
	data []byte
}

func (o *outline) certificateForm(c *codec.Codec) {
	codec.Int(c, 4, &o.round)
	c.Fixed(o.signers[:])
	c.Next(agree.SignatureSize*o.signers.Len(), &o.sigs)
}

func (o *outline) form(c *codec.Codec) {
	o.certificateForm(c)
	c.Const(1)
	c.Fixed(o.entry[:])
	codec.List(c, 1, &o.parts, func(p *entryPart) {
		if codec.Int(c, 3, &p.size); p.size >= agree.MinNamedPart {
			c.Fixed(p.hash[:])
		} else {
			c.Next(p.size, &p.data)
		}
	})
}

func parseOutline(p protocols.Protocol, raw []byte) (v vote, o outline, ok bool) {
	v, ok = parseVote(p, raw)
	ok = ok && codec.Read(v.proposal, o.form)
	return v, o, ok
}

func parsePart(p protocols.Protocol, raw []byte) (part []byte, ok bool) {
	m, ok := parseLog(p, raw, logAgreement)
	ok = ok && codec.Read(m.body, func(c *codec.Codec) {
		c.Const(kindPart)
		codec.Number(c, new(uint64))
		c.Rest(&part)
	})
	return part, ok
}

// agreementMessage encodes a WANT or a PART for the slot of a round.
func agreementMessage(kind byte, r round, rest []byte) []byte {
	body := codec.Append([]byte{kind}, func(c *codec.Codec) { codec.Number(c, &r.slot) })
	return logMessage{kind: logAgreement, number: r.committee, body: append(body, rest...)}.encode()
}

func (a *agent) rememberPart(p protocols.Protocol, raw []byte) {
	part, ok := parsePart(p, raw)
	if m, isCommand := parseLog(p, raw, logCommand); isCommand {
		part, ok = m.body, true
	}
	if ok && len(part) >= agree.MinNamedPart {
		a.parts[agree.HashPart(part)] = part
	}
}

// expand returns a proposal of the Core with the whole entry, which tactics can change. It returns nil if the agent has
// not seen a part.
func (a *agent) expand(v vote, o outline) []byte {
	v.proposal = append(codec.Write(o.certificateForm), 0)
	for _, p := range o.parts {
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

// VaryCommands gives each member another large version of each command, so that nobody has what a leader names.
var VaryCommands = Tactic{Name: "vary commands", command: func(a *agent, cmd *command) {
	if cmd.size() < replica.MaxStatementSize {
		cmd.Ops = append(cmd.Ops, replica.Op{Body: string(a.world.randomBytes(agree.MinNamedPart))})
	}
}}

// WithholdParts answers no WANT. It proposes each new entry as a single part, which nobody has. Some members get that
// part sooner or later, some a false one, and some none.
var WithholdParts = Tactic{Name: "withhold parts", send: func(a *agent, m *message) {
	w := a.world
	if _, ok := parsePart(m.protocol, m.body); ok {
		m.body = nil
	}
	v, ok := parseVote(m.protocol, m.body)
	part := slices.Clone(v.newEntry())
	if !ok || len(part) < agree.MinNamedPart {
		return
	}
	o := outline{entry: v.hash, parts: []entryPart{{size: len(part), hash: agree.HashPart(part)}}}
	v.proposal = codec.Write(o.form)
	m.body = v.encode()
	if w.chance(4) {
		part[0]++
	}
	if !w.chance(4) {
		body, delay := agreementMessage(kindPart, v.round, part), m.delay+pick(w, []Time{1, 1, Second / 4, Second})
		a.transmit(message{to: m.to, protocol: m.protocol, body: body, delay: delay})
	}
}}

// WantAllParts asks every node again and again for all parts of the latest proposal.
var WantAllParts = Tactic{Name: "want all parts", move: func(a *agent) {
	v, o, ok := parseOutline(a.lastOutline.Protocol, a.lastOutline.Body)
	if !ok {
		return
	}
	want := agreementMessage(kindWant, v.round, codec.Write(func(c *codec.Codec) {
		c.Fixed(o.entry[:])
		codec.List(c, 1, &o.parts, func(p *entryPart) { c.Fixed(p.hash[:]) })
	}))
	for _, to := range a.others() {
		a.transmit(message{to: to, protocol: protocols.Log, body: want})
	}
}}
