package acked

import (
	"errors"
	"fmt"
	"math/bits"

	"github.com/frostfed/frostfed/internal/codec"
)

// Sizes in bytes.
const (
	// MaxFrame is the largest frame: what the transport carries in one piece.
	MaxFrame = 64 << 10
	// MaxMessage is the largest message; it travels as 17 frames.
	MaxMessage = 1 << 20

	dataHeader    = 1 + 8 + 9 + 5 + 9     // kind, boots, ack, held, seq: the most that they take
	segmentHeader = 1 + 2                 // more, length
	maxSegments   = MaxFrame - dataHeader // room for segments in one data frame

	// window is the number of frames in flight on one lane. The held bitmap has
	// a bit for each of them but the first, so it must not exceed 33.
	window = 32
)

// Frame kinds. The values are part of the wire format.
const (
	kindHello = 1 // who I am; asks for or gives an answer
	kindAck   = 2 // acknowledgement alone
	kindData  = 3 // acknowledgement and messages
	kindQuiet = 4 // the same, and the sender does not wait for an acknowledgement
)

// A frame is one of four kinds; all integers are big-endian.
//
//	hello: kind u8=1 | from u64 | to u64 | ping u64 | pong u64
//	ack:   kind u8=2 | boots u64 | ack number | held number
//	data:  kind u8=3 | boots u64 | ack number | held number | seq number | segment...
//	quiet: kind u8=4 | as data
//
//	segment: more u8 | length u16 | that many bytes
//
// A number is as package codec writes it: one byte if it is below 128.
//
// from is the boot of the sender, never 0. to is the boot of the receiver as far
// as the sender knows it; only a hello without pong may say 0, "unknown". ping
// and pong are 0 when absent. The other frames name both at once: boots is from, exclusive or
// to with its halves exchanged.
//
// ack is the sequence number of the frame the receiver waits for: all before it
// were handed up. Bit i of held says that frame ack+1+i waits in its memory. seq
// counts the data frames of one lane and pair of boots, from 0. Both are below
// 2^63.
//
// A segment holds at least one byte. more is 1 if the message goes on in the next
// data frame, then this is the frame's last segment; otherwise 0, and the message
// is complete.
type frame struct {
	kind       byte
	from, to   uint64 // of a hello
	ping, pong uint64
	boots      uint64 // of all others, see bootsOf
	ack        uint64
	held       uint64
	seq        uint64
	segments   []segment
}

type segment struct {
	more bool
	data []byte
}

var errFrame = errors.New("malformed frame")

// maxSeq keeps sums of a sequence number and the window from wrapping. No honest
// sender lives to see it.
const maxSeq = 1 << 63

// bootsOf names the sender's and the receiver's boot in half of the bytes. Two pairs of random boots have one name as
// rarely as two processes have one boot.
func bootsOf(from, to uint64) uint64 { return from ^ bits.RotateLeft64(to, 32) }

// decode parses a frame. Segments alias b.
func decode(b []byte) (frame, error) {
	var f frame
	if len(b) > MaxFrame || !codec.Read(b, f.form) {
		return f, fmt.Errorf("%w: kind %d, %d bytes", errFrame, f.kind, len(b))
	}
	return f, nil
}

// encode writes a frame that decode accepts.
func (f frame) encode() []byte { return codec.Write(f.form) }

func (f *frame) form(c *codec.Codec) {
	if codec.Int(c, 1, &f.kind); f.kind == kindHello {
		codec.Int(c, 8, &f.from, &f.to, &f.ping, &f.pong)
		c.Check(f.from != 0 && (f.pong == 0 || f.to != 0))
		return
	}
	codec.Int(c, 8, &f.boots)
	codec.Number(c, &f.ack)
	codec.Number(c, &f.held)
	c.Check((f.kind == kindAck || f.hasSegments()) && f.ack < maxSeq && f.held>>(window-1) == 0)
	if !f.hasSegments() {
		return
	}
	codec.Number(c, &f.seq)
	for i := 0; i == 0 || c.More(i < len(f.segments)); i++ {
		if c.Reading() {
			f.segments = append(f.segments, segment{})
		}
		s := &f.segments[i]
		c.Bool(&s.more)
		c.Large(2, &s.data) // cut to fit a frame, so below 2^16
		c.Check(len(s.data) > 0 && (i == 0 || !f.segments[i-1].more))
	}
	c.Check(f.seq < maxSeq)
}

func (f *frame) hasSegments() bool { return f.kind == kindData || f.kind == kindQuiet }

// Messages returns the messages that a frame holds whole, and the last part of one that began in an earlier frame. They alias
// the frame. It is for those that listen in: simulators, demonstrations and tests.
func Messages(raw []byte) (out [][]byte) {
	f, err := decode(raw)
	if err != nil {
		return nil
	}
	for _, s := range f.segments {
		if !s.more {
			out = append(out, s.data)
		}
	}
	return out
}
