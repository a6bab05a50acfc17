package core_test

import (
	"fmt"
	"testing"

	"github.com/frostfed/frostfed/modules/keys"
	"github.com/frostfed/frostfed/modules/signer"
	"github.com/frostfed/frostfed/protocols/module"
)

// TestKeyThatSignsOnceObeysPauses checks rules G14 and G17, with a payload that enters the log in several parts.
func TestKeyThatSignsOnceObeysPauses(t *testing.T) {
	f := newFederation(t, 2)
	f.Run(30_000)
	f.approve(keys.Name, keys.NewKeyProposal("k", keys.Bitcoin, keys.Options{Once: true}))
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
		t.Fatalf("%d proposals are open and %d requests have ended, want none", len(open), len(f.results))
	}
	f.setPaused(0, false)
	waits := fmt.Sprint(m.Waits(f.Now))
	if len(f.results) != 1 || f.results[0] == nil {
		t.Errorf("after the pause the request has %x, want a signature; waits: %s", f.results, waits)
	}
}
