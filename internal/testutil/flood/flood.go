// Package flood generates the valid frames that let a faulty member cause the most overlay traffic. It duplicates their
// format so that the product doesn't need hooks for it.
package flood

import (
	"crypto/ed25519"
	"slices"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/protocols/overlay"
	"github.com/frostfed/frostfed/protocols"
)

// A Kind is a way to make the other members forward frames.
type Kind string

// These are the kinds of flood.
const (
	Floods     Kind = "floods"      // each crosses every link, and triggers a flooded handshake from its destination
	LongRoutes Kind = "long routes" // each visits all members
	LinkStates Kind = "link states" // each changes the graph and lists one neighbor, so that all others forward it
)

// Kinds returns all kinds.
func Kinds() []Kind { return []Kind{Floods, LongRoutes, LinkStates} }

// Interval is the time between frames, in milliseconds, that keeps a source just within its byte budget.
const Interval = 95

// A Source generates one member's frames. They supersede all frames from that member's own overlay.
type Source struct {
	Identity ed25519.PrivateKey
	Members  []protocols.NodeID // the roster of 3 to 16 members, in any order
	Roster   [8]byte            // see RosterOf

	seq int // sequence number of the last frame
}

// RosterOf returns the roster specified in an overlay frame.
func RosterOf(frame []byte) [8]byte { return [8]byte(frame[2:]) }

// Next returns a new frame for one neighbor. It cycles through the neighbors and destinations.
func (s *Source) Next(kind Kind) protocols.Envelope {
	const kindRouted, kindFlood, kindLinkState, everybody = 0, 1, 2, 0xffff
	s.seq++
	members := slices.Sorted(slices.Values(s.Members))
	self := slices.Index(members, protocols.IDOf(s.Identity.Public().(ed25519.PublicKey)))
	others := make([]int, len(members)-1) // the first one gets the frame
	for i := range others {
		others[i] = (self + 1 + (s.seq+i)%len(others)) % len(members)
	}

	packet := make([]byte, 13+12<<10+16)
	copy(packet, []byte{3, 0, 0, 0, 1}) // the largest data packet of package sealed, in an unknown session

	var frame []byte
	switch kind {
	case Floods:
		round := s.seq / len(others)
		frame = s.sign(kindFlood, self, others[1+round%(len(others)-1)], nil, packet)
	case LongRoutes:
		frame = s.sign(kindRouted, self, others[len(others)-1], append([]int{self}, others...), packet)
	case LinkStates:
		frame = s.sign(kindLinkState, self, everybody, nil, []byte{1, 0, byte(others[0]), 1})
	}
	return protocols.Envelope{To: members[others[0]], Protocol: protocols.Overlay, Body: frame}
}

func (s *Source) sign(kind byte, src, dst int, route []int, body []byte) []byte {
	incarnation := uint64(1) << 61 // later than any date
	raw := codec.Write(func(c *codec.Codec) {
		c.Const(1)
		c.Const(kind)
		c.Fixed(s.Roster[:])
		codec.Int(c, 2, &src, &dst)
		codec.Int(c, 8, &incarnation)
		codec.Int(c, 8, &s.seq)
		codec.List(c, 1, &route, func(at *int) { codec.Int(c, 2, at) })
		c.Large(2, &body)
	})
	signature := overlay.Sign(s.Identity, append([]byte("frostfed/overlay-frame/1"), raw...))
	return append(raw, signature[:]...)
}
