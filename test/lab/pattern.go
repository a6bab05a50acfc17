package lab

import (
	"encoding/binary"
	"maps"
	"math/rand/v2"
	"slices"

	"github.com/flynn/noise"

	"github.com/frostfed/frostfed/internal/protocols/sealed"
	"github.com/frostfed/frostfed/protocols"
)

// Pattern is a column of the matrix. It defines how two members protect the messages that other members forward.
type Pattern struct {
	Name        string
	Description string
	// make builds one end.
	make func(self person, directory map[string]card, incarnation uint64, rng *rand.ChaCha8) node
	// recipe is empty for patterns that this package does not build from Noise.
	recipe recipe
	real   bool // internal/protocols/sealed
	plain  bool // no protection at all
	// claimed is true if the application reads the author out of the message.
	claimed bool
	// untrustedKeys is true if the members have learned each other's keys from mallory.
	untrustedKeys bool
}

// noiseOf returns a pattern whose ends follow a recipe.
func noiseOf(name, description string, r recipe) Pattern {
	end := func(self person, directory map[string]card, _ uint64, rng *rand.ChaCha8) node {
		return newNoiseNode(r, self, directory, rng)
	}
	return Pattern{Name: name, Description: description, make: end, recipe: r}
}

func plainEnd(self person, _ map[string]card, _ uint64, _ *rand.ChaCha8) node {
	return plainNode(self.name)
}

func sealedEnd(self person, directory map[string]card, incarnation uint64, rng *rand.ChaCha8) node {
	return newSealedNode(self, directory, incarnation, rng)
}

// Patterns returns the columns of the matrix, weakest first.
func Patterns() []Pattern {
	claimed := noiseOf("XX, claimed",
		"XX with the peer-ID check, but the application takes the author from a field of the message",
		recipe{pattern: noise.HandshakeXX, check: checkIntended})
	claimed.claimed = true

	return []Pattern{
		{
			Name:        "none",
			Description: "no end-to-end security; only neighbors are authenticated",
			plain:       true,
			make:        plainEnd,
		},
		noiseOf("XX", "XX; neither end checks the static key that it receives", recipe{pattern: noise.HandshakeXX}),
		noiseOf("XX, any member", "XX, and the peer must be some member",
			recipe{pattern: noise.HandshakeXX, check: checkMember}),
		claimed,
		noiseOf("XX, peer ID", "XX, and the peer must be the intended one, as in libp2p but at both ends",
			recipe{pattern: noise.HandshakeXX, check: checkIntended}),
		noiseOf("IK, open", "IK; the responder accepts any initiator", recipe{pattern: noise.HandshakeIK}),
		noiseOf("IK", "IK; the responder compares the initiator's key with the roster",
			recipe{pattern: noise.HandshakeIK, check: checkIntended}),
		noiseOf("KK, naive", "KK as the library offers it: one live handshake state, implicit counters",
			recipe{pattern: noise.HandshakeKK, live: true, implicit: true}),
		noiseOf("KK, 0-RTT", "KK with data in the first message", recipe{pattern: noise.HandshakeKK, early: true}),
		{
			Name:          "KK, untrusted keys",
			Description:   "internal/protocols/sealed with keys that the forwarder supplied",
			real:          true,
			make:          sealedEnd,
			untrustedKeys: true,
		},
		{
			Name:        "KK",
			Description: "internal/protocols/sealed with keys from the roster",
			real:        true,
			make:        sealedEnd,
		},
	}
}

// A packet of internal/protocols/sealed begins with its kind.
const (
	sealedFirst  = 1 // the first handshake message
	sealedSecond = 2 // its answer
	sealedData   = 3

	sealedHeader = 1 // bytes before a handshake message
)

// handshake reports whether a packet is a handshake message, and its position in the handshake.
func (p Pattern) handshake(raw []byte) (place int, ok bool) {
	switch {
	case p.plain || len(raw) < helloHeader:
		return 0, false
	case p.real:
		return int(raw[0]) - sealedFirst, raw[0] < sealedData
	}
	return int(raw[commonHeader]), raw[0] == kindHello
}

// zeroAnswer returns a second handshake message with an all-zero ephemeral key. Such a key makes every shared secret
// predictable, so X25519 rejects it.
func (p Pattern) zeroAnswer(first []byte) []byte {
	switch {
	case p.plain:
		return nil
	case p.real:
		return append([]byte{sealedSecond}, make([]byte, 32+8+16)...)
	}

	packet := append([]byte{kindHello}, first[1:commonHeader]...) // the same session
	packet = append(packet, 1)                                    // the second message
	return append(packet, make([]byte, 32+48+200)...)
}

// prologue returns the data that both ends hash into a handshake.
func (p Pattern) prologue(directory map[string]card, from, to string) []byte {
	if !p.real {
		return []byte(labPrologue)
	}

	var members []sealed.Member
	names := slices.Sorted(maps.Keys(directory))
	for _, name := range names {
		members = append(members, sealed.Member{ID: protocols.NodeID(name), Overlay: directory[name].static})
	}
	context := contextOf(members)

	b := append([]byte("frostfed/sealed/kk/1"), context[:]...)
	b = binary.BigEndian.AppendUint16(b, uint16(slices.Index(names, from)))
	return binary.BigEndian.AppendUint16(b, uint16(slices.Index(names, to)))
}

// noisePattern returns the column's Noise handshake pattern.
func (p Pattern) noisePattern() noise.HandshakePattern {
	if p.real {
		return noise.HandshakeKK
	}
	return p.recipe.pattern
}
