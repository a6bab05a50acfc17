package store

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
)

var alice = []byte("alice")

func mustOpen(t testing.TB, dir string) *Store {
	t.Helper()
	s, err := Open(dir, alice)
	must.Do(t, err)
	t.Cleanup(func() { _ = s.Close() }) // some tests break the store on purpose
	return s
}

func put(key, value string) []protocols.Record {
	return []protocols.Record{{Key: key, Value: []byte(value)}}
}

func putDeferred(key, value string) []protocols.Record {
	return []protocols.Record{{Key: key, Value: []byte(value), Deferred: true}}
}

// image returns the database file as kill -9 would leave it now.
func image(t testing.TB, dir string) []byte {
	t.Helper()
	raw, err := os.ReadFile(filepath.Join(dir, File))
	must.Do(t, err)
	return raw
}

// dirWith returns a new directory containing a database file.
func dirWith(t testing.TB, image []byte) string {
	t.Helper()
	dir := t.TempDir()
	must.Do(t, os.WriteFile(filepath.Join(dir, File), image, 0o600))
	return dir
}

func asMap(records []protocols.Record) map[string]string {
	m := make(map[string]string)
	for _, r := range records {
		m[r.Key] = string(r.Value)
	}
	return m
}

// wantRecords checks that a database file opens and contains exactly the given records.
func wantRecords(t *testing.T, when string, image []byte, want map[string]string) {
	t.Helper()
	s, err := Open(dirWith(t, image), alice)
	if err != nil {
		t.Fatalf("%s: %v; want it to open", when, err)
	}
	records, err := s.Load()
	must.Do(t, errors.Join(err, s.Close()))
	if got := asMap(records); !maps.Equal(got, want) {
		t.Fatalf("%s: records = %.20q, want %.20q", when, got, want)
	}
}

func TestLoadReturnsRecordsInOrderAfterReopening(t *testing.T) {
	dir := t.TempDir()
	s := mustOpen(t, dir)
	must.Do(t, s.Write([]protocols.Record{{Key: "c", Value: []byte{}}, {Key: "b", Value: []byte("2")}}))
	must.Do(t, s.Write(append(put("a", "1"), protocols.Record{Key: "b"})))
	must.Do(t, s.Close())

	got, err := mustOpen(t, dir).Load()
	must.Do(t, err)
	if len(got) != 2 {
		t.Fatalf("Load() = %v, want two records", got)
	}
	if string(got[0].Value) != "1" {
		t.Errorf("the first record = %v, want a=1", got[0])
	}
	if got[1].Key != "c" || got[1].Value == nil {
		t.Errorf("the second record = %v, want an empty c", got[1])
	}
}

func TestDeferredRecordsAreWrittenWithTheNextCommit(t *testing.T) {
	commits := map[string]func(*Store) error{
		"a record that is not deferred": func(s *Store) error { return s.Write([]protocols.Record{{Key: "x"}}) },
		"a mixed batch": func(s *Store) error {
			return s.Write([]protocols.Record{{Key: "x", Deferred: true}, {Key: "y"}})
		},
		"Sync":  (*Store).Sync,
		"Close": (*Store).Close,
		"a read": func(s *Store) error {
			_, err := s.Load()
			return err
		},
		"too many deferred bytes": func(s *Store) error {
			return s.Write(append(putDeferred("x", strings.Repeat("x", maxPending)),
				protocols.Record{Key: "x", Deferred: true}))
		},
		"maxDelay": func(*Store) error {
			<-time.After(maxDelay)
			synctest.Wait()
			return nil
		},
	}

	for name, commit := range commits {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dir := t.TempDir()
				s := mustOpen(t, dir)
				must.Do(t, s.Write(put("a", "old")))
				before := image(t, dir)

				must.Do(t, s.Write(putDeferred("a", "newer")))
				last := putDeferred("a", "newest")
				must.Do(t, s.Write(last))
				clear(last[0].Value) // the store has its own copy
				if !bytes.Equal(image(t, dir), before) {
					t.Error("deferred writes changed the file before a commit")
				}

				must.Do(t, commit(s))
				wantRecords(t, "after "+name, image(t, dir), map[string]string{"a": "newest"})
			})
		})
	}
}

// TestOneRecordAnywhereInABatchForcesTheCommit checks rule consensus-9. A member's own vote is followed by its peers'
// votes, which are deferred. The virtual clock keeps the timer from committing instead.
func TestOneRecordAnywhereInABatchForcesTheCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		keys := []string{"first", "middle", "last"}
		for _, vote := range keys {
			dir := t.TempDir()
			batch := xslices.Map(keys, func(key string) protocols.Record {
				return protocols.Record{Key: key, Value: []byte("1"), Deferred: key != vote}
			})
			must.Do(t, mustOpen(t, dir).Write(batch))
			wantRecords(t, "with the vote as the "+vote+" record", image(t, dir), asMap(batch))
		}
	})
}

func TestDeferredWriteDoesNotWaitForACommit(t *testing.T) {
	s := mustOpen(t, t.TempDir())
	s.fileMu.Lock() // as during a commit; a Write that waits makes the test time out
	defer s.fileMu.Unlock()
	must.Do(t, s.Write(putDeferred("a", "1")))
	must.Do(t, s.SavePeer("bob", []byte("address")))
}

func TestConcurrentWritesAreOnDiskWhenTheyReturn(t *testing.T) {
	dir := t.TempDir()
	s := mustOpen(t, dir)
	want := make(map[string]string)
	var wg sync.WaitGroup
	for i := range 16 {
		key := fmt.Sprint(i)
		want[key], want[key+" deferred"] = "1", "2"
		wg.Go(func() {
			if err := errors.Join(s.Write(putDeferred(key+" deferred", "2")), s.Write(put(key, "1"))); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	wantRecords(t, "after 16 writers", image(t, dir), want)
}

func TestRefusedWriteChangesNothing(t *testing.T) {
	dir := t.TempDir()
	s := mustOpen(t, dir)
	for _, key := range []string{"", strings.Repeat("k", 1<<16)} {
		if err := s.Write(append(put("a", "1"), put(key, "2")...)); err == nil {
			t.Errorf("Write accepted a key of %d bytes", len(key))
		}
	}
	must.Do(t, s.Write(put("b", "3")))
	wantRecords(t, "after two refused writes", image(t, dir), map[string]string{"b": "3"})
}

func TestLargeWritesSurviveKills(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	dir := t.TempDir()
	want := make(map[string]string)
	for _, keys := range [][]string{{"a", "b"}, {"c"}} {
		s := mustOpen(t, dir)
		for _, key := range keys {
			want[key] = strings.Repeat(key, 2<<20)
			must.Do(t, s.Write(put(key, want[key])))
		}
		dir = dirWith(t, image(t, dir))
	}
	wantRecords(t, "after large writes and two kills", image(t, dir), want)
}

// The checks must accept every tree that bbolt builds, including while it's splitting and merging pages.
func TestIntactDatabaseIsNeverRefused(t *testing.T) {
	t.Parallel()
	rounds := level.Pick(21, 40, 400)
	intN := rand.New(rand.NewPCG(1, 2)).IntN
	dir, scratch := t.TempDir(), t.TempDir()
	want := make(map[string]string)
	s := mustOpen(t, dir)

	for round := range rounds {
		var batch []protocols.Record
		first, count := intN(400), intN(400)
		deletes := intN(2) == 0
		if round%20 == 19 { // Delete nearly everything.
			first, count = 0, 800
			deletes = true
		}

		for i := first; i < first+count; i++ {
			key := fmt.Sprintf("%04d%s", i, strings.Repeat("k", i%300)) // long keys make the tree deep
			switch {
			case intN(100) == 0:
			case deletes:
				delete(want, key)
				batch = append(batch, protocols.Record{Key: key})
			default:
				want[key] = strings.Repeat("v", intN(1<<intN(14)))
				batch = append(batch, put(key, want[key])...)
			}
		}

		must.Do(t, s.Write(batch))
		must.Do(t, os.WriteFile(filepath.Join(scratch, File), image(t, dir), 0o600))
		if got, err := Read(scratch); err != nil || !maps.Equal(asMap(got.Records), want) {
			t.Fatalf("round %d: read %d records, %v; want the %d written", round, len(got.Records), err, len(want))
		}
	}
}

func TestPeersAreSavedAndForgotten(t *testing.T) {
	s := mustOpen(t, t.TempDir())
	must.Do(t, s.SavePeer("bob", []byte("b")))
	must.Do(t, s.SavePeer("carol", []byte("c")))
	must.Do(t, s.SavePeer("bob", []byte{}))

	if got, err := s.LoadPeers(); err != nil || len(got) != 1 || string(got["carol"]) != "c" {
		t.Errorf("LoadPeers() = %q, %v; want only carol", got, err)
	}
}

func TestClosedStoreReturnsErrors(t *testing.T) {
	s := mustOpen(t, t.TempDir())
	must.Do(t, s.Close())
	_, loadErr := s.Load()
	for _, err := range []error{loadErr, s.Sync(), s.Write(putDeferred("a", "1"))} {
		if !errors.Is(err, errClosed) {
			t.Errorf("call after Close: %v, want %v", err, errClosed)
		}
	}
}
