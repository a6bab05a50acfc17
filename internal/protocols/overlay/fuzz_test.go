package overlay

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/alloc"
	"github.com/frostfed/frostfed/internal/testutil/wireformat"
	"github.com/frostfed/frostfed/protocols"
)

func seeds(w *world) [][]byte {
	routed := w.frame(0, frame{dst: 3, route: []uint16{0, 1, 2, 3}})
	return [][]byte{
		routed,
		routed[:len(routed)-1],
		append(bytes.Clone(routed), 0),
		w.frame(0, frame{kind: kindFlood, dst: 2}),
		w.frame(0, frame{kind: kindFlood, dst: 3}),
		w.frame(0, frame{kind: kindShortFlood, dst: 2}),
		w.frame(0, frame{kind: kindShortReply, dst: 3}),
		w.frame(0, frame{kind: kindReply, dst: 3}),
		w.frame(0, frame{kind: kindFloodSalvage, dst: 1}),
		w.frame(0, frame{kind: kindRoutedSalvage, dst: 1, route: []uint16{0, 1}}),
		w.frame(0, frame{kind: kindLinkState, dst: allMembers, body: encodeLinks([]link{{1, 1}, {3, 16}})}),
		w.frame(0, frame{kind: kindLinkState, dst: allMembers, body: encodeLinks(nil)}),
		encodeLinks([]link{{1, 1}, {3, 16}}),
		w.frame(0, frame{dst: 3, route: []uint16{0, 1, 4, 3}}),
		{},
	}
}

// The encoding is canonical: every frame that parses encodes back to the same bytes.
func FuzzDecode(f *testing.F) {
	for _, s := range seeds(newWorld(f, 1, 4)) {
		f.Add(s)
	}

	f.Fuzz(func(t *testing.T, b []byte) {
		var fr frame
		var links []link
		var errFr, errLi error
		alloc.Limit(t, len(b), 8, 0, func() {
			fr, errFr = decode(b)
			links, errLi = decodeLinks(b, 0, protocols.MaxRoster)
		})

		if errFr == nil {
			if again := append(fr.encode(), fr.signature...); !bytes.Equal(again, b) {
				t.Fatalf("%x decodes, but re-encodes to %x", b, again)
			}
		} else if !errors.Is(errFr, errFrame) {
			t.Fatal(errFr)
		}

		if errLi == nil {
			if again := encodeLinks(links); !bytes.Equal(again, b) {
				t.Fatalf("%x decodes, but re-encodes to %x", b, again)
			}
		} else if !errors.Is(errLi, errLinks) {
			t.Fatal(errLi)
		}
	})
}

func TestDecodeErrors(t *testing.T) {
	w := newWorld(t, 1, 4)
	good := w.frame(0, frame{dst: 3, route: []uint16{0, 1, 2, 3}})
	flood := w.frame(0, frame{kind: kindFlood, dst: 3})
	with := func(b []byte, at int, v ...byte) []byte {
		b = bytes.Clone(b)
		copy(b[at:], v)
		return b
	}
	zero := make([]byte, 8)

	badFrames := []struct {
		name string
		b    []byte
	}{
		{"empty", nil},
		{"version", with(good, 0, 2)},
		{"kind", with(flood, 1, kindFloodSalvage+1)},
		{"short header", good[:headSize-1]},
		{"no incarnation", with(good, 14, zero...)},
		{"incarnation too high", with(good, 14, 0x40)},
		{"no number", with(good, 22, zero...)},
		{"number too high", with(good, 22, 0x40)},
		{"to itself", with(flood, 12, 0, 0)},
		{"flood to everybody", with(flood, 12, 0xff, 0xff)},
		{"link state to one", with(flood, 1, kindLinkState)},
		{"flood with a route", with(good, 1, kindFlood)},
		{"routed without", with(flood, 1, kindRouted)},
		{"flooded salvage with a route", with(good, 1, kindFloodSalvage)},
		{"routed salvage without", with(flood, 1, kindRoutedSalvage)},
		{"route of one", with(good, headSize-1, 1)},
		{"route too long", with(good, headSize-1, maxRoute+1)},
		{"loop", with(good, headSize+4, 0, 1)},
		{"route from elsewhere", with(good, headSize, 0, 9)},
		{"route to elsewhere", with(good, headSize+6, 0, 9)},
		{"route cut", good[:headSize+5]},
		{"no body", append(with(flood, headSize, 0, 0)[:headSize+2], make([]byte, 64)...)},
		{"signature cut", good[:len(good)-1]},
		{"more", append(bytes.Clone(good), 0)},
		{"too long", make([]byte, MaxFrame+1)},
	}
	for _, r := range badFrames {
		if _, err := decode(r.b); !errors.Is(err, errFrame) {
			t.Errorf("decoding a frame (%s): error %v, want errFrame", r.name, err)
		}
	}

	for _, b := range [][]byte{good, flood} {
		if _, err := decode(b); err != nil {
			t.Error(err)
		}
	}

	links := encodeLinks([]link{{1, 1}, {3, 16}})
	badLinks := []struct {
		name string
		b    []byte
	}{
		{"empty", nil},
		{"count", with(links, 0, 1)},
		{"count of all", append(with(links[:1], 0, 4), make([]byte, 12)...)},
		{"cut", links[:len(links)-1]},
		{"more", append(bytes.Clone(links), 0)},
		{"itself", with(links, 1, 0, 0)},
		{"nobody", with(links, 4, 0, 4)},
		{"twice", with(links, 4, 0, 1)},
		{"no cost", with(links, 3, 0)},
		{"cost", with(links, 3, maxCost+1)},
	}
	for _, r := range badLinks {
		if _, err := decodeLinks(r.b, 0, 4); !errors.Is(err, errLinks) {
			t.Errorf("decoding links (%s): error %v, want errLinks", r.name, err)
		}
	}
	if got, err := decodeLinks(links, 0, 4); err != nil || !slices.Equal(got, []link{{1, 1}, {3, 16}}) {
		t.Errorf("decoded links = %v, %v; want both links", got, err)
	}
}

// Step survives any frame, even with a valid signature. It sends only to neighbors, and at most once to each.
// Afterwards the bounds still hold, and a valid frame still passes.
func FuzzStep(f *testing.F) {
	for _, s := range seeds(newWorld(f, 1, 4)) {
		f.Add(s, s, false)
		f.Add(s, s, true)
	}

	f.Fuzz(func(t *testing.T, a, b []byte, sign bool) {
		w := newWorld(t, 1, 4).line(4)
		n := w.nodes[1]
		for i, raw := range [][]byte{a, b, a} {
			fr, err := decode(raw)
			if sign && err == nil && (fr.src == 0 || fr.src == 2) { // members 1 and 3 are honest
				raw = w.signed(int(fr.src), bytes.Clone(raw[:len(raw)-64]))
			}

			// The only frame that member 1 may send.
			to := id(2)
			body := raw
			switch {
			case err != nil || n.outOfRange(fr.src):
				body = nil
			case fr.incarnation < n.sources[fr.src].incarnation: // see remind
				to = id(0)
				body = n.sources[fr.src].newest
			case fr.dst == 0 && (fr.kind == kindShortFlood || fr.kind == kindShortReply):
				to = id(0)
			}

			w.Now += protocols.Time(i)
			e := n.Step(w.Now, id(0), bytes.Clone(raw))
			if len(e.Send) > 1 || (len(e.Send) == 1 && (e.Send[0].To != to || !bytes.Equal(e.Send[0].Body, body))) {
				t.Fatalf("sends %+v, want at most %x to %s", e.Send, body, to)
			}

			events := 1
			if fr.kind == kindLinkState {
				events = 2 // members 2 and 3 can become unreachable together
			}
			if len(e.Persist)+len(e.Work) != 0 || len(e.Out) > events || len(e.Faults) > 1 {
				t.Fatalf("effects = %+v, want no records or work, and at most %d events and one fault", e, events)
			}
			for _, s := range n.sources {
				if len(s.links) >= len(w.members) {
					t.Fatal("a link state exceeds its bound")
				}
			}
		}

		n.neighbors[2].mutedUntil = 0
		e := n.Step(w.Now, id(2),
			w.frame(3, frame{dst: 0, route: []uint16{3, 2, 1, 0}, incarnation: maxSeq - 1, seq: maxSeq - 1}))
		if len(e.Send) != 1 || len(e.Faults) != 0 {
			t.Fatalf("a genuine frame was not forwarded: %+v", e)
		}
	})
}

// Restore accepts or rejects any record without a panic.
func FuzzRestore(f *testing.F) {
	f.Add(incarnationKey, incarnationRecord(1).Value)
	f.Add("", []byte{})
	f.Fuzz(func(t *testing.T, key string, value []byte) {
		w := newWorld(t, 1, 2)
		m, e, err := Restore(w.config(0), []protocols.Record{{Key: key, Value: value}})
		if err != nil {
			if !errors.Is(err, ErrRecord) {
				t.Fatal(err)
			}
			return
		}
		if last, _ := restoreIncarnation([]protocols.Record{{Key: key, Value: value}}); m.Incarnation() != last+1 ||
			len(e.Persist) != 1 {
			t.Fatalf("incarnation %d after %d", m.Incarnation(), last)
		}
	})
}

func TestWireFormat(t *testing.T) {
	all := seeds(newWorld(t, 1, 4))
	wireformat.CheckGolden(t, [][]byte{all[0], all[3], all[5]}, protocols.Overlay)
}
