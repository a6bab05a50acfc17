package sim

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/modules/keys"
	"github.com/frostfed/frostfed/modules/signer"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/replica"
	"github.com/frostfed/frostfed/test/testutil/level"
)

// backAllBindings votes for every rival, and tries to keep its author from withdrawing it.
var backAllBindings = Tactic{Name: "back all bindings", command: func(a *agent, cmd *command) {
	for _, p := range a.node.Core.Replica.Local(a.node.Now(), signer.Name).Proposals() {
		cmd.Ops = append(cmd.Ops, proposalOp(replica.OpYes, p.ID), proposalOp(replica.OpBack, p.ID))
	}
}}

// TestEachReferenceIsSignedOnce checks rules G14, G15 and G16. All members race for each reference while they crash,
// one is restored from a backup older than all bindings, one is faulty, and one dies and is replaced. In the end the
// newcomer, which has only a snapshot, learns each winner and gets its signature.
func TestEachReferenceIsSignedOnce(t *testing.T) {
	seeds := uint64(1)
	if level.AtLeast(level.Long) {
		seeds = 30
	} else if level.AtLeast(level.CI) {
		seeds = 4
	}
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			raceForReferences(found(t, Config{
				Founders: 4 + int(seed%2), Seed: seed, Tuning: forgetful, Validators: Range{0, 200}, IgnoreAlerts: true,
			}))
		})
	}
}

func raceForReferences(w *World) {
	w.Propose(w.Author(), keys.Name, keys.NewKeyProposal("once", keys.Bitcoin, keys.Options{Once: true}))
	w.Settle()
	key, _ := w.Key("once")
	ask := func(n *Node, reference string, message []byte) *Signing {
		s := &Signing{Key: key, Message: message, State: signer.Open, proposer: n, reference: reference}
		w.signings = append(w.signings, s)
		s.submit()
		return s
	}
	rival := func() []byte { return append([]byte{everybody}, w.randomBytes(31)...) }
	finish := func() {
		w.Until("the requests of honest members have ended", 9*Minute, func() bool {
			return !slices.ContainsFunc(w.signings, func(s *Signing) bool {
				return s.State == signer.Open && s.proposer.IsHonest() && s.isPossible()
			})
		})
	}
	var references []string
	race := func(disturb func()) {
		references = append(references, fmt.Sprint("order ", len(references)))
		for _, n := range w.Members() {
			ask(n, references[len(references)-1], rival())
		}
		w.Run(w.draw(Range{100, 700}))
		disturb()
		finish()
	}

	restored, faulty := w.Nodes[0], w.Nodes[3]
	backup := restored.Backup()
	race(func() {})
	race(func() { w.Author().CrashInNextBatch(Second) })
	race(func() {
		for _, n := range w.Nodes {
			n.Crash()
			w.After(Second, n.Start)
		}
	})
	race(func() {
		restored.Restore(backup, true)
		restored.Start()
		ask(restored, references[0], rival())
	})
	w.Settle()
	w.Corrupt(faulty, backAllBindings, WithholdSignatures, SendSelectively)
	race(func() {})
	race(faulty.SwitchOff)
	var newcomer *Node
	race(func() { newcomer = w.Join(faulty) })
	w.Settle()

	for _, reference := range references {
		late := ask(newcomer, reference, rival())
		finish()
		winner := protocols.Find(w.signings, func(s *Signing) bool { return bytes.Equal(s.Message, late.winner) })
		if winner == nil || winner.reference != reference {
			w.failf("G15: a late rival for %q is %v, and learns the winner %x", reference, late.State, late.winner)
		}
		again := ask(newcomer, reference, late.winner)
		again.approvers = winner.approvers
		if finish(); again.State != signer.Signed {
			w.failf("G16: a request for the winner of %q is %v", reference, again.State)
		}
	}
	if open := newcomer.Core.Replica.Local(newcomer.Now(), signer.Name).Proposals(); len(open) > 0 {
		w.failf("R13: %d proposals of losers are still open", len(open))
	}
}
