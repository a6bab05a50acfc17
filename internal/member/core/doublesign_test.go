package core_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/modules/signer"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols/module"
)

// TestProtectedKeyObeysPauses checks rules signer-14 and signer-17, with a payload that enters the log in several
// parts.
func TestProtectedKeyObeysPauses(t *testing.T) {
	f := newFederation(t, 2)
	f.Run(30_000)
	f.approve(keys.Name, keys.NewKeyProposal("k", keys.Bitcoin, keys.Options{DoubleSignProtection: true}))
	m := f.Nodes[0].M
	key, _ := m.Keys.Key("k")

	f.setPaused(1, true)
	f.callSigner(0, func(r *signer.Reactor, local module.Local) (module.Effects, error) {
		payload := signer.Payload{Kind: signer.BIP322, Data: make([]byte, signer.MaxPayload)}
		_, fx, err := r.Request(local, signer.RequestParams{Key: key.Name, Reference: "7", Payload: payload})
		return fx, err
	})
	f.Run(10_000)
	f.setPaused(0, true) // after it has approved
	f.setPaused(1, false)
	if open := m.Replica.Local(f.Now, signer.Name).Proposals(); len(open) > 0 || len(f.results) > 0 {
		t.Fatalf("%d proposals are open and %d requests ended, want none", len(open), len(f.results))
	}
	f.setPaused(0, false)
	waits := fmt.Sprint(m.Waits(f.Now))
	if len(f.results) != 1 || f.results[0] == nil {
		t.Errorf("after the pause the request has %x, want a signature; waits: %s", f.results, waits)
	}
}

// TestPauseTakesBackAVoteForABinding checks rule signer-17. There's never a point when three of the four members are
// unpaused, so an ordinary key wouldn't sign anything and would ask the validators again afterward.
func TestPauseTakesBackAVoteForABinding(t *testing.T) {
	level.Need(t, level.CI)
	f := newFederation(t, 4)
	f.Run(30_000)
	f.approve(keys.Name, keys.NewKeyProposal("k", keys.Bitcoin, keys.Options{DoubleSignProtection: true}))
	f.setPaused(2, true)
	f.setPaused(3, true)
	var id module.Hash
	f.callSigner(0, func(r *signer.Reactor, local module.Local) (module.Effects, error) {
		payload := signer.Payload{Kind: signer.BIP322, Data: []byte("theft")}
		status, fx, err := r.Request(local, signer.RequestParams{Key: "k", Reference: "7", Payload: payload})
		id = status.ID
		return fx, err
	})
	f.Run(1000)
	// Member 0 is faulty: it opens the proposal early, by telling itself that member 3 has approved.
	other := f.Nodes[3].M.Replica.Local(f.Now, signer.Name).Self()
	f.callSigner(0, func(r *signer.Reactor, local module.Local) (module.Effects, error) {
		const msgVerdict = 4
		verdict := []byte{byte(signer.Approve), byte(signer.CauseValidator), 0, 0} // with an empty reason
		body := slices.Concat([]byte{msgVerdict}, id[:], verdict)
		return r.Handle(local, module.Message{From: other, Body: body}), nil
	})
	f.Run(10_000)
	f.setPaused(1, true) // its operator has noticed that the validator is wrong
	f.setPaused(2, false)
	m := f.Nodes[1].M
	if stale := m.Signer.StaleVotes(m.Replica.Local(f.Now, signer.Name)); len(stale) > 0 {
		t.Errorf("the votes on %v still count after the pause", stale)
	}

	asked := f.validations
	f.setPaused(1, false)
	if len(f.results) != 1 || f.results[0] == nil || f.validations != asked+1 {
		t.Errorf("results = %x after %d more validations, want a signature after 1", f.results, f.validations-asked)
	}
}
