package puppet

import (
	"bytes"
	"crypto/rand"
	"slices"

	"golang.org/x/crypto/cryptobyte"

	"github.com/frostfed/frostfed/crypto/chilldkg"
	"github.com/frostfed/frostfed/crypto/chilldkg/cheat"
	"github.com/frostfed/frostfed/internal/legacy/dkg"
	"github.com/frostfed/frostfed/internal/legacy/evidence"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/echo"
)

// Kinds of messages of protocols/echo, from its document.
const (
	echoSend, echoEcho, echoReady = 1, 2, 3
	echoPull, echoPayload         = 4, 5
)

// broadcast is a message of protocols/echo. Its fields are parts of the message; those that its kind lacks are empty.
type broadcast struct {
	sender             protocols.NodeID
	topic              string
	hash, sig, payload []byte
}

func readBroadcast(m []byte) (b broadcast, ok bool) {
	s := cryptobyte.String(m)
	var kind uint8
	var sender, topic cryptobyte.String
	var size uint32
	ok = s.ReadUint8(&kind) && (kind == echoSend || s.ReadUint8LengthPrefixed(&sender)) && s.ReadUint8LengthPrefixed(&topic)
	if kind == echoEcho || kind == echoReady || kind == echoPull {
		ok = ok && s.ReadBytes(&b.hash, 32)
	}
	if kind == echoSend || kind == echoEcho || kind == echoReady {
		ok = ok && s.ReadBytes(&b.sig, 64)
	}
	if kind == echoSend || kind == echoPayload {
		ok = ok && s.ReadUint32(&size) && s.ReadBytes(&b.payload, int(size))
	}
	b.sender, b.topic = protocols.NodeID(sender), string(topic)
	return b, ok && s.Empty()
}

// whole returns what all messages about a broadcast are made of, from its SEND.
func (b broadcast) whole() broadcast {
	hash := echo.HashPayload(b.payload)
	return broadcast{hash: hash[:], sig: bytes.Clone(b.sig), payload: bytes.Clone(b.payload)}
}

// become gives a message about a broadcast the content of another one, which is as long.
func (b broadcast) become(other broadcast) {
	copy(b.hash, other.hash)
	copy(b.sig, other.sig)
	copy(b.payload, other.payload)
}

// dealing is the member's first message in a key generation: as the daemon made it, and as the others get it.
type dealing struct{ truth, lie broadcast }

// broadcast changes a message about a dealing of the member. The others know only the lie and the daemon only the truth: one
// that heard of both would report that the member signed two.
func (p *Puppet) broadcast(m []byte, leaves bool) {
	b, ok := readBroadcast(m)
	sends := leaves && b.sender == ""
	if !ok || !sends && b.sender != p.self {
		return
	}
	d, known := p.dealings[b.topic]
	if sends && !known {
		d = p.spoil(b)
		p.dealings[b.topic] = d
	}
	switch {
	case d == nil:
	case leaves:
		b.become(d.lie)
	default:
		b.become(d.truth)
	}
}

// spoil returns what the others get in place of a first message: one that is right in all that can be checked in public, with
// shares that their receivers cannot use. It returns nil if a broadcast is to stay as it is.
func (p *Puppet) spoil(b broadcast) *dealing {
	id, part, ok := dkg.ParseTopic(b.topic)
	host, err := p.hostKey(0)
	if !ok || part != dkg.PartM1 || len(p.victims) == 0 || p.charter.Terms != nil || err != nil {
		return nil
	}
	scope := evidence.CharterScope(p.charter)
	hosts := protocols.Map(scope.Members(), func(m evidence.Participant) []byte { return m.Host[:] })
	params, err := chilldkg.NewSessionParams(hosts, p.charter.Threshold)
	if err != nil || len(b.payload) != params.DealingSize() {
		return nil // of a later attempt, in which fewer take part
	}
	victim := func(i int) bool { return slices.Contains(p.victims, scope.Members()[i].Peer) }
	secret, random := host.Secret(), make([]byte, 32)
	defer clear(secret[:])
	rand.Read(random) // it does not fail
	payload, err := cheat.Deal(secret[:], params, chilldkg.SessionID(id), random, victim)
	if err != nil {
		return nil
	}
	// Another machine of the same member signs it. It knows nothing of the first.
	machine, err := echo.New(echo.Config{Federation: scope.Context(), Self: p.self, Members: p.charter.Members(), Verify: scope.Verify,
		Sign: func(preimage []byte) ([64]byte, error) { return host.Sign(preimage, [32]byte{}) }})
	if err != nil {
		return nil
	}
	said, err := machine.Broadcast(0, b.topic, payload)
	if err != nil {
		return nil
	}
	lie, _ := readBroadcast(said.Send[0].Body)
	return &dealing{truth: b.whole(), lie: lie.whole()}
}
