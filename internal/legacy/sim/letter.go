package sim

import (
	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/internal/legacy/dkg"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/echo"
)

// The adversary's own codec for messages, written from the documents of
// protocols/echo, protocols/frost/dkg and protocols/frost/sign.

const (
	echoSend, echoEcho, echoReady = 1, 2, 3
	echoPull, echoPayload         = 4, 5
)

type echoMessage struct {
	kind          byte
	sender, topic string
	hash          echo.Hash
	sig           [64]byte
	payload       []byte
}

func (m *echoMessage) hasHash() bool {
	return m.kind == echoEcho || m.kind == echoReady || m.kind == echoPull
}
func (m *echoMessage) hasSig() bool     { return m.kind <= echoReady }
func (m *echoMessage) hasPayload() bool { return m.kind == echoSend || m.kind == echoPayload }

// form is that of protocols/echo.
func (m *echoMessage) form(c *codec.Codec) {
	if codec.Int(c, 1, &m.kind); m.kind != echoSend {
		codec.Bytes(c, 1, &m.sender)
	}
	codec.Bytes(c, 1, &m.topic)
	if m.hasHash() {
		c.Fixed(m.hash[:])
	}
	if m.hasSig() {
		c.Fixed(m.sig[:])
	}
	if m.hasPayload() {
		codec.Bytes(c, 4, &m.payload)
	}
}

func (m *echoMessage) encode() []byte { return codec.Write(m.form) }

func parseEcho(l letter) (m echoMessage, ok bool) {
	if l.era == nil || l.protocol != protocols.Echo || !codec.Read(l.body, m.form) {
		return echoMessage{}, false
	}
	return m, true
}

// echoPreimage is what the sender of a broadcast signs.
func echoPreimage(federation [32]byte, sender, topic string, hash echo.Hash) []byte {
	tag := "frostfed/v1/echo send"
	return codec.Write(func(c *codec.Codec) {
		codec.Bytes(c, 1, &tag)
		c.Fixed(federation[:])
		codec.Bytes(c, 1, &sender)
		codec.Bytes(c, 1, &topic)
		c.Fixed(hash[:])
	})
}

// signKind is the kind of a message of signing, 0 of any other.
func signKind(l letter) byte {
	if l.era == nil || l.protocol != protocols.Sign || len(l.body) == 0 {
		return 0
	}
	return l.body[0]
}

// sessionOf is the session of key generation that a broadcast of a signature belongs to.
func sessionOf(l letter) (id [32]byte, ok bool) {
	m, ok := parseEcho(l)
	session, part, _ := dkg.ParseTopic(m.topic)
	return session, ok && m.kind == echoSend && part == dkg.PartSignature
}

// requestOf is the request that a message of signing belongs to.
func requestOf(l letter) (id [32]byte, ok bool) {
	if l.era == nil || l.protocol != protocols.Sign || len(l.body) < 33 {
		return id, false
	}
	return [32]byte(l.body[1:]), true
}
