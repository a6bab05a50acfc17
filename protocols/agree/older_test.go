package agree

import (
	"errors"
	"maps"
	"testing"

	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/test/drivetest"
)

// A member that is put back to an older database fetches what it lacks, abstains from
// the slot that is open then, and votes in the next one.
func TestRestoredMember(t *testing.T) {
	w := newWorld(t, 1, 4)
	w.delay = 5
	w.start()
	w.Run(100)
	older := maps.Clone(w.nodes[1].Disk)
	for range 500 {
		w.command()
		w.Run(30)
	}
	w.Run(1000)
	x := w.nodes[1]
	x.olderDisk(older, state{})
	x.events = nil
	x.start(true)
	w.Run(30_000)
	w.wantAll()
	if len(x.events) < 50 {
		t.Errorf("%d events", len(x.events))
	}
	if err := x.M.abstains(); !errors.Is(err, ErrOlder) {
		t.Errorf("in the open slot: %v", err)
	}
	x.stop()
	x.start(false) // the word of its operator is on disk
	w.Run(1000)
	if err := x.M.abstains(); !errors.Is(err, ErrOlder) {
		t.Errorf("after another start: %v", err)
	}
	w.command()
	w.Run(1000)
	if err := x.M.abstains(); err != nil {
		t.Errorf("in the next slot: %v", err)
	}
	w.nodes[2].stop() // now its vote is needed
	w.command()
	w.Run(5000)
	w.wantAll()
}

// Two processes run with one identity and one database, and the others hear now one,
// now the other. One of them notices and stops, and there are two votes in one slot at
// most, which convicts nobody.
func TestTwoCopies(t *testing.T) {
	w := newWorld(t, 1, 4)
	w.delay = 5
	seen := map[string]bool{} // slots with two votes
	w.fault = func(_ *node, f protocols.Fault) {
		if f.Kind != FaultTwoVotes || f.Culprit != name(1) || f.Proof != nil {
			t.Errorf("%+v", f)
		}
		seen[f.Detail] = true
	}
	w.start()
	w.Run(100)
	for range 3 {
		w.command()
		w.Run(500)
	}
	a := w.nodes[1]
	a.forgetful = true
	b := &node{Node: &drivetest.Node[*Machine]{ID: a.ID, Disk: maps.Clone(a.Disk)}, w: w, i: 1, forgetful: true, votes: map[ballot]hash{}}
	flip := func(to *node) {
		w.nodes[1], w.Nodes[1] = to, to.Node
		w.Lose(func(from, to int) bool { return from == 1 || to == 1 })
		for _, o := range w.nodes {
			if o != to {
				w.connect(o, to)
			}
		}
	}
	w.nodes[1], w.Nodes[1] = b, b.Node
	b.start(false)
	w.Run(20)
	for range 40 {
		w.command()
		w.Run(8)
		flip(a)
		w.Run(200)
		w.command()
		w.Run(8)
		flip(b)
		w.Run(200)
	}
	if x, y := a.M.abstains(), b.M.abstains(); !errors.Is(x, ErrCopied) && !errors.Is(y, ErrCopied) {
		t.Errorf("one says %v, the other %v", x, y)
	}
	if len(seen) > 1 {
		t.Errorf("two votes %v", seen)
	}
	w.Run(10_000)
	w.wantAll()

	// The operator stops one and vouches for the other.
	b.take(b.M.Vouch(w.Now))
	w.nodes[2].stop()
	w.command()
	w.Run(5000)
	w.wantAll()
}
