package federation

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/rfc9591"
	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/policy"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/frost/sign"
)

// Messages to sign need no order: two signatures of two messages harm nobody. The member whose
// operator asks sends them to the others, each of which judges for itself and signs at once.
//
//	struct { uint8 kind = 4; opaque nonce[16]; opaque key[32]; uint32 born; opaque body<1..4096>; } Message;  // on protocols.Treasury
const treasuryMessage = 4

const (
	requestTag = "frostfed/v1/request"

	// MaxMessage bounds a message to sign, in bytes.
	MaxMessage = 4096
	// maxMessages bounds the unfinished messages of one proposer; further ones are not taken.
	// Those of others are not touched by that.
	maxMessages = 512
	// keepMessages is the number of signed messages that are kept of each proposer, the newest ones.
	keepMessages = 256
	// expiry is for how many blocks a message may wait for signatures.
	expiry = 144
)

// MessagesOff is the rule by which a member without an external command refuses
// to sign messages: nothing else could judge them.
const MessagesOff policy.Rule = "messages_off"

// Errors of commands about messages.
var (
	ErrMessageSize = fmt.Errorf("a message to sign has 1 to %d bytes", MaxMessage)
	ErrTooManyOpen = hint.New("too many messages of this member wait for signatures", "try again when some are signed")
)

// message is a message to be signed, as this member knows it.
type message struct {
	id       RequestID
	era      *era // among whose members it was sent
	proposer protocols.NodeID
	since    bitcoin.Height // own tip when it came, or when all blocks were read; 0: they are not yet
	nonce    [16]byte       // makes a repeated message a new one
	key      KeyID
	born     bitcoin.Height // the proposer's tip when its operator asked; 0: it did not have all blocks
	body     []byte
	opinion
	signatures [][]byte
}

func (m *message) form(f *codec.Codec) {
	f.Fixed(m.nonce[:], m.key[:])
	codec.Int(f, 4, &m.born)
	f.Rest(&m.body)
}

func (m *message) content() []byte { return codec.Write(m.form) }

// over reports whether a message is signed or expired. It may come long after its proposer sent it, and a proposer may lie about
// the time.
func (m *message) over(tip bitcoin.Height) bool {
	return m.signatures != nil || m.since != 0 && tip > m.since+expiry || m.born != 0 && tip > m.born+expiry
}

// unsure reports whether a message may have expired in blocks that this process has not read yet.
func (c *Core) unsure(m *message) bool { return (m.since != 0 || m.born != 0) && !c.inStep }

func (c *Core) sortedMessages() []*message {
	return slices.SortedFunc(maps.Values(c.messages), func(a, b *message) int { return cmp.Compare(a.order, b.order) })
}

// SignMessage proposes to sign a message. What a Bitcoin key signs is its hash
// under a tag of our own (bitcoin.MessageHash), with the untweaked key; what
// another one signs is rfc9591.SignedBytes.
func (c *Core) SignMessage(now protocols.Time, name string, body []byte, force bool) (_ RequestID, out Effects, _ error) {
	k, err := c.keys.signer(name, false)
	if err != nil {
		return RequestID{}, out, err
	}
	m := &message{era: k.era, proposer: c.cfg.Self, key: k.id, body: slices.Clone(body)}
	if !m.valid() {
		return RequestID{}, out, ErrMessageSize
	}
	if !m.era.alive() {
		return RequestID{}, out, ErrNotMember
	}
	if !c.roomFor(m.proposer) {
		return RequestID{}, out, ErrTooManyOpen
	}
	if v := c.judgeMessage(m); !v.Allow && !force {
		return RequestID{}, out, &RefusedError{v}
	}
	c.random(m.nonce[:])
	if c.chainReady {
		m.born = c.height()
	}
	for _, id := range m.era.others {
		c.sendMessage(now, m, id)
	}
	c.addMessage(now, &out, m)
	return m.id, out, nil
}

func (c *Core) sendMessage(now protocols.Time, m *message, to protocols.NodeID) {
	c.sendIn(now, m.era, to, protocols.Treasury, slices.Concat([]byte{treasuryMessage}, m.content()))
}

func (c *Core) roomFor(proposer protocols.NodeID) bool {
	n := 0
	for _, m := range c.messages {
		if m.proposer == proposer && !m.over(c.height()) {
			n++
		}
	}
	return n < maxMessages
}

func (m *message) valid() bool { return len(m.body) > 0 && len(m.body) <= MaxMessage }

// takeMessage takes a message that another member wants to have signed.
func (c *Core) takeMessage(now protocols.Time, out *Effects, e *era, from protocols.NodeID, raw []byte) error {
	m := &message{era: e, proposer: from}
	if !codec.Read(raw, m.form) || !m.valid() {
		return errNotice
	}
	if c.roomFor(from) {
		c.addMessage(now, out, m)
	} else {
		c.peers[from].charge(now, protocols.Treasury, workPrice)
	}
	return nil
}

func (c *Core) addMessage(now protocols.Time, out *Effects, m *message) {
	m.id = RequestID(m.era.proposalID(requestTag, m.proposer, m.content()))
	if c.messages[m.id] != nil {
		return
	}
	c.nextWish++
	m.order = c.nextWish
	if c.chainReady {
		m.since = c.height()
	}
	c.messages[m.id] = m
	c.saveMessage(out, m)
	out.Out = append(out.Out, RequestProposed{Request: m.id, Kind: KindMessage, Proposer: m.proposer})
	c.judgeAgain(now, out, m)
	c.askCommand(now, out)
	c.pruneMessages(now, out, m.proposer)
}

// judgeMessages judges those that are not allowed yet, and ends the signing of those that expired.
func (c *Core) judgeMessages(now protocols.Time, out *Effects) {
	for _, m := range c.sortedMessages() {
		if m.since == 0 && c.chainReady {
			m.since = c.height()
			c.saveMessage(out, m)
		}
		if m.verdict.Allow && m.signatures == nil && m.over(c.height()) {
			c.cancel(now, out, m.id)
		}
		c.judgeAgain(now, out, m)
	}
	c.askCommand(now, out)
}

func (c *Core) judgeAgain(now protocols.Time, out *Effects, m *message) {
	if m.verdict.Allow || m.verdict.Rule == policy.ExternalRefused || m.asked.pending() || m.over(c.height()) || c.unsure(m) {
		return
	}
	if v := c.judgeMessage(m); v.Allow && m.asked != externalAllowed {
		m.asked = externalWaits
	} else {
		c.settleMessage(now, out, m, v)
	}
}

func (c *Core) judgeMessage(m *message) policy.Verdict {
	if k := c.keys.active(m.key); k == nil || k.era != m.era { // applicants and former members have eras with this one, too
		return policy.Verdict{Rule: policy.KeyUnknown, Reason: "this member does not sign with that key"}
	}
	if len(c.cfg.Policy.External) == 0 {
		return policy.Verdict{Rule: MessagesOff, Reason: "this member signs messages only if policy.external names a command that judges them"}
	}
	return consent
}

func (c *Core) settleMessage(now protocols.Time, out *Effects, m *message, v policy.Verdict) {
	if v.Rule == m.verdict.Rule && v.Allow == m.verdict.Allow {
		return
	}
	m.verdict = v
	c.saveMessage(out, m)
	out.Out = append(out.Out, RequestJudged{Request: m.id, Member: c.cfg.Self, Verdict: v})
	c.notifyAll(now, m.era, encodeVerdict(m.id, v))
	if v.Allow {
		c.signMessage(now, out, m)
	}
}

// signMessage hands an approved message to the machine that signs for its key, unless it is too late.
func (c *Core) signMessage(now protocols.Time, out *Effects, m *message) {
	k, body := c.keys.active(m.key), m.body
	if k == nil || m.over(c.height()) || c.unsure(m) {
		return
	}
	if k.public == nil {
		hash := bitcoin.MessageHash(c.id, body)
		body = hash[:]
	} else {
		body = rfc9591.SignedBytes(body)
	}
	c.approve(now, out, k, m.id, sign.Item{Message: body})
}

// resumeMessages goes on with what was approved before a restart, as soon as its key is there and the blocks since then are read.
func (c *Core) resumeMessages(now protocols.Time, out *Effects) {
	for _, m := range c.sortedMessages() {
		if m.verdict.Allow {
			c.signMessage(now, out, m)
		}
	}
	c.judgeMessages(now, out)
}

// pruneMessages forgets the oldest of a proposer that are over.
func (c *Core) pruneMessages(now protocols.Time, out *Effects, proposer protocols.NodeID) {
	var over []*message
	for _, m := range c.messages {
		if m.proposer == proposer && m.over(c.height()) {
			over = append(over, m)
		}
	}
	slices.SortFunc(over, func(a, b *message) int { return cmp.Compare(a.order, b.order) })
	for _, m := range over[:max(0, len(over)-keepMessages)] {
		c.forgetMessage(now, out, m)
	}
}

func (c *Core) forgetMessage(now protocols.Time, out *Effects, m *message) {
	delete(c.messages, m.id)
	persistMessage(out, m.id, nil)
	c.cancel(now, out, m.id)
}

// persistMessage stores or deletes the record of a message to sign. The record is deferred: signatures of different
// messages do not conflict, and a member that lost a message evaluates it again when the proposer repeats it.
func persistMessage(out *Effects, id RequestID, value []byte) {
	key := ownPrefix + "/r/" + hex.EncodeToString(id[:])
	out.Persist = append(out.Persist, protocols.Record{Key: key, Value: value, Deferred: true})
}

func (c *Core) messageRecord(m *message) func(*codec.Codec) {
	return func(f *codec.Codec) {
		f.Const(recordVersion)
		c.formMember(f, &m.era, &m.proposer)
		codec.Int(f, 8, &m.order)
		codec.Int(f, 4, &m.since)
		formVerdict(f, &m.verdict)
		f.Sized(2, func() { m.form(f) })
		f.Check(m.valid())
		codec.Items(f, &m.signatures, func(sig *[]byte) { codec.Bytes(f, 1, sig) })
	}
}

func (c *Core) saveMessage(out *Effects, m *message) {
	persistMessage(out, m.id, codec.Write(c.messageRecord(m)))
}
