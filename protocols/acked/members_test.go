package acked

import (
	"errors"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
)

func TestAddErrors(t *testing.T) {
	m := mustNew(t, "alice", 1, "bob")
	for name, err := range map[string]error{
		"incarnation 0": m.Add("carol", 0), "self": m.Add("alice", 3), "known": m.Add("bob", 3),
	} {
		if !errors.Is(err, ErrConfig) {
			t.Errorf("Add (%s): error %v, want ErrConfig", name, err)
		}
	}
	m.Remove("mallory")
	must.Do(t, m.Add("aaron", 4))
	var order []protocols.NodeID
	for _, p := range m.order {
		order = append(order, p.id)
	}
	if !slices.IsSorted(order) || len(order) != 2 {
		t.Errorf("effects would not be in order: %v", order)
	}
}

// A peer that's removed while messages are queued and then added again sees a restart, even though it remembers the
// earlier conversation.
func TestRemoveAndAdd(t *testing.T) {
	p := newPair(t)
	p.send(p.alice, "bob", []byte("one"))
	p.Run(0)

	p.send(p.alice, "bob", []byte("dropped"))
	p.alice.Remove("bob")
	if !panics(func() { p.alice.Send(p.Now, "bob", protocols.Echo, []byte("x")) }) {
		t.Fatal("Send to a removed peer did not panic")
	}
	e := p.alice.Step(p.Now, "bob", protocols.Echo, []byte{1})
	if len(e.Faults) != 1 || e.Faults[0].Kind != FaultNotPeer {
		t.Fatalf("effects of a removed peer's frame = %+v, want one FaultNotPeer", e)
	}
	if len(p.alice.Tick(p.Now).Send) != 0 || p.alice.Deadline() != protocols.Never {
		t.Fatal("the machine sends, or has a deadline, after its only peer was removed")
	}

	p.Now += resendMin + 1 // an earlier restart would not be accepted
	must.Do(t, p.alice.Add("bob", 99))
	p.alice.PeerUp(p.Now, "bob")
	p.send(p.alice, "bob", []byte("two"))
	p.send(p.bob, "alice", []byte("three"))
	p.Run(0)
	p.Run(60_000)
	p.Run(0)
	if got := bodies(p.events["bob"]); len(got) != 2 || string(got[1]) != "two" {
		t.Errorf("bob got %q", got)
	}
	if count[Resumed](p.events["bob"]) != 1 {
		t.Error("bob did not get exactly one Resumed for the lost messages")
	}

	p.send(p.bob, "alice", []byte("four"))
	p.Run(0)
	got := bodies(p.events["alice"])
	if len(got) == 0 || string(got[len(got)-1]) != "four" || len(p.faults) != 0 {
		t.Errorf("alice got %q, faults %v", got, p.faults)
	}
}
