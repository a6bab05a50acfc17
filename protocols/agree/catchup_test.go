package agree

import (
	"maps"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/protocols"
)

// busyWorld has decided entries of which the members keep the last five, and a state of
// several parts. Member 3 was away.
func busyWorld(t *testing.T) *world {
	w := newWorld(t, 1, 4)
	w.delay = 5
	for _, n := range w.nodes {
		n.base.pad = 3*partSize - 8 // the last part is empty, but for the commands
	}
	w.start()
	w.Run(100)
	w.nodes[3].stop()
	for range 20 {
		w.command()
		w.Run(2000)
	}
	for _, n := range w.nodes[:3] {
		n.base = n.state
		n.take(n.M.Forget(n.M.slot - 5))
		if got := n.M.Entries(); len(got) != 5 || got[0].Slot != n.M.slot-5 {
			t.Fatalf("%d entries from slot %d", len(got), got[0].Slot)
		}
	}
	return w
}

func installed(n *node) (slots []uint64) {
	for _, ev := range n.events {
		if ev, ok := ev.(Installed); ok {
			slots = append(slots, ev.Slot)
		}
	}
	return slots
}

// A member that is too far behind gets a state and the entries after it, also if those
// that serve it restart, and goes on from there after a restart of its own.
func TestSnapshot(t *testing.T) {
	w := busyWorld(t)
	x := w.nodes[3]
	x.start(false)
	w.Run(10)
	for _, n := range w.nodes[:3] {
		n.stop()
		n.start(false)
	}
	w.Run(10)
	w.command()
	w.Run(20_000)
	w.wantAll()
	if got := installed(x); !slices.Equal(got, []uint64{19}) {
		t.Errorf("installed %d", got)
	}
	x.stop()
	x.start(false)
	w.nodes[0].stop()
	w.command()
	w.Run(20_000)
	w.wantAll()
}

// A liar that promises a state and sends another one, or none, is given up for the next
// member.
func TestFalseSnapshot(t *testing.T) {
	for name, data := range map[string][]byte{"silent": nil, "other state": []byte("some other state")} {
		t.Run(name, func(t *testing.T) {
			w := busyWorld(t)
			blamed := 0
			w.fault = func(_ *node, f protocols.Fault) {
				if f.Culprit != "member 0" || f.Kind != FaultBadSnapshot {
					t.Errorf("%+v", f)
				}
				blamed++
			}
			liar := w.nodes[0]
			liar.lie = func(to int, body []byte) {
				if body[0] != kindPart {
					w.send(liar, to, body)
				} else if data != nil {
					w.send(liar, to, (&message{vote: vote{kind: kindPart, slot: 19}, data: data}).encode())
				}
			}
			w.part(w.nodes[3], w.nodes[1], true) // so that it asks the liar first
			w.part(w.nodes[3], w.nodes[2], true)
			w.nodes[3].start(false)
			w.Run(20)
			w.part(w.nodes[3], w.nodes[1], false)
			w.part(w.nodes[3], w.nodes[2], false)
			if w.Run(patience / 2); data == nil && len(installed(w.nodes[3])) > 0 {
				t.Error("it did not ask the liar")
			}
			w.Run(patience)
			w.wantAll()
			if (blamed > 0) != (data != nil) {
				t.Errorf("blamed %d times", blamed)
			}
		})
	}
}

// Members that see two certificates for one slot stop permanently. It takes more than f
// liars, here all of them.
func TestFork(t *testing.T) {
	w := newWorld(t, 1, 4).start()
	w.Run(1000)
	w.command()
	w.Run(1000)
	x := w.nodes[1]
	other := newEntry((&state{}).entry([]uint32{1}, 99))
	for i := range 3 {
		v := signed(i, kindPrecommit, 0, 5, other.hash)
		other.round = 5
		other.members.Add(i)
		other.sigs = append(other.sigs, v.sig[:]...)
	}
	// A greeting tells that another entry was decided, and the answer proves it.
	e := x.M.Step(w.Now, name(0), (&message{vote: vote{kind: kindGreeting, slot: 1}, last: other.hash}).encode())
	if len(e.Send) != 1 || e.Send[0].Body[0] != kindAsk {
		t.Fatalf("%+v", e)
	}
	e = x.M.Step(w.Now, name(0), (&message{vote: vote{kind: kindDecision, slot: 0}, entry: other}).encode())
	if len(e.Out) != 1 || e.Out[0].(Forked).Slot != 0 {
		t.Fatalf("%+v", e.Out)
	}
	x.take(e)
	x.take(x.M.Vouch(w.Now))
	x.stop()
	x.start(false)
	w.Run(1000)
	if err := x.M.View().Abstains; err != ErrForked {
		t.Errorf("abstains: %v", err)
	}
	w.command()
	w.Run(10_000)
	if x.M.own().voted(kindPrevote, 0) || x.M.slot != 2 {
		t.Error("it votes, or does not follow the others")
	}
}

// A member that was far behind does not know the wishes of the others, which wait for it
// in a later round and say nothing more.
func TestLaterRound(t *testing.T) {
	w := newWorld(t, 1, 4)
	w.delay = 5
	w.start()
	w.Run(100)
	w.nodes[3].stop()
	for range 8 {
		w.command()
		w.Run(2000)
	}
	w.pass = func(_, _ int, msg *message) bool { return msg.kind != kindPrecommit }
	w.command()
	for w.nodes[1].M.round == 0 || w.nodes[2].M.round == 0 {
		w.Run(1)
	}
	w.nodes[0].stop()
	w.pass = nil
	w.Run(10_000)
	if w.nodes[1].M.own().wish != 2 || w.nodes[1].M.Deadline() != protocols.Never {
		t.Fatal("the script does not fit")
	}
	w.nodes[3].start(false)
	w.Run(20_000)
	w.wantAll()
}

// A member without work that missed all votes for an entry learns of the decision.
func TestWithoutWork(t *testing.T) {
	w := newWorld(t, 1, 4)
	w.delay = 5
	w.start()
	w.Run(100)
	w.pass = func(_, to int, msg *message) bool { return to != 3 || msg.kind > kindPrecommit }
	w.commands = []uint32{1}
	for _, n := range w.nodes[:3] {
		w.tell(n, 1)
	}
	w.Run(5000)
	w.wantAll()
}

// The same for a member with an older database. The others have heard its wish before, and it has forgotten theirs.
func TestLaterRoundAndOlderDisk(t *testing.T) {
	w := newWorld(t, 1, 4)
	w.delay = 5
	w.start()
	w.Run(100)
	older := maps.Clone(w.nodes[3].Disk)
	for range 8 {
		w.command()
		w.Run(2000)
	}
	w.nodes[0].stop() // it leads the next slot
	w.pass = func(_, _ int, msg *message) bool { return msg.kind == kindWish }
	w.command()
	for w.nodes[1].M.round == 0 || w.nodes[2].M.round == 0 {
		w.Run(1)
	}
	w.nodes[3].olderDisk(older, state{})
	w.Run(10_000)
	if w.nodes[1].M.own().wish != 2 || w.nodes[1].M.seats[0][3].wish != 1 {
		t.Fatal("the script does not fit")
	}
	w.pass = nil
	w.nodes[3].start(false)
	w.Run(20_000)
	w.nodes[3].take(w.nodes[3].M.Vouch(w.Now))
	w.Run(60_000)
	w.wantAll()
}
