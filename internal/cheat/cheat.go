// Package cheat makes a member misbehave, for demos and tests. It alters the frames that an ordinary member sends and
// signs the altered messages with that member's own keys. To the other members, this is indistinguishable from a
// modified binary.
//
// The package duplicates the formats of the messages it alters, so that production code doesn't need hooks for it.
// Every change preserves the message's length, so that package acked's frames stay valid.
package cheat

import (
	"bytes"
	"crypto/ed25519"
	"encoding/hex"
	"slices"
	"strings"
	"sync"

	"github.com/frostfed/frostfed/crypto/chilldkg"
	"github.com/frostfed/frostfed/crypto/cryptotest"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/acked"
	"github.com/frostfed/frostfed/protocols/echo"
	"github.com/frostfed/frostfed/protocols/evidence"
)

// A Member is the dishonest part of a member. The zero value doesn't change anything until a tactic is chosen. It's
// safe for concurrent use.
type Member struct {
	mu   sync.Mutex
	keys *memberkey.Keys

	// tactic modifies a message in place. It's nil while the member is honest.
	tactic func(to protocols.NodeID, p protocols.Protocol, message []byte)

	// hasDealt is set once the member has cheated in a key generation. The member's unmodified code would see the
	// forgery in the other members' echoes and report itself. To prevent that, we cut the member off from the log from
	// then on, leaving the honest members to prove the misbehavior on their own.
	hasDealt bool
}

// Tap modifies an outgoing frame and reports whether to send it.
func (m *Member) Tap(to protocols.NodeID, p protocols.Protocol, frame []byte) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.tactic != nil {
		for _, message := range acked.Messages(frame) {
			m.tactic(to, p, message)
		}
	}
	return !m.hasDealt || p != protocols.Log
}

// SignBadly makes the member send invalid partial signatures.
func (m *Member) SignBadly(own *memberkey.Keys) {
	const (
		tag            = "frostfed/v1/sign/psig"
		kindReady      = 1
		kindPartials   = 4
		partialsOffset = 3 // skips their count and size
	)
	digests := make(map[string][]byte) // digests announced by the member, by batch

	m.mu.Lock()
	defer m.mu.Unlock()
	m.keys = own
	m.tactic = func(_ protocols.NodeID, p protocols.Protocol, message []byte) {
		if p != protocols.Sign {
			return
		}

		var committee, kind uint32
		var batch, hash, rest []byte
		ok := codec.Read(message, func(c *codec.Codec) {
			codec.Int(c, 4, &committee)
			codec.Int(c, 1, &kind)
			c.Next(32+4, &batch)
			c.Next(32, &hash)
			c.Rest(&rest)
		})
		if !ok {
			return
		}

		switch {
		case kind == kindReady:
			digests[string(batch)] = bytes.Clone(hash)
		case kind == kindPartials && digests[string(batch)] != nil:
			rest = message[len(message)-len(rest):]
			signature := rest[:ed25519.SignatureSize]
			partials := rest[ed25519.SignatureSize+partialsOffset:]
			partials[16] ^= 1
			signed := memberkey.Hash(tag, lengthPrefixed(string(m.id())), digests[string(batch)], hash, partials)
			copy(signature, ed25519.Sign(m.keys.Identity, append([]byte(tag), signed[:]...)))
		}
	}
}

// DealBadShare makes the member deal an invalid share to victim during the next Bitcoin key generation. The dealing is
// otherwise correct, and only the victim can decrypt the share. The ceremony number is ignored.
func (m *Member) DealBadShare(own *memberkey.Keys, ceremony evidence.Ceremony, victim protocols.NodeID) error {
	hostKeys := xslices.Map(ceremony.Participants, func(p evidence.Participant) []byte { return p.HostKey[:] })
	params, err := chilldkg.NewSessionParams(hostKeys, protocols.Threshold(len(hostKeys)))
	if err != nil {
		return err
	}

	m.changeDealing(own, ceremony, func(_ protocols.NodeID, topic string, dealing []byte) {
		session := sessionOf(topic)
		secret := own.Host.Secret()
		isVictim := func(i int) bool { return ceremony.Participants[i].ID == victim }
		if bad, err := cryptotest.Deal(secret[:], params, session, session[:], isVictim); err == nil {
			copy(dealing, bad)
		}
	})
	return nil
}

// sessionOf returns the session ID in a key generation topic, "dkg/<session ID in hex>/<part>".
func sessionOf(topic string) chilldkg.SessionID {
	id, _ := hex.DecodeString(strings.Split(topic, "/")[1]) // The member's own topics are well formed.
	return chilldkg.SessionID(id)
}

// Equivocate makes the member send victim a different dealing from everyone else during the next key generation. The
// ceremony number is ignored.
func (m *Member) Equivocate(own *memberkey.Keys, ceremony evidence.Ceremony, victim protocols.NodeID) {
	m.changeDealing(own, ceremony, func(to protocols.NodeID, _ string, dealing []byte) {
		if to == victim {
			dealing[len(dealing)-1] ^= 1
		}
	})
}

// changeDealing installs a tactic that calls change to modify the member's dealing in place for each recipient.
func (m *Member) changeDealing(
	own *memberkey.Keys, ceremony evidence.Ceremony, change func(to protocols.NodeID, topic string, dealing []byte),
) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.keys = own
	m.tactic = func(to protocols.NodeID, p protocols.Protocol, message []byte) {
		raw, isKeysMessage := bytes.CutPrefix(message, lengthPrefixed(keys.Name))
		if p != protocols.Echo || !isKeysMessage {
			return
		}
		var b broadcast
		if !codec.Read(raw, b.layout) {
			return
		}

		switch {
		case b.kind != kindSend && b.sender == m.id():
			// This message refers to the member's own broadcast and would reveal the real dealing. Suppress it by
			// corrupting the module name, since receivers ignore messages for unknown modules.
			message[1] = '-'
		case b.kind == kindSend && strings.HasSuffix(b.topic, "/dealing"):
			m.hasDealt = true
			ceremony.Number = b.ceremony
			id := ceremony.ID()
			change(to, b.topic, b.payload)

			hash := echo.HashPayload(b.payload)
			sender := lengthPrefixed(string(m.id()))
			signed := slices.Concat(lengthPrefixed(tagSend), id[:], sender, lengthPrefixed(b.topic), hash[:])
			b.signature = [64]byte(ed25519.Sign(m.keys.Identity, signed))
			copy(raw, codec.Write(b.layout))
		}
	}
}

func (m *Member) id() protocols.NodeID {
	return protocols.IDOf(m.keys.Identity.Public().(ed25519.PublicKey))
}

// The kind and signature tag of the message that starts a broadcast.
const (
	kindSend = 1
	tagSend  = "frostfed/v1/echo send"
)

// A broadcast is an echo message sent during key generation. Only SEND messages are fully decoded.
type broadcast struct {
	ceremony  uint64
	kind      uint8
	sender    protocols.NodeID // absent in a SEND; for a bundle, this is the topic
	topic     string
	signature [64]byte
	payload   []byte
}

// layout encodes or decodes the message, depending on the codec.
func (b *broadcast) layout(c *codec.Codec) {
	codec.Int(c, 8, &b.ceremony)
	codec.Int(c, 1, &b.kind)
	if b.kind != kindSend {
		codec.Bytes(c, 1, &b.sender)
		c.Rest(&b.payload)
		return
	}
	codec.Bytes(c, 1, &b.topic)
	c.Fixed(b.signature[:])
	codec.Bytes(c, 4, &b.payload)
}

// lengthPrefixed returns the text prefixed with its length.
func lengthPrefixed(text string) []byte { return append([]byte{byte(len(text))}, text...) }
