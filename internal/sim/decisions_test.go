package sim

import (
	"errors"
	"testing"

	"github.com/frostfed/frostfed/internal/modules/signer"
	"github.com/frostfed/frostfed/internal/protocols/consensus"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// TestForkedMemberStopsSigning forks the log as TestWaysBackFromAFork does, and asks for a signature that needs the
// members that have seen the fork.
func TestForkedMemberStopsSigning(t *testing.T) {
	needMockCrypto(t)
	w := createFederation(t, Config{Founders: 4, IgnoreAlerts: true})
	w.checkOnlySafety()
	x := newAmbush(w)
	x.locked.Stop()
	w.Run(decisionTime)
	x.victim.forceVoting()
	w.Until("the rival is decided", 5*Minute, x.isDecided)

	w.t = forkTolerant{t}
	w.Partition([]*Node{x.faulty, x.locked}, 3*decisionTime)
	x.locked.Start()
	w.Run(decisionTime)
	x.reveal()
	w.Run(decisionTime)
	x.locked.Stop()
	x.locked.Start()
	w.Run(Minute)
	x.victim.SwitchOff()
	for _, n := range []*Node{x.locked, x.other} {
		if err := n.Core.Replica.Status(n.Now()).NotVoting; !errors.Is(err, consensus.ErrForked) {
			t.Fatalf("setup: %v abstains for %v, want a fork", n, err)
		}
	}

	key, _ := w.Key("k")
	s := w.ask(x.faulty, key, 0, w.newMessage(everybody))
	w.Run(Minute)
	if s.State == signer.Signed {
		t.Error("two members that know of the fork helped the faulty member sign")
	}
}

// TestWithheldVoteCannotReadmit has one member withhold its vote on an admission, so that the operators propose it a
// second way. They then vote the node out, and the member casts the vote that it withheld.
func TestWithheldVoteCannotReadmit(t *testing.T) {
	needMockCrypto(t)
	w := createFederation(t, Config{Founders: 4, IgnoreAlerts: true})
	w.checkOnlySafety()
	w.t = violations{TB: t, seen: make(map[string]bool)}
	faulty, away := w.Nodes[0], w.Nodes[3]
	frank := w.addNode()
	number := w.Committee().Number
	vote := func(n *Node, id module.ProposalID) {
		n.try(func() (replica.Ticket, error) { return n.Core.Replica.Vote(n.Now(), id, true) })
	}
	isPending := func() bool { return w.Nodes[1].Core.Membership.IsGuest(frank.ID) }

	first := w.Propose(w.Nodes[1], membership.Name, membership.AdmitProposal(number, frank.Card, "", 0))
	first.ignoredBy = []*Node{faulty, away}
	first.isDisputed = true // Its author doesn't think of withdrawing it.
	w.Run(Minute)
	w.Nodes[3].Stop() // Its absence keeps the ceremony, and so this committee, going.
	w.Run(Minute)
	w.Propose(w.Nodes[1], membership.Name, membership.AdmitProposal(number, frank.Card, faulty.ID, 0))
	w.Until("frank is admitted", Hour, isPending)
	w.Remove(frank)
	w.Until("frank is voted out", Hour, func() bool { return !isPending() })
	w.Run(Minute)

	vote(faulty, first.ID)
	w.Run(Minute)
	if isPending() {
		t.Error("one member's vote readmitted a node that the operators had voted out")
	}
}
