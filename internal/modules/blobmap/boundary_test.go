package blobmap_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/modules/blobmap"
	"github.com/frostfed/frostfed/internal/sim/standin"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/recording"
	"github.com/frostfed/frostfed/protocols/module"
)

// newOwner returns a function that applies a standin.MapOwner's operations in one entry, and returns the blobs' sizes.
func newOwner(t *testing.T) func(ops ...string) []int {
	m := standin.NewMapOwner()
	store := newBlobStore()
	modules := func() []module.Module { return []module.Module{m} }
	recorder := recording.NewRecorder(t, recording.Setup{Name: "blobmap"}, modules, store.Blob)
	return func(ops ...string) []int {
		for _, op := range ops {
			must.Do(t, recorder.Apply(m, store, "", []byte(op)))
		}
		recorder.EndEntry(m, store)
		recorder.Store(m, store)
		recorder.Compare()
		return xslices.Map(m.Blobs(), func(hash module.Hash) int { return len(store.Blob(hash)) })
	}
}

// set returns an operation that stores an item of the given size, including its key and two lengths.
func set(key string, size int) string { return fmt.Sprintf("set %q %d", key, size-4-len(key)) }

// TestBlobsSplitAndMergeAtExactSizes pins the division into blobs, which is part of the state hash.
func TestBlobsSplitAndMergeAtExactSizes(t *testing.T) {
	const largest = 4 + blobmap.MaxKeySize + blobmap.MaxValueSize
	apply := newOwner(t)
	for _, test := range []struct {
		name string
		ops  []string
		want []int
	}{
		{"a full blob", []string{set("a", 8), set("c", 16_380), set("e", 16_380)}, []int{32_768}},
		{"one byte more", []string{set("a", 9)}, []int{9, 32_760}},
		{"a key between two blobs", []string{set("b", 5)}, []int{14, 32_760}},
		{"too large to merge", []string{`delete "e" 0`, set("c", 16_370)}, []int{14, 16_370}},
		{"one byte less", []string{set("c", 16_369)}, []int{16_383}},
		{"a split into three", []string{set("bb", 40_000)}, []int{14, 40_000, 16_369}},
		{"a merge of three", []string{set("bb", 10), set("c", 10)}, []int{34}},
		{"the largest item", []string{set(strings.Repeat("z", blobmap.MaxKeySize), largest)}, []int{34, largest}},
		{"no items", []string{`clear "" 0`}, nil},
	} {
		if got := apply(test.ops...); !slices.Equal(got, test.want) {
			t.Errorf("%s: blob sizes = %v, want %v", test.name, got, test.want)
		}
	}
}

func TestRandomChangesLeaveNoBlobsToMerge(t *testing.T) {
	sizes := []int{8, 9, 100, 100, 1024, 1024, 4096, 4096, 8191, 8192, 8193, 16_384, 32_769}
	for seed := range level.Seeds(level.Pick(1, 4, 8)) {
		random := rand.New(rand.NewPCG(seed, 0))
		apply := newOwner(t)
		for range 100 {
			var ops []string
			for range 1 + random.IntN(5) {
				key := fmt.Sprint(random.IntN(40))
				verbs := []string{"set", "set", "set", "set", "set", "delete", "delete", "clear"}
				if random.IntN(10) == 0 {
					verbs = []string{"shift"}
				}
				size := sizes[random.IntN(len(sizes))] - 4 - len(key)
				ops = append(ops, fmt.Sprintf("%s %q %d", verbs[random.IntN(len(verbs))], key, size))
			}

			blobs := apply(ops...)
			for i := 1; i < len(blobs); i++ {
				if blobs[i-1]+blobs[i] < 16<<10 {
					t.Fatalf("seed %d: blob sizes = %v, want no neighbors below 16 KiB together", seed, blobs)
				}
			}
		}
	}
}
