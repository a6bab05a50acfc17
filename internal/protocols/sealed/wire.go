package sealed

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/crypto/cryptobyte"

	"github.com/frostfed/frostfed/internal/base/xslices"
)

// A packet is one of three kinds. All integers are big-endian.
//
//	first:  kind u8=1 | Noise KK message 1 (32 bytes of key, 20 of payload, 16 of tag)
//	answer: kind u8=2 | Noise KK message 2 (32 bytes of key, 8 of payload, 16 of tag)
//	data:   kind u8=3 | session u32 | counter u64 | ciphertext
//
//	first payload:  incarnation u64 | count u64 | initiator's session u32
//	answer payload: responder's session u32 | initiator's session u32
//
// Each end picks a random session number for the packets it receives. During the handshake, the number is encrypted so
// that a forwarder can't change it. In a data packet, the 13 bytes before the ciphertext are the associated data, and
// the counter is the nonce.
//
// The plaintext of a data packet is padded to one of the lengths in paddedSizes:
//
//	position u8 | count u8 | length u16 | that many bytes | zeros
//
// A packet with a count of 0 doesn't carry a message, and only confirms the session.
const (
	kindFirst  = 1
	kindAnswer = 2
	kindData   = 3

	sessionNumberSize = 4

	keySize    = 32
	tagSize    = 16
	firstSize  = 1 + keySize + firstPayload + tagSize
	answerSize = 1 + keySize + answerPayload + tagSize
	dataHeader = 1 + sessionNumberSize + 8 // kind, session, counter

	orderSize     = 8 + 8 // incarnation and count, which order a member's handshakes
	firstPayload  = orderSize + sessionNumberSize
	answerPayload = 2 * sessionNumberSize

	pieceHeader = 1 + 1 + 2 // position, count, length
	maxPiece    = 12<<10 - pieceHeader
	maxPieces   = 6

	// MaxMessage is the maximum message size in bytes, equal to six pieces. That's enough for a 64 KiB acked frame plus
	// its protocol name.
	MaxMessage = maxPieces * maxPiece
)

// paddedSizes lists the lengths that plaintexts are padded to. A forwarder can't tell an acknowledgement from a vote,
// but it can tell a vote from a key generation message. Hiding that too would take much more bandwidth.
var paddedSizes = []int{256, 1 << 10, 4 << 10, 12 << 10}

var errPacket = errors.New("malformed packet")

// A packet is a decoded packet. Its slices alias the input.
type packet struct {
	kind    byte
	noise   []byte // handshake packets only
	session uint32 // this and the remaining fields are for data packets only
	counter uint64
	header  []byte
	sealed  []byte
}

// decodePacket parses a packet. Sizes must match exactly: handshake messages have a fixed size, and data packets have
// one of four.
func decodePacket(b []byte) (packet, error) {
	var p packet
	s := cryptobyte.String(b)
	if !s.ReadUint8(&p.kind) {
		return p, fmt.Errorf("%w: empty", errPacket)
	}

	switch {
	case p.kind == kindFirst && len(b) == firstSize, p.kind == kindAnswer && len(b) == answerSize:
		p.noise = s
		return p, nil
	case p.kind != kindData:
		return p, fmt.Errorf("%w: kind %d, %d bytes", errPacket, p.kind, len(b))
	}

	if !s.ReadUint32(&p.session) || !s.ReadUint64(&p.counter) || !slices.Contains(paddedSizes, len(s)-tagSize) {
		return p, fmt.Errorf("%w: invalid data packet size %d", errPacket, len(b))
	}
	p.header = b[:dataHeader]
	p.sealed = s
	return p, nil
}

// dataHead returns the header of a data packet, with enough spare capacity for the smallest ciphertext.
func dataHead(session uint32, counter uint64) []byte {
	b := make([]byte, 0, dataHeader+paddedSizes[0]+tagSize)
	b = append(b, kindData)
	b = binary.BigEndian.AppendUint32(b, session)
	return binary.BigEndian.AppendUint64(b, counter)
}

// A piece is one of count fragments of a message. position is its index.
type piece struct {
	position, count uint8
	data            []byte
}

// isValid reports whether the piece's position, count and length are consistent.
func (p piece) isValid() bool {
	if p.count == 0 { // a confirmation without a message
		return p.position == 0 && len(p.data) == 0
	}
	if p.count > maxPieces || p.position >= p.count || len(p.data) == 0 {
		return false
	}
	isLast := p.position == p.count-1
	return isLast || len(p.data) == maxPiece // only the last piece may be short
}

// paddedSize returns the length of the piece's plaintext, which is padded to the next size in paddedSizes.
func (p piece) paddedSize() int {
	next, _ := slices.BinarySearch(paddedSizes, pieceHeader+len(p.data))
	return paddedSizes[next]
}

// encode encodes and pads the piece.
func (p piece) encode() []byte {
	b := make([]byte, p.paddedSize())
	b[0], b[1] = p.position, p.count
	binary.BigEndian.PutUint16(b[2:], uint16(len(p.data)))
	copy(b[pieceHeader:], p.data)
	return b
}

// decodePiece parses a plaintext. It only accepts the canonical encoding produced by encode. The result aliases b.
func decodePiece(b []byte) (piece, error) {
	var p piece
	var length uint16
	s := cryptobyte.String(b)
	hasHeader := s.ReadUint8(&p.position) && s.ReadUint8(&p.count) && s.ReadUint16(&length)
	if !hasHeader || int(length) > min(len(s), maxPiece) {
		return p, fmt.Errorf("%w: invalid piece header", errPacket)
	}
	p.data = s[:length]

	if !p.isValid() {
		return p, fmt.Errorf("%w: piece %d of %d, %d bytes", errPacket, p.position, p.count, length)
	}
	if !bytes.Equal(b, p.encode()) {
		return p, fmt.Errorf("%w: invalid padding", errPacket)
	}
	return p, nil
}

// PacketSizes returns the sizes of the packets that carry a message of 1 to MaxMessage bytes.
func PacketSizes(message []byte) []int {
	return xslices.Map(splitMessage(message), func(p piece) int { return dataHeader + p.paddedSize() + tagSize })
}

// splitMessage splits a message of 1 to MaxMessage bytes into pieces, which alias it.
func splitMessage(message []byte) []piece {
	count := (len(message) + maxPiece - 1) / maxPiece
	pieces := make([]piece, 0, count)
	for data := range slices.Chunk(message, maxPiece) {
		pieces = append(pieces, piece{position: uint8(len(pieces)), count: uint8(count), data: data})
	}
	return pieces
}
