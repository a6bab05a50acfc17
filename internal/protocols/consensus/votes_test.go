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

// TestHeldVotesDoNotVouchForOtherSignatures checks rules consensus-4 and consensus-14. A member that kept such a
// certificate would pass it on, and its peers would reject its lock or its decision and blame it.
func TestHeldVotesDoNotVouchForOtherSignatures(t *testing.T) {
	for _, kind := range []kind{kindPrevote, kindPrecommit} {
		n := alone(t)
		n.receive(2, voteMessage(2, kind, 0, 0, entryA))
		x := withCertificate(entryA, kind, 0, 0, 0, 2, 3)
		x.sigs[SignatureSize] ^= 1 // member 2's
		msg := roundChange(0, 1, x)
		if kind == kindPrecommit {
			msg = decision(0, x)
		}

		if f := n.receive(0, msg).Faults; len(f) != 1 || f[0].Culprit != name(0) || f[0].Kind != FaultBadCertificate {
			t.Errorf("kind %d: faults = %+v, want one %s by member 0", kind, f, FaultBadCertificate)
		}
	}
}

// TestRepeatingAProposalDoesNotGetItAccepted checks rules consensus-2, consensus-3 and consensus-14. A member remembers
// that it has checked the leader's proposal, which must never be mistaken for having accepted it.
func TestRepeatingAProposalDoesNotGetItAccepted(t *testing.T) {
	tests := map[string]struct {
		entry    *entry
		validity Validity
	}{
		"an invalid entry":            {entryA, Never},
		"an entry for another state":  {entryA, OtherState},
		"an entry that's still early": {entryA, NotYet},
		"a forged certificate":        {forged(entryA, 3), Yes},
	}
	for title, test := range tests {
		n := alone(t)
		n.M.cfg.Entries = fixedSource{EntrySource: n, validity: test.validity}
		for attempt := range 3 {
			if n.prevotes(2, test.entry) || n.M.own().prevote.exists() {
				t.Errorf("%s: prevoted on attempt %d, want no prevote", title, attempt)
				break
			}
		}
	}
}

// TestEarlyProposalOutlastsItsLeadersOtherMessages checks rules consensus-2 and consensus-14. Member 0 leads rounds 0
// and 4, and its second proposal arrives before the member gets to that round.
func TestEarlyProposalOutlastsItsLeadersOtherMessages(t *testing.T) {
	tests := map[string]*message{
		"the same vote after a restart": voteMessage(0, kindPrevote, 0, 4, entryB),
		"an earlier proposal":           proposal(0, 0, 0, entryA),
		"a conflicting proposal":        proposal(0, 0, 4, entryA),
	}
	for title, msg := range tests {
		n := alone(t)
		n.receive(0, proposal(0, 0, 4, entryB))
		n.receive(0, msg)
		n.enter(4)

		if got := n.M.own().prevote; got.round != 4 || got.hash != entryB.hash {
			t.Errorf("%s: prevoted %x in round %d, want entry B in round 4", title, got.hash, got.round)
		}
	}
}
