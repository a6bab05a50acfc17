package keys

import (
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// progress returns the node's progress, given that it can reach all nodes that are up.
func (n *node) progress() Progress {
	c := n.cluster
	c.Helper()
	n.reactor.cfg.Reachable = func() map[module.MemberID]bool {
		reachable := make(map[module.MemberID]bool)
		for i, m := range c.members {
			reachable[m.id] = c.Up(i)
		}
		return reachable
	}

	p, ok := n.reactor.Progress(n.local(Name))
	if !ok {
		c.Fatalf("node %d doesn't report any progress", n.index)
	}
	return p
}

// wantWaitText checks that one of the node's wait reasons contains text.
func (n *node) wantWaitText(text string) {
	n.cluster.Helper()
	waits := n.reactor.Waits(n.local(Name))
	if !slices.ContainsFunc(waits, func(w module.Wait) bool { return strings.Contains(w.Until, text) }) {
		n.cluster.Fatalf("node %d: Waits = %+v, want one that says %q", n.index, waits, text)
	}
}

func TestProgressNamesLateAndSkippedMembers(t *testing.T) {
	c := createFederation(t, 4)
	c.stop(3)
	c.decide(Name, NewKeyProposal("bridge", Bitcoin, Options{}))
	c.waitUntilAwaited(3)

	n := c.node(0)
	if p := n.progress(); !p.CanSkip() || !slices.Equal(p.Late, c.ids(3)) {
		t.Errorf("progress = %+v, want node 3 to be late and skippable", p)
	}
	n.wantWaitText("without these members within a minute")

	// A second failure keeps the restarted ceremony from finishing.
	c.waitFor(SkipAfter, "node 3 is skipped", func(n *node) bool { return len(n.state.running.skipped) > 0 })
	c.stop(2)
	c.Run(second)

	p := n.progress()
	if !slices.Equal(p.Skipped, c.ids(3)) {
		t.Errorf("progress = %+v, want node 3 to be skipped", p)
	}
	if !p.IsBlocked() || p.CanSkip() || len(p.Late) > 0 {
		t.Errorf("progress = %+v, want it to be blocked, with no promise to skip anyone", p)
	}
	n.wantWaitText("which has skipped " + c.members[3].card.Name + "; it can only skip 1 of the members")
}

func TestProgressOfTwoMembers(t *testing.T) {
	c := createFederation(t, 2)
	c.members[1].intercept = func(*node, module.Input, *module.Effects) bool { return true }
	c.decide(Name, NewKeyProposal("bridge", Bitcoin, Options{}))
	if p := c.node(0).progress(); p.CanSkip() || p.IsBlocked() {
		t.Errorf("progress = %+v, want it to be neither skippable nor blocked yet", p)
	}

	c.Run(SkipAfter + second)
	if p := c.node(0).progress(); !slices.Contains(p.Missing, c.members[1].id) {
		t.Errorf("progress = %+v, want node 1 to be missing after a minute, although it's online", p)
	}
	c.node(0).wantWaitText("a committee of two can't skip a member")
}

// TestAdviceForKeyBehindARotationWorks replaces the member that the wait reason names.
func TestAdviceForKeyBehindARotationWorks(t *testing.T) {
	c := createFederation(t, 4)
	c.stop(3)
	c.decide(membership.Name, membership.RotateProposal(c.witness().replica.Committee().Number))
	c.decide(Name, NewKeyProposal("bridge", Bitcoin, Options{}))

	n := c.node(0)
	if p := n.progress(); !p.AwaitsChange || !p.IsBlocked() || p.CanSkip() {
		t.Errorf("progress = %+v, want it to be blocked by the rotation", p)
	}
	n.wantWait(WaitQueued, 3)
	n.wantWaitText("the operators must bring back or replace these nodes")

	c.join(c.members[3].id)
	c.waitUsable("bridge")
}

func TestProgressDeadline(t *testing.T) {
	cases := []struct {
		restartIn protocols.Time
		when      string
		canSkip   bool
	}{
		{restartIn: -60 * second, when: "within a minute", canSkip: false},
		{restartIn: -60*second + 1, when: "within a minute", canSkip: true},
		{restartIn: 60 * second, when: "within a minute", canSkip: true},
		{restartIn: 60*second + 1, when: "within 2 minutes", canSkip: true},
		{restartIn: 180 * second, when: "within 3 minutes", canSkip: true},
	}
	for _, test := range cases {
		p := Progress{MaxSkipped: 1, RestartIn: test.restartIn}
		if got := p.When(); got != test.when {
			t.Errorf("%d ms: When = %q, want %q", test.restartIn, got, test.when)
		}
		if got := p.CanSkip(); got != test.canSkip {
			t.Errorf("%d ms: CanSkip = %t, want %t", test.restartIn, got, test.canSkip)
		}
	}
}

// Members that stall but stay online take turns being skipped, which must not look like progress.
func TestProgressOfMembersThatTakeTurnsIsBlocked(t *testing.T) {
	c := createFederation(t, 4)
	for _, staller := range c.members[2:] {
		staller.intercept = func(_ *node, input module.Input, _ *module.Effects) bool {
			_, isJobDone := input.(module.JobDone)
			return isJobDone
		}
	}
	c.decide(Name, NewKeyProposal("bridge", Bitcoin, Options{}))
	c.waitFor(4*SkipAfter, "the second restart", func(n *node) bool { return n.state.running.restarts == 2 })

	c.Run(SkipAfter + second)

	if p := c.node(0).progress(); !p.IsBlocked() || !slices.Equal(p.Missing, union(c.ids(2), c.ids(3))) {
		t.Errorf("progress = %+v, want it to be blocked by nodes 2 and 3", p)
	}
}

// A member that restarts waits another minute before it votes, so an old vote doesn't mean that the key is stuck.
func TestProgressAfterAQuorumOutage(t *testing.T) {
	c := createFederation(t, 4)
	c.stop(3)
	c.decide(Name, NewKeyProposal("bridge", Bitcoin, Options{}))
	c.waitUntilAwaited(3)
	c.stop(2)
	c.Run(3 * SkipAfter)

	c.start(2)
	c.Run(SkipAfter / 2)

	if p := c.node(0).progress(); !p.CanSkip() {
		t.Errorf("progress = %+v, want node 3 to be skippable", p)
	}
	c.waitUsable("bridge")
}
