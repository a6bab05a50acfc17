package sealed

import (
	"bytes"
	"errors"
	"testing"

	"pgregory.net/rapid"

	"github.com/frostfed/frostfed/internal/testutil/alloc"
	_ "github.com/frostfed/frostfed/internal/testutil/fixed"
	"github.com/frostfed/frostfed/internal/testutil/wireformat"
	"github.com/frostfed/frostfed/protocols"
)

func seeds() [][]byte {
	data := append(dataHead(7, 9), make([]byte, paddedSizes[0]+tagSize)...)
	return [][]byte{
		append([]byte{kindFirst}, make([]byte, firstSize-1)...),
		append([]byte{kindAnswer}, make([]byte, answerSize-1)...),
		data,
		data[:len(data)-1],
		{},
		{kindData},
		piece{}.encode(),
		piece{position: 0, count: 1, data: []byte("x")}.encode(),
		piece{position: 0, count: 2, data: make([]byte, maxPiece)}.encode(),
	}
}

// Decoding allocates only the decoded packet. The encoding of a plaintext is canonical: every plaintext that parses
// encodes back to the same bytes.
func FuzzDecode(f *testing.F) {
	for _, s := range seeds() {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		alloc.Limit(t, len(b), 4, 0, func() {
			p, err := decodePacket(b)
			if err == nil && p.kind == kindData &&
				(len(p.header) != dataHeader || !bytes.Equal(append(bytes.Clone(p.header), p.sealed...), b)) {
				t.Fatalf("the header and the ciphertext of %x do not add up to the packet", b)
			}
			if err != nil && !errors.Is(err, errPacket) {
				t.Fatal(err)
			}
		})
		alloc.Canonical(t, b, 4, decodePiece, piece.encode)
	})
}

func TestDecodeErrors(t *testing.T) {
	first := append([]byte{kindFirst}, make([]byte, firstSize-1)...)
	data := append(dataHead(7, 9), make([]byte, paddedSizes[1]+tagSize)...)
	badPackets := []struct {
		name string
		b    []byte
	}{
		{"empty", nil},
		{"kind 0", append([]byte{0}, first[1:]...)},
		{"kind 4", append([]byte{4}, first[1:]...)},
		{"first short", first[:len(first)-1]},
		{"first long", append(bytes.Clone(first), 0)},
		{"an answer of the size of a first", append([]byte{kindAnswer}, first[1:]...)},
		{"data without header", data[:dataHeader-1]},
		{"data of no padded size", data[:len(data)-1]},
		{"data too long", make([]byte, dataHeader+12<<10+tagSize+1)},
	}
	for _, r := range badPackets {
		if _, err := decodePacket(r.b); !errors.Is(err, errPacket) {
			t.Errorf("decoding a packet (%s): error %v, want errPacket", r.name, err)
		}
	}

	whole := piece{position: 0, count: 1, data: []byte("whole")}
	wholeWith := func(at int, value byte) []byte {
		b := whole.encode()
		b[at] = value
		return b
	}
	const positionAt, countAt, lengthAt = 0, 1, 2
	badPieces := []struct {
		name string
		b    []byte
	}{
		{"header cut", []byte{0, 1, 0}},
		{"longer than it is", wholeWith(lengthAt, 2)},
		{"padding not zero", wholeWith(255, 1)},
		{"no padding", whole.encode()[:pieceHeader+5]},
		{"padded too far", append(whole.encode(), make([]byte, 1024-256)...)},
		{"position beyond count", wholeWith(positionAt, 1)},
		{"too many pieces", wholeWith(countAt, maxPieces+1)},
		{"a short piece before the last", wholeWith(countAt, 2)},
		{"an empty message", piece{count: 1}.encode()},
		{"a confirmation with data", wholeWith(countAt, 0)},
		{"a confirmation at position 1", piece{position: 1}.encode()},
	}
	for _, r := range badPieces {
		if _, err := decodePiece(r.b); !errors.Is(err, errPacket) {
			t.Errorf("decoding a piece (%s): error %v, want errPacket", r.name, err)
		}
	}
}

// Pieces reassemble into their message in any order.
func TestPieces(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		size := rapid.OneOf(rapid.IntRange(1, 600), rapid.IntRange(1, MaxMessage),
			rapid.SampledFrom([]int{maxPiece, maxPiece + 1, 2 * maxPiece, MaxMessage})).Draw(t, "size")
		message := bytes.Repeat([]byte{1, 2, 3, 4, 5, 6, 7}, size/7+1)[:size]
		pieces := splitMessage(message)
		var s session
		for n, i := range rapid.Permutation(indices(len(pieces))).Draw(t, "order") {
			pc, err := decodePiece(pieces[i].encode())
			if err != nil {
				t.Fatal(err)
			}
			got := s.collect(40+uint64(i), pc)
			if last := n == len(pieces)-1; last != (got != nil) || (last && !bytes.Equal(got, message)) {
				t.Fatalf("after %d of %d pieces: %d bytes", n+1, len(pieces), len(got))
			}
		}
		if len(s.partial) != 0 || s.partialBytes != 0 {
			t.Fatal("a partial message was kept after its last piece")
		}
	})
}

func indices(n int) []int {
	out := make([]int, n)
	for i := range out {
		out[i] = i
	}
	return out
}

// Whatever a peer sends before and during a session, its valid messages still arrive, no forged message is delivered,
// and the bounds hold.
func FuzzStep(f *testing.F) {
	for _, s := range seeds() {
		f.Add(s, s, uint8(0))
		f.Add(s, s, uint8(9))
	}

	f.Fuzz(func(t *testing.T, a, b []byte, at uint8) {
		w := newWorld(t, 2)
		forge := func(to, from int, raw []byte, at uint8) {
			n := w.nodes[to]
			p := n.peers[names[from]]
			if at&8 != 0 && len(raw) > 0 && p.initiation != nil {
				raw = append(bytes.Clone(p.initiation.packet[:int(at)%len(p.initiation.packet)]), raw...)
			}

			e := n.Step(w.Now, names[from], bytes.Clone(raw))
			for _, ev := range e.Out {
				if o, ok := ev.(Opened); ok {
					t.Fatalf("a forged packet decrypted to %q", o.Body)
				}
			}
			if len(e.Out) > 1 {
				t.Fatalf("one forged packet caused %d packets, want at most 1", len(e.Out))
			}
			if s := n.stats(from); s.Unconfirmed > maxUnconfirmed || s.Sessions > maxEstablished+1 {
				t.Fatalf("counters = %+v, want at most %d unconfirmed and %d sessions",
					s, maxUnconfirmed, maxEstablished+1)
			}
		}

		w.nodes[alice].send(bob, "one")
		forge(alice, bob, a, at)
		forge(bob, alice, b, at)
		for _, p := range w.nodes[alice].take() {
			forge(bob, alice, b, at)
			w.nodes[bob].hand(alice, p.Body)
		}
		forge(alice, bob, a, at)
		w.settle()
		forge(bob, alice, a, at)
		w.nodes[bob].expect(alice, "one")

		w.nodes[bob].send(alice, "two")
		w.settle()
		w.nodes[alice].expect(bob, "two")
	})
}

// This package's packets are the bodies of the frames of package overlay.
func TestWireFormat(t *testing.T) {
	all := seeds()
	wireformat.CheckGolden(t, [][]byte{all[0], all[1], all[2], all[6], all[7]}, protocols.Overlay)
}
