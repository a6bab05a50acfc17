package signer

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"testing"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols/module"
)

// A blobEnv holds blobs as the log does.
type blobEnv struct {
	module.Env
	blobs map[module.Hash][]byte
}

func (e *blobEnv) Blob(hash module.Hash) []byte { return e.blobs[hash] }

func (e *blobEnv) PutBlob(content []byte) module.Hash {
	if len(content) > module.MaxBlobSize {
		panic("the blob is too large")
	}
	hash := module.Hash(sha256.Sum256(content))
	e.blobs[hash] = content
	return hash
}

func bindMotion(number int, payload Payload) module.Motion {
	p := bindProposal{
		key: "app", publicKey: appPublic.SerializeCompressed(), reference: fmt.Sprint(number),
		payload: codec.Write(payload.form),
	}
	return module.Motion{Kind: module.Proposal, Body: codec.Write(p.form)}
}

// TestBindingsOutliveTheirPayloads checks rules G14 and G15: a snapshot has every binding, and the newest payloads.
func TestBindingsOutliveTheirPayloads(t *testing.T) {
	const count, dropped = keptPayloadBytes/MaxPayload + 1, 2
	payload := func(i int) Payload { return Payload{Kind: PSBT, Data: bytes.Repeat([]byte{byte(i)}, MaxPayload)} }
	n, env := newOnceCluster(t, 1).nodes[0], &blobEnv{blobs: make(map[module.Hash][]byte)}
	for i := range count {
		n.cluster.decide(bindMotion(i, payload(i)), n)
	}
	n.cfg.Module.Store(env)
	m := New(n)
	if err := errors.Join(m.Restore(n.cfg.Module.Snapshot()), m.Load(env)); err != nil {
		t.Fatal(err)
	}
	public := appPublic.SerializeCompressed()
	for i := range count {
		b, isBound := m.bindings.get(public, fmt.Sprint(i))
		isKept := bytes.Equal(m.bindings.payload(public, b).Data, payload(i).Data)
		if !isBound || isKept != (i >= dropped) {
			t.Errorf("reference %d: bound: %v, payload kept: %v", i, isBound, isKept)
		}
	}
}

// FuzzBinding checks that arbitrary bytes get no vote, and are decided at most once.
func FuzzBinding(f *testing.F) {
	f.Add(bindMotion(7, hashRequest("a").Payload).Body)
	f.Fuzz(func(t *testing.T, body []byte) {
		n := newOnceCluster(t, 1).nodes[0]
		m, motion := n.cfg.Module, module.Motion{Kind: module.Proposal, Body: body, Author: n.id}
		if n.reactor.Review(n, motion) == nil || m.Apply(nil, n.id, body) == nil {
			t.Error("the bytes are approved, or accepted as a statement")
		}
		if (m.Check(nil, motion) == nil) != (m.Decide(nil, motion) == nil) || m.Check(nil, motion) == nil {
			t.Error("Check disagrees with Decide, or allows a second decision")
		}
	})
}

// BenchmarkEntryWithABinding measures the module's work for one more binding. replica.BenchmarkSeal has the log's.
func BenchmarkEntryWithABinding(b *testing.B) {
	for _, count := range []int{1000, 100_000} {
		b.Run(fmt.Sprint(count), func(b *testing.B) {
			m, env := newOnceCluster(b, 1).nodes[0].cfg.Module, &blobEnv{blobs: make(map[module.Hash][]byte)}
			bind := func() {
				motion := bindMotion(m.bindings.byReference.Len(), hashRequest("a").Payload)
				if err := m.Decide(env, motion); err != nil {
					b.Fatal(err)
				}
			}
			for range count {
				bind()
			}
			m.Store(env)
			for b.Loop() {
				bind()
				m.Store(env)
				m.Blobs()
				m.Snapshot()
				clear(env.blobs)
			}
		})
	}
}
