package blobmap_test

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/modules/blobmap"
	"github.com/frostfed/frostfed/internal/testutil/refusal"
	"github.com/frostfed/frostfed/protocols/module"
)

// A blobStore is the part of a module.Env that a map uses.
type blobStore struct {
	module.Env
	blobs map[module.Hash][]byte
	put   int // total bytes passed to PutBlob
}

func newBlobStore() *blobStore { return &blobStore{blobs: make(map[module.Hash][]byte)} }

func (s *blobStore) Committee() module.Committee  { return module.Committee{} }
func (s *blobStore) Blob(hash module.Hash) []byte { return s.blobs[hash] }

func (s *blobStore) PutBlob(content []byte) module.Hash {
	if len(content) > module.MaxBlobSize {
		panic(fmt.Sprintf("a blob has %d bytes", len(content)))
	}
	hash := module.Hash(sha256.Sum256(content))
	s.blobs[hash] = content
	s.put += len(content)
	return hash
}

func newMap() *blobmap.Map[string] {
	encode := func(v string) []byte { return []byte(v) }
	return blobmap.New(encode, func(data []byte) (string, error) { return string(data), nil })
}

func numbered(count int) *blobmap.Map[string] {
	m := newMap()
	for i := range count {
		m.Set(fmt.Sprintf("%06d", i), strings.Repeat("v", 100))
	}
	return m
}

func TestRestoredMapHasTheSameItemsAndBlobs(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	store := newBlobStore()
	model := make(map[string]string)
	running, restored := newMap(), newMap()
	for round := range 60 {
		for range 100 {
			key := fmt.Sprint(random.IntN(600))
			value := strings.Repeat("v", random.IntN(1000))
			if random.IntN(500) == 0 {
				value = strings.Repeat("w", blobmap.MaxValueSize)
			}
			if random.IntN(60) < round { // The map first grows and then shrinks.
				delete(model, key)
				running.Delete(key)
				restored.Delete(key)
			} else {
				model[key] = value
				running.Set(key, value)
				restored.Set(key, value)
			}
		}

		running.Store(store)
		restored.Store(store)
		if !slices.Equal(restored.Blobs(), running.Blobs()) {
			t.Fatalf("round %d: the restored map's blobs differ from the running map's", round)
		}

		restored.Restore(running.Blobs())
		if err := restored.Load(store); err != nil {
			t.Fatalf("round %d: Load: %v", round, err)
		}

		var keys []string
		for key, value := range restored.All() {
			if got, _ := running.Get(key); value != model[key] || got != value {
				t.Fatalf("round %d: key %s has values of %d and %d bytes, want %d",
					round, key, len(value), len(got), len(model[key]))
			}
			keys = append(keys, key)
		}
		if want := slices.Sorted(maps.Keys(model)); !slices.Equal(keys, want) || running.Len() != len(want) {
			t.Fatalf("round %d: keys = %v and Len = %d, want %v", round, keys, running.Len(), want)
		}
	}
}

func TestChangeOfOneItemStoresOneSmallBlob(t *testing.T) {
	m := numbered(20_000)
	store := newBlobStore()
	m.Store(store)

	store.put = 0
	m.Set("012345", "changed")
	m.Store(store)
	if store.put == 0 || store.put > 32<<10 {
		t.Errorf("changing one of 20,000 items stored %d bytes, want 1 to 32 KiB", store.put)
	}
}

func TestLoopMayDeleteAndAddItems(t *testing.T) {
	m := numbered(3000)
	store := newBlobStore()
	visited := 0
	for key := range m.Prefix("00") {
		visited++
		if !strings.HasSuffix(key, "000") {
			m.Delete(key)
		}
		if key == "000500" {
			m.Set("000499+", "behind the loop")
			m.Set("000500+", "ahead of the loop")
		}
	}
	m.Store(store)
	if visited != 3001 || m.Len() != 4 || len(m.Blobs()) != 1 {
		t.Errorf("the loop visited %d items and left %d in %d blobs, want 3001, 4 and 1",
			visited, m.Len(), len(m.Blobs()))
	}
}

func TestPrefixYieldsOnlyMatchingKeys(t *testing.T) {
	m := numbered(3000)
	for prefix, want := range map[string]int{"": 3000, "0012": 100, "002999": 1, "0030": 0, "/": 0} {
		if got := len(maps.Collect(m.Prefix(prefix))); got != want {
			t.Errorf("Prefix(%q) yielded %d items, want %d", prefix, got, want)
		}
	}
}

func FuzzLoad(f *testing.F) {
	f.Fuzz(func(t *testing.T, blob []byte) {
		m := newMap()
		store := newBlobStore()
		blob = blob[:min(len(blob), 1<<10)]
		m.Restore([]module.Hash{store.PutBlob(blob)})
		if m.Load(store) != nil {
			return
		}

		rebuilt := newMap()
		for key, value := range m.All() {
			rebuilt.Set(key, value)
		}
		rebuilt.Store(store)
		if got := store.Blob(rebuilt.Blobs()[0]); !bytes.Equal(got, blob) {
			t.Errorf("the loaded items encoded to %x, want %x", got, blob)
		}
	})
}

func TestBadBlobsAreRefusedWithTheReason(t *testing.T) {
	store := newBlobStore()
	m := numbered(2)
	m.Store(store)
	genuine := m.Blobs()[0]
	load := func(blobs ...module.Hash) error {
		m.Restore(blobs)
		return m.Load(store)
	}

	refusal.Check(t, refusal.Table{
		{"a missing blob", load(module.Hash{1}), "missing or malformed"},
		{"a truncated blob", load(store.PutBlob(store.blobs[genuine][:150])), "missing or malformed"},
		{"a blob twice", load(genuine, genuine), "out of order"},
	})
}
