package consensus

import (
	"errors"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/protocols"
)

// TestMemberOneSlotBehindGetsTheDecision checks rule consensus-8: a status message closes a one-slot gap without the
// caller's help, even if all members have restarted since.
func TestMemberOneSlotBehindGetsTheDecision(t *testing.T) {
	w := newWorld(t, 1, 4).start()
	late := w.nodes[3]
	late.kill()
	w.decide(1, 5000)

	for _, n := range w.nodes {
		n.stop()
	}
	w.start()
	w.wantAllApplied()
	if ahead := eventsOf[Ahead](late.events); len(ahead) > 0 {
		t.Errorf("events = %+v, want no Ahead", ahead)
	}
}

// TestMemberFarBehindReportsAhead checks rule consensus-8: a longer gap is left to the caller, and after Learn the
// member votes.
func TestMemberFarBehindReportsAhead(t *testing.T) {
	w := newWorld(t, 1, 4).start()
	late := w.nodes[3]
	late.kill()
	w.decide(20, 100)

	late.start()
	w.Run(1000)
	if !slices.Contains(late.events, Event(Ahead{Peer: name(0), Slot: 20})) || eventsOf[Decided](late.events) != nil {
		t.Errorf("events = %+v, want Ahead for slot 20, and no Decided", late.events)
	}

	w.nodes[1].kill()
	w.decide(1, 100)
	w.wantAllApplied()
}

// TestMemberThatMissedAllVotesIsReminded checks rule consensus-8 for an idle member, which has no timer running.
func TestMemberThatMissedAllVotesIsReminded(t *testing.T) {
	w := newWorld(t, 1, 4).start()
	w.filter = func(_, to int, msg *message) bool { return to != 3 || msg.kind > kindPrecommit }
	w.submitTo(w.nodes[:3]...)
	w.Run(5000)
	w.wantAllApplied()
}

func TestMemberThatHasCaughtUpIsNotReminded(t *testing.T) {
	w := newWorld(t, 1, 4).start()
	w.decide(1, 5000)
	m := w.nodes[0].M

	for slot, want := range []int{1, 0} {
		m.peers[3].slot = uint64(slot)
		m.peers[3].latest = vote{}
		m.remindAt = 0
		var out Effects
		m.remind(&out)
		if len(out.Send) != want {
			t.Errorf("a silent peer in slot %d: sent %v, want %d status messages", slot, sentKinds(out), want)
		}
	}
}

// TestVoteInTheNextSlotLeadsToARequest checks rule consensus-8: the member first waits for the missing votes, and asks
// once.
func TestVoteInTheNextSlotLeadsToARequest(t *testing.T) {
	n := alone(t)
	n.known = nil
	const lag = protocols.InitialBound
	if out := n.receive(2, voteMessage(2, kindPrevote, 1, 0, entryA)); len(out.Send) > 0 || n.M.Deadline() != lag {
		t.Errorf("at first: sent %v, deadline %d; want nothing until %d", sentKinds(out), n.M.Deadline(), lag)
	}
	got := append(sentKinds(n.M.Tick(lag)), sentKinds(n.M.Tick(9*lag))...)
	if !slices.Equal(got, []kind{kindStatus}) {
		t.Errorf("later: sent %v, want one status message", got)
	}
}

// TestDecisionIsSentOncePerConnection checks rule consensus-14: small status messages cannot make a member send large
// messages.
func TestDecisionIsSentOncePerConnection(t *testing.T) {
	w := newWorld(t, 1, 4).start()
	w.decide(1, 5000)
	var sent []kind
	for range 10 {
		sent = append(sent, sentKinds(w.nodes[1].receive(0, statusMessage(0, hash{}, vote{})))...)
	}
	if !slices.Equal(sent, []kind{kindDecision}) {
		t.Errorf("after ten status messages from slot 0: sent %v, want one decision", sent)
	}

	w.decide(1, 5000)
	sent = sentKinds(w.nodes[1].receive(0, statusMessage(1, hash{}, vote{})))
	if !slices.Equal(sent, []kind{kindDecision}) {
		t.Errorf("after a status message from slot 1: sent %v, want the next decision", sent)
	}
}

func TestLearnNeverGoesBack(t *testing.T) {
	n := alone(t)
	for _, slot := range []uint64{7, 3} {
		n.M.Learn(0, slot, encodeProof(withCertificate(entryA, kindPrecommit, slot, 0, 0, 2, 3)))
		if got := n.M.View().Slot; got != 8 {
			t.Errorf("open slot after learning slot %d = %d, want 8", slot, got)
		}
	}
}

// TestForkStopsVotingForever checks rule consensus-13. It takes more than f faulty members to make the second
// certificate.
func TestForkStopsVotingForever(t *testing.T) {
	w := newWorld(t, 1, 4).start()
	w.decide(1, 5000)
	n := w.nodes[1]
	other := withCertificate(entryB, kindPrecommit, 0, 5, 0, 2, 3)

	if got := sentKinds(n.receive(0, statusMessage(1, other.hash, vote{}))); !slices.Equal(got, []kind{kindDecision}) {
		t.Errorf("after a status message with another last entry: sent %v, want the decision", got)
	}

	n.do(n.receive(0, decision(0, other)))
	if got := eventsOf[Forked](n.events); !slices.Equal(got, []Forked{{Slot: 0}}) {
		t.Errorf("events = %+v, want Forked in slot 0", got)
	}

	n.do(n.M.ForceVoting(w.Now))
	n.stop()
	n.start()
	clear(n.sent)
	w.decide(1, 10_000)
	w.wantAllApplied()

	if err := n.M.View().Abstains; !errors.Is(err, ErrForked) {
		t.Errorf("after ForceVoting and a restart: reason to abstain = %v, want %v", err, ErrForked)
	}
	if len(n.sent) > 0 {
		t.Errorf("after ForceVoting and a restart: %d votes, want none", len(n.sent))
	}
}

// TestPeerThatLeftGetsAStatusMessageAfterCatchingUp checks rule consensus-8: a peer's ROUND-CHANGE counts even if this
// member was far behind when it arrived. The peer isn't running a timer, and may have no other honest member to learn
// the decision from.
func TestPeerThatLeftGetsAStatusMessageAfterCatchingUp(t *testing.T) {
	const slot = 7
	n := alone(t)
	n.receive(2, voteMessage(2, kindPrecommit, slot, 0, entryA))
	n.receive(2, roundChange(slot, 1, nil))
	out := n.M.Learn(0, slot, encodeProof(withCertificate(entryA, kindPrecommit, slot, 0, 0, 2, 3)))
	if got := sentKinds(out); !slices.Equal(got, []kind{kindStatus}) || out.Send[0].To != name(2) {
		t.Errorf("after learning the slot: sent %v, want one status message to the peer that has left the round", got)
	}
}
