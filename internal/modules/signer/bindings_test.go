package signer

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols/module"
)

// A blobEnv stores blobs the way the log does.
type blobEnv struct {
	module.Env
	blobs map[module.Hash][]byte
}

func (e *blobEnv) Committee() module.Committee  { return module.Committee{} }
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
		key:       "app",
		publicKey: appPublic.SerializeCompressed(),
		reference: fmt.Sprint(number),
		payload:   codec.Write(payload.layout),
	}
	return module.Motion{Kind: module.Proposal, Body: codec.Write(p.layout)}
}

// TestBindingsOutliveTheirPayloads checks rules signer-14 and signer-15: a snapshot contains every binding, plus the
// latest payloads.
func TestBindingsOutliveTheirPayloads(t *testing.T) {
	level.Need(t, level.CI)
	const count, dropped = keptPayloadBytes/MaxPayload + 1, 2
	payload := func(i int) Payload { return Payload{Kind: PSBT, Data: bytes.Repeat([]byte{byte(i)}, MaxPayload)} }
	n := newProtectedCluster(t, 1).nodes[0]
	env := &blobEnv{blobs: make(map[module.Hash][]byte)}
	for i := range count {
		n.cluster.decide(bindMotion(i, payload(i)), n)
	}

	n.cfg.Module.Store(env)
	m := New(n, 0)
	if err := errors.Join(m.Restore(n.cfg.Module.Snapshot()), m.Load(env)); err != nil {
		t.Fatal(err)
	}

	for i := range count {
		b, isBound := m.bindings.get("app", fmt.Sprint(i))
		isKept := bytes.Equal(m.bindings.payload(b).Data, payload(i).Data)
		if !isBound || isKept != (i >= dropped) {
			t.Errorf("reference %d: bound: %v, payload kept: %v", i, isBound, isKept)
		}
	}
}

// TestWinnersSurviveSnapshots checks rules signer-14 to signer-16 for a member that restarts from a snapshot after each
// binding.
func TestWinnersSurviveSnapshots(t *testing.T) {
	c := newProtectedCluster(t, 1)
	n := c.nodes[0]
	env := &blobEnv{blobs: make(map[module.Hash][]byte)}
	winners := []RequestParams{order("8", "a"), order("7", "b"), order("9", "c")}
	var requests []module.Hash
	for _, p := range winners {
		requests = append(requests, n.propose(p))
		c.decide(n.motion(), n)

		n.cfg.Module.Store(env)
		restored := New(n, 0)
		if err := errors.Join(restored.Restore(n.cfg.Module.Snapshot()), restored.Load(env)); err != nil {
			t.Fatal(err)
		}
		n.cfg.Module = restored
		n.restart()
	}

	for i, p := range winners {
		got := n.wantState(n.propose(order(p.Reference, "rival")), ReferenceConflict).Winner
		if got.ID != requests[i] {
			t.Errorf("reference %s: winner = %v, want %v", p.Reference, got.ID, requests[i])
		}
		if !bytes.Equal(got.Payload.Data, p.Payload.Data) {
			t.Errorf("reference %s: winning payload = %x, want %x", p.Reference, got.Payload.Data, p.Payload.Data)
		}
		n.wantSignature(n.propose(p))
	}
}

// TestSeriesKeepsItsHighestBindings checks rule signer-22 against a model. References arrive in any order, for two keys
// in one series and for similarly named series. Each step starts from a snapshot.
func TestSeriesKeepsItsHighestBindings(t *testing.T) {
	const window = 3
	ascending := []string{
		"0", "7", "7/10", "7/2", "7/é", "9", "10", "10/ ", "70", "18446744073709551616",
		strings.Repeat("9", MaxReference),
	}
	names := [][]string{{"pay", "pay/2"}, {"pay/eu"}, {"pay2"}, {strings.Repeat("p", keys.MaxName)}} // by series

	for seed := range uint64(20) {
		random := rand.New(rand.NewPCG(seed, 0))
		m := New(nil, window)
		env := &blobEnv{blobs: make(map[module.Hash][]byte)}
		bound := make([][]int, len(names)) // indexes into ascending, in order
		for range 100 {
			s := random.IntN(len(names))
			i := random.IntN(len(ascending))
			key := names[s][random.IntN(len(names[s]))]
			dropped := len(bound[s]) - window
			isTooOld := dropped > 0 && i <= bound[s][dropped-1]
			b, isUsed := m.bindings.get(key, ascending[i])
			if isUsed != (isTooOld || slices.Contains(bound[s], i)) || (isUsed && b.isTooOld() != isTooOld) {
				t.Fatalf("seed %d: reference %d at %s after %v: used: %v by %q", seed, i, key, bound[s], isUsed, b.key)
			}

			if !isUsed {
				m.bindings.bind(bindProposal{key: key, reference: ascending[i]}, m.window)
				bound[s] = append(bound[s], i)
				slices.Sort(bound[s])
			}

			m.Store(env)
			if err := errors.Join(m.Restore(m.Snapshot()), m.Load(env)); err != nil {
				t.Fatal(err)
			}
		}
		if got := m.bindings.byReference.Len(); got > window*len(names) {
			t.Errorf("seed %d: %d bindings were kept, want at most %d per series", seed, got, window)
		}
	}
}

// FuzzBinding checks that arbitrary bytes don't get a vote and are decided at most once.
func FuzzBinding(f *testing.F) {
	f.Add(bindMotion(7, hashRequest("a").Payload).Body)
	f.Fuzz(func(t *testing.T, body []byte) {
		n := newProtectedCluster(t, 1).nodes[0]
		m := n.cfg.Module
		motion := module.Motion{Kind: module.Proposal, Body: body, Author: n.id}
		if n.reactor.Review(n, motion) == nil || m.Apply(nil, n.id, body) == nil {
			t.Error("the bytes were approved, or accepted as a direct operation")
		}
		if (m.Check(nil, motion) == nil) != (m.Decide(nil, motion) == nil) || m.Check(nil, motion) == nil {
			t.Error("Check disagreed with Decide, or allowed a second decision")
		}
	})
}

// BenchmarkHeapOfASeries measures the live heap used by the module and its blobs, which is all that a member keeps in
// memory for a finished request (spec signer-10). It fails if the heap keeps growing once the window is full
// (spec signer-22).
func BenchmarkHeapOfASeries(b *testing.B) {
	const perEntry = 100
	payload := hashRequest("a").Payload
	random := rand.New(rand.NewPCG(1, 1))
	for b.Loop() {
		m := newProtectedCluster(b, 1).nodes[0].cfg.Module
		env := &blobEnv{blobs: make(map[module.Hash][]byte)}
		count := 0
		heapAt := func(references int) float64 {
			for ; count < references; count += perEntry {
				for _, i := range random.Perm(perEntry) {
					if err := m.Decide(env, bindMotion(count+i, payload)); err != nil {
						b.Fatal(err)
					}
				}
				m.Store(env)
				kept := make(map[module.Hash][]byte, len(env.blobs))
				for _, hash := range m.Blobs() {
					kept[hash] = env.blobs[hash]
				}
				env.blobs = kept
			}
			var stats runtime.MemStats
			runtime.GC()
			runtime.ReadMemStats(&stats)
			runtime.KeepAlive(m)
			runtime.KeepAlive(env)
			heap := float64(stats.HeapAlloc) / (1 << 20)
			b.ReportMetric(heap, fmt.Sprint("MiB-at-", references))
			return heap
		}

		if early, late := heapAt(150_000), heapAt(650_000); late > 1.05*early {
			b.Errorf("the heap grew from %.1f to %.1f MiB", early, late)
		}
	}
}
