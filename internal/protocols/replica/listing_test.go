package replica

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols/module"
)

// TestStateHasExactlyTheListedBlobs checks rule replica-9 for a module that adds, drops, repeats and reorders its
// blobs: the state does not depend on what was listed before.
func TestStateHasExactlyTheListedBlobs(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	s := newTestState(t)
	vault := s.installed[vaultName].(*toyVault)
	env := (&execution{state: s}).env(vault)

	for range 1000 {
		for range random.IntN(5) {
			hash := env.PutBlob([]byte{byte(random.IntN(16))})
			vault.blobs = slices.Insert(vault.blobs, random.IntN(len(vault.blobs)+1), hash)
		}
		vault.blobs = slices.DeleteFunc(vault.blobs, func(module.Hash) bool { return random.IntN(4) == 0 })
		s.seal()

		want := slices.Compact(slices.SortedFunc(slices.Values(vault.blobs), compareHashes))
		if !slices.Equal(s.listing.sorted, want) {
			t.Fatalf("the state lists %v, want %v", s.listing.sorted, want)
		}
		if held := xslices.SortedIDs(s.blobs); !slices.Equal(held, want) {
			t.Fatalf("the state holds %v, want %v", held, want)
		}
	}
}

// BenchmarkSeal measures the log's work after an entry that replaces one of many blobs.
func BenchmarkSeal(b *testing.B) {
	for _, count := range []int{15, 1500} {
		b.Run(fmt.Sprint("blobs=", count), func(b *testing.B) {
			s := newTestState(b)
			vault := s.installed[vaultName].(*toyVault)
			env := (&execution{state: s}).env(vault)
			for i := range count {
				vault.blobs = append(vault.blobs, env.PutBlob(fmt.Append(nil, i)))
			}
			s.seal()
			for i := count; b.Loop(); i++ {
				vault.blobs[i%count] = env.PutBlob(fmt.Append(nil, i))
				s.seal()
			}
		})
	}
}
