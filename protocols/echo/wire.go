package echo

import (
	"errors"
	"fmt"

	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols"
)

// Sizes in bytes.
const (
	// MaxPayload is the largest payload. It is enough for key generation among protocols.MaxMembers participants.
	MaxPayload = 32 << 10
	// MaxTopic is the longest topic. A topic has at least one byte.
	MaxTopic = 128
	// SignatureSize is the length of a BIP 340 or Ed25519 signature.
	SignatureSize = 64
)

// Message kinds. The values are part of the wire format.
const (
	kindSend    = 1
	kindEcho    = 2
	kindReady   = 3
	kindPull    = 4
	kindPayload = 5
)

// A message is one of five kinds; all integers are big-endian.
//
//	SEND:    kind u8=1 | topic u8+bytes | sig [64] | payload u32+bytes
//	ECHO:    kind u8=2 | sender u8+bytes | topic u8+bytes | hash [32] | sig [64]
//	READY:   kind u8=3 | sender u8+bytes | topic u8+bytes | hash [32] | sig [64]
//	PULL:    kind u8=4 | sender u8+bytes | topic u8+bytes | hash [32]
//	PAYLOAD: kind u8=5 | sender u8+bytes | topic u8+bytes | payload u32+bytes
//
// u8+bytes and u32+bytes are a length and that many bytes: 1 to 64 for sender, 1
// to 128 for topic, 0 to 32768 for payload. The sender of a SEND is the peer it
// came from. sig is the sender's signature over
//
//	tag u8+bytes | federation [32] | sender u8+bytes | topic u8+bytes | hash [32]
//
// with tag "frostfed/v1/echo send", and hash is the tagged hash (BIP 340) of the
// payload with tag "frostfed/v1/echo payload".
type message struct {
	kind    byte
	sender  protocols.NodeID // not in SEND
	topic   string
	hash    Hash                // ECHO, READY, PULL
	sig     [SignatureSize]byte // SEND, ECHO, READY
	payload []byte              // SEND, PAYLOAD
}

// Hash is the tagged hash of a payload.
type Hash [32]byte

const (
	tagSend    = "frostfed/v1/echo send"
	tagPayload = "frostfed/v1/echo payload"
)

// HashPayload returns the hash that a sender signs for a payload.
func HashPayload(payload []byte) Hash { return memberkey.Hash(tagPayload, payload) }

// preimage returns the bytes that a sender signs. They include the federation, the sender and the topic, so the
// signature is not valid for any other broadcast.
func preimage(federation [32]byte, sender protocols.NodeID, topic string, hash Hash) []byte {
	tag := tagSend
	return codec.Write(func(c *codec.Codec) {
		codec.Bytes(c, 1, &tag)
		c.Fixed(federation[:])
		formInstance(c, &sender, &topic)
		c.Fixed(hash[:])
	})
}

// formInstance encodes or decodes the identifier of a broadcast: sender u8+bytes | topic u8+bytes.
func formInstance(c *codec.Codec, sender *protocols.NodeID, topic *string) {
	codec.Bytes(c, 1, sender)
	codec.Bytes(c, 1, topic)
	c.Check(len(*sender) > 0 && len(*sender) <= protocols.MaxNodeID && len(*topic) > 0 && len(*topic) <= MaxTopic)
}

var errMessage = errors.New("malformed message")

// decode parses a message; payload aliases b.
func decode(b []byte) (message, error) {
	var m message
	if !codec.Read(b, m.form) {
		return m, fmt.Errorf("%w: kind %d, %d bytes", errMessage, m.kind, len(b))
	}
	return m, nil
}

// encode cannot fail, because New, Broadcast and decode have checked all lengths.
func (m message) encode() []byte { return codec.Write(m.form) }

func (m *message) form(c *codec.Codec) {
	codec.Int(c, 1, &m.kind)
	c.Check(m.kind >= kindSend && m.kind <= kindPayload)
	if m.kind == kindSend {
		codec.Bytes(c, 1, &m.topic)
		c.Check(len(m.topic) > 0 && len(m.topic) <= MaxTopic)
	} else {
		formInstance(c, &m.sender, &m.topic)
	}
	if m.hasHash() {
		c.Fixed(m.hash[:])
	}
	if m.hasSig() {
		c.Fixed(m.sig[:])
	}
	if m.hasPayload() {
		c.Large(4, &m.payload)
		c.Check(len(m.payload) <= MaxPayload)
	}
}

func (m *message) hasHash() bool {
	return m.kind == kindEcho || m.kind == kindReady || m.kind == kindPull
}
func (m *message) hasSig() bool {
	return m.kind == kindSend || m.kind == kindEcho || m.kind == kindReady
}
func (m *message) hasPayload() bool { return m.kind == kindSend || m.kind == kindPayload }
