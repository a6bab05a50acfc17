package consensus

import (
	"maps"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
)

// This file checks rule consensus-15. A node from [alone] considers largeEntry valid, but is missing its part.

var largeEntry = new(state).largeEntry(0, 1)

// largeMessages returns each kind of message that carries largeEntry from member 0 to member 1.
func largeMessages() map[kind]*message {
	return map[kind]*message{
		kindPrevote:     proposal(0, 0, 0, largeEntry),
		kindRoundChange: roundChange(0, 1, withCertificate(largeEntry, kindPrevote, 0, 0, 0, 2, 3)),
		kindDecision:    decision(0, withCertificate(largeEntry, kindPrecommit, 0, 0, 0, 2, 3)),
	}
}

func withCompactEntry(msg *message) *message {
	return (&Machine{cfg: Config{Entries: new(node)}}).withCompactEntry(msg)
}

// receivers returns the recipients of the messages of one kind in the effects.
func receivers(out Effects, k kind) []protocols.NodeID {
	var ids []protocols.NodeID
	for _, e := range out.Send {
		if kind(e.Body[0]) == k {
			ids = append(ids, e.To)
		}
	}
	return ids
}

// A member that voted on a compact entry alone could help decide an entry that nobody can supply.
func TestNoVoteWithoutTheWholeEntry(t *testing.T) {
	n := alone(t)
	out := n.receive(0, withCompactEntry(proposal(0, 0, 0, largeEntry)))
	for _, i := range []int{0, 2, 3} {
		out.Append(n.receive(i, voteMessage(i, kindPrevote, 0, 0, largeEntry)))
		out.Append(n.receive(i, voteMessage(i, kindPrecommit, 0, 0, largeEntry)))
	}
	out.Append(n.receive(0, partMessage(largeCommand(2))))
	if len(out.Send) > 0 || n.M.slot > 0 {
		t.Fatalf("without the part: sent %v in slot %d, want nothing in slot 0", sentKinds(out), n.M.slot)
	}

	n.M.Supply(0, largeCommand(1))
	if got := eventsOf[Decided](n.M.Tick(0).Out); len(got) != 1 || !slices.Equal(got[0].Entry, largeEntry.data) {
		t.Errorf("with the part: decided %x, want the entry", got)
	}
}

func TestMismatchedCompactEntryIsAFault(t *testing.T) {
	messages := largeMessages()
	for _, k := range slices.Sorted(maps.Keys(messages)) { // so that a mutant always fails in the same way
		n := alone(t)
		msg := messages[k]
		msg.compact = n.M.compactEntryOf(new(state).largeEntry(7, 1).data)

		n.receive(0, msg)
		out := n.receive(2, partMessage(largeCommand(1)))
		if len(out.Faults) != 1 || out.Faults[0].Culprit != name(0) || len(out.Send) > 0 || n.M.slot > 0 {
			t.Errorf("kind %d: %+v, sent %v; want one fault of member 0, and no step", k, out.Faults, sentKinds(out))
		}
	}
}

// Each compact entry has the wrong entry hash, so a fault shows that the member hashed the parts.
func TestRepeatedCompactEntriesCostTheirSenderTheParts(t *testing.T) {
	for k, msg := range largeMessages() {
		n := alone(t)
		command := largeCommand(1)
		n.parts = map[hash][]byte{HashPart(command): command}
		msg.compact = n.M.compactEntryOf(new(state).largeEntry(7, 1, 1).data)

		wantHashed := func(when string, msg *message, times, want int) {
			got := 0
			for range times {
				got += len(n.receive(0, msg).Faults)
			}
			if got != want {
				t.Errorf("kind %d, %s: hashed %d entries, want %d", k, when, got, want)
			}
		}

		wantHashed("compact entries alone", msg, 20, maxLookups)
		wantHashed("one of two equal parts", partMessage(command), 1, 0)
		wantHashed("the other part", partMessage(command), 20, 1)
		n.enter(2)
		wantHashed("in a later round", msg, 20, maxLookups)
	}
}

// Each reconnection makes member 2 repeat its lock, and makes the member repeat its WANT for the part that it lacks.
// The two cross, and member 2 only answers the first WANT.
func TestLockArrivesAfterManyReconnections(t *testing.T) {
	lock := withCertificate(new(state).largeEntry(0, 1, 2), kindPrevote, 0, 0, 0, 2, 3)
	report := withCompactEntry(roundChange(0, 1, lock))
	for reconnections := range 2 * maxLookups {
		n := alone(t)
		n.parts = map[hash][]byte{HashPart(largeCommand(1)): largeCommand(1)}
		out := n.receive(2, report)
		for range reconnections {
			n.M.PeerUp(0, name(2))
			out = n.M.Tick(0)
			n.receive(2, report)
		}

		n.w.require(slices.Equal(sentKinds(out), []kind{kindWant}), "a WANT")
		wanted := must.Get(decode(out.Send[0].Body)).wanted
		for _, p := range report.compact {
			if slices.Contains(wanted, p.hash) {
				n.receive(2, partMessage(p.data))
			}
		}

		if n.M.prepared == nil {
			t.Errorf("after %d reconnections: the member doesn't have the lock", reconnections)
		}
	}
}

func TestLookupsStartAgainInEachSlot(t *testing.T) {
	n := alone(t)
	n.parts = map[hash][]byte{HashPart(largeCommand(1)): largeCommand(1)}
	for slot := range uint64(2 * maxLookups) {
		x := withCertificate(largeEntry, kindPrecommit, slot, 0, 0, 2, 3)
		n.M.Step(0, name(0), withCompactEntry(decision(slot, x)).encode())
		if n.M.slot != slot+1 {
			t.Fatalf("slot %d is still open, want it decided from local parts", slot)
		}
	}
}

// The sizes in a compact entry are all that keeps the assembled entry within MaxEntry.
func TestPartMustHaveItsStatedSize(t *testing.T) {
	n := alone(t)
	msg := withCompactEntry(largeMessages()[kindDecision])
	msg.compact[1].size++

	n.receive(0, msg)
	n.receive(0, partMessage(largeCommand(1)))

	if n.M.slot > 0 {
		t.Error("a part with another size completed the entry")
	}
}

func TestWantIsAnsweredOnce(t *testing.T) {
	n := alone(t)
	h := HashPart(largeCommand(1))
	n.known = nil
	n.receive(2, largeMessages()[kindDecision])

	var out Effects
	for range 10 {
		n.receive(0, statusMessage(0, hash{}, vote{}))
		out.Append(n.receive(0, wantMessage(largeEntry, h, h, h)))
		out.Append(n.receive(3, wantMessage(largeEntry, h))) // This member was never sent the compact entry.
	}

	if got := receivers(out, kindPart); !slices.Equal(got, fourMembers[:1]) {
		t.Errorf("parts went to %q, want one part to member 0", got)
	}
}

// The faulty member sends the decision first and keeps repeating it, but withholds the parts.
func TestWithheldDecisionComesFromAnotherPeer(t *testing.T) {
	n := alone(t)
	msg := withCompactEntry(largeMessages()[kindDecision])
	n.known = nil

	var out Effects
	for _, i := range []int{0, 2, 3} {
		out.Append(n.receive(i, msg))
	}
	for n.w.Now < 3*protocols.InitialBound/2 {
		n.w.Now += 50
		out.Append(n.receive(0, msg))
	}

	out.Append(n.receive(2, partMessage(largeCommand(1))))
	out.Append(n.M.Tick(maxTimeout))
	if got, want := receivers(out, kindWant), []protocols.NodeID{name(0), name(2)}; !slices.Equal(got, want) {
		t.Errorf("asked %q, want %q", got, want)
	}
	n.w.require(n.M.slot == 1, "a decision")
}

// The leader waits for a certificate's entry, but a member can't spoil the round by withholding it.
func TestLeaderFetchesTheEntryOfALock(t *testing.T) {
	for _, isServed := range []bool{true, false} {
		n := alone(t)
		n.receive(0, withCompactEntry(largeMessages()[kindRoundChange]))
		n.enter(1)
		if isServed {
			n.receive(0, partMessage(largeCommand(1)))
		} else {
			n.M.Tick(n.M.timeout() / 4)
		}
		if x := n.M.proposal(); x == nil || (x.hash == largeEntry.hash) != isServed {
			t.Errorf("served = %v: the leader proposes %x, want the lock if served, or else its own entry", isServed, x)
		}
	}
}

func TestLeaderProposesTheSameEntryAgain(t *testing.T) {
	n := alone(t)
	var proposed []hash
	for _, round := range []uint32{1, 5} {
		n.known = append(n.known, 1+round)
		n.receive(0, roundChange(0, round, nil))
		n.enter(round)
		proposed = append(proposed, n.M.proposal().hash)
	}
	if proposed[0] != proposed[1] {
		t.Errorf("the leader proposes %x, want the same entry twice", proposed)
	}
}

// One member is locked when they all restart, so the entry's part survives only in that member's records.
func TestLockedEntryOutlastsItsParts(t *testing.T) {
	w := newWorld(t, 1, 4).start()
	w.hasParts = true
	w.filter = func(_, to int, msg *message) bool { return to == 2 || msg.kind != kindPrevote || msg.entry != nil }
	w.decide(1, 500)
	locked := w.nodes[2].M.prepared
	w.require(locked != nil && w.nodes[1].M.prepared == nil && w.nodes[3].M.prepared == nil, "a single lock")

	w.filter = nil
	w.hasParts = false
	for _, n := range w.nodes {
		n.stop()
	}
	for _, n := range w.nodes[1:] {
		n.start()
	}
	w.Run(1000)
	if !slices.Equal(w.decided[0], locked.data) {
		t.Errorf("decided %x, want the locked entry", w.decided[0])
	}
}
