package sim

import (
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/membership"
)

// TestNewMemberReleasesALeaverOrACheat checks rules membership-2 and membership-4: one of four members keeps its seat
// even though it should leave, and admitting a new member clears the too_few_members wait without its help.
func TestNewMemberReleasesALeaverOrACheat(t *testing.T) {
	needMockCrypto(t)
	losses := map[string]func(*World, *Node){
		"leaver": (*World).Leave,
		"cheat": func(w *World, n *Node) {
			w.Corrupt(n, SignBadly)
			w.Run(Second)
			w.Sign(w.Author(), "k")
		},
	}

	for name, lose := range losses {
		t.Run(name, func(t *testing.T) {
			w := createFederation(t, Config{Founders: 4, Validators: Range{Second, Second}, IgnoreAlerts: true})
			lost := w.Nodes[3]
			lose(w, lost)
			w.Until("the departure waits", Minute, func() bool { return w.Nodes[0].waitsFor(membership.WaitTooFew) })
			lost.SwitchOff()

			joiner := w.Join(nil)
			w.Until("the new member is seated", Minute, joiner.IsMember)
			if lost.IsMember() {
				t.Errorf("members = %v, want the new member in place of %v", w.Members(), lost)
			}
		})
	}
}

// TestOverdueMemberIsReplacedDespiteASecondReplacement checks rules membership-3 and membership-4: a replacement clears
// the member_overdue wait, and a second replacement during its ceremony doesn't put the dead member back into the next
// committee.
func TestOverdueMemberIsReplacedDespiteASecondReplacement(t *testing.T) {
	needMockCrypto(t)
	w := createFederation(t, Config{
		Founders: 4, Tuning: shortTimeouts, Jobs: Range{3 * Second, 3 * Second}, IgnoreAlerts: true,
	})
	other, dead := w.Nodes[2], w.Nodes[3]
	isWaiting := func() bool { return w.Nodes[0].waitsFor(membership.WaitOverdue) }
	dead.SwitchOff()
	w.Until("the dead member is overdue", 2*shortTimeout, isWaiting)

	first := w.Join(dead)
	w.Until("the first new member is admitted", Minute, func() bool { return first.isAdmitted })
	second := w.Join(other)
	w.Until("the change is complete", Minute, func() bool { return !isWaiting() && first.IsMember() })

	if want := []*Node{w.Nodes[0], w.Nodes[1], first, second}; !slices.Equal(w.Members(), want) {
		t.Errorf("members = %v, want %v", w.Members(), want)
	}
}

// TestMembersThatAllLookStalledKeepTheirSeats checks rule membership-3. One honest member of ten is cut off, and three
// colluders keep the log running but withhold their echoes. If timers removed members, the colluders would become three
// of four.
func TestMembersThatAllLookStalledKeepTheirSeats(t *testing.T) {
	needMockCrypto(t)
	w := createFederation(t, Config{Founders: 10, Tuning: shortTimeouts, IgnoreAlerts: true})
	w.checkOnlySafety()
	for _, n := range w.Nodes[:3] {
		w.Corrupt(n, WithholdEchoes, SpareColluders)
	}

	w.Partition(w.Nodes[9:], Day)
	wantOnlyAnAlert(t, w.Nodes[3], w.Nodes[4], shortTimeout)
}

// TestHeldBackRemovalsDoNotAddUp checks rule membership-2. Two removals would each leave four members, and each only
// needs the vote of the faulty member, which casts both votes together.
func TestHeldBackRemovalsDoNotAddUp(t *testing.T) {
	needMockCrypto(t)
	w := createFederation(t, Config{Founders: 5, IgnoreAlerts: true})
	w.checkOnlySafety()
	w.Corrupt(w.Nodes[0], SpareColluders)

	var removals []*Proposal
	for _, n := range w.Nodes[3:] {
		r := w.Propose(w.Nodes[1], membership.Name, membership.RemoveProposal(w.Committee().Number, n.ID, 4))
		r.ignoredBy = []*Node{n}
		removals = append(removals, r)
	}
	w.Run(Minute)

	w.addFaultyVotes(removals...)
	w.Run(Minute)
	if members := w.Members(); len(members) != 4 {
		t.Errorf("the members are %v, want four", members)
	}
}

// TestAdmissionSurvivesARestore checks rules membership-2 and consensus-11: a member restored from a backup that
// predates a replacement still takes part in its ceremony.
func TestAdmissionSurvivesARestore(t *testing.T) {
	needMockCrypto(t)
	w := createFederation(t, Config{Founders: 4})
	restored, replaced := w.Nodes[0], w.Nodes[3]
	backup := restored.Backup()
	joiner := w.Join(replaced)
	joiner.Stop()
	w.Until("the replacement is decided", Minute, func() bool { return joiner.isAdmitted })

	restored.Restore(backup, Declared)
	restored.Start()
	w.Run(Minute)
	joiner.Start()
	w.Settle()

	if want := []*Node{restored, w.Nodes[1], w.Nodes[2], joiner}; !slices.Equal(w.Members(), want) {
		t.Errorf("members = %v, want %v", w.Members(), want)
	}
	wantSignature(t, joiner, "k")
}

// TestReadmittedNodeLocksANewBond checks rules bonds-4 and bonds-5. The world checks that the first bond is refunded,
// and that the node only gets shares once it has a bond for its second admission.
func TestReadmittedNodeLocksANewBond(t *testing.T) {
	needMockCrypto(t)
	departures := map[string]func(*World) *Node{
		"a former member": func(w *World) *Node {
			former := w.Nodes[0]
			w.Join(former)
			w.Settle()
			w.Until("the former member is switched off", Hour, func() bool { return former.isGone })
			w.Run(logLimit) // Its release has a deadline, which must pass before it returns.
			return former
		},
		"a dropped pending member": func(w *World) *Node {
			dropped := w.Join(nil)
			w.Until("the ceremony begins", Hour, func() bool { return w.ledger.targetCommittee != nil })
			dropped.Stop()
			w.Remove(dropped)
			w.Until("the pending member is dropped", Hour, func() bool { return w.ledger.hasLeft(dropped) })
			return dropped
		},
	}

	for name, depart := range departures {
		t.Run(name, func(t *testing.T) {
			w := funded(t, Config{Founders: 4}, Funds{Bonds: true})
			n := depart(w)
			escrow := w.economy.escrow
			first := escrow.deposits[n]

			n.isGone = false
			n.isReplaced = false
			w.admit(n, nil)
			w.Until("the node has a seat", 2*Hour, n.IsMember)
			w.Settle()

			if escrow.deposits[n] == first || !escrow.hasBond(n) {
				t.Errorf("%v has a seat without a new bond", n)
			}
			w.Mine(chainstate.FinalDepth)
			w.StopForever()
		})
	}
}

// TestCensoredMemberKeepsItsSeat checks rule membership-3 while all honest members are online. One of them was
// restored, so it abstains until the log has its command (consensus-11). Two colluders then decide which entries get a
// quorum, and leave out that command and the acknowledgement of a second member.
func TestCensoredMemberKeepsItsSeat(t *testing.T) {
	needMockCrypto(t)
	const timeout = 12 * Minute // Each entry takes several rounds.
	cfg := Config{Founders: 7, IgnoreAlerts: true}
	cfg.Tuning.Timeouts.MemberSteps = timeout
	w := createFederation(t, cfg)
	w.checkOnlySafety()
	censored, restored := w.Nodes[5], w.Nodes[6]
	tactic := decideOnlyCommandsOfFirst(5)
	w.Run(Minute)

	restored.Restore(restored.Backup(), Declared)
	w.Corrupt(w.Nodes[0], tactic)
	w.Corrupt(w.Nodes[3], tactic)
	restored.Start()
	wantOnlyAnAlert(t, w.Nodes[1], censored, timeout)
}

// wantOnlyAnAlert starts a rotation, and checks that witness reports victim as stalled but no one is removed.
func wantOnlyAnAlert(t *testing.T, witness, victim *Node, timeout Time) {
	t.Helper()
	w := witness.world
	alerts := collect[membership.Overdue](w, witness)

	rotation := w.Propose(witness, membership.Name, membership.RotateProposal(w.ledger.committee.Number))
	w.Run(Minute)
	w.addFaultyVotes(rotation)
	w.Until("the victim looks stalled", 4*timeout, func() bool {
		return slices.ContainsFunc(*alerts, func(e membership.Overdue) bool {
			return e.Card.NodeID() == victim.ID && e.Reason == membership.Stalled
		})
	})
	w.Run(timeout / 2) // The timers of the other members expire too.

	if going := filter(w.Nodes, func(n *Node) bool { return w.ledger.hasCause[n] }); len(going) > 0 {
		t.Errorf("%v are being removed, want all members to stay", going)
	}
}

// decideOnlyCommandsOfFirst returns a tactic for all colluders together. They propose only the commands of the first
// count members, and vote only in the rounds that one of them leads.
func decideOnlyCommandsOfFirst(count int) Tactic {
	newest := make([]command, count) // by author
	propose := func(a *agent, _ []command) []command {
		for _, m := range a.received {
			if cmd, _, ok := parseCommand(m.Protocol, m.Body); ok && cmd.Author < count {
				newest[cmd.Author] = cmd
			}
		}
		a.received = nil
		return filter(newest, func(cmd command) bool {
			return cmd.Seq == a.world.ledger.lastCommands[a.world.Members()[cmd.Author]].Seq+1
		})
	}

	isCensored := func(cmd command) bool { return cmd.Author >= count }
	send := func(a *agent, m *message) {
		if l, ok := parseLog(m.protocol, m.body, logConsensus); ok && l.body[0] == kindRoundChange && len(l.body) > 32 {
			m.body = nil // It may carry a certificate of an honest leader's entry.
		}

		v, ok := parseVote(m.protocol, m.body)
		if !ok {
			return
		}
		m.body = nil
		if len(v.proposal) == 0 || !m.to.IsHonest() {
			return
		}

		if v.newEntry() == nil { // The Core repeats an entry with its certificate.
			committee := a.world.Committee()
			raw := v.proposal[noCertificate+64*committee.Threshold():]
			if slices.ContainsFunc(must.Get(decodeEntry(raw)).commands, isCensored) {
				raw = a.editEntry(committee, raw)
				if raw == nil {
					return
				}
				v = v.proposing(raw)
			}
		}
		a.voteTogether(v, m.to)
	}
	return Tactic{Name: "decide only some commands", propose: propose, send: send}
}

// voteTogether sends the agent's proposal to a node, with the prevotes and precommits of all colluders.
func (a *agent) voteTogether(proposal vote, to *Node) {
	for _, n := range colluders(a.world.Members()) {
		for _, kind := range []uint8{prevote, precommit} {
			v := proposal
			v.kind = kind
			if n != a.node || kind == precommit {
				v.proposal = nil
			}
			v.signature = n.agent.sign(v.preimage(a.world.Committee().ID, n.ID))
			n.agent.transmit(message{to: to, protocol: protocols.Log, body: v.encode()})
		}
	}
}
