package overlay

import (
	"crypto/ed25519"
	"errors"
	"fmt"
	"math/bits"
	"slices"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols"
)

// Frames are never modified in transit. All integers are big-endian.
//
//	version u8=1 | kind u8 | roster [8] | src u16 | dst u16
//	incarnation u64 | seq u64 | hops u8 | route u16 ... | length u16 | body | signature [64]
//
//	kind: 0 routed; hops is 2 to maxRoute, and route runs from src to dst inclusive
//	      1 flood; hops is 0
//	      2 link state; hops is 0, and dst is allMembers (0xffff)
//	      3 short flood; hops is 0
//	      4 and 5 are like 1 and 3, but are sent in reply to a flood
//	      6 and 7 are like 0 and 1, but are part of a salvage
//
// Members are identified by their roster index. The roster field is the first eight bytes of Config.Context. Together,
// src, incarnation and seq identify the frame. signature is an Ed25519 signature over signTag and all preceding bytes,
// made with src's identity key.
//
// There is deliberately no time-to-live field. A forwarder could lower it, so that the first copy to arrive would go no
// further while still suppressing the other copies. We don't need one anyway, since routes are finite and each member
// forwards a flood only once.
const (
	version = 1

	kindRouted     = 0
	kindFlood      = 1
	kindLinkState  = 2
	kindShortFlood = 3
	kindReply      = 4
	kindShortReply = 5

	kindRoutedSalvage = 6
	kindFloodSalvage  = 7

	allMembers = 0xffff

	signTag    = "frostfed/overlay-frame/1"
	rosterSize = 8
	headSize   = 1 + 1 + rosterSize + 2 + 2 + 8 + 8 + 1

	// maxRoute is the maximum number of members on a route. If the shortest route is longer, frames are flooded.
	maxRoute = 16

	// MaxBody is the maximum body size in bytes. It's large enough for a packet from package sealed.
	MaxBody = 12<<10 + 64

	// MaxFrame is the maximum frame size in bytes.
	MaxFrame = headSize + 2*maxRoute + 2 + MaxBody + ed25519.SignatureSize

	// maxHeader is the most that a frame adds to its body. Budgets assume it for every frame.
	maxHeader = MaxFrame - MaxBody
)

var errFrame = errors.New("malformed frame")

type frame struct {
	kind             byte
	roster           [rosterSize]byte
	src, dst         uint16
	incarnation, seq uint64
	route            []uint16
	body             []byte
	signature        []byte
}

// isRouted reports whether the frame follows a route chosen by its source.
func (f *frame) isRouted() bool { return f.kind == kindRouted || f.kind == kindRoutedSalvage }

// decode parses a frame. Body and signature alias b.
func decode(b []byte) (frame, error) {
	var f frame
	signedLayout := func(c *codec.Codec) {
		f.layout(c)
		c.Next(ed25519.SignatureSize, &f.signature)
	}
	if len(b) > MaxFrame || !codec.Read(b, signedLayout) {
		return f, fmt.Errorf("%w: kind %d, %d bytes", errFrame, f.kind, len(b))
	}
	return f, nil
}

// maxSeq is the upper bound for sequence numbers and incarnations. An honest source never reaches it.
const maxSeq = 1 << 62

// encode encodes a frame without its signature, which the caller appends.
func (f frame) encode() []byte { return codec.Write(f.layout) }

func (f *frame) layout(c *codec.Codec) {
	c.Const(version)
	codec.Int(c, 1, &f.kind)
	c.Fixed(f.roster[:])
	codec.Int(c, 2, &f.src, &f.dst)
	codec.Int(c, 8, &f.incarnation, &f.seq)
	codec.List(c, 1, &f.route, func(at *uint16) { codec.Int(c, 2, at) })
	c.Large(2, &f.body)

	c.Check(f.src != f.dst)
	c.Check((f.dst == allMembers) == (f.kind == kindLinkState))
	c.Check(f.incarnation > 0 && f.incarnation < maxSeq)
	c.Check(f.seq > 0 && f.seq < maxSeq)
	c.Check(len(f.body) > 0 && len(f.body) <= MaxBody)

	hops := len(f.route)
	if !f.isRouted() {
		c.Check(f.kind <= kindFloodSalvage && hops == 0)
		return
	}

	// A route must lead from the source to the destination without visiting any member twice.
	c.Check(hops >= 2 && hops <= maxRoute && f.route[0] == f.src && f.route[hops-1] == f.dst)
	for i, at := range f.route {
		c.Check(!slices.Contains(f.route[:i], at))
	}
}

// preimage returns the bytes that the source signs for an encoded frame.
func preimage(unsigned []byte) []byte { return append([]byte(signTag), unsigned...) }

// verify checks the signature at the end of a frame. The frame must have been accepted by decode.
func verify(key ed25519.PublicKey, raw []byte) bool {
	at := len(raw) - ed25519.SignatureSize
	return verifySignature(key, preimage(raw[:at]), raw[at:])
}

// The body of a link state lists the source's neighbors:
//
//	count u8 | (member u16 | cost u8) ...
//
// Neighbors are listed in ascending order and must not include the source. cost ranges from 1 to maxCost. The cost of a
// route is the sum of its link costs.
const (
	relayedCost = 15 // cost of a Relayed link
	maxCost     = 16 // cost of an Avoided link
)

type link struct {
	to   uint16
	cost uint8
}

var errLinks = errors.New("malformed link state")

// decodeLinks parses the body of a link state from src, for a roster of n members.
func decodeLinks(b []byte, src uint16, n int) ([]link, error) {
	var links []link
	ok := codec.Read(b, func(c *codec.Codec) { layoutLinks(c, &links) })
	if !ok || len(links) >= n {
		return nil, errLinks
	}

	for i, l := range links {
		isOtherMember := l.to != src && int(l.to) < n
		hasValidCost := l.cost > 0 && l.cost <= maxCost
		isAscending := i == 0 || l.to > links[i-1].to
		if !isOtherMember || !hasValidCost || !isAscending {
			return nil, errLinks
		}
	}
	return links, nil
}

func encodeLinks(links []link) []byte {
	return codec.Write(func(c *codec.Codec) { layoutLinks(c, &links) })
}

func layoutLinks(c *codec.Codec, links *[]link) {
	codec.List(c, 1, links, func(l *link) {
		codec.Int(c, 2, &l.to)
		codec.Int(c, 1, &l.cost)
	})
}

// costOf converts a link's round-trip time to a cost: 1, plus 1 for each doubling beyond 16 ms. An rtt of 0 means
// unknown. The scale is coarse so that small fluctuations don't change any routes. Lying about a cost can only affect
// which routes are preferred.
func costOf(rtt protocols.Time) uint8 {
	const fastBits = 4 // round trips below 2^4 ms all cost 1
	doublings := max(0, bits.Len64(uint64(rtt))-fastBits)
	return uint8(min(1+doublings, maxCost))
}
