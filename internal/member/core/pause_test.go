package core_test

import (
	"testing"

	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/modules/pause"
	"github.com/frostfed/frostfed/internal/modules/signer"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/module"
)

// A stamp is a module that signs one hash and is unaware of pauses.
type stamp struct {
	module.Passive

	module.Module // any state will do
	key           []byte
	signatures    [][]byte
}

func (*stamp) Name() string                             { return "stamp" }
func (*stamp) Review(module.Local, module.Motion) error { return nil }
func (s *stamp) Signatures(module.Hash) [][]byte        { return s.signatures }

func (s *stamp) Signing(module.Local) []module.SigningTask {
	if s.key == nil || s.signatures != nil {
		return nil
	}
	return []module.SigningTask{{ID: module.Hash{1}, Key: s.key, Items: []module.SigningItem{{Message: s.key[1:]}}}}
}

func (s *stamp) Signed(_ module.Local, _ module.Hash, signatures [][]byte) (fx module.Effects) {
	s.signatures = signatures
	return fx
}

func (f *federation) setPaused(i int, isPaused bool) {
	m := f.Nodes[i].M
	f.Do(i, must.Get(m.Call(f.Now, pause.Name, func(local module.Local) (module.Effects, error) {
		if isPaused {
			return m.Pauses.Pause(local, "audit"), nil
		}
		return m.Pauses.Resume(local), nil
	})))
	f.Run(10_000)
}

// TestPauseStopsRequestsAndModulesButNotKeyProofs checks rule signer-17 in a federation without a wallet.
func TestPauseStopsRequestsAndModulesButNotKeyProofs(t *testing.T) {
	stamps := []*stamp{{Module: pause.New()}, {Module: pause.New()}}
	f := newFederation(t, 2, func(i int) module.Instance {
		return module.Instance{Module: stamps[i], Reactor: stamps[i]}
	})
	f.Run(30_000)
	f.setPaused(1, true)
	f.approve(keys.Name, keys.NewKeyProposal("k", keys.Bitcoin, keys.Options{}))
	key, _ := f.Nodes[0].M.Keys.Key("k")
	if !key.Usable {
		t.Fatal("the pause blocked a new key's proof")
	}

	stamps[0].key, stamps[1].key = key.Public, key.Public
	f.callSigner(0, func(r *signer.Reactor, local module.Local) (module.Effects, error) {
		payload := signer.Payload{Kind: signer.BIP340, Data: make([]byte, 32)}
		_, fx, err := r.Request(local, signer.RequestParams{Key: key.Name, Payload: payload})
		return fx, err
	})
	f.Run(10_000)
	f.setPaused(0, true) // after it has approved and started signing
	f.setPaused(1, false)
	if len(f.results) > 0 || stamps[0].signatures != nil || stamps[1].signatures != nil {
		t.Fatal("a paused member signed")
	}
	f.setPaused(0, false)
	if len(f.results) != 1 || f.results[0] == nil || stamps[0].signatures == nil {
		t.Errorf("after the pause the request has %x and the module %x, want signatures; waits: %v",
			f.results, stamps[0].signatures, f.Nodes[0].M.Waits(f.Now))
	}
}
