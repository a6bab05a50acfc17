//go:build legacy

package treasury

import (
	"bytes"
	"errors"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/test/alloc"
)

// busy returns a world in which every part of the State holds something, and the last entry.
func busy(f *testing.F) (*world, []byte) {
	w := funded(f, 4, 3, 2)
	w.say(w.list("paid", 1000, 1), upTo(4)...)
	w.run(Final + 1)
	w.say(Reserve{Key: testKeyID, Total: 2}, 1)
	w.say(Watch{Key: testKeyID, Below: 9}, 2)
	w.say(Report{FeeRate: 2 * bitcoin.MinFeeRate, MaxFeeRate: 400 * bitcoin.MinFeeRate, Confirmations: 1, Release: 1}, 3)
	hub := address(f, 1)
	key := hub.Public()
	w.hub = [32]byte(key[1:])
	w.say(certificate(f, hub, hub, 100), 0)
	w.say(w.list("open", 1000, 2), upTo(4)...)
	w.say(w.list("open", 2000, 1), 3)
	var commands []*Command
	for _, m := range upTo(4) {
		commands = append(commands, w.said[m])
	}
	entry := w.state.Propose(w.anchor(), w.view(), commands)
	w.settle()
	return w, entry
}

// Whatever parses encodes to the same bytes again: an entry has one form.
func FuzzDecodeEntry(f *testing.F) {
	_, entry := busy(f)
	f.Add(entry)
	f.Fuzz(func(t *testing.T, raw []byte) {
		var e *Entry
		var err error
		alloc.Limit(t, len(raw), 16, 0, func() { e, err = DecodeEntry(raw) })
		if err != nil && !errors.Is(err, ErrEntry) || err == nil && !bytes.Equal(e.encode(), raw) {
			t.Fatalf("%x: %v", raw, err)
		}
	})
}

func FuzzDecodeCommand(f *testing.F) {
	_, entry := busy(f)
	e, err := DecodeEntry(entry)
	if err != nil {
		f.Fatal(err)
	}
	for _, c := range e.Commands {
		f.Add(c.Encode())
	}
	f.Add((&Command{Author: 1, Counter: 2, Ops: []Op{Withdraw{DebtID{3}}}}).Encode())
	f.Fuzz(func(t *testing.T, raw []byte) {
		var c *Command
		var err error
		alloc.Limit(t, len(raw), 16, 0, func() { c, err = DecodeCommand(raw) })
		if err != nil && !errors.Is(err, ErrCommand) || err == nil && !bytes.Equal(c.Encode(), raw) {
			t.Fatalf("%x: %v", raw, err)
		}
	})
}

func FuzzDecodeForeign(f *testing.F) {
	w := funded(f, 4, 3, 1)
	f.Add(w.foreign[w.transaction(stranger).Payload].Encode())
	f.Fuzz(func(t *testing.T, raw []byte) {
		var x *Foreign
		var err error
		alloc.Limit(t, len(raw), 64, 0, func() { x, err = DecodeForeign(raw) })
		if err == nil && (!bytes.Equal(x.Encode(), raw) || x.Tx() == nil) {
			t.Fatalf("%x", raw)
		}
	})
}

// A snapshot comes from a peer, and is believed if its hash is that of an entry.
func FuzzRestore(f *testing.F) {
	w, _ := busy(f)
	f.Add(w.state.Snapshot())
	f.Fuzz(func(t *testing.T, raw []byte) {
		s, err := Restore(w.rules, testLog, raw)
		if err != nil && !errors.Is(err, ErrSnapshot) || err == nil && !bytes.Equal(s.Snapshot(), raw) {
			t.Fatalf("%x: %v", raw, err)
		}
	})
}
