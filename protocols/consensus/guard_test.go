package consensus

import (
	"errors"
	"fmt"
	"maps"
	"testing"

	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/test/sim/drivetest"
)

func wantAbstains(t *testing.T, n *node, when string, want error) {
	t.Helper()
	if got := n.M.View().Abstains; !errors.Is(got, want) {
		t.Errorf("%s: reason to abstain = %v, want %v", when, got, want)
	}
}

// TestMemberListensBeforeItVotes checks rule A10: a process votes only after t-1 peers have greeted it.
func TestMemberListensBeforeItVotes(t *testing.T) {
	n := newWorld(t, 1, 4).nodes[1]
	n.start()
	n.receive(0, greeting(0, hash{}, vote{}))
	wantAbstains(t, n, "after one greeting", ErrListening)
	n.receive(2, greeting(0, hash{}, vote{}))
	wantAbstains(t, n, "after two greetings", nil)
}

// TestForgottenVoteMakesMemberAbstain checks rule A10: a member that has lost its lock with its database is shown its
// precommit, and does not help to decide another entry.
func TestForgottenVoteMakesMemberAbstain(t *testing.T) {
	w := scripted(t, 3)
	n := w.nodes[2]
	backup := maps.Clone(n.Disk)
	w.decideAtOneMember(true)

	n.rollBack(backup)
	n.start()
	n.M.PeerUp(w.Now, name(0))
	w.inject(2, greeting(3, hash{}, vote{}))
	w.Run(50)
	wantAbstains(t, n, "in the slot of the forgotten vote", ErrOlder)

	w.proposeAnotherEntry()
	w.reconnect()
	w.wantAllApplied()
	wantAbstains(t, n, "in the next slot", nil)
}

// TestRestoredMemberTrustsNoGreeting checks rule A11. No reachable honest member has seen the forgotten precommit, and
// the Byzantine member claims an early slot. Only Config.Restored keeps the log from forking.
func TestRestoredMemberTrustsNoGreeting(t *testing.T) {
	w := scripted(t, 3)
	n := w.nodes[2]
	backup := maps.Clone(n.Disk)
	w.decideAtOneMember(false)

	n.rollBack(backup)
	n.startAs(true)
	n.M.PeerUp(w.Now, name(0))
	w.inject(2, greeting(0, hash{}, vote{}))
	w.Run(50)

	w.proposeAnotherEntry()
	w.reconnect()
	w.wantAllApplied()
}

// TestRestoredMemberReportsTheRestore checks that a forgotten vote, which is normal after a restore, does not hide the
// restore as the reason for abstaining.
func TestRestoredMemberReportsTheRestore(t *testing.T) {
	w := scripted(t, 3)
	n := w.nodes[2]
	backup := maps.Clone(n.Disk)
	w.decideAtOneMember(true)

	n.rollBack(backup)
	n.startAs(true)
	n.M.PeerUp(w.Now, name(0))
	w.inject(2, greeting(3, hash{}, vote{}))
	w.Run(50)
	wantAbstains(t, n, "in the slot of the forgotten vote", ErrRestored)
}

// TestRestoredMemberVotesAfterRecovered checks rule A11: the abstention outlasts restarts and the catching up, and ends
// when something new is decided.
func TestRestoredMemberVotesAfterRecovered(t *testing.T) {
	w := newWorld(t, 1, 4).start()
	n := w.nodes[1]
	backup := maps.Clone(n.Disk)
	w.decide(20, 100)

	n.rollBack(backup)
	n.startAs(true)
	w.Run(5000)
	w.wantAllApplied()
	wantAbstains(t, n, "after catching up", ErrRestored)

	n.stop()
	n.start()
	w.Run(1000)
	wantAbstains(t, n, "after another start", ErrRestored)

	w.decide(1, 5000)
	n.stop()
	n.start()
	w.nodes[2].kill() // Now its vote is needed.
	w.decide(1, 5000)
	w.wantAllApplied()
}

// TestForgottenVoteIsNotTakenForASecondProcess checks rules A10 and A11: a forgotten vote calls for no operator, even
// if it comes in a decision before most greetings, or if a Byzantine member shows it late.
func TestForgottenVoteIsNotTakenForASecondProcess(t *testing.T) {
	forgotten := signed(1, kindPrecommit, 0, 0, entryA.hash)
	cases := []struct {
		restored bool
		second   *message
	}{
		{restored: false, second: decision(0, withCertificate(entryA, kindPrecommit, 0, 0, 0, 1, 2))},
		{restored: true, second: greeting(0, hash{}, forgotten)},
	}
	for _, c := range cases {
		n := newWorld(t, 1, 4).nodes[1]
		n.startAs(c.restored)
		n.receive(0, greeting(1, entryA.hash, vote{}))
		n.do(n.M.Step(0, name(0), c.second.encode()))
		wantAbstains(t, n, fmt.Sprintf("with Restored = %v", c.restored), ErrListening)
	}
}

// TestRestoredMemberOfTwoVotes checks rule A11: where every vote is needed, abstaining would stop the log for ever.
func TestRestoredMemberOfTwoVotes(t *testing.T) {
	w := newWorld(t, 1, 2)
	w.nodes[0].start()
	w.nodes[1].startAs(true)
	w.decide(1, 5000)
	w.wantAllApplied()
}

// TestRestoredMemberOfThreeOrMoreAbstains checks rule A11. Three members tolerate no fault, but two of them decide.
func TestRestoredMemberOfThreeOrMoreAbstains(t *testing.T) {
	for size := 3; size <= 7; size++ {
		n := newWorld(t, 1, size).nodes[0]
		n.startAs(true)
		for peer := 1; peer < size; peer++ {
			n.receive(peer, greeting(0, hash{}, vote{}))
		}
		wantAbstains(t, n, fmt.Sprint("in a committee of ", size), ErrRestored)
	}
}

// TestSecondProcessIsNoticed checks rules A10 and A12. Two processes run with one identity, and the peers are connected
// to them in turns. A process notices and abstains before the double votes amount to a proof.
func TestSecondProcessIsNoticed(t *testing.T) {
	w := newWorld(t, 1, 4).start()
	w.onFault = func(_ *node, f protocols.Fault) {
		if f.Kind != FaultDoubleVote || f.Culprit != name(1) {
			t.Errorf("fault = %+v, want at most a double vote of member 1 in one slot", f)
		}
	}
	w.decide(3, 500)

	a := w.nodes[1]
	b := newNode(w, 1, &drivetest.Node[*Machine]{ID: a.ID, Disk: maps.Clone(a.Disk)})
	a.forgetful, b.forgetful = true, true
	switchTo := func(process *node) {
		w.nodes[1], w.Nodes[1] = process, process.Node
		w.Lose(func(from, to int) bool { return from == 1 || to == 1 })
		for _, i := range []int{0, 2, 3} {
			w.connect(w.nodes[i], process)
		}
	}

	w.nodes[1], w.Nodes[1] = b, b.Node
	b.start()
	w.Run(20)
	for range 40 {
		for _, process := range []*node{a, b} {
			w.decide(1, 8)
			switchTo(process)
			w.Run(200)
		}
	}

	if x, y := a.M.checkMayVote(), b.M.checkMayVote(); !errors.Is(x, ErrCopied) && !errors.Is(y, ErrCopied) {
		t.Errorf("reasons to abstain = %v and %v, want %v for a process", x, y, ErrCopied)
	}
	w.Run(10_000)

	// The operator stops one process and forces the other to vote, because its vote is then needed.
	b.do(b.M.ForceVoting(w.Now))
	w.nodes[2].kill()
	w.decide(1, 120_000) // It first sits out some rounds (A11).
	w.wantAllApplied()
}

// TestOlderForgottenVoteDoesNotShortenTheAbstention checks rule A10. Otherwise a faulty peer could make a member vote
// twice in a slot.
func TestOlderForgottenVoteDoesNotShortenTheAbstention(t *testing.T) {
	n := newWorld(t, 1, 4).nodes[1]
	n.start()
	n.do(n.M.Step(0, name(0), greeting(0, hash{}, signed(1, kindPrecommit, 5, 0, entryA.hash)).encode()))
	n.do(n.M.Step(0, name(2), greeting(0, hash{}, signed(1, kindPrecommit, 2, 0, entryA.hash)).encode()))
	if got := n.M.guard.abstainBelow; got != 6 {
		t.Errorf("the member votes again in slot %d, want 6", got)
	}
}
