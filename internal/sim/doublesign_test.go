package sim

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/modules/signer"
	"github.com/frostfed/frostfed/internal/testutil/level"
)

// TestEachReferenceIsSignedOnce checks rules signer-14, signer-15, signer-16 and signer-22. All members race for each
// reference while they crash, one is restored from a backup older than all bindings, one is faulty, and one dies and is
// replaced. Then the new member, which only has a snapshot, gets the signature of each winner above the watermark. A
// successor key doesn't.
func TestEachReferenceIsSignedOnce(t *testing.T) {
	level.Need(t, level.CI)
	seeds := level.Seeds(level.Pick(4, 4, 30))
	tuning := eagerPruning
	tuning.KeepBindings = 3

	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			raceForReferences(createFederation(t, Config{
				Founders:     4 + int(seed%2),
				Seed:         seed,
				Tuning:       tuning,
				Validators:   Range{0, 200},
				IgnoreAlerts: true,
			}))
		})
	}
}

func raceForReferences(w *World) {
	options := keys.Options{DoubleSignProtection: true}
	w.Propose(w.Author(), keys.Name, keys.NewKeyProposal("once", keys.Bitcoin, options))
	w.Settle()
	key, _ := w.Key("once")

	ask := func(n *Node, o order, message []byte) *Signing { return w.ask(n, key, o, message) }
	rival := func() []byte { return w.newMessage(everybody) }
	finish := func() {
		w.Until("the requests of honest members have ended", 9*Minute, func() bool {
			return !slices.ContainsFunc(w.signings, func(s *Signing) bool {
				return s.State == signer.Open && s.proposer.IsHonest() && s.isPossible()
			})
		})
	}
	race := func(disturb func()) {
		o := w.newOrder()
		for _, n := range w.Members() {
			ask(n, o, rival())
		}
		w.Run(w.draw(Range{100, 700}))
		disturb()
		finish()
	}

	// The members race for references through crashes and a restore, and then alongside a faulty member.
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
		restored.Restore(backup, Declared)
		restored.Start()
		ask(restored, 1, rival())
	})
	w.Settle()

	w.Corrupt(faulty, attackBindings, WithholdSignatures, SendSelectively)
	race(func() {})
	race(faulty.SwitchOff)
	var joiner *Node
	race(func() { joiner = w.Join(faulty) })
	w.Settle()

	// The new member learns each winner above the watermark and gets its signature.
	watermark := w.lastOrder - order(w.cfg.Tuning.KeepBindings)
	askLate := func(o order) *Signing {
		late := ask(joiner, o, rival())
		want := signer.ReferenceConflict
		if o <= watermark {
			want = signer.ReferenceTooOld
		}
		finish()
		if late.State != want {
			w.failf("a late rival for order %d with %q is %v, want %v", o, key.Name, late.State, want)
		}
		return late
	}

	for o := watermark + 1; o <= w.lastOrder; o++ {
		late := askLate(o)
		winner := xslices.Find(w.signings, func(s *Signing) bool { return bytes.Equal(s.Message, late.winner) })
		if winner == nil || winner.order != o {
			w.failf("signer-15: a late rival for order %d learns the winner %x", o, late.winner)
		}

		again := ask(joiner, o, late.winner)
		again.approvers = winner.approvers
		finish()
		if again.State != signer.Signed {
			w.failf("signer-16: a request for the winner of order %d is %v", o, again.State)
		}
	}

	// A successor key signs new orders, but not old ones.
	w.Retire("once")
	w.NewKey("once/2", keys.Bitcoin, keys.Options{DoubleSignProtection: true})
	w.Settle()
	key, _ = w.Key("once/2")
	for o := range w.lastOrder {
		askLate(o + 1)
	}

	fresh := w.Sign(joiner, key.Name)
	w.Settle()
	if fresh.State != signer.Signed {
		w.failf("a new order with the successor is %v", fresh.State)
	}
	if open := joiner.Core.Replica.Local(joiner.Now(), signer.Name).Proposals(); len(open) > 0 {
		w.failf("replica-13: %d proposals of losers are still open", len(open))
	}
}
