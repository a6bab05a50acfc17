package sim

import (
	"bytes"
	"slices"

	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/modules/signer"
	"github.com/frostfed/frostfed/internal/protocols/consensus"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/echo"
	"github.com/frostfed/frostfed/protocols/module"
)

// This file duplicates the formats of the messages and operations that the adversary modifies.
// TestEachTacticHasItsEffect fails if they drift from the real ones.

// Message kinds in package replica.
const (
	logConsensus = 1
	logCommand   = 2
	logRelay     = 4
	logExtent    = 5
	logEntries   = 7
	logBlobs     = 9
	logSnapshot  = 11
	logHold      = 12
)

// A logMessage is a message of package replica.
type logMessage struct {
	kind   uint8
	number uint64
	body   []byte
}

func (m *logMessage) layout(c *codec.Codec) {
	codec.Int(c, 1, &m.kind)
	codec.Number(c, &m.number)
	c.Rest(&m.body)
}

func (m logMessage) encode() []byte { return codec.Write(m.layout) }

// parseLog decodes a message if it's one of the given kinds.
func parseLog(p protocols.Protocol, raw []byte, kinds ...uint8) (m logMessage, ok bool) {
	ok = p == protocols.Log && codec.Read(raw, m.layout) && slices.Contains(kinds, m.kind)
	return m, ok
}

func parseCommand(p protocols.Protocol, raw []byte) (cmd command, committee uint64, ok bool) {
	m, ok := parseLog(p, raw, logCommand)
	ok = ok && codec.Read(m.body, cmd.layout)
	return cmd, m.number, ok
}

func (cmd *command) preimage(committee module.Hash) []byte {
	return codec.Append(slices.Concat([]byte("frostfed/v1/replica/command"), committee[:]), cmd.signedLayout)
}

// size returns a slight overestimate of the command's encoded size, in bytes.
func (cmd *command) size() int {
	size := 100 + 32*len(cmd.Observations)
	for _, op := range cmd.Ops {
		size += 4 + len(op.Body)
	}
	return size
}

// relayedPayload returns the part of a relayed direct operation that follows the guest's ID and signature.
func relayedPayload(relay []byte) []byte {
	idSize := 1 + int(relay[0])
	return relay[idSize+consensus.SignatureSize:]
}

func guestPreimage(committee module.Hash, guest module.MemberID, payload []byte) []byte {
	return slices.Concat([]byte("frostfed/v1/replica/guest statement"), committee[:], named(string(guest)), payload)
}

// named encodes name with a one-byte length prefix, followed by data.
func named(name string, data ...[]byte) []byte {
	return slices.Concat([]byte{byte(len(name))}, []byte(name), slices.Concat(data...))
}

func newDirectOp(name string, directOp []byte) replica.Op {
	return replica.Op{Kind: replica.OpDirect, Body: string(named(name, directOp))}
}

// directOpOf returns the body of op if it's a direct operation for the named module.
func directOpOf(op replica.Op, name string) ([]byte, bool) {
	directOp, ok := bytes.CutPrefix([]byte(op.Body), named(name))
	return directOp, ok && op.Kind == replica.OpDirect
}

// openOp returns an operation that opens a proposal with its author's approval and no key, deadline or parts.
func openOp(name string, proposal []byte) replica.Op {
	options := []byte{
		0,                      // the length of the key
		0, 0, 0, 0, 0, 0, 0, 0, // the deadline
		1, // the author's support
		0, // the number of parts
	}
	return replica.Op{Kind: replica.OpOpen, Body: string(named(name, options, proposal))}
}

// proposalOp returns a no vote, a retraction or a withdrawal.
func proposalOp(kind replica.OpKind, id module.ProposalID) replica.Op {
	return replica.Op{Kind: kind, Body: string(codec.Write(func(c *codec.Codec) { codec.Int(c, 8, &id) }))}
}

// approvalOp returns a yes vote or cosponsorship for a proposal to the named module.
func approvalOp(kind replica.OpKind, id module.ProposalID, name string, proposal []byte) replica.Op {
	const chunkSize = 128 << 10
	hashes := xslices.Map(slices.Collect(slices.Chunk(proposal, chunkSize)), blobHash)
	root := codec.Write(func(c *codec.Codec) {
		codec.List(c, 3, &hashes, func(hash *module.Hash) { c.Fixed(hash[:]) })
	})
	content := module.Sum("frostfed/v1/replica/proposal", named(name, root))

	op := proposalOp(kind, id)
	op.Body += string(content[:])
	return op
}

// answerOp returns a vote, a retraction or a withdrawal for any proposal number, whether or not it is open.
func (a *agent) answerOp(kind replica.OpKind, id module.ProposalID) replica.Op {
	if kind != replica.OpYes {
		return proposalOp(kind, id)
	}

	// The ledger doesn't see automatic proposals.
	for _, p := range a.node.Core.Replica.Local(a.node.Now(), signer.Name).Proposals() {
		if p.ID == id {
			return approvalOp(kind, id, signer.Name, p.Body)
		}
	}
	p := xslices.Find(a.world.ledger.open, func(p replica.Proposal) bool { return p.ID == id })
	return approvalOp(kind, id, p.Module, p.Body)
}

func blobHash(blob []byte) module.Hash { return module.Sum("frostfed/v1/replica/blob", blob) }

// Direct operation kinds.
const (
	keysRecord      = 1
	keysDealing     = 2
	keysComplaint   = 3
	keysAck         = 4
	membershipProof = 6
)

// A proofOp accuses a node of cheating.
type proofOp struct {
	culprit  module.MemberID
	offense  string
	evidence []byte
}

func (p *proofOp) layout(c *codec.Codec) {
	c.Const(membershipProof)
	codec.Bytes(c, 1, &p.culprit)
	codec.Bytes(c, 1, &p.offense)
	c.Rest(&p.evidence)
}

// A keysOp is a step of a resharing.
type keysOp struct {
	kind      uint8
	ceremony  uint64
	session   int
	signature [64]byte // only in a dealing
	body      []byte
}

func (s *keysOp) layout(c *codec.Codec) {
	codec.Int(c, 1, &s.kind)
	c.Check(s.kind >= keysDealing && s.kind <= keysAck)
	codec.Int(c, 8, &s.ceremony)
	codec.Int(c, 2, &s.session)
	if s.kind == keysDealing {
		c.Fixed(s.signature[:])
	}
	c.Rest(&s.body)
}

func (s keysOp) op() replica.Op { return newDirectOp(keys.Name, codec.Write(s.layout)) }

func parseKeysOp(op replica.Op) (s keysOp, ok bool) {
	raw, ok := directOpOf(op, keys.Name)
	ok = ok && codec.Read(raw, s.layout)
	return s, ok
}

// Message kinds in package consensus.
const (
	prevote         = 1
	precommit       = 2
	kindRoundChange = 3
	kindDecision    = 5
	kindWant        = 6
	kindPart        = 7
)

const (
	maxEntry = consensus.MaxEntry

	// largeCommand is the total operation size, in bytes, above which members announce that they have a command (spec
	// replica-8).
	largeCommand = 16 << 10

	// noCertificate is the number of zero bytes that precede a full entry the first time it's proposed.
	noCertificate = 4 + protocols.MaxMembers/8 + 1
)

// A vote is a prevote or a precommit.
type vote struct {
	kind      uint8
	round     round
	hash      [32]byte
	signature [64]byte
	proposal  []byte // the certificate and the entry in a leader's prevote
}

func (v *vote) layout(c *codec.Codec) {
	codec.Int(c, 1, &v.kind)
	c.Check(v.kind == prevote || v.kind == precommit)
	codec.Number(c, &v.round.slot)
	codec.Number(c, &v.round.number)
	c.Fixed(v.hash[:], v.signature[:])
	c.Rest(&v.proposal)
}

func (v vote) encode() []byte {
	return logMessage{kind: logConsensus, number: v.round.committee, body: codec.Write(v.layout)}.encode()
}

func parseVote(p protocols.Protocol, raw []byte) (v vote, ok bool) {
	m, ok := parseLog(p, raw, logConsensus)
	ok = ok && codec.Read(m.body, v.layout)
	v.round.committee = m.number
	return v, ok
}

// newEntry returns the entry that the vote proposes without a certificate, or nil.
func (v vote) newEntry() []byte {
	if entry, ok := bytes.CutPrefix(v.proposal, make([]byte, noCertificate)); ok {
		return entry
	}
	return nil
}

// proposing returns an unsigned copy of the vote that proposes a different new entry.
func (v vote) proposing(entry []byte) vote {
	v.hash = memberkey.Hash("frostfed/v1/agreement entry", entry)
	v.proposal = append(make([]byte, noCertificate), entry...)
	return v
}

func (v vote) preimage(committee module.Hash, voter module.MemberID) []byte {
	return codec.Append(named("frostfed/v1/agreement vote", committee[:], named(string(voter))), func(c *codec.Codec) {
		codec.Int(c, 1, &v.kind)
		codec.Int(c, 8, &v.round.slot)
		codec.Int(c, 4, &v.round.number)
		c.Fixed(v.hash[:])
	})
}

func roundChange(r round) []byte {
	body := codec.Write(func(c *codec.Codec) {
		c.Const(kindRoundChange)
		codec.Number(c, &r.slot)
		codec.Number(c, &r.number)
	})
	return logMessage{kind: logConsensus, number: r.committee, body: body}.encode()
}

// Message kinds in package echo.
const (
	echoSend     = 1
	echoBundle   = 6
	echoUnbundle = 7
)

// A broadcast is a package echo message sent during key generation. Only SEND messages are fully decoded.
type broadcast struct {
	ceremony  uint64
	kind      uint8
	sender    module.MemberID // not in a SEND, BUNDLE or UNBUNDLE
	topic     string
	signature [64]byte
	payload   []byte
}

func (b *broadcast) layout(c *codec.Codec) {
	codec.Int(c, 8, &b.ceremony)
	codec.Int(c, 1, &b.kind)
	if b.kind >= echoBundle {
		codec.Bytes(c, 1, &b.topic)
		c.Rest(&b.payload)
		return
	}
	if b.kind != echoSend {
		codec.Bytes(c, 1, &b.sender)
		c.Rest(&b.payload)
		return
	}
	codec.Bytes(c, 1, &b.topic)
	c.Fixed(b.signature[:])
	codec.Bytes(c, 4, &b.payload)
}

func (b broadcast) encode() []byte { return named(keys.Name, codec.Write(b.layout)) }

func parseBroadcast(p protocols.Protocol, raw []byte) (b broadcast, ok bool) {
	raw, ok = bytes.CutPrefix(raw, named(keys.Name))
	ok = ok && p == protocols.Echo && codec.Read(raw, b.layout)
	return b, ok
}

func (b broadcast) preimage(ceremony module.Hash, sender module.MemberID) []byte {
	hash := echo.HashPayload(b.payload)
	return named("frostfed/v1/echo send", ceremony[:], named(string(sender)), named(b.topic), hash[:])
}

// A signingMessage is a message of package sign. Its slices alias the raw message.
type signingMessage struct {
	kind  uint8
	batch []byte // the proposal and its first item
	rest  []byte
}

// committeeSize is the size, in bytes, of the committee prefix on each message of package sign.
const committeeSize = 4

func parseSigning(p protocols.Protocol, raw []byte) (s signingMessage, ok bool) {
	if p != protocols.Sign || len(raw) <= committeeSize {
		return signingMessage{}, false
	}
	ok = codec.Read(raw[committeeSize:], func(c *codec.Codec) {
		codec.Int(c, 1, &s.kind)
		c.Next(32+4, &s.batch)
		c.Rest(&s.rest)
	})
	return s, ok
}

// attestationPreimage returns what a signer signs to attest to its partial signatures.
func attestationPreimage(signer module.MemberID, digest, ref, partials []byte) []byte {
	const tag = "frostfed/v1/sign/psig"
	hash := memberkey.Hash(tag, named(string(signer)), digest, ref, partials)
	return append([]byte(tag), hash[:]...)
}

// Frame kinds in package acked. Polls and reports consist of an acknowledgement followed by a number.
const (
	frameAck    = 2
	framePoll   = 5
	frameReport = 6
)

// floodKinds lists the second-byte values that mark an overlay frame as a flood: full, short, their replies, and a
// salvage.
var floodKinds = []byte{1, 3, 4, 5, 7}

// isLinkState reports whether an overlay frame lists its source's links.
func isLinkState(frame []byte) bool { return frame[1] == 2 }
