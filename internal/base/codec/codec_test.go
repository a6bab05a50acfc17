package codec_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"reflect"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/base/codec"
)

type letter struct {
	kind   uint8
	amount int64
	urgent bool
	key    [4]byte
	to     string
	words  [][]byte
	stamps []*uint16
	pair   []uint8
	tail   []byte
}

func (l *letter) layout(c *codec.Codec) {
	c.Const(7)
	codec.Int(c, 1, &l.kind)
	c.Check(l.kind < 3)
	codec.Int(c, 8, &l.amount)
	c.Bool(&l.urgent)
	c.Fixed(l.key[:2], l.key[2:])
	codec.Bytes(c, 1, &l.to)
	codec.List(c, 2, &l.words, func(w *[]byte) { codec.Bytes(c, 3, w) })
	codec.List(c, 2, &l.stamps, func(s **uint16) { codec.Int(c, 2, codec.New(c, s)) })
	codec.Repeat(c, 2, &l.pair, func(n *uint8) { codec.Int(c, 1, n) })
	if c.More(l.tail != nil) {
		c.Rest(&l.tail)
	}
}

var (
	full = letter{
		kind:   2,
		amount: -2,
		urgent: true,
		key:    [4]byte{1, 2, 3, 4},
		to:     "bob",
		words:  [][]byte{[]byte("a"), []byte("bc")},
		stamps: []*uint16{new(uint16), new(uint16)},
		pair:   []uint8{5, 6},
		tail:   []byte("xyz"),
	}
	written = "\x07\x02\xff\xff\xff\xff\xff\xff\xff\xfe\x01\x01\x02\x03\x04\x03bob\x00\x02\x00\x00\x01a\x00\x00\x02bc" +
		"\x00\x02\x00\x00\x00\x00\x05\x06xyz"
)

func TestLayoutWritesAndReadsTheSameValue(t *testing.T) {
	if got := codec.Write(full.layout); string(got) != written {
		t.Errorf("written:\n%q, want\n%q", got, written)
	}
	for _, want := range []letter{full, {pair: []uint8{0, 0}}} {
		var got letter
		if !codec.Read(codec.Write(want.layout), got.layout) || !reflect.DeepEqual(got, want) {
			t.Errorf("read %+v, want %+v", got, want)
		}
	}
}

// Modified or truncated input is either rejected or re-encodes to the same bytes.
func TestEncodingIsCanonical(t *testing.T) {
	head := len(written) - len(full.tail)
	for i := range written {
		if codec.Read([]byte(written[:i]), new(letter).layout) != (i >= head) {
			t.Errorf("Read of the first %d bytes succeeded: %t, want %t", i, i < head, i >= head)
		}
		for _, flip := range []byte{1, 0x80, 0xff} {
			raw := []byte(written)
			raw[i] ^= flip
			var got letter
			if codec.Read(raw, got.layout) && !bytes.Equal(codec.Write(got.layout), raw) {
				t.Errorf("%q was re-encoded as %q, want the same bytes", raw, codec.Write(got.layout))
			}
		}
	}
}

func TestItemsExtendToTheEndOfTheInput(t *testing.T) {
	var got []uint16
	layout := func(c *codec.Codec) { codec.Items(c, &got, func(n *uint16) { codec.Int(c, 2, n) }) }
	const raw = "\x00\x01\x00\x02"

	if !codec.Read([]byte(raw), layout) {
		t.Error("Read refused two whole items")
	}
	if !reflect.DeepEqual(got, []uint16{1, 2}) {
		t.Errorf("read %v, want [1 2]", got)
	}
	if again := codec.Write(layout); string(again) != raw {
		t.Errorf("wrote %q, want %q", again, raw)
	}

	if codec.Read([]byte(raw[:3]), layout) {
		t.Error("Read accepted half an item")
	}
}

func TestParseReturnsTheKindOfError(t *testing.T) {
	layout := func(c *codec.Codec) {
		c.Const(7)
		codec.Bytes(c, 1, new([]byte))
	}
	for raw, want := range map[string]error{"\x07\x01x": nil, "": codec.ErrShort, "\x07\x01": codec.ErrShort,
		"\x08\x01x": codec.ErrValue, "\x07\x01xy": codec.ErrLong} {
		if err := codec.Parse([]byte(raw), layout); !errors.Is(err, want) {
			t.Errorf("Parse(%q) = %v, want %v", raw, err, want)
		}
	}
}

// After an error every part reads as zero, regardless of the remaining input and of its previous value.
func TestPartsAfterAnErrorAreZero(t *testing.T) {
	inputs := map[string]string{
		"early":              "\x01\x05\x05\x05\x05",
		"in a number":        "\x00\x85\x00\x05\x05",
		"too large a number": "\x00\x85\x05\x05\x05",
	}

	for name, raw := range inputs {
		number := uint8(1)
		size := uint16(1)
		flag := true
		fixed := [2]byte{1, 1}
		text := "x"
		rest := []byte{1}

		ok := codec.Read([]byte(raw), func(c *codec.Codec) {
			c.Const(0)
			codec.Number(c, &number)
			codec.Int(c, 1, &size)
			c.Bool(&flag)
			c.Fixed(fixed[:])
			codec.Bytes(c, 1, &text)
			c.Rest(&rest)
		})

		if ok {
			t.Errorf("%s: the input was accepted, want an error", name)
		}
		if number != 0 || size != 0 || flag {
			t.Errorf("%s: read %d %d %v after the error, want zero values", name, number, size, flag)
		}
		if fixed != [2]byte{} || text != "" || len(rest) > 0 {
			t.Errorf("%s: read %v %q %v after the error, want zero values", name, fixed, text, rest)
		}
	}
}

func TestIntNeverTruncates(t *testing.T) {
	for size := 1; size <= 8; size++ {
		for bits := range 64 {
			for _, n := range []uint64{1<<bits - 1, 1 << bits, math.MaxUint64 << bits} {
				checkInt[uint8](t, size, n)
				checkInt[uint16](t, size, n)
				checkInt[uint32](t, size, n)
				checkInt[uint64](t, size, n)
				checkInt[int64](t, size, n)
				checkInt[int](t, size, n)
			}
		}
	}
}

// checkInt writes n converted to T, and reads the low bytes of n into a T. Each must be exact or fail.
func checkInt[T codec.Integer](t *testing.T, size int, n uint64) {
	t.Helper()
	value := T(n)
	layout := func(c *codec.Codec) { codec.Int(c, size, &value) }
	write := func() (data []byte) {
		defer func() { _ = recover() }() // A panic leaves data nil.
		return codec.Write(layout)
	}

	var want []byte
	full := binary.BigEndian.AppendUint64(nil, uint64(value))
	if len(bytes.TrimLeft(full, "\x00")) <= size {
		want = full[8-size:]
	}
	if got := write(); !bytes.Equal(got, want) {
		t.Errorf("writing %T(%d) in %d bytes = %x, want %x", value, value, size, got, want)
	}

	input := binary.BigEndian.AppendUint64(nil, n)[8-size:]
	fits := len(bytes.TrimLeft(input, "\x00")) <= int(reflect.TypeFor[T]().Size())
	if ok := codec.Read(input, layout); ok != fits {
		t.Errorf("reading %x into %T succeeded = %v, want %v", input, value, ok, fits)
	}
	if got := write(); fits && !bytes.Equal(got, input) {
		t.Errorf("%x read into %T was written as %x", input, value, got)
	}
}

// Reading a huge count without its items doesn't allocate, and writing an oversized length panics.
func TestOversizedLengthsAreRefused(t *testing.T) {
	raw := []byte("\xff\xff\xff\xffx")
	for name, layout := range map[string]func(*codec.Codec){
		"list":  func(c *codec.Codec) { codec.List(c, 4, new([][1000]byte), func(v *[1000]byte) { c.Fixed(v[:]) }) },
		"bytes": func(c *codec.Codec) { codec.Bytes(c, 4, new([]byte)) },
	} {
		if codec.Read(raw, layout) || testing.AllocsPerRun(10, func() { codec.Read(raw, layout) }) > 4 {
			t.Errorf("%s: Read of a count without items succeeded or allocated, want a cheap refusal", name)
		}
	}
	long := []byte(strings.Repeat("x", 300))
	for name, layout := range map[string]func(*codec.Codec){
		"bytes": func(c *codec.Codec) { codec.Bytes(c, 1, &long) },
		"list":  func(c *codec.Codec) { codec.List(c, 1, &long, func(b *byte) { codec.Int(c, 1, b) }) },
	} {
		func() {
			defer func() {
				if recover() == nil {
					t.Errorf("%s: wrote 300 bytes with a length prefix of one byte, want a panic", name)
				}
			}()
			codec.Write(layout)
		}()
	}
}
