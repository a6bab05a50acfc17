package consensus

import (
	"bytes"
	"errors"
	"testing"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/sim/drivetest"
	"github.com/frostfed/frostfed/protocols"
)

var fourMembers = []protocols.NodeID{name(0), name(1), name(2), name(3)}

// TestProofHoldsForOneSlotOfOneCommittee checks rule consensus-4: only a quorum's precommits for this entry, slot and
// committee prove a decision.
func TestProofHoldsForOneSlotOfOneCommittee(t *testing.T) {
	genuine := withCertificate(entryA, kindPrecommit, 7, 2, 0, 1, 3)
	proof := encodeProof(genuine)
	got, ok := VerifyProof(logID, fourMembers, drivetest.Verify, 7, proof)
	if unverified, _ := ProofEntry(proof); !ok || !bytes.Equal(got, entryA.data) || !bytes.Equal(unverified, got) {
		t.Errorf("VerifyProof = %x, %v and ProofEntry = %x; want %x", got, ok, unverified, entryA.data)
	}
	if _, ok := VerifyProof([32]byte{9}, fourMembers, drivetest.Verify, 7, proof); ok {
		t.Error("VerifyProof accepted the proof for another committee with the same members")
	}

	otherEntry, otherRound := *genuine, *genuine
	otherEntry.data = entryB.data
	otherRound.round = 3
	falseProofs := map[string]*entry{
		"another entry":  &otherEntry,
		"another round":  &otherRound,
		"another slot":   withCertificate(entryA, kindPrecommit, 8, 2, 0, 1, 3),
		"prevotes":       withCertificate(entryA, kindPrevote, 7, 2, 0, 1, 3),
		"too few votes":  withCertificate(entryA, kindPrecommit, 7, 2, 0, 1),
		"a non-member":   withCertificate(entryA, kindPrecommit, 7, 2, 0, 1, 4),
		"no certificate": entryA,
	}
	for what, x := range falseProofs {
		if _, ok := VerifyProof(logID, fourMembers, drivetest.Verify, 7, encodeProof(x)); ok {
			t.Errorf("VerifyProof accepted a proof with %s", what)
		}
	}
}

func TestMalformedProofIsRejected(t *testing.T) {
	valid := encodeProof(withCertificate(entryA, kindPrecommit, 7, 2, 0, 1, 3))
	proofs := map[string][]byte{
		"no certificate":     encodeProof(entryA),
		"no entry":           valid[:len(valid)-len(entryA.data)],
		"an oversized entry": append(bytes.Clone(valid), make([]byte, MaxEntry)...),
	}
	for what, proof := range proofs {
		if _, ok := ProofEntry(proof); ok {
			t.Errorf("ProofEntry accepted a proof with %s", what)
		}
	}
}

// TestProofNeedsTwoThirdsAtEverySize checks rules consensus-1 and consensus-4. With four members, two-thirds, 2f+1 and
// a majority are all the same number, so it takes other sizes to tell them apart.
func TestProofNeedsTwoThirdsAtEverySize(t *testing.T) {
	var members []protocols.NodeID
	for last, quorum := range []int{1, 2, 2, 3, 4, 4, 5, 6, 6, 7} {
		members = append(members, name(last))
		var signers []int
		for i := range members {
			signers = append(signers, i)
			proof := encodeProof(withCertificate(entryA, kindPrecommit, 7, 2, signers...))
			if _, ok := VerifyProof(logID, members, drivetest.Verify, 7, proof); ok != (len(signers) == quorum) {
				t.Errorf("VerifyProof with %d of %d votes = %t, want true only with %d",
					len(signers), len(members), ok, quorum)
			}
		}
	}
}

// doubleVoteOf returns two conflicting precommits of a member.
func doubleVoteOf(i int, slot uint64) doubleVote {
	return doubleVote{signed(i, kindPrecommit, slot, 0, entryA.hash), signed(i, kindPrecommit, slot, 0, entryB.hash)}
}

// TestDoubleVotesInTwoSlotsAreAProof checks rule consensus-12: the first slot is only reported, and the second slot
// completes a proof, even after a restart.
func TestDoubleVotesInTwoSlotsAreAProof(t *testing.T) {
	w := newWorld(t, 1, 4).start()
	var faults []protocols.Fault
	w.onFault = func(_ *node, f protocols.Fault) { faults = append(faults, f) }
	n := w.nodes[1]

	for _, slot := range []uint64{0, 0, 1} {
		for _, v := range doubleVoteOf(3, slot) {
			n.do(n.M.Step(w.Now, name(3), (&message{vote: v}).encode()))
		}
		n.stop()
		n.start()
	}

	if len(faults) != 3 || faults[0].Proof != nil || faults[1].Proof != nil ||
		faults[2].Kind != FaultRepeatedDoubleVote {
		t.Fatalf("faults = %+v, want two without a proof and then %s", faults, FaultRepeatedDoubleVote)
	}

	if culprit, err := VerifyDoubleVotes(logID, faults[2].Proof, drivetest.Verify); culprit != name(3) || err != nil {
		t.Errorf("VerifyDoubleVotes = %q, %v; want %q", culprit, err, name(3))
	}
	if _, err := VerifyDoubleVotes([32]byte{9}, faults[2].Proof, drivetest.Verify); !errors.Is(err, ErrNoProof) {
		t.Errorf("VerifyDoubleVotes for another committee: %v, want %v", err, ErrNoProof)
	}
}

// TestHonestVotesAreNoProof checks rule consensus-12: nobody can assemble a proof from votes that do not conflict in
// two slots.
func TestHonestVotesAreNoProof(t *testing.T) {
	first := doubleVoteOf(3, 0)
	cast := signed(3, kindPrecommit, 1, 0, entryA.hash)
	cases := map[string]doubleVote{
		"the same slot twice":   first,
		"the same vote twice":   {cast, cast},
		"two rounds":            {cast, signed(3, kindPrecommit, 1, 1, entryB.hash)},
		"two slots":             {cast, signed(3, kindPrecommit, 2, 0, entryB.hash)},
		"two kinds":             {cast, signed(3, kindPrevote, 1, 0, entryB.hash)},
		"another member's vote": {cast, signed(2, kindPrecommit, 1, 0, entryB.hash)},
	}
	for what, second := range cases {
		doubles := doubleVoteProof{culprit: name(3), first: first, second: second}
		proof := codec.Write(doubles.layout)
		if _, err := VerifyDoubleVotes(logID, proof, drivetest.Verify); !errors.Is(err, ErrNoProof) {
			t.Errorf("VerifyDoubleVotes with %s: %v, want %v", what, err, ErrNoProof)
		}
	}
}

// TestDoubleVoteIsFoundInACertificate checks rule consensus-12 for a member that sends different votes to different
// peers.
func TestDoubleVoteIsFoundInACertificate(t *testing.T) {
	n := alone(t)
	n.receive(3, voteMessage(3, kindPrecommit, 0, 0, entryA))
	out := n.M.Step(0, name(2), decision(0, withCertificate(entryB, kindPrecommit, 0, 0, 0, 2, 3)).encode())
	if len(eventsOf[Decided](out.Out)) != 1 {
		t.Errorf("events = %+v, want Decided", out.Out)
	}
	if f := out.Faults; len(f) != 1 || f[0].Culprit != name(3) || f[0].Kind != FaultDoubleVote {
		t.Errorf("faults = %+v, want %s of member 3", f, FaultDoubleVote)
	}
}

// TestTwoDoubleVotesInOneSlotAreNoProof checks rule consensus-12 for a member that was started twice by accident, and
// whose two processes both prevoted and precommitted before the guard stopped them.
func TestTwoDoubleVotesInOneSlotAreNoProof(t *testing.T) {
	precommits := doubleVoteOf(3, 0)
	prevotes := doubleVote{signed(3, kindPrevote, 0, 0, entryA.hash), signed(3, kindPrevote, 0, 0, entryB.hash)}
	for what, second := range map[string]doubleVote{"prevotes": prevotes, "swapped": {precommits[1], precommits[0]}} {
		doubles := doubleVoteProof{culprit: name(3), first: precommits, second: second}
		_, err := VerifyDoubleVotes(logID, codec.Write(doubles.layout), drivetest.Verify)
		if !errors.Is(err, ErrNoProof) {
			t.Errorf("VerifyDoubleVotes with %s: %v, want %v", what, err, ErrNoProof)
		}
	}
}
