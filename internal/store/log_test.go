package store

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	bolt "go.etcd.io/bbolt"

	"github.com/frostfed/frostfed/protocols"
)

// snapshot copies the files of a database as they are when its process is killed.
func snapshot(t *testing.T, dir string) (files map[string][]byte) {
	t.Helper()
	files = make(map[string][]byte)
	for _, name := range []string{File, LogFile} {
		raw, err := os.ReadFile(filepath.Join(dir, name))
		must(t, err)
		files[name] = raw
	}
	return files
}

func restore(t *testing.T, files map[string][]byte) (dir string) {
	t.Helper()
	dir = t.TempDir()
	for name, raw := range files {
		must(t, os.WriteFile(filepath.Join(dir, name), raw, 0o600))
	}
	return dir
}

// count returns how many of the records 0, 1, 2 and so on there are, and fails if another is missing or there.
func count(t *testing.T, records []protocols.Record) int {
	t.Helper()
	for i, r := range records {
		if want := fmt.Sprintf("%04d", i); r.Key != want || string(r.Value) != want {
			t.Fatalf("record %d is %q, %q", i, r.Key, r.Value)
		}
	}
	return len(records)
}

func writeCounted(t *testing.T, s *Store, from, to int) {
	t.Helper()
	for i := from; i < to; i++ {
		key := fmt.Sprintf("%04d", i)
		must(t, s.Write([]protocols.Record{{Key: key, Value: []byte(key)}, {Key: "gone", Value: []byte{1}}}, &Event{Body: []byte(key)}))
		must(t, s.Write([]protocols.Record{{Key: "gone"}}))
	}
}

// What was written outlives the process, also without Sync, and once more if the next process is killed as it starts.
func TestKilledProcess(t *testing.T) {
	dir := t.TempDir()
	s := mustOpen(t, dir)
	must(t, s.SavePeer("carol", []byte("/ip4/127.0.0.1/tcp/2")))
	writeCounted(t, s, 0, 20)
	must(t, s.SavePeer("bob", []byte("/ip4/127.0.0.1/tcp/1")))
	must(t, s.SavePeer("carol", nil))
	killed := restore(t, snapshot(t, dir))
	read, err := Read(killed)
	if err != nil || count(t, read.Records) != 20 || len(read.Peers) != 1 || string(read.Peers["bob"]) != "/ip4/127.0.0.1/tcp/1" {
		t.Fatalf("read %d records, peers %q, %v", len(read.Records), read.Peers, err)
	}
	for range 3 {
		next := mustOpen(t, killed)
		records, err := next.Load()
		if err != nil || count(t, records) != 20 {
			t.Fatalf("%d records, %v", len(records), err)
		}
		killed = restore(t, snapshot(t, killed))
	}
	next := mustOpen(t, killed)
	if peers, err := next.LoadPeers(); err != nil || len(peers) != 1 || string(peers["bob"]) != "/ip4/127.0.0.1/tcp/1" {
		t.Errorf("peers %q, %v", peers, err)
	}
	writeCounted(t, next, 20, 21)
	newest := &Event{Body: []byte("x")}
	must(t, next.Commit(nil, newest))
	oldest, err := next.Back(newest.Cursor, 100)
	must(t, err)
	if events, err := next.Events(oldest); err != nil || len(events) != 21 {
		t.Errorf("%d events after the first, %v", len(events), err)
	}
}

// A power failure may leave any part of what was not synced: then the newest writes are gone, each as a whole.
func TestTornLog(t *testing.T) {
	dir := t.TempDir()
	s := mustOpen(t, dir)
	writeCounted(t, s, 0, 20)
	must(t, s.Copy(new(bytes.Buffer))) // the next log overwrites the one with these
	writeCounted(t, s, 20, 30)
	files, end := snapshot(t, dir), int(s.log.end)
	sound, seen := files[LogFile], make(map[int]bool)
	for i := markSize; i < end; i += 23 {
		files[LogFile] = bytes.Clone(sound)
		files[LogFile][i] ^= 0x10
		read, err := Read(restore(t, files))
		must(t, err)
		records := read.Records
		if last := len(records) - 1; records[last].Key == "gone" { // the write before the one that is damaged
			records = records[:last]
		}
		n := count(t, records)
		if n < 20 || n > 30 {
			t.Fatalf("byte %d: %d records", i, n)
		}
		seen[n] = true
	}
	if len(seen) < 9 {
		t.Errorf("only %d different states were seen", len(seen))
	}
}

// A disk that changes what was synced does not make the database older: it is refused.
func TestDamagedLog(t *testing.T) {
	dir := t.TempDir()
	s := mustOpen(t, dir)
	writeCounted(t, s, 0, 5)
	must(t, s.Sync())
	synced := int(s.log.end)
	writeCounted(t, s, 5, 10)
	files := snapshot(t, dir)
	sound, refused := files[LogFile], 0
	for i := markSize; i < synced; i++ {
		files[LogFile] = bytes.Clone(sound)
		files[LogFile][i] ^= 0x10
		switch _, err := Read(restore(t, files)); {
		case errors.Is(err, ErrCorrupt):
			refused++
		case err != nil:
			t.Fatal(err)
		}
	}
	// Lengths and sums are what finds the frames behind.
	if most := synced - markSize; refused < most/2 {
		t.Errorf("%d of %d changes were noticed", refused, most)
	}
}

// The rest of an older log, whose frames were synced, too, is no damage of this one.
func TestOlderFramesBehind(t *testing.T) {
	dir := t.TempDir()
	s := mustOpen(t, dir)
	write := func(from, to int) {
		for i := from; i < to; i++ {
			key := fmt.Sprintf("%04d", i)
			must(t, s.Commit([]protocols.Record{{Key: key, Value: []byte(key)}}))
		}
	}
	write(0, 20)
	must(t, s.Copy(new(bytes.Buffer)))
	for i := 20; i < 30; i++ {
		write(i, i+1)
		if read, err := Read(restore(t, snapshot(t, dir))); err != nil || count(t, read.Records) != i+1 {
			t.Fatalf("%d records of %d, %v", len(read.Records), i+1, err)
		}
	}
}

// Where there is no room in the log the database takes all.
func TestFullLog(t *testing.T) {
	dir := t.TempDir()
	s := mustOpen(t, dir)
	large := bytes.Repeat([]byte{1}, logSize/3)
	for i := range 10 {
		must(t, s.Write([]protocols.Record{{Key: fmt.Sprint(i), Value: large}}))
	}
	must(t, s.Write([]protocols.Record{{Key: "x", Value: bytes.Repeat(large, 4)}}))
	read, err := Read(restore(t, snapshot(t, dir)))
	if err != nil || len(read.Records) != 11 || len(read.Records[10].Value) != 4*len(large) {
		t.Errorf("%d records, %v", len(read.Records), err)
	}
}

// A log belongs to one state of a database. After a clean end nobody needs it.
func TestOtherLog(t *testing.T) {
	dir := t.TempDir()
	s := mustOpen(t, dir)
	writeCounted(t, s, 0, 5)
	s.Close()
	older := snapshot(t, dir)
	s = mustOpen(t, dir)
	writeCounted(t, s, 5, 10)
	must(t, s.Copy(new(bytes.Buffer)))
	writeCounted(t, s, 10, 15)
	newer := snapshot(t, dir)
	if _, err := Open(restore(t, map[string][]byte{File: older[File], LogFile: newer[LogFile]}), []byte("alice")); !errors.Is(err, errOtherLog) {
		t.Errorf("an older database with a newer log: %v", err)
	}
	s.Close()
	for what, files := range map[string]map[string][]byte{
		"an older database after a clean end": {File: older[File], LogFile: snapshot(t, dir)[LogFile]},
		"an older database alone":             {File: older[File]},
	} {
		records, err := mustOpen(t, restore(t, files)).Load()
		if err != nil || count(t, records) != 5 {
			t.Errorf("%s: %d records, %v", what, len(records), err)
		}
	}
	fresh := mustOpen(t, restore(t, map[string][]byte{LogFile: newer[LogFile]}))
	if records, err := fresh.Load(); err != nil || len(records) != 0 {
		t.Errorf("a new database takes over %d records, %v", len(records), err)
	}
}

// A database of the version without a log is taken over.
func TestOlderSchema(t *testing.T) {
	dir := t.TempDir()
	s := mustOpen(t, dir)
	writeCounted(t, s, 0, 5)
	s.Close()
	must(t, os.Remove(filepath.Join(dir, LogFile)))
	change(t, filepath.Join(dir, File), func(tx *bolt.Tx) error {
		meta := tx.Bucket(bucketMeta)
		return errors.Join(meta.Put(keySchema, []byte{1}), meta.Delete(keyLog), meta.Delete(keyFormerLog))
	})
	s = mustOpen(t, dir)
	writeCounted(t, s, 5, 10)
	records, err := mustOpen(t, restore(t, snapshot(t, dir))).Load()
	if err != nil || count(t, records) != 10 {
		t.Errorf("%d records, %v", len(records), err)
	}
}

func FuzzDecodeFrame(f *testing.F) {
	f.Add(encodeFrame(nil, &batch{
		records: []protocols.Record{{Key: "a", Value: []byte("1")}, {Key: "b", Value: []byte{}}, {Key: "c"}},
		events:  []*Event{{Body: []byte("x")}},
		peers:   []protocols.Record{{Key: "bob", Value: []byte("/ip4/127.0.0.1/tcp/1")}, {Key: "carol"}},
	}))
	f.Fuzz(func(t *testing.T, raw []byte) {
		b, ok := decodeFrame(raw)
		if !ok {
			return
		}
		again, ok := decodeFrame(encodeFrame(nil, b))
		if !ok || !reflect.DeepEqual(again, b) {
			t.Fatalf("%+v became %+v", b, again)
		}
	})
}
