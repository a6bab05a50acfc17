package agree

import (
	"bytes"
	"errors"
	"testing"

	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/test/alloc"
)

// Whatever parses re-encodes to the same bytes: a message has one form.
func FuzzDecode(f *testing.F) {
	for _, s := range samples() {
		b := s.msg.encode()
		f.Add(b)
		f.Add(append(bytes.Clone(b), 0))
		f.Add(b[:len(b)-1])
	}
	f.Fuzz(func(t *testing.T, b []byte) { alloc.Canonical(t, b, 8, decode, (*message).encode, errMessage) })
}

// A corrupt record is an error, never a panic.
func FuzzRestore(f *testing.F) {
	w := newWorld(f, 1, 4).start()
	w.Run(100)
	w.command()
	w.Run(1000)
	w.pass = func(_, _ int, msg *message) bool { return msg.kind != kindPrecommit }
	w.command()
	w.Run(1000)
	for _, n := range w.nodes {
		for k, v := range n.Disk {
			f.Add(k, v)
		}
	}
	f.Fuzz(func(t *testing.T, key string, value []byte) {
		n := w.nodes[1]
		records := []protocols.Record{{Key: key, Value: value}}
		for k, v := range n.Disk {
			if k != key {
				records = append(records, protocols.Record{Key: k, Value: v})
			}
		}
		m, _, err := Restore(n.config(), records)
		if err != nil {
			if !errors.Is(err, ErrRecord) {
				t.Fatalf("untyped error %v", err)
			}
			return
		}
		m.View()
		m.Tick(0)
	})
}

// Step survives any messages in any state and holds no more for a member than doc.go
// says.
func FuzzStep(f *testing.F) {
	x := newEntry((&state{}).entry([]uint32{1}, 0))
	decided := *x
	for i := range 3 {
		v := signed(i, kindPrecommit, 0, 0, x.hash)
		decided.members.Add(i)
		decided.sigs = append(decided.sigs, v.sig[:]...)
	}
	offer := (&message{vote: signed(0, kindPrevote, 0, 0, x.hash), entry: x}).encode()
	for _, s := range samples() {
		f.Add(offer, s.msg.encode(), []byte{0x01, 0x12, 0x31})
	}
	f.Add(offer, (&message{vote: vote{kind: kindDecision}, entry: &decided}).encode(), []byte{0x00, 0x12, 0x31})
	f.Add((&message{vote: vote{kind: kindGreeting, slot: 9}}).encode(), (&message{vote: vote{kind: kindAsk}}).encode(), []byte{0x21, 0x10, 0x31})
	// Each byte of script is a message and its sender; then the clock ticks.
	f.Fuzz(func(t *testing.T, a, b []byte, script []byte) {
		w := newWorld(t, 1, 4)
		w.fault = func(*node, protocols.Fault) {}
		n := w.nodes[1]
		n.start(false)
		for k, s := range script[:min(len(script), 50)] {
			now := protocols.Time(k) * 300
			raw := [][]byte{a, b}[s&1]
			from := name(int(s>>4) % 4)
			if s&2 != 0 {
				n.take(n.M.PeerUp(now, from))
			}
			n.take(n.M.Step(now, from, bytes.Clone(raw)))
			n.take(n.M.Tick(now))
			held := 0
			for slot := range n.M.seats {
				for i := range n.M.seats[slot] {
					if x := n.M.seats[slot][i].offer; x != nil {
						held += len(x.data) + len(x.sigs)
					}
				}
			}
			if most := 4 * window * (len(a) + len(b)); held > most {
				t.Fatalf("%d bytes held, want at most %d", held, most)
			}
		}
	})
}
