package consensus

import (
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/must"
)

// This file contains the shortest attack on each voting rule. Member 0 is Byzantine: it has no machine and sends
// whatever the script tells it to.

// scripted returns a committee of four that has decided some slots. Members see the Byzantine member as reachable.
func scripted(t *testing.T, slots int) *world {
	w := newWorld(t, 1, 4)
	w.maxDelay = 1
	w.nodes[0].byzantine = func(int, []byte) {}
	for _, n := range w.nodes[1:] {
		n.start()
		n.M.PeerUp(w.Now, name(0))
	}
	w.Run(100)
	w.decide(slots, 5000)
	w.require(w.nodes[1].M.slot == uint64(slots), "a slot for each command")
	return w
}

// require aborts the test if a script didn't reach the situation it's meant to test.
func (w *world) require(ok bool, situation string) {
	w.Helper()
	if !ok {
		w.Fatalf("the script did not lead to %s", situation)
	}
}

// inject immediately delivers a message from the Byzantine member.
func (w *world) inject(to int, msg *message) {
	n := w.nodes[to]
	n.do(n.M.Step(w.Now, name(0), msg.encode()))
}

// decideAtOneMember lets only member 3 decide slot 3, with precommits from itself, member 2 and the Byzantine member.
// witnessed controls whether member 1 sees any of member 2's votes.
func (w *world) decideAtOneMember(witnessed bool) {
	w.filter = func(from, to int, msg *message) bool {
		if msg.kind == kindPrevote {
			return to != 1 || msg.entry != nil
		}
		return msg.kind == kindPrecommit && (to == 3 || (from == 2 && witnessed))
	}
	w.decide(1, 50)
	w.inject(3, voteMessage(0, kindPrecommit, 3, 0, w.nodes[2].M.prepared))
	w.Run(50)
	w.require(w.nodes[3].M.slot == 4 && w.nodes[2].M.slot == 3, "a decision at member 3 alone")
	w.require(!w.nodes[1].M.own().precommit.exists(), "member 1 without a lock")
	w.filter = func(from, to int, _ *message) bool { return from != 3 && to != 3 }
}

// proposeAnotherEntry lets the Byzantine member lead round 1 of slot 3, and vote for a new entry.
func (w *world) proposeAnotherEntry() {
	w.inject(1, roundChange(3, 1, nil))
	w.inject(2, roundChange(3, 1, nil))
	w.Run(1200)
	other := w.nodes[1].state.entry(99, w.commands[3:]...)
	for _, to := range []int{1, 2} {
		w.inject(to, proposal(0, 3, 1, other))
		w.inject(to, voteMessage(0, kindPrecommit, 3, 1, other))
	}
	w.Run(500)
	w.require(w.nodes[1].M.own().voted(kindPrevote, 1), "a prevote of member 1 for the other entry")
}

// reconnect ends the script: the network no longer loses messages, and member 3 is back.
func (w *world) reconnect() {
	w.filter = nil
	w.connect(w.nodes[1], w.nodes[3])
	w.connect(w.nodes[2], w.nodes[3])
	w.Run(10_000)
}

// enter makes a node of [alone] enter a round of slot 0.
func (n *node) enter(round uint32) {
	n.receive(2, roundChange(0, round, nil))
	n.receive(3, roundChange(0, round, nil))
}

// prevotes moves a node of [alone] to a round of slot 0 in which a peer proposes x, and reports whether it prevotes.
func (n *node) prevotes(round uint32, x *entry) bool {
	n.enter(round)
	leader := n.M.leader(0, round)
	out := n.receive(leader, proposal(leader, 0, round, x))
	return slices.Contains(sentKinds(out), kindPrevote)
}

// learn tells a node of [alone] that its peers decided a slot. Entries A and B stay valid in the next slot.
func (n *node) learn(slot uint64) {
	n.do(n.M.Learn(n.w.Now, slot, encodeProof(withCertificate(entryA, kindPrecommit, slot, 0, 0, 2, 3))))
	n.state.slot = slot + 1
}

// TestLockedMemberPrevotesNoOtherEntry checks rule consensus-3: once a single member has decided an entry, no other
// entry can be decided.
func TestLockedMemberPrevotesNoOtherEntry(t *testing.T) {
	w := scripted(t, 3)
	w.decideAtOneMember(true)
	w.proposeAnotherEntry()
	w.reconnect()
	w.wantAllApplied()
}

// TestOnlyALaterCertificateUnlocks checks rule consensus-3: a certificate from before the lock has no effect, but a
// later one unlocks the member.
func TestOnlyALaterCertificateUnlocks(t *testing.T) {
	for certified, want := range map[uint32]bool{1: false, 3: true} {
		n := alone(t)
		n.enter(2)
		n.receive(2, proposal(2, 0, 2, entryA))
		n.receive(3, voteMessage(3, kindPrevote, 0, 2, entryA))
		n.w.require(n.M.own().voted(kindPrecommit, 2), "a lock in round 2")

		n.enter(4)
		n.receive(0, proposal(0, 0, 4, withCertificate(entryB, kindPrevote, 0, certified, 0, 2, 3)))
		if got := n.M.own().voted(kindPrevote, 4); got != want {
			t.Errorf("locked in round 2, shown a certificate of round %d: prevoted = %v, want %v", certified, got, want)
		}
	}
}

// TestForgedCertificateDoesNotUnlock checks rule consensus-3. The leader presents the prevotes of an early round as
// later ones.
func TestForgedCertificateDoesNotUnlock(t *testing.T) {
	n := alone(t)
	n.enter(2)
	n.receive(2, proposal(2, 0, 2, entryA))
	n.receive(3, voteMessage(3, kindPrevote, 0, 2, entryA))
	n.w.require(n.M.own().voted(kindPrecommit, 2), "a lock in round 2")

	n.enter(4)
	forged := withCertificate(entryB, kindPrevote, 0, 0, 0, 2, 3)
	forged.round = 3
	n.receive(0, proposal(0, 0, 4, forged))
	if n.M.own().voted(kindPrevote, 4) {
		t.Error("the member prevoted against its lock, want no prevote")
	}
}

// TestOlderCertificateIsNotAdopted checks rule consensus-5. A leader proposes its prepared entry without looking at its
// lock.
func TestOlderCertificateIsNotAdopted(t *testing.T) {
	n := alone(t)
	older := withCertificate(entryB, kindPrevote, 0, 0, 0, 2, 3)
	n.enter(4)
	n.receive(2, roundChange(0, 5, withCertificate(entryA, kindPrevote, 0, 3, 0, 2, 3)))
	n.receive(0, proposal(0, 0, 4, older))
	n.receive(0, roundChange(0, 5, older))
	if got := n.M.prepared.round; got != 3 {
		t.Errorf("the prepared entry is from round %d, want round 3", got)
	}
}

// TestLaterCertificateIsNotUsedInAnEarlierRound checks rule consensus-3: a prevote can only rely on a certificate from
// an earlier round.
func TestLaterCertificateIsNotUsedInAnEarlierRound(t *testing.T) {
	later := withCertificate(entryB, kindPrevote, 0, 3, 0, 2, 3)

	follower := alone(t)
	out := follower.receive(0, proposal(0, 0, 4, later))
	if slices.Contains(sentKinds(out), kindPrevote) {
		t.Error("a member in round 0 prevoted the proposal for round 4")
	}

	leader := alone(t)
	leader.receive(0, roundChange(0, 5, later))
	out = leader.receive(2, roundChange(0, 1, nil))
	leader.w.require(leader.M.View().Round == 1, "round 1")
	if slices.Contains(sentKinds(out), kindPrevote) {
		t.Error("the leader of round 1 proposed an entry that was certified in round 3")
	}
}

// TestRestartKeepsTheRoundOfTheLastVote checks rule consensus-9.
func TestRestartKeepsTheRoundOfTheLastVote(t *testing.T) {
	n := alone(t)
	n.enter(2)
	restarted, _, err := New(n.M.cfg, 0, nil, n.receive(2, proposal(2, 0, 2, entryA)).Persist)
	must.Do(t, err)
	if got := restarted.View().Round; got != 2 {
		t.Errorf("the member restarts in round %d, want round 2", got)
	}
}

// TestNoPrecommitAfterRoundChange checks rule consensus-5. In each round the Byzantine member completes a quorum of
// prevotes at one member, just after that member has left the round. If the member locked then, the next leader would
// not know, and would propose an entry that the member must refuse.
func TestNoPrecommitAfterRoundChange(t *testing.T) {
	const slot = 5 // Members 1, 2 and 3 lead first.
	w := scripted(t, slot)
	attacked := map[uint32]bool{} // by round
	w.filter = func(from, to int, msg *message) bool {
		m := w.nodes[from].M
		round := msg.round - 1
		leaves := msg.kind == kindRoundChange && m.own().voted(kindPrevote, round)
		if leaves && !attacked[round] && m.leader(slot, msg.round) != from {
			attacked[round] = true
			late := &message{vote: signed(0, kindPrevote, slot, round, m.own().prevote.hash)}
			w.After(0, from, func() { w.inject(from, late) })
		}
		return to != 2 || msg.entry == nil || msg.round > 0 // Member 2 misses the first proposal.
	}

	w.decide(1, 60_000)
	w.require(attacked[0], "an attack in round 0")
	w.wantAllApplied()
	if round := w.nodes[1].decidedRound(slot); round != 1 {
		t.Errorf("decided in round %d, want round 1", round)
	}
}

// TestMemberThatLeftTheRoundLearnsTheDecision checks rule consensus-8. A member asks for the next round just before its
// peers decide with help from the Byzantine member, which doesn't send it any votes. After that, nobody has anything
// left to send.
func TestMemberThatLeftTheRoundLearnsTheDecision(t *testing.T) {
	w := scripted(t, 3)
	w.filter = func(_, to int, msg *message) bool { return to != 1 || msg.kind != kindPrevote || msg.entry != nil }
	w.submitTo(w.nodes[1])
	w.Run(500)
	w.deliver(w.nodes[2], 4)
	w.deliver(w.nodes[3], 4)
	w.Run(600)
	left, locked := w.nodes[1].M.own(), w.nodes[2].M.own()
	w.require(left.roundChange == 1 && locked.roundChange == 0 && locked.precommit.exists(), "an early round change")

	precommit := voteMessage(0, kindPrecommit, 3, 0, w.nodes[2].M.prepared)
	w.inject(2, precommit)
	w.inject(3, precommit)
	w.Run(10_000)
	w.wantAllApplied()
}
