package consensus

import (
	"slices"
	"testing"
)

// TestForgedVoteDoesNotCompleteAQuorum checks rules consensus-4 and consensus-14.
func TestForgedVoteDoesNotCompleteAQuorum(t *testing.T) {
	const leader, mallory, carol = 0, 2, 3
	n := alone(t)
	n.receive(leader, proposal(leader, 0, 0, entryA))
	n.receive(leader, voteMessage(leader, kindPrecommit, 0, 0, entryA))

	phases := []struct {
		name      string
		kind      kind
		hasQuorum func(Effects) bool
	}{
		{"prevote", kindPrevote, func(out Effects) bool { return slices.Contains(sentKinds(out), kindPrecommit) }},
		{"precommit", kindPrecommit, func(out Effects) bool { return len(eventsOf[Decided](out.Out)) > 0 }},
	}
	for _, phase := range phases {
		out := n.receive(mallory, &message{vote: vote{kind: phase.kind, hash: entryA.hash}})
		if phase.hasQuorum(out) {
			t.Fatalf("an unsigned %s completed the quorum", phase.name)
		}

		out.Append(n.receive(carol, voteMessage(carol, phase.kind, 0, 0, entryA)))
		if !phase.hasQuorum(out) {
			t.Fatalf("a third valid %s didn't complete the quorum", phase.name)
		}
		if f := out.Faults; len(f) != 1 || f[0].Culprit != name(mallory) || f[0].Kind != FaultBadSignature {
			t.Errorf("%s: faults = %+v, want one %s by %s", phase.name, f, FaultBadSignature, name(mallory))
		}
	}
}

// TestVerifiedVotesDoNotVouchForAForgedCertificate checks rule consensus-3. The member has already verified a prevote
// from each supposed signer, but for another entry or round.
func TestVerifiedVotesDoNotVouchForAForgedCertificate(t *testing.T) {
	otherEntry := forged(entryB, 3)
	otherRound := withCertificate(entryA, kindPrevote, 0, 0, 0, 1, 2)
	otherRound.round = 3
	tests := map[string]*message{
		"another entry": proposal(3, 0, 3, otherEntry),
		"another round": roundChange(0, 5, otherRound),
	}
	for title, msg := range tests {
		n := alone(t)
		n.receive(0, proposal(0, 0, 0, entryA))
		n.receive(2, voteMessage(2, kindPrevote, 0, 0, entryA))
		n.w.require(n.M.own().voted(kindPrecommit, 0), "a lock in round 0")
		n.enter(3)

		out := n.receive(3, msg)
		if slices.Contains(sentKinds(out), kindPrevote) {
			t.Errorf("%s: the member prevoted against its lock", title)
		}
		if f := out.Faults; len(f) != 1 || f[0].Kind != FaultBadCertificate {
			t.Errorf("%s: faults = %+v, want one %s", title, f, FaultBadCertificate)
		}
	}
}

// TestEarlyVotesOnlyCountInTheirOwnSlot checks rules consensus-4 and consensus-14 as the window of slots moves forward.
func TestEarlyVotesOnlyCountInTheirOwnSlot(t *testing.T) {
	const slot, leader = 3, 3
	n := alone(t)
	n.known = nil
	n.learn(0)

	out := n.receive(leader, proposal(leader, slot, 0, entryA))
	for _, i := range []int{0, 2, 3} {
		out.Append(n.receive(i, voteMessage(i, kindPrecommit, slot, 0, entryA)))
	}
	if got := eventsOf[Decided](out.Out); len(got) > 0 {
		t.Fatalf("precommits for slot %d decided slot %d", slot, got[0].Slot)
	}

	n.learn(slot - 1)
	if got := eventsOf[Decided](n.M.Tick(0).Out); len(got) != 1 || got[0].Slot != slot {
		t.Errorf("decisions = %+v, want one for slot %d", got, slot)
	}
}
