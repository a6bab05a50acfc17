package replica

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// This file checks that large content crosses each link only once, and that the rules for this can't be exploited.

const largeSize = 2 * largeMessage

// submitPadded has a member's operator submit a direct operation of the given size that leaves no trace.
func (c *cluster) submitPadded(i, size int) Ticket {
	return c.must(c.Nodes[i].M.Submit(c.Now, vaultName, []byte(vaultClear+strings.Repeat("x", size))))
}

// isPart reports whether a message is a PART of package consensus.
func isPart(m message) bool { return m.kind == msgConsensus && m.body[0] == 7 }

// TestCommandsCrossEachLinkOnce checks rules consensus-15 and replica-6, even when rounds fail and authors have more to
// send.
func TestCommandsCrossEachLinkOnce(t *testing.T) {
	const n = 4
	c := newCluster(t, n, 1)
	c.startAll()
	clear(c.sent)
	until := c.Now + 4*second
	c.drop = func(_, to int, m message) bool { // Drop all precommits at first, then only those to member 3.
		return m.kind == msgConsensus && m.body[0] == 2 && (c.Now < until || to == 3)
	}
	var last Ticket
	for _, size := range []int{largeSize, 1, 2, 3} {
		for i := range n {
			last = c.submitPadded(i, size)
		}
		c.Run(20)
	}
	c.confirmed(n-1, last)
	c.waitIdle()
	if got, once := c.sent[msgConsensus].bytes+c.sent[msgCommand].bytes, n*(n-1)*largeSize; got > once+largeSize {
		t.Errorf("the members sent %d bytes, want little more than %d", got, once)
	}
}

// TestLargeCommandIsRevisedOnlyToTakeBackAVote checks rule replica-6. The command has a direct operation and yes votes,
// and waits.
func TestLargeCommandIsRevisedOnlyToTakeBackAVote(t *testing.T) {
	tests := map[string]struct {
		change   func(*cluster, module.ProposalID)
		versions int
	}{
		"another operator call": {func(c *cluster, _ module.ProposalID) { c.submitPadded(0, 1) }, 1},
		"proposals end and open": {func(c *cluster, id module.ProposalID) {
			c.vote(id, false, 1, 2, 3)
			c.open(1, vaultName, fmt.Append(nil, "after ", id))
		}, 1},
		"another direct operation": {func(c *cluster, id module.ProposalID) {
			c.setDesiredOp(0, fmt.Sprint(vaultClear, id))
		}, 1},
		"the operator votes no": {func(c *cluster, id module.ProposalID) { c.vote(id, false, 0) }, 2},
	}

	for name, test := range tests {
		c := newCluster(t, 4, 1)
		c.startAll()
		ids := xslices.Map([]byte("abc"), func(b byte) module.ProposalID { return c.open(1, vaultName, []byte{b}) })
		c.waitIdle()
		versions := 0
		c.drop = func(from, to int, m message) bool {
			if from == 0 && to == 1 && m.kind == msgCommand {
				versions++
			}
			return m.kind == msgHold
		}

		c.members[0].vaultReactor.review = func(module.Motion) error { return nil }
		c.setDesiredOp(0, vaultClear)
		c.submitPadded(0, largeSize)
		c.Run(second)
		for _, id := range ids {
			test.change(c, id)
			c.Run(second)
		}

		if versions != test.versions {
			t.Errorf("%s: the command was sent %d times, want %d", name, versions, test.versions)
		}
	}
}

// TestRevisionsAreRateLimited checks rule replica-6. A reactor changes its mind every millisecond while the log is
// stalled.
func TestRevisionsAreRateLimited(t *testing.T) {
	c := newCluster(t, 4, 1)
	c.startAll()
	c.waitIdle()
	var sent int
	var last []byte
	c.drop = func(from, to int, m message) bool {
		if from == 0 && to == 1 && m.kind == msgCommand {
			sent += len(m.body)
			last = m.body
		}
		return true
	}

	var directOp string
	for i := range 1000 {
		directOp = fmt.Sprint(vaultClear, i, strings.Repeat("x", 4000))
		c.setDesiredOp(0, directOp)
		c.Run(1)
	}
	c.Run(second)

	if limit := keptVersionBytes + 3*authorRate; sent > limit {
		t.Errorf("the member sent %d bytes of commands to one peer, want at most %d", sent, limit)
	}
	if !strings.Contains(string(last), directOp) {
		t.Error("the member never sent its last change")
	}
}

// TestUnsentVoteIsTakenBack checks rule replica-6. A member votes yes while it's cut off, and changes its mind before
// it reconnects. Its vote is the only one that the proposal still needs.
func TestUnsentVoteIsTakenBack(t *testing.T) {
	const voter = 0
	for refused, position := range []string{"first", "middle", "last"} {
		t.Run(position, func(t *testing.T) {
			c := newCluster(t, 4, 1)
			c.startAll()
			ids := c.cutOffDecidingVoter(voter)
			reactor := c.members[voter].vaultReactor
			reactor.review = func(module.Motion) error { return nil }
			c.Nodes[voter].M.Refresh(c.Now)
			c.Run(second)

			reactor.review = func(motion module.Motion) error {
				if motion.ID == ids[refused] {
					return module.ErrUndecided
				}
				return nil
			}
			c.Nodes[voter].M.Refresh(c.Now)
			c.Run(second)
			c.drop = nil
			c.reconnect()
			c.waitIdle()

			for i, id := range ids {
				_, hasEnded := c.members[1].ended[id]
				if want := i != refused; hasEnded != want {
					t.Errorf("proposal %d ended = %t, want %t", id, hasEnded, want)
				}
			}
		})
	}
}

// TestEveryUnsentVoteIsTakenBack checks rule replica-6 when the operator rejects several proposals in turn, whoever
// cast the yes votes and however large the waiting command is.
func TestEveryUnsentVoteIsTakenBack(t *testing.T) {
	const voter = 0
	tests := map[string]struct {
		padding    int
		isOperator bool
	}{
		"a reactor's votes in a small command":    {padding: 1},
		"a reactor's votes in a large command":    {padding: largeSize},
		"the operator's votes in a small command": {padding: 1, isOperator: true},
		"the operator's votes in a large command": {padding: largeSize, isOperator: true},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 4, 1)
			c.startAll()
			ids := c.cutOffDecidingVoter(voter)
			if test.isOperator {
				for _, id := range ids {
					c.vote(id, true, voter)
				}
			} else {
				c.members[voter].vaultReactor.review = func(module.Motion) error { return nil }
			}
			c.submitPadded(voter, test.padding)
			c.Run(second)

			for _, id := range ids {
				c.vote(id, false, voter)
				c.Run(second)
			}
			c.drop = nil
			c.reconnect()
			c.waitIdle()

			for _, id := range ids {
				if _, hasEnded := c.members[1].ended[id]; hasEnded {
					t.Errorf("proposal %d passed with a vote that was taken back", id)
				}
			}
		})
	}
}

// TestChangingVotesDoNotStarveALargeCommand checks rules replica-6 and replica-8. Member 2 gets the command late, so it
// switches versions at different times from member 1. If the versions kept coming, the two would never hold the same
// one.
func TestChangingVotesDoNotStarveALargeCommand(t *testing.T) {
	c := newCluster(t, 4, 1)
	c.startAll()
	ids := []module.ProposalID{c.open(1, vaultName, []byte("a")), c.open(1, vaultName, []byte("b"))}
	c.waitIdle()
	lateUntil := c.Now + minHoldTime/2
	c.drop = func(from, to int, m message) bool {
		return (from == 3 && m.kind == msgHold) || (to == 2 && m.kind == msgCommand && c.Now < lateUntil)
	}

	step := 0
	c.members[0].vaultReactor.review = func(motion module.Motion) error {
		if motion.ID == ids[step%2] {
			return nil
		}
		return module.ErrUndecided
	}
	c.submitPadded(0, largeMessage)
	for ; step < 60 && len(c.Nodes[0].M.operator.queue) > 0; step++ {
		c.Nodes[0].M.Refresh(c.Now)
		c.Run(second / 2)
		if c.Now == lateUntil {
			c.reconnect()
		}
	}

	if len(c.Nodes[0].M.operator.queue) > 0 {
		t.Error("the large command never got into the log")
	}
}

// cutOffDecidingVoter opens three proposals that only need voter's yes vote, and then drops all of voter's messages.
func (c *cluster) cutOffDecidingVoter(voter int) []module.ProposalID {
	var ids []module.ProposalID
	for i := range byte(3) {
		id := c.open(1, vaultName, []byte{i})
		c.vote(id, true, 1, 2)
		ids = append(ids, id)
	}
	c.waitIdle()
	for c.status(voter).Leader == idOf(voter) { // Its own entry would carry the vote.
		c.addEntries(1, 1)
		c.waitIdle()
	}

	c.drop = func(from, to int, _ message) bool { return from == voter || to == voter }
	return ids
}

// setDesiredOp makes a member's reactor want one direct operation to the vault.
func (c *cluster) setDesiredOp(i int, directOp string) {
	c.members[i].vaultReactor.desired = func() (_, _ [][]byte) { return [][]byte{[]byte(directOp)}, nil }
	c.Nodes[i].M.Refresh(c.Now)
}

// TestPeerCannotKeepTheReactorsBusy checks rule timing-7, under which the Tick after an input isn't charged to anyone.
func TestPeerCannotKeepTheReactorsBusy(t *testing.T) {
	level.Need(t, level.CI)
	c := newCluster(t, 4, 1)
	g := guestOp{guest: idOf(1)}
	directOp := newRelayed(g, 0)
	samples := map[messageKind]message{msgRelay: directOp.message()}
	c.drop = func(_, _ int, m message) bool {
		samples[m.kind] = m
		return false
	}
	c.startAll()
	c.confirmed(1, c.submitPadded(1, largeSize))
	c.waitIdle()

	r := c.Nodes[0].M
	consulted := 0
	c.members[0].vaultReactor.desired = func() (_, _ [][]byte) {
		consulted++
		return nil, nil
	}
	repeat := func(name string, input func()) {
		consulted = 0
		for range 100 {
			c.Now++
			input()
			r.Tick(c.Now)
		}
		if consulted > 2 {
			t.Errorf("%s: the reactors were consulted %d times in 100 ms, want at most twice", name, consulted)
		}
	}

	repeat("a resync", func() { r.PeerUp(c.Now, idOf(1)) })
	for kind := range 256 {
		m := samples[messageKind(kind)]
		m.kind = messageKind(kind)
		repeat(fmt.Sprint("kind ", kind), func() { r.Step(c.Now, idOf(1), codec.Write(m.layout)) })
	}
}

// TestRevisedCommandNeedsNoRequest checks rule consensus-15 for a leader that proposes a version which its peers have
// replaced.
func TestRevisedCommandNeedsNoRequest(t *testing.T) {
	c := newCluster(t, 4, 1)
	c.startAll()
	c.drop = func(from, to int, m message) bool {
		if isPart(m) {
			t.Errorf("member %d sends member %d a part, want none", from, to)
		}
		return false
	}
	for size := range 4 {
		c.submitPadded(0, 1000+size)
		c.submitPadded(1, 1000+size)
		c.Run(1)
	}
	c.waitIdle()
}

// TestVersionsOfACommandAreBounded checks rule consensus-15.
func TestVersionsOfACommandAreBounded(t *testing.T) {
	for size, want := range map[int]int{1000: keptVersions, MaxCommandSize: 2} {
		var q authorQueue
		for range 10 {
			q.remember(1, make([]byte, size))
		}
		kept := len(q.recent)
		q.advance(1)
		if kept != want || len(q.recent) > 0 {
			t.Errorf("%d bytes: %d versions, and %d once applied; want %d and 0", size, kept, len(q.recent), want)
		}
	}
}

// equivocate gives each running member another large version of a faulty member's next command.
func (c *cluster) equivocate(bad, size int) {
	for to := range c.members {
		if c.Up(to) && c.Nodes[bad].M.seat != nil {
			c.inject(bad, c.forge(bad, nil, vaultOp(vaultClear, fmt.Sprintf("%*d %d", size, to, c.Now))), to)
		}
	}
}

// TestEquivocatingAuthorSpoilsNoRound checks rule consensus-15. If honest leaders lost their rounds while parts were
// being fetched, faulty leaders would choose every entry. The timeout is as short as rule consensus-7 allows.
func TestEquivocatingAuthorSpoilsNoRound(t *testing.T) {
	const bad, rtt = 0, 100
	c := newCluster(t, 4, 1)
	c.Delay = func(int, int) protocols.Time { return rtt / 2 }
	c.configure = func(_ int, cfg *Config) {
		cfg.Estimate = func(protocols.NodeID) protocols.Estimate { return protocols.Estimate{Measured: true, RTT: rtt} }
	}
	c.startAll()
	c.faulty[bad] = true
	c.drop = func(from, _ int, m message) bool { // It never votes.
		return from == bad && m.kind == msgConsensus && m.body[0] <= 2
	}

	for range 4 {
		leader := c.Index(c.status(1).Leader)
		slot := len(c.states)
		c.equivocate(bad, 1000)
		c.Run(4*rtt + 1)
		if leader != bad && len(c.states) == slot {
			t.Errorf("leader %d has no entry after four round trips", leader)
		}
		c.waitIdle()
	}
}

// TestWithheldPartsStallNobody checks rule consensus-15. A faulty member equivocates all the time, and gives parts to
// just enough members for a decision. The victim restarts, catches up, is restored, and goes through a handover.
func TestWithheldPartsStallNobody(t *testing.T) {
	const bad, victim = 0, 3
	for seed := range seeds(2) {
		c := newCluster(t, 4, seed)
		c.startAll()
		backup := maps.Clone(c.Nodes[victim].Disk)

		withheld := 0
		c.drop = func(from, to int, m message) bool {
			if from != bad || to != victim {
				return false
			}
			if isPart(m) {
				withheld++
			}
			return isPart(m) || m.kind == msgEntries
		}
		var attack func()
		attack = func() {
			c.equivocate(bad, 1000)
			c.After(protocols.Time(500+c.Rand.IntN(1000)), bad, attack)
		}
		attack()

		events := []func(){
			func() {
				c.stop(victim)
				c.start(victim)
			},
			func() {
				c.stop(victim)
				c.Run(5 * second)
				c.start(victim)
			},
			func() { c.restore(victim, backup) },
			func() {
				c.change(admitProposal(idOf(c.addPendingMember(1)), idOf(1)), 1, 2, 3)
				c.waitCommittee(0, 2, 3, 4)
			},
		}
		for _, event := range events {
			event()
			c.Run(3 * second)

			start := c.Now
			ticket := c.submitPadded(victim, 1000)
			if err := c.confirmed(victim, ticket).Err; err != nil {
				t.Errorf("seed %d: the victim's direct operation ended with %v, want nil", seed, err)
			}
			if took := c.Now - start; took > 5*second {
				t.Errorf("seed %d: the victim's direct operation took %d ms, want at most 5 s", seed, took)
			}
		}

		if withheld == 0 {
			t.Errorf("seed %d: no part was withheld", seed)
		}
	}
}

// limitUplinks gives each member an uplink of 1 Mbit/s. It carries one message at a time, which is the worst order: the
// first receiver of a command has it long before the last.
func (c *cluster) limitUplinks() {
	free := make([]protocols.Time, len(c.members))
	c.Send = func(from, to int, envelope protocols.Envelope) {
		free[from] = max(free[from], c.Now) + protocols.Time(len(envelope.Body)/125)
		c.After(free[from]-c.Now, from, func() { c.deliver(from, to, envelope) })
	}
}

// TestLogAdvancesOnSlowUplinks checks rules consensus-7 and consensus-15 with a command so large that sending each copy
// takes longer than a timeout.
func TestLogAdvancesOnSlowUplinks(t *testing.T) {
	const n, size = 5, 200_000
	for author := range level.Pick(1, n, n) {
		c := newCluster(t, n, 1)
		c.startAll()
		c.limitUplinks()
		clear(c.sent)
		start := c.Now
		c.confirmed(author, c.submitPadded(author, size))
		c.waitCaughtUp()
		took := c.Now - start
		c.waitIdle()
		copies := (c.sent[msgConsensus].bytes + c.sent[msgCommand].bytes) / size
		if took > 8*second || copies > 6 { // The author's four copies take 6.4 s.
			t.Errorf("author %d: %d ms and %d copies, want at most 8 s and 6 copies", author, took, copies)
		}
	}
}

// TestEquivocatingAuthorOnSlowUplinks checks rule replica-8. A faulty member with a fast link never votes, and keeps
// trying to make the leaders upload its large commands.
func TestEquivocatingAuthorOnSlowUplinks(t *testing.T) {
	level.Need(t, level.CI)
	const bad, size = 0, 200_000
	give := func(c *cluster, size int, to ...int) {
		c.inject(bad, c.forge(bad, nil, vaultOp(vaultClear, fmt.Sprintf("%*d", size, c.Now))), to...)
	}

	for _, n := range sizes() {
		honest := indexes(1, n)
		f := protocols.MaxFaulty(n)
		tactics := []struct {
			name   string
			do     func(*cluster)
			copies int // for which an honest direct operation may have to wait
		}{
			{"another version for each", func(c *cluster) { c.equivocate(bad, size) }, 0},
			{"a bare quorum", func(c *cluster) { give(c, size, honest[f:]...) }, 2 * f},
			{"displaced at the followers", func(c *cluster) {
				leader := c.Index(c.status(1).Leader)
				followers := slices.DeleteFunc(slices.Clone(honest), func(i int) bool { return i == leader })
				cmd := c.forge(bad, nil, vaultOp(vaultClear, fmt.Sprintf("%*d", size, c.Now)))
				c.inject(bad, cmd, followers...)
				for i := range keptVersions {
					c.After(100, bad, func() { give(c, largeSize+i, followers...) })
				}
				c.After(200, bad, func() { c.inject(bad, cmd, leader) })
			}, 0},
		}

		for _, tactic := range tactics {
			c := newCluster(t, n, 1)
			c.startAll()
			c.limitUplinks()
			c.drop = func(from, _ int, m message) bool { return from == bad && m.kind == msgConsensus }
			var attack func()
			attack = func() {
				tactic.do(c)
				c.After(4*second, bad, attack)
			}
			attack()

			var worst protocols.Time
			for range 6 {
				c.Run(second)
				start := c.Now
				c.confirmed(1, c.submitPadded(1, 1))
				worst = max(worst, c.Now-start)
			}

			t.Logf("%d members, %s: %d ms", n, tactic.name, worst)
			if most := 3*second + protocols.Time(tactic.copies*size/125); worst > most {
				t.Errorf("an honest direct operation took %d ms, want at most %d ms", worst, most)
			}
		}
	}
}

// TestLargeCommandFindsItsQuorum checks rule replica-8. The members hold different commands from earlier processes of
// the author, and then lose their notices about the new one.
func TestLargeCommandFindsItsQuorum(t *testing.T) {
	c := newCluster(t, 4, 1)
	c.startAll()
	slots := len(c.states)
	c.equivocate(0, largeSize)
	c.Run(second)
	c.drop = func(_, _ int, m message) bool { return m.kind == msgHold }
	ticket := c.submitPadded(0, largeSize)
	c.Run(minHoldTime)
	if len(c.states) != slots {
		t.Fatal("the log grew, want no entry until a quorum is known to have the command")
	}
	c.drop = nil
	for i, n := range c.Nodes {
		for step := 1; step < 4; step++ {
			c.Do(i, n.M.PeerUp(c.Now, idOf((i+step)%4)))
		}
	}
	c.Run(second)
	if len(c.states) == slots {
		t.Error("no entry after the status messages, want one")
	}
	c.confirmed(0, ticket)
}

// TestAnswerOnItsWayIsNotRepeated checks rule replica-9.
func TestAnswerOnItsWayIsNotRepeated(t *testing.T) {
	c := newCluster(t, 4, 1)
	owes := false
	c.configure = func(_ int, cfg *Config) {
		cfg.Estimate = func(protocols.NodeID) protocols.Estimate { return protocols.Estimate{Owes: owes} }
	}
	c.startAll()
	c.confirmed(0, c.submitPadded(0, largeSize))
	r := c.Nodes[0].M

	steps := []struct {
		when    string
		do      func()
		answers int
	}{
		{"at first", func() { owes = true }, 1},
		{"after a timeout", func() { c.Now += minFetchTimeout }, 0},
		{"after a new connection", func() { r.PeerUp(c.Now, idOf(1)) }, 1},
		{"much later", func() { c.Now += repeatAfter }, 1},
		{"after the acknowledgement", func() { owes = false }, 1},
	}
	for _, step := range steps {
		step.do()
		out := c.stepWith(r, 1, message{kind: msgEntryRequest})
		if got := len(receivers(out, msgEntries)); got != step.answers {
			t.Errorf("%s: %d answers, want %d", step.when, got, step.answers)
		}
	}
}
