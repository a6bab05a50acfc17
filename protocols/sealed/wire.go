package sealed

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/crypto/cryptobyte"
)

// A packet is one of three kinds; integers are big-endian.
//
//	first:  kind u8=1 | Noise KK message 1 (32 bytes of key, 20 of payload, 16 of tag)
//	answer: kind u8=2 | Noise KK message 2 (32 bytes of key,  8 of payload, 16 of tag)
//	data:   kind u8=3 | session u32 | counter u64 | ciphertext
//
//	payload of first:  boot u64 | count u64 | session of the initiator u32
//	payload of answer: session of the responder u32 | session of the initiator u32
//
// The number of a session is chosen at random by the end that receives under it. In
// a handshake it is inside the ciphertext, so that nobody can change it on the way.
// The 13 bytes before the ciphertext of data are its associated data; the nonce is
// the counter.
//
// A plaintext of data has one of paddedSizes bytes:
//
//	position u8 | count u8 | length u16 | that many bytes | zeros
//
// count 0 is a packet without a message: it only confirms.
const (
	kindFirst  = 1
	kindAnswer = 2
	kindData   = 3

	keySize    = 32
	tagSize    = 16
	firstSize  = 1 + keySize + firstPayload + tagSize
	answerSize = 1 + keySize + answerPayload + tagSize
	dataHeader = 1 + 4 + 8

	firstPayload  = 8 + 8 + 4
	answerPayload = 4 + 4

	pieceHeader = 1 + 1 + 2
	maxPiece    = 12<<10 - pieceHeader
	maxPieces   = 6

	// MaxMessage is the largest message, in bytes: six pieces. A frame of package
	// acked, 64 KiB, and the name of its protocol fit.
	MaxMessage = maxPieces * maxPiece
)

// paddedSizes of plaintexts. An acknowledgement and a vote look alike, a vote and a
// key generation message do not; hiding more would cost more.
var paddedSizes = []int{256, 1 << 10, 4 << 10, 12 << 10}

var errPacket = errors.New("malformed packet")

// packet is a decoded packet; the slices alias what was decoded.
type packet struct {
	kind    byte
	noise   []byte // of a handshake
	session uint32 // of data, as all below
	counter uint64
	header  []byte
	sealed  []byte
}

// decodePacket parses a packet. It checks sizes exactly: those of handshakes are
// fixed, and data has one of four.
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
		return p, fmt.Errorf("%w: kind %d of %d bytes", errPacket, p.kind, len(b))
	}
	if !s.ReadUint32(&p.session) || !s.ReadUint64(&p.counter) || !slices.Contains(paddedSizes, len(s)-tagSize) {
		return p, fmt.Errorf("%w: data of %d bytes", errPacket, len(b))
	}
	p.header, p.sealed = b[:dataHeader], s
	return p, nil
}

func dataHead(session uint32, counter uint64) []byte {
	b := make([]byte, 0, dataHeader+paddedSizes[0]+tagSize)
	b = append(b, kindData)
	b = binary.BigEndian.AppendUint32(b, session)
	return binary.BigEndian.AppendUint64(b, counter)
}

// piece is a part of a message: the one at position of count.
type piece struct {
	position, count uint8
	data            []byte
}

// encode pads to the next of paddedSizes.
func (p piece) encode() []byte {
	next, _ := slices.BinarySearch(paddedSizes, pieceHeader+len(p.data))
	b := make([]byte, paddedSizes[next])
	b[0], b[1] = p.position, p.count
	binary.BigEndian.PutUint16(b[2:], uint16(len(p.data)))
	copy(b[pieceHeader:], p.data)
	return b
}

// decodePiece parses a plaintext. data aliases it. Whatever it accepts, encode turns
// into the same bytes again.
func decodePiece(b []byte) (piece, error) {
	var p piece
	var length uint16
	s := cryptobyte.String(b)
	if !s.ReadUint8(&p.position) || !s.ReadUint8(&p.count) || !s.ReadUint16(&length) || int(length) > min(len(s), maxPiece) {
		return p, fmt.Errorf("%w: piece header", errPacket)
	}
	p.data = s[:length]
	switch {
	case p.count == 0 && (p.position != 0 || length != 0), p.count > maxPieces,
		p.count > 0 && (p.position >= p.count || length == 0),
		p.position+1 < p.count && length != maxPiece: // only the last piece may be short
		return p, fmt.Errorf("%w: piece %d of %d, %d bytes", errPacket, p.position, p.count, length)
	case !bytes.Equal(b, p.encode()):
		return p, fmt.Errorf("%w: padding", errPacket)
	}
	return p, nil
}

// cut splits a message (1 to MaxMessage bytes) into pieces, which alias it.
func cut(message []byte) []piece {
	count := (len(message) + maxPiece - 1) / maxPiece
	pieces := make([]piece, 0, count)
	for data := range slices.Chunk(message, maxPiece) {
		pieces = append(pieces, piece{position: uint8(len(pieces)), count: uint8(count), data: data})
	}
	return pieces
}
