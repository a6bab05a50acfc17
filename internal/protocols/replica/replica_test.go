package replica

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/sim/drivetest"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// TestPayoutNeedsThreshold checks rule replica-4: a proposal is approved only while t yes votes stand at the same time.
func TestPayoutNeedsThreshold(t *testing.T) {
	c := newCluster(t, 4, 1)
	c.startAll()
	id := c.pay(0, "rent", 5*autoLimit)

	c.vote(id, true, 0, 1)
	c.waitIdle()
	c.vote(id, false, 0)
	c.waitIdle()
	c.vote(id, true, 2)
	c.waitIdle()
	if got := len(c.members[3].paid); got != 0 {
		t.Fatalf("payouts with two standing approvals = %d, want 0", got)
	}

	c.vote(id, true, 3)
	c.waitPaid("rent")
	c.waitIdle()
}

// TestLostCommandIsResent checks rule replica-6: a pending command goes out again when a link comes back.
func TestLostCommandIsResent(t *testing.T) {
	c := newCluster(t, 4, 1)
	c.startAll()
	c.intercept(0, func() { c.submit(0, payoutName, newList(t, "rent", 1, 100)) })
	c.waitIdle()
	for _, peer := range c.founders.Members[1:] {
		c.Do(0, c.Nodes[0].M.PeerUp(c.Now, peer))
	}
	c.waitPaid("rent")
}

// TestRivalListsArePaidOnce checks rule replica-4: Decide may refuse an approved proposal. Every member's policy
// approves both lists, and the cluster checks that the reference is paid only once.
func TestRivalListsArePaidOnce(t *testing.T) {
	for seed := range seeds(3) {
		c := newCluster(t, 4, seed)
		c.startAll()
		c.submit(0, payoutName, newList(t, "rent", 1, 100))
		c.submit(1, payoutName, newList(t, "rent", 2, 200))
		c.waitPaid("rent")
		c.waitIdle()
	}
}

// TestProposalExpires checks rule replica-4: after its lifetime every member votes no, including those that had voted
// yes.
func TestProposalExpires(t *testing.T) {
	c := newCluster(t, 4, 1)
	c.configure = func(_ int, cfg *Config) { cfg.ProposalLifetime = minute }
	c.startAll()
	id := c.pay(0, "rent", 5*autoLimit)
	c.vote(id, true, 0, 1)
	c.waitEnded(id, Refused)
	c.waitIdle()
}

// TestChainFollowsNodes checks rule replica-5: observations are decided in the order of the lists, and only with t
// votes.
func TestChainFollowsNodes(t *testing.T) {
	c := newCluster(t, 4, 1)
	c.startAll()

	before := len(c.states)
	for i := range c.members {
		c.showBlocks(i, "main", 3*64)
	}
	c.waitHeight(1 + 3*64)
	if got, limit := len(c.states)-before, 12; got > limit {
		t.Errorf("three batches of blocks took %d entries, want at most %d", got, limit)
	}

	reorganize := func(i int) {
		node := c.members[i].node
		node.blocks = node.blocks[:len(node.blocks)-2]
		c.showBlocks(i, "fork", 3)
	}
	tip := c.members[0].chain.Tip()
	reorganize(0)
	reorganize(1)
	c.pay(0, "rent", 100)
	c.waitPaid("rent") // The log continues while the nodes disagree.
	c.waitIdle()
	if got := c.members[0].chain.Tip(); got != tip {
		t.Fatalf("tip after two of four nodes reorganized = %v, want %v", got, tip)
	}
	reorganize(2)
	c.waitHeight(1 + 3*64 + 1)
	c.waitIdle()
}

// A faultyModule diverges from the same module on other members once an entry has been applied.
type faultyModule struct {
	module.Module
	entries int
}

func (m *faultyModule) EndEntry(module.Env) { m.entries++ }

func (m *faultyModule) Snapshot() []byte {
	return append(m.Module.Snapshot(), make([]byte, m.entries)...)
}

// TestDivergedMemberStops checks rule replica-10: a member with another state stops at the first entry that shows it.
func TestDivergedMemberStops(t *testing.T) {
	const faulty = 3
	c := newCluster(t, 4, 1)
	c.configure = func(i int, cfg *Config) {
		if i == faulty {
			cfg.Modules[2].Module = &faultyModule{Module: cfg.Modules[2].Module}
		}
	}
	c.faulty[faulty] = true
	c.Fault = func(int, protocols.Fault) {} // Until it notices, it blames honest leaders for their state hash.
	var events []module.Event
	c.Out = func(i int, event module.Event) {
		if i == faulty {
			events = append(events, event)
		} else {
			c.record(i, event)
		}
	}
	c.startAll()
	c.pay(0, "rent", 100)
	c.waitPaid("rent")

	if got, want := eventsOf[Diverged](events), []Diverged{{Slot: 1}}; !slices.Equal(got, want) {
		t.Errorf("Diverged events = %v, want %v", got, want)
	}
	if got := len(eventsOf[Applied](events)); got != 1 {
		t.Errorf("entries applied = %d, want 1", got)
	}
}

// A panickingModule panics when a proposal is decided.
type panickingModule struct{ module.Module }

func (panickingModule) Decide(module.Env, module.Motion) error { panic("bug") }

// TestPanicHaltsUntilCorrected checks rules replica-10 and upgrades-3: a panic in Decide stops all members at the same
// entry until the bug is fixed.
func TestPanicHaltsUntilCorrected(t *testing.T) {
	c := newCluster(t, 4, 1)
	c.configure = func(_ int, cfg *Config) { cfg.Modules[2].Module = panickingModule{cfg.Modules[2].Module} }
	var halted []Halted
	c.Out = func(i int, event module.Event) {
		if event, ok := event.(Halted); ok {
			halted = append(halted, event)
			return
		}
		c.record(i, event)
	}
	c.startAll()
	c.pay(0, "rent", 100)
	c.Run(minute)
	if got, want := len(halted), 4; got != want {
		t.Fatalf("Halted events = %v, want %d", halted, want)
	}

	c.configure = nil
	for i := range c.members {
		c.start(i)
	}
	c.waitPaid("rent")
	c.waitIdle()
}

// TestMemberResumesAfterCrash checks rule replica-9: a member resumes from whatever a crash has left on its disk. A
// member crashes at a random point in a batch of effects and restarts from its disk.
func TestMemberResumesAfterCrash(t *testing.T) {
	for seed := range seeds(8) {
		c := newCluster(t, 4, seed)
		c.startAll()
		victim := int(seed % 4)
		c.Crash = func(i int, effects Effects) int {
			if i != victim || len(effects.Persist) == 0 || c.Rand.IntN(3) > 0 {
				return -1
			}
			c.After(second/2, -1, func() { c.start(victim) })
			c.Crash = nil
			return c.Rand.IntN(4)
		}
		c.submit((victim+1)%4, payoutName, newList(t, "rent", 10, 100))
		c.waitIdle()
		c.waitPaid("rent")
	}
}

// An attack makes the f faulty members send commands after every entry, for as long as the test runs.
type attack struct {
	name    string
	command func(c *cluster, bad, receiver int) Command // what one receiver gets; nil for an empty command
	drop    func(c *cluster, from, to int, m message) bool
}

var attacks = []attack{
	{
		name: "different commands to each member",
		command: func(c *cluster, bad, receiver int) Command {
			slot := byte(c.Nodes[bad].M.state.slot)
			fee := newDirectOp("chain", []byte{0, 0, 0, 0, 0, 0, slot, byte(receiver)})
			return c.forge(bad, []module.Hash{{byte(receiver), slot}}, fee)
		},
	},
	{
		name: "garbage operations",
		command: func(c *cluster, bad, _ int) Command {
			var ops []Op
			for range 50 {
				body := make([]byte, c.Rand.IntN(48))
				for i := range body {
					body[i] = byte(c.Rand.Uint32())
				}
				name := []string{"", "chain", "payout", rosterName}[c.Rand.IntN(4)]
				if name != "" {
					body = encodePayload(name, body)
				}
				ops = append(ops, Op{Kind: OpKind(c.Rand.IntN(8)), Body: string(body)})
			}
			return c.forge(bad, nil, ops...)
		},
	},
	{
		name: "votes changed in every entry",
		command: func(c *cluster, bad, _ int) Command {
			state := c.Nodes[bad].M.state
			kind := OpYes
			observations := state.observations[0]
			if state.slot%2 == 0 {
				kind = OpNo
				observations = nil
			}
			ops := xslices.Map(state.proposals.open, func(r *proposal) Op { return r.op(kind) })
			return c.forge(bad, observations, ops...)
		},
		drop: func(c *cluster, from, _ int, m message) bool { return c.faulty[from] && m.kind == msgBlobs },
	},
	{
		name: "leaders omit all honest commands",
		drop: func(c *cluster, from, to int, m message) bool {
			return c.faulty[to] && !c.faulty[from] && m.kind == msgCommand
		},
	},
}

// begin turns some founders into faulty members. They still take part in consensus, so the log runs at full speed.
func (a attack) begin(c *cluster, faulty []int) {
	n := len(c.founders.Members)
	for _, bad := range faulty {
		c.faulty[bad] = true
	}
	if a.drop != nil {
		c.drop = func(from, to int, m message) bool { return a.drop(c, from, to, m) }
	}
	if a.command == nil {
		a.command = func(c *cluster, bad, _ int) Command { return c.forge(bad, nil) }
	}
	send := func(bad int) {
		if !c.Nodes[bad].M.state.committee.Has(idOf(bad)) {
			return
		}
		for receiver := range n {
			c.inject(bad, a.command(c, bad, receiver), receiver)
		}
	}
	c.onEvent = func(i int, event module.Event) {
		if _, ok := event.(Applied); ok && c.faulty[i] {
			c.After(0, i, func() { send(i) })
		}
	}
	for _, bad := range faulty {
		send(bad)
	}
}

// TestProgressUnderAttack checks rule replica-8: faulty members cannot keep honest commands out of the log. Blocks and
// payouts must be decided while the attack lasts. A block needs one command of each honest member, so it must be
// decided within 2n entries.
func TestProgressUnderAttack(t *testing.T) {
	level.Need(t, level.CI)
	for _, attack := range attacks {
		for _, n := range []int{4, 7} {
			t.Run(fmt.Sprintf("%s/n=%d", attack.name, n), func(t *testing.T) {
				var worstEntries int
				var worstTime protocols.Time
				for seed := range seeds(1) {
					c := newCluster(t, n, seed)
					c.startAll()
					order := c.Rand.Perm(n)
					faulty, honest := order[:c.founders.MaxFaulty()], order[c.founders.MaxFaulty():]
					attack.begin(c, faulty)
					for round := range 2 {
						c.Run(protocols.Time(c.Rand.IntN(2000)))
						before := len(c.states)
						for _, i := range honest {
							c.showBlocks(i, "main", 1)
						}
						worstTime = max(worstTime, c.waitHeight(2+round))
						worstEntries = max(worstEntries, len(c.states)-before)

						reference := fmt.Sprint("payout ", round)
						c.pay(honest[0], reference, 100)
						c.waitPaid(reference)
					}
				}
				t.Logf("a block took at most %d entries and %d ms", worstEntries, worstTime)
				if worstEntries > 2*n {
					t.Errorf("a block took %d entries, want at most %d", worstEntries, 2*n)
				}
			})
		}
	}
}

// TestFaultyMembersCannotExhaustVotes checks rule replica-4: the quota belongs to the author, so votes never run out.
// The faulty members open as many proposals as they can, and replace them whenever they can. Only one honest member's
// policy approves them, and the faulty members abstain from all else, so each payout needs the votes of all honest
// members.
func TestFaultyMembersCannotExhaustVotes(t *testing.T) {
	level.Need(t, level.CI)
	for _, n := range sizes() {
		t.Run(fmt.Sprintf("n=%d", n), func(t *testing.T) {
			const generous = 1
			c := newCluster(t, n, 1)
			c.configure = func(i int, cfg *Config) {
				if i == generous {
					payouts := &cfg.Modules[2]
					payouts.Reactor = newPayoutReactor(payouts.Module.(*toyPayouts), 10*autoLimit)
				}
			}
			c.startAll()

			var opens []Op
			for i := range MaxOpenProposals + 1 {
				opens = append(opens, openList(t, fmt.Sprint("junk ", i), 1))
			}
			churn := func(c *cluster, bad, _ int) Command {
				var withdrawals []Op
				for _, r := range c.Nodes[bad].M.state.proposals.open {
					if r.author == idOf(bad) {
						withdrawals = append(withdrawals, proposalOp(OpWithdraw, r.id))
					}
				}
				if len(withdrawals) > 0 && c.Nodes[bad].M.state.seqs[bad]%4 == 0 {
					return c.forge(bad, nil, withdrawals...)
				}
				return c.forge(bad, nil, opens...)
			}
			attack{command: churn}.begin(c, indexes(n-c.founders.MaxFaulty(), n))

			for round := range level.Pick(1, 1, 3) {
				c.Run(second)
				start := c.Now
				reference := fmt.Sprint("rent ", round)
				c.pay(2, reference, 100)
				c.waitPaid(reference)
				if got, limit := c.Now-start, 5*second; got > limit {
					t.Errorf("payout %d took %d ms, want at most %d ms", round, got, limit)
				}
			}

			proposals := &c.Nodes[0].M.state.proposals
			if got, limit := len(proposals.open), len(c.faulty)*MaxOpenProposals; got > limit {
				t.Errorf("open proposals = %d, want at most %d", got, limit)
			}
			if got, want := int(proposals.lastID), len(c.faulty)*MaxOpenProposals; got < want {
				t.Errorf("proposals opened = %d, want at least %d", got, want)
			}
		})
	}
}

// TestBlobHeldByFewMembers checks rules replica-5 and replica-9: a member fetches a decided observation from f+1 voters
// in parallel. Only t-f honest nodes have a block. The faulty members complete the decision but don't share the blob.
func TestBlobHeldByFewMembers(t *testing.T) {
	for _, n := range []int{4, 7} {
		t.Run(fmt.Sprintf("n=%d", n), func(t *testing.T) {
			c := newCluster(t, n, 1)
			c.startAll()
			f := c.founders.MaxFaulty()
			for _, i := range indexes(0, c.founders.Threshold()-f) {
				c.showBlocks(i, "main", 1)
			}
			c.waitIdle()

			c.drop = func(from, _ int, m message) bool { return c.faulty[from] && m.kind == msgBlobs }
			for _, bad := range indexes(n-f, n) {
				c.faulty[bad] = true
				c.inject(bad, c.forge(bad, c.Nodes[bad].M.state.observations[0]), indexes(0, n)...)
			}
			c.Until(minute, func() bool { return c.members[0].chain.Height() == 2 })
			if got, limit := c.waitHeight(2), second/2; got > limit {
				t.Errorf("members without the blob lagged by %d ms, want at most %d ms", got, limit)
			}
			c.waitIdle()
		})
	}
}

// TestObservationIsRetracted checks rule replica-6: a member retracts an observation that still passes Check. Member
// 0's node drops a block that the member has listed. Its vote must not help decide that block later.
func TestObservationIsRetracted(t *testing.T) {
	c := newCluster(t, 4, 1)
	c.startAll()
	c.showBlocks(0, "main", 1)
	c.waitIdle()
	observation := c.Nodes[0].M.state.observations[0][0]
	c.members[0].node.blocks = c.members[0].node.blocks[:2]
	c.Nodes[0].M.Refresh(c.Now)
	c.waitIdle()
	if c.hasOnDisk(0, observation) {
		t.Error("blob is still on disk after the vote is gone")
	}

	c.showBlocks(1, "main", 1)
	c.showBlocks(2, "main", 1)
	c.waitIdle()
	if got := c.members[1].chain.Height(); got != 1 {
		t.Errorf("height = %d, want 1", got)
	}
}

// TestKeptVoteCannotBeUsed checks rule replica-6: the first command with a given sequence number voids all others with
// that number. A faulty member saves a yes vote from member 0 that never reached the log, and submits it when it would
// complete a decision.
func TestKeptVoteCannotBeUsed(t *testing.T) {
	const author, bad = 2, 3
	tests := []struct {
		name    string
		between func(c *cluster, id module.ProposalID, backup drivetest.Disk)
		want    Outcome
	}{
		{"nothing happens", func(*cluster, module.ProposalID, drivetest.Disk) {}, Approved},
		{"operator votes no", func(c *cluster, id module.ProposalID, _ drivetest.Disk) {
			c.vote(id, false, 0)
		}, stillOpen},
		{"member restarts", func(c *cluster, _ module.ProposalID, _ drivetest.Disk) { c.start(0) }, stillOpen},
		{"disk is restored", func(c *cluster, _ module.ProposalID, old drivetest.Disk) {
			c.restore(0, old)
		}, stillOpen},
		{
			name: "proposal is withdrawn and opened again",
			between: func(c *cluster, id module.ProposalID, _ drivetest.Disk) {
				c.must(c.Nodes[author].M.Withdraw(c.Now, id))
				c.waitEnded(id, Withdrawn)
				c.vote(c.pay(author, "mistake", 5*autoLimit), true, 1, bad)
			},
			want: Withdrawn,
		},
		{
			name:    "proposal is refused",
			between: func(c *cluster, id module.ProposalID, _ drivetest.Disk) { c.vote(id, false, 1, author) },
			want:    Refused,
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			c := newCluster(t, 4, 1)
			c.startAll()
			backup := maps.Clone(c.Nodes[0].Disk)
			// After this restart the log gets an empty command, just like the one that the restored member will sign.
			c.start(0)
			c.waitIdle()
			id := c.pay(author, "mistake", 5*autoLimit)
			c.waitIdle()

			kept := c.intercept(0, func() { c.vote(id, true, 0) })
			tt.between(c, id, backup)
			c.waitIdle()
			c.vote(id, true, 1, bad)
			c.waitIdle()
			c.inject(bad, kept, indexes(1, 4)...)
			c.waitIdle()

			if got := c.members[1].ended[id]; got != tt.want {
				t.Errorf("outcome = %q, want %q", got, tt.want)
			}
			if got, want := len(c.members[1].paid) > 0, tt.want == Approved; got != want {
				t.Errorf("paid = %t, want %t", got, want)
			}
		})
	}
}

// TestOldDiskRevivesNothing checks rules replica-4 and replica-6: an ended proposal stays ended when its author
// restores a backup. The backup is taken while a proposal is open and has this member's yes. Then its operator
// withdraws the proposal.
func TestOldDiskRevivesNothing(t *testing.T) {
	const bad = 3
	c := newCluster(t, 4, 1)
	c.startAll()
	var kept []Command
	c.drop = func(from, to int, m message) bool {
		var cmd Command
		if from == 0 && to == bad && m.kind == msgCommand && codec.Read(m.body, cmd.layout) {
			kept = append(kept, cmd)
		}
		return false
	}
	id := c.pay(0, "mistake", 5*autoLimit)
	c.vote(id, true, 0)
	c.waitIdle()
	backup := maps.Clone(c.Nodes[0].Disk)
	c.must(c.Nodes[0].M.Withdraw(c.Now, id))
	c.waitEnded(id, Withdrawn)
	c.waitIdle()

	c.restore(0, backup)
	c.waitIdle()
	for _, cmd := range kept {
		c.inject(bad, cmd, indexes(0, 4)...)
		c.vote(id, true, 1, 2, bad)
		c.waitIdle()
	}
	if got := c.Nodes[1].M.state.proposals.lastID; got != id {
		t.Errorf("last proposal = %d, want %d", got, id)
	}
	if got := len(c.members[1].paid); got != 0 {
		t.Errorf("payouts = %d, want 0", got)
	}
	c.pay(0, "after", 100)
	c.waitPaid("after")
}
