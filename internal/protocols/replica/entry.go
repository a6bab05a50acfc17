package replica

import (
	"slices"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/protocols/consensus"
	"github.com/frostfed/frostfed/protocols/module"
)

// Command limits (spec replica-3).
const (
	// MaxCommandSize is the maximum size of an encoded command in bytes.
	MaxCommandSize = 240 << 10

	// MaxObservations is the maximum number of observations in a command.
	MaxObservations = 256

	// MaxDirectOpSize is the maximum size in bytes of a member's direct operation. It leaves room in a command for the
	// maximum number of observations and votes.
	MaxDirectOpSize = module.MaxDirectOpSize

	// MaxGuestOpSize is the maximum size in bytes of a direct operation that members relay for a guest.
	MaxGuestOpSize = 8 << 10
)

// Encoded sizes, in bytes.
const (
	hashSize        = len(module.Hash{})
	entryOverhead   = 2 * hashSize                         // an Entry without commands
	commandOverhead = 1 + 8 + 8 + 2 + 3 + len(signature{}) // a Command without observations or operations
	opOverhead      = 1 + 3                                // an Op without a body
	payloadOverhead = 1 + maxNameSize                      // upper bound for a payload without a body
	maxNameSize     = 255                                  // longest module name

	// maxOpsSize is the space left for operations in a command with MaxObservations observations.
	maxOpsSize = MaxCommandSize - commandOverhead - MaxObservations*hashSize
)

// Domain separation tags.
const (
	tagBlob           = "frostfed/v1/replica/blob"
	tagCommand        = "frostfed/v1/replica/command"
	tagGuest          = "frostfed/v1/replica/guest statement"
	tagCommitteeChain = "frostfed/v1/replica/lineage"
	tagProposal       = "frostfed/v1/replica/proposal"
)

type signature = [consensus.SignatureSize]byte

// An Entry is the content of one log slot (spec replica-1).
type Entry struct {
	PrevState     module.Hash // hash of the state before this entry
	NextCommittee module.Hash // in a closing entry, the next committee's ID (spec membership-6); otherwise zero
	Commands      []Command
}

// layout describes the wire format, for both encoding and decoding; see package codec.
func (e *Entry) layout(c *codec.Codec) {
	c.Fixed(e.PrevState[:], e.NextCommittee[:])
	codec.Items(c, &e.Commands, func(cmd *Command) { cmd.layout(c) })
}

// isClosing reports whether this is its committee's last entry.
func (e *Entry) isClosing() bool { return e.NextCommittee != module.Hash{} }

// A Command is a list of operations signed by one member.
type Command struct {
	Author       int           // index in the committee
	Seq          uint64        // 1 + number of the author's commands applied in this committee
	Nonce        uint64        // identifies the signing process; see Config.Nonce
	Observations []module.Hash // blob hashes, replacing the author's earlier observations
	Ops          []Op
	Signature    signature
}

func (cmd *Command) layout(c *codec.Codec) {
	cmd.signedLayout(c)
	c.Fixed(cmd.Signature[:])
}

func (cmd *Command) signedLayout(c *codec.Codec) {
	codec.Int(c, 1, &cmd.Author)
	codec.Int(c, 8, &cmd.Seq, &cmd.Nonce)
	hashesLayout(c, 2, &cmd.Observations)
	c.Check(len(cmd.Observations) <= MaxObservations)
	codec.List(c, 3, &cmd.Ops, func(op *Op) {
		codec.Int(c, 1, &op.Kind)
		codec.Bytes(c, 3, &op.Body)
	})
}

// preimage returns the bytes that the author signs.
func (cmd *Command) preimage(committee module.Hash) []byte {
	return codec.Append([]byte(tagCommand), func(c *codec.Codec) {
		c.Fixed(committee[:])
		cmd.signedLayout(c)
	})
}

// size returns the length of the encoded command.
func (cmd *Command) size() int {
	return commandOverhead + len(cmd.Observations)*hashSize + sizeOf(cmd.Ops)
}

// hasOnlyObservations reports whether the command has one or more observations and no operations.
func (cmd *Command) hasOnlyObservations() bool { return len(cmd.Observations) > 0 && len(cmd.Ops) == 0 }

// hasOnlyVotes reports whether the command has one or more operations, all of which are votes.
func (cmd *Command) hasOnlyVotes() bool {
	return len(cmd.Ops) > 0 && !slices.ContainsFunc(cmd.Ops, func(op Op) bool { return !op.isVote() })
}

// An Op is one operation in a command. Every kind and body decodes successfully, so that a malformed operation doesn't
// invalidate the entry containing it (spec replica-3).
type Op struct {
	Kind OpKind
	Body string // arbitrary bytes, stored as a string so that Ops are comparable
}

// An OpKind determines the meaning of an operation's body. The values are part of the wire format.
type OpKind uint8

// Operation kinds, with the contents of their bodies.
const (
	OpDirect    OpKind = 1 // module name and direct operation
	OpOpen      OpKind = 2 // module name, options, and the proposal (or its tail, if sent in parts)
	OpYes       OpKind = 3 // proposal ID and content hash
	OpNo        OpKind = 4 // proposal ID
	OpWithdraw  OpKind = 5 // proposal ID
	OpRelay     OpKind = 6 // a guest's signed direct operation
	OpPart      OpKind = 7 // one part of a large proposal, completed by a later OpOpen
	OpCosponsor OpKind = 8 // proposal ID and content hash
	OpRetract   OpKind = 9 // proposal ID
)

func newOp(kind OpKind, layout func(*codec.Codec)) Op {
	return Op{Kind: kind, Body: string(codec.Write(layout))}
}

func newDirectOp(name string, directOp []byte) Op {
	return Op{Kind: OpDirect, Body: string(encodePayload(name, directOp))}
}

// approves reports whether operations of this kind help a proposal pass. They must specify its content, because a
// rollback reuses proposal numbers, and a faulty leader could replay lost approvals for its own proposal
// (spec replica-4).
func (k OpKind) approves() bool { return k == OpYes || k == OpCosponsor }

// A proposalRef is the body of a vote, cosponsorship, retraction or withdrawal.
type proposalRef struct {
	id      module.ProposalID
	content module.Hash // only encoded in approvals
}

func (ref *proposalRef) layout(c *codec.Codec, kind OpKind) {
	codec.Int(c, 8, &ref.id)
	if kind.approves() {
		c.Fixed(ref.content[:])
	}
}

func (ref proposalRef) op(kind OpKind) Op {
	return newOp(kind, func(c *codec.Codec) { ref.layout(c, kind) })
}

func (op Op) isVote() bool { return op.Kind == OpYes || op.Kind == OpNo }

func (op Op) size() int { return opOverhead + len(op.Body) }

// sizeOf returns the length of the encoded operations.
func sizeOf(ops []Op) int {
	size := 0
	for _, op := range ops {
		size += op.size()
	}
	return size
}

// An opening is the body of OpOpen.
type opening struct {
	module string
	OpenOptions
	parts []module.Hash // hashes of the parts that the author sent in advance
	tail  []byte        // content after those parts; at most chunkSize bytes
}

func (o *opening) layout(c *codec.Codec) {
	codec.Bytes(c, 1, &o.module)
	codec.Bytes(c, 1, &o.Key)
	codec.Int(c, 8, &o.deadline)
	codec.Int(c, 1, &o.Support)
	hashesLayout(c, 1, &o.parts)
	c.Rest(&o.tail)

	c.Check(len(o.Key) <= MaxKeySize)
	c.Check(o.deadline >= 0)
	c.Check(o.Support <= CosponsorAndVote)
	c.Check(len(o.tail) <= chunkSize)
}

// A part is the body of OpPart.
type part struct {
	index int    // 0 starts a new proposal
	data  []byte // exactly chunkSize bytes
}

func (p *part) layout(c *codec.Codec) {
	codec.Int(c, 1, &p.index)
	c.Next(chunkSize, &p.data)
}

// openOps returns the operations needed to open a proposal of at most MaxOpenBytes (spec replica-4).
func openOps(name string, body []byte, options OpenOptions) []Op {
	var ops []Op
	var hashes []module.Hash
	for len(body) > chunkSize {
		p := part{index: len(ops), data: body[:chunkSize]}
		ops = append(ops, newOp(OpPart, p.layout))
		hashes = append(hashes, hashBlob(p.data))
		body = body[chunkSize:]
	}
	o := opening{module: name, OpenOptions: options, parts: hashes, tail: body}
	return append(ops, newOp(OpOpen, o.layout))
}

// A guestOp is the body of OpRelay: a direct operation that members relay for a node outside the committee.
type guestOp struct {
	guest     module.MemberID
	signature signature
	payload   []byte // an encoded payload
}

func (g *guestOp) layout(c *codec.Codec) {
	codec.Bytes(c, 1, &g.guest)
	c.Fixed(g.signature[:])
	c.Rest(&g.payload)
	c.Check(len(g.payload) <= payloadOverhead+MaxGuestOpSize)
}

// preimage returns the bytes that the guest signs.
func (g *guestOp) preimage(committee module.Hash) []byte {
	return codec.Append([]byte(tagGuest), func(c *codec.Codec) {
		c.Fixed(committee[:])
		codec.Bytes(c, 1, &g.guest)
		c.Rest(&g.payload)
	})
}

// A payload is a direct operation or an observation, prefixed with its module name. An observation's blob is an encoded
// payload, so a vote for one module's observation can't be counted for another module.
type payload struct {
	module string
	body   []byte
}

func (p *payload) layout(c *codec.Codec) {
	codec.Bytes(c, 1, &p.module)
	c.Rest(&p.body)
}

func encodePayload(name string, body []byte) []byte {
	p := payload{module: name, body: body}
	return codec.Write(p.layout)
}

// hashesLayout describes a list of hashes with a size-byte length prefix.
func hashesLayout(c *codec.Codec, size int, hashes *[]module.Hash) {
	codec.List(c, size, hashes, func(hash *module.Hash) { c.Fixed(hash[:]) })
}

// membersLayout describes a list of members.
func membersLayout(c *codec.Codec, members *[]module.MemberID) {
	codec.List(c, 1, members, func(id *module.MemberID) { codec.Bytes(c, 1, id) })
}
