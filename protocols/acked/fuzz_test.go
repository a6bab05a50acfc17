package acked

import (
	"bytes"
	"errors"
	"reflect"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/frostfed/frostfed/internal/testutil/alloc"
	_ "github.com/frostfed/frostfed/internal/testutil/fixed"
	"github.com/frostfed/frostfed/internal/testutil/wireformat"
	"github.com/frostfed/frostfed/protocols"
)

// seeds are one valid frame of each shape, and near misses.
func seeds() [][]byte {
	data := frame{
		kind:         kindData,
		incarnations: incarnationsOf(7, 9),
		ack:          3,
		held:         5,
		seq:          4,
		segments:     []segment{{false, []byte("whole")}, {true, []byte("begin")}},
	}.encode()
	return [][]byte{
		frame{kind: kindHello, from: 7, ping: 1}.encode(),
		frame{kind: kindHello, from: 7, to: 9, ping: 1, pong: 2}.encode(),
		frame{kind: kindAck, incarnations: incarnationsOf(7, 9), ack: 3, held: 1}.encode(),
		data,
		append([]byte{kindQuiet}, data[1:]...),
		frame{kind: kindPoll, incarnations: incarnationsOf(7, 9), poll: 1}.encode(),
		frame{kind: kindReport, incarnations: incarnationsOf(7, 9), poll: 1}.encode(),
		data[:len(data)-1],
		append(bytes.Clone(data), 0),
		{},
		{kindData},
	}
}

// The encoding is canonical: every frame that parses encodes back to the same bytes.
func FuzzDecode(f *testing.F) {
	for _, s := range seeds() {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, b []byte) { alloc.Canonical(t, b, 32, decode, frame.encode) })
}

func TestDecodeErrors(t *testing.T) {
	hello := frame{kind: kindHello, from: 7, to: 9, ping: 1, pong: 2}.encode()
	ack := frame{kind: kindAck, incarnations: incarnationsOf(7, 9), ack: 3, held: 1}.encode()
	data := frame{
		kind: kindData, incarnations: incarnationsOf(7, 9), seq: 4, segments: []segment{{false, []byte("whole")}},
	}.encode()
	with := func(b []byte, at int, v ...byte) []byte {
		b = bytes.Clone(b)
		copy(b[at:], v)
		return b
	}
	const header = 1 + 8 + 3 // of data with small numbers
	zero := make([]byte, 8)
	high := []byte{0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 1} // 2^63
	insert := func(b []byte, at int, v ...byte) []byte { return slices.Concat(b[:at], v, b[at+1:]) }

	rows := []struct {
		name string
		b    []byte
	}{
		{"empty", nil},
		{"kind 0", with(hello, 0, 0)},
		{"kind 7", with(ack, 0, 7)},
		{"poll 0", append(with(ack, 0, kindPoll), 0)},
		{"no sender incarnation", with(hello, 1, zero...)},
		{"pong without a receiver", with(hello, 9, zero...)},
		{"hello short", hello[:len(hello)-1]},
		{"hello long", append(bytes.Clone(hello), 0)},
		{"ack short", ack[:len(ack)-1]},
		{"ack long", append(bytes.Clone(ack), 0)},
		{"ack too high", insert(ack, 9, high...)},
		{"ack with a non-minimal encoding", insert(ack, 9, 0x83, 0)},
		{"held beyond the window", insert(ack, 10, 0x80, 0x80, 0x80, 0x80, 0x08)}, // bit 31
		{"seq too high", insert(data, 11, high...)},
		{"no segment", data[:header]},
		{"more is 2", with(data, header, 2)},
		{"empty segment", with(data[:header+segmentHeader], header+1, 0, 0)},
		{"segment cut", data[:len(data)-1]},
		{"segment after an unfinished one", append(with(data, header, 1), data[header:]...)},
		{"too long", make([]byte, MaxFrame+1)},
	}

	for _, r := range rows {
		if _, err := decode(r.b); !errors.Is(err, errFrame) {
			t.Errorf("decoding %s: error %v, want errFrame", r.name, err)
		}
	}

	for _, b := range [][]byte{hello, ack, data} {
		if _, err := decode(b); err != nil {
			t.Errorf("decoding the valid frame %x: %v", b, err)
		}
	}
}

func TestEncodeDecode(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		want := frame{
			kind:         kindData,
			incarnations: rapid.Uint64().Draw(t, "incarnations"),
			ack:          rapid.Uint64Max(maxSeq-1).Draw(t, "ack"),
			held:         rapid.Uint64Max(1<<(window-1)-1).Draw(t, "held"),
			seq:          rapid.Uint64Max(maxSeq-1).Draw(t, "seq"),
		}
		for i := range rapid.IntRange(1, 5).Draw(t, "segments") {
			size := rapid.IntRange(1, 300).Draw(t, "len")
			want.segments = append(want.segments, segment{data: bytes.Repeat([]byte{byte(i)}, size)})
		}
		want.segments[len(want.segments)-1].more = rapid.Bool().Draw(t, "more")

		got, err := decode(want.encode())
		if err != nil {
			t.Fatal(err)
		}
		if !reflect.DeepEqual(got, want) {
			t.Fatalf("decoded %+v, want %+v", got, want)
		}
	})
}

// Step survives any sequence of frames, stays within its bounds, and answers at
// most with one hello and one burst.
func FuzzStep(f *testing.F) {
	for _, s := range seeds() {
		f.Add(s, s)
	}
	f.Fuzz(func(t *testing.T, a, b []byte) {
		m := mustNew(t, "alice", 9, "mallory")
		m.PeerUp(0, "mallory")
		m.Tick(0)
		answerChallenge(m, "mallory", 7)
		m.Send(0, "mallory", protocols.Echo, []byte("x"))
		m.Tick(0)

		for i, raw := range [][]byte{a, b, a} {
			now := protocols.Time(i)
			e := m.Step(now, "mallory", protocols.Echo, raw)
			if len(e.Send) != 0 || len(e.Persist) != 0 || len(e.Work) != 0 {
				t.Fatalf("effects %+v", e)
			}
			if out := m.Tick(now); len(out.Send) > 3 {
				t.Fatalf("%d envelopes for one frame", len(out.Send))
			}
			p := m.peers["mallory"]
			if p.messages < 0 || p.bytes < 0 || p.bufferedBytes < 0 || p.bufferedBytes > maxBufferedBytes {
				t.Fatalf("accounts: %d messages, %d bytes, %d early", p.messages, p.bytes, p.bufferedBytes)
			}
		}
	})
}

// This package's frames carry all channels, so changing their format requires a new version of every channel. Quiet
// frames only carry votes.
func TestWireFormat(t *testing.T) {
	wireformat.CheckGolden(t, seeds()[:4], protocols.Acknowledged()...)
	t.Run("quiet", func(t *testing.T) { wireformat.CheckGolden(t, seeds()[4:5], protocols.Log) })
	t.Run("poll", func(t *testing.T) { wireformat.CheckGolden(t, seeds()[5:7], protocols.Acknowledged()...) })
}
