package consensus

import (
	"maps"
	"slices"
	"testing"
)

// takesForRollback restarts a node, has a faulty peer show it one of its own votes in a status message, and reports
// whether the node treats that vote as proof of a rollback.
func (n *node) takesForRollback(v vote) bool {
	n.kill()
	n.start()
	effects := n.M.Step(n.w.Now, name(3), statusMessage(0, hash{}, v).encode())
	return slices.ContainsFunc(eventsOf[MissingVote](effects.Out), MissingVote.ProvesRollback)
}

// TestOnlyAnUndeclaredRollbackIsProved checks rule consensus-10: a peer cannot halt a member by replaying the member's
// votes.
func TestOnlyAnUndeclaredRollbackIsProved(t *testing.T) {
	stories := map[string]struct {
		play      func(n *node, backup map[string][]byte)
		wantProof bool
	}{
		"only crashes": {play: func(*node, map[string][]byte) {}},
		"a restore under way": {play: func(n *node, backup map[string][]byte) {
			n.rollBack(backup)
			n.startAs(true)
		}},
		"a finished restore": {play: func(n *node, backup map[string][]byte) {
			n.rollBack(backup)
			n.startAs(true)
			n.w.Run(5000)
			n.w.decide(1, 5000)
			n.w.require(!n.M.View().Restored, "the end of the restore")
		}},
		"forced voting without the newest entries": {play: func(n *node, backup map[string][]byte) {
			n.rollBack(backup)
			n.startAs(true)
			n.forceVoting()
		}},
		"a rollback after needless forcing": {wantProof: true, play: func(n *node, backup map[string][]byte) {
			n.rollBack(backup)
			n.start()
			n.forceVoting()
		}},
		"an undeclared rollback": {wantProof: true, play: func(n *node, backup map[string][]byte) {
			n.rollBack(backup)
			n.start()
		}},
	}

	for title, story := range stories {
		t.Run(title, func(t *testing.T) {
			w := newWorld(t, 1, 4).start()
			victim := w.nodes[1]
			backup := maps.Clone(victim.Disk)
			var votes []vote
			w.filter = func(from, to int, msg *message) bool {
				isVote := msg.kind == kindPrevote || msg.kind == kindPrecommit
				if isVote && from == victim.i && to == 3 {
					votes = append(votes, msg.vote)
				}
				return true
			}

			w.decide(5, 500)
			w.require(len(votes) >= 5, "votes in several slots")

			story.play(victim, backup)

			for _, v := range votes {
				if got := victim.takesForRollback(v); got != story.wantProof {
					t.Errorf("the vote of slot %d proves a rollback: %t, want %t", v.slot, got, story.wantProof)
				}
			}
			if victim.takesForRollback(signed(3, kindPrevote, 50, 0, entryA.hash)) {
				t.Error("a vote signed by the peer itself was accepted as proof of a rollback")
			}
		})
	}
}

// TestVotesOfTheOpenSlotProveNoRollback checks rule consensus-10 for a member that stores only the last of several
// prevotes.
func TestVotesOfTheOpenSlotProveNoRollback(t *testing.T) {
	n := alone(t)
	for _, leader := range []int{2, 3} {
		n.enter(uint32(leader))
		n.do(n.receive(leader, proposal(leader, 0, uint32(leader), entryA)))
	}

	for round, want := range map[uint32]bool{2: false, 3: false, 4: true} {
		if got := n.takesForRollback(signed(n.i, kindPrevote, 0, round, entryA.hash)); got != want {
			t.Errorf("the prevote of round %d proves a rollback: %t, want %t", round, got, want)
		}
	}
}

// TestLateForceVotingDoesNotExcuseARollback checks rule consensus-10 for an operator who forces voting after the
// abstention has already ended.
func TestLateForceVotingDoesNotExcuseARollback(t *testing.T) {
	n := newWorld(t, 1, 4).nodes[1]
	n.start()
	n.do(n.receive(0, statusMessage(0, hash{}, signed(n.i, kindPrevote, 0, 0, entryA.hash))))
	n.do(n.receive(2, statusMessage(0, hash{}, vote{})))
	wantAbstains(t, n, "in the slot of the forgotten vote", ErrMissingVote)
	n.do(n.receive(0, decision(0, withCertificate(entryA, kindPrecommit, 0, 0, 0, 2, 3))))
	wantAbstains(t, n, "in the next slot", nil)

	n.forceVoting()

	if !n.takesForRollback(signed(n.i, kindPrevote, 5, 0, entryA.hash)) {
		t.Error("a later forgotten vote was not reported as a rollback")
	}
}
