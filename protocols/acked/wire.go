package acked

import (
	"errors"
	"fmt"
	"math/bits"

	"github.com/frostfed/frostfed/internal/base/codec"
)

// Sizes in bytes.
const (
	// MaxFrame is the maximum size of an incoming frame.
	MaxFrame = 64 << 10
	// MaxMessage is the maximum size of a message.
	MaxMessage = 1 << 20

	segmentHeader = 1 + 2 // more, length

	// fillBytes is how much a sender packs into one frame. It's well below MaxFrame because a frame can't be
	// acknowledged until it has fully arrived, and on a slow link 64 KiB would take longer than the timeouts. Frames of
	// this size also need little padding in package sealed.
	fillBytes = 16_000

	// window is the maximum number of frames in flight per stream. It must not exceed 33, because the held bitmap needs
	// a bit for every frame but the first.
	window = 32

	// maxFrameMessages limits the number of segments per frame. A driver can't interrupt the processing of a frame, and
	// each message may require verification (spec timing-7).
	maxFrameMessages = 64
)

// Frame kinds. The values are part of the wire format.
const (
	kindHello  = 1 // handshake: incarnations, a challenge and a response
	kindAck    = 2 // bare acknowledgement
	kindData   = 3 // acknowledgement and messages
	kindQuiet  = 4 // like kindData, but the sender doesn't wait for an acknowledgement
	kindPoll   = 5 // like kindAck, but requests a report
	kindReport = 6 // like kindAck, but sent after receiving the poll with the same number
)

// A frame is one of six kinds. All integers are big-endian.
//
//	hello:  kind u8=1 | from u64 | to u64 | ping u64 | pong u64
//	ack:    kind u8=2 | incarnations u64 | ack number | held number
//	data:   kind u8=3 | incarnations u64 | ack number | held number | seq number | segment...
//	quiet:  kind u8=4 | as data
//	poll:   kind u8=5 | as ack | poll number
//	report: kind u8=6 | as poll
//
//	segment: more u8 | length u16 | that many bytes
//
// A number is a variable-length integer, as defined by package codec. Values below 128 take one byte.
//
// from is the sender's incarnation and is never 0. to is the receiver's incarnation as far as the sender knows. It can
// be 0 (unknown) only in a hello without a pong. ping and pong are 0 when absent. All other frames combine from and to
// into a single field; see incarnationsOf.
//
// ack is the sequence number of the next expected frame, which implies that all earlier frames were delivered. Bit i of
// held is set if frame ack+1+i is buffered. seq numbers the data frames from 0, separately for each stream and pair of
// incarnations. Both ack and seq are below 2^63. poll numbers a stream's polls in the same way, starting at 1.
//
// A segment contains at least one byte. more is 0 if the segment completes its message. It's 1 if the message continues
// in the next data frame, in which case the segment must be the last in its frame.
type frame struct {
	kind         byte
	from, to     uint64 // hello only
	ping, pong   uint64
	incarnations uint64 // all other kinds; see incarnationsOf
	ack          uint64
	held         uint64
	seq          uint64
	poll         uint64
	segments     []segment
}

type segment struct {
	more bool
	data []byte
}

var errFrame = errors.New("malformed frame")

// maxSeq ensures that adding the window to a sequence number can't overflow. An honest sender never reaches it.
const maxSeq = 1 << 63

// incarnationsOf combines the sender's and receiver's incarnations into 8 bytes. Two random pairs collide with
// probability 2^-64, the same as two individual incarnations.
func incarnationsOf(from, to uint64) uint64 { return from ^ bits.RotateLeft64(to, 32) }

// decode parses a frame. Segments alias b.
func decode(b []byte) (frame, error) {
	var f frame
	if len(b) > MaxFrame || !codec.Read(b, f.layout) {
		return f, fmt.Errorf("%w: kind %d, %d bytes", errFrame, f.kind, len(b))
	}
	return f, nil
}

// encode is the inverse of decode.
func (f frame) encode() []byte { return codec.Write(f.layout) }

func (f *frame) layout(c *codec.Codec) {
	codec.Int(c, 1, &f.kind)
	if f.kind == kindHello {
		codec.Int(c, 8, &f.from, &f.to, &f.ping, &f.pong)
		c.Check(f.from != 0)
		c.Check(f.pong == 0 || f.to != 0)
		return
	}

	codec.Int(c, 8, &f.incarnations)
	codec.Number(c, &f.ack)
	codec.Number(c, &f.held)
	c.Check(f.kind >= kindAck && f.kind <= kindReport)
	c.Check(f.ack < maxSeq)
	c.Check(f.held>>(window-1) == 0)

	if f.kind == kindPoll || f.kind == kindReport {
		codec.Number(c, &f.poll)
		c.Check(f.poll != 0)
	}
	if !f.hasSegments() {
		return
	}

	// One or more segments take up the rest of the frame.
	codec.Number(c, &f.seq)
	for i := 0; i == 0 || c.More(i < len(f.segments)); i++ {
		if c.Reading() {
			f.segments = append(f.segments, segment{})
		}
		s := &f.segments[i]
		c.Bool(&s.more)
		c.Large(2, &s.data) // sized to fit in a frame, so shorter than 2^16
		c.Check(i < maxFrameMessages && len(s.data) > 0)
		c.Check(i == 0 || !f.segments[i-1].more) // only the last segment may be unfinished
	}
	c.Check(f.seq < maxSeq)
}

func (f *frame) hasSegments() bool { return f.kind == kindData || f.kind == kindQuiet }

// Messages returns the complete messages in a frame, including the final fragment of a message that started in an
// earlier frame. The results alias raw. It's intended for simulators, demos and tests that inspect traffic.
func Messages(raw []byte) [][]byte {
	f, err := decode(raw)
	if err != nil {
		return nil
	}

	var out [][]byte
	for _, s := range f.segments {
		if !s.more {
			out = append(out, s.data)
		}
	}
	return out
}
