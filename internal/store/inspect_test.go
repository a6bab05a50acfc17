package store

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	bolt "go.etcd.io/bbolt"

	"github.com/frostfed/frostfed/protocols"
)

func filled(t *testing.T) (dir string, s *Store) {
	t.Helper()
	dir = t.TempDir()
	s = mustOpen(t, dir)
	if err := s.Commit([]protocols.Record{{Key: "a", Value: []byte("1")}, {Key: "b", Value: []byte("2")}}); err != nil {
		t.Fatal(err)
	}
	if err := s.SavePeer("bob", []byte("/ip4/127.0.0.1/tcp/1")); err != nil {
		t.Fatal(err)
	}
	return dir, s
}

func checkFilled(t *testing.T, dir string) {
	t.Helper()
	got, err := Read(dir)
	if err != nil {
		t.Fatal(err)
	}
	if string(got.Owner) != "alice" || len(got.Records) != 2 || string(got.Records[1].Value) != "2" || string(got.Peers["bob"]) != "/ip4/127.0.0.1/tcp/1" {
		t.Errorf("got %+v", got)
	}
}

func TestReadChangesNothing(t *testing.T) {
	dir, s := filled(t)
	if _, err := Read(dir); !errors.Is(err, ErrLocked) {
		t.Errorf("while it is in use: %v", err)
	}
	s.Close()
	before, err := os.ReadFile(filepath.Join(dir, File))
	if err != nil {
		t.Fatal(err)
	}
	checkFilled(t, dir)
	after, err := os.ReadFile(filepath.Join(dir, File))
	if err != nil || !bytes.Equal(before, after) {
		t.Errorf("reading changed the file, or %v", err)
	}
}

// A copy made while the database is in use holds what was committed by then.
func TestCopy(t *testing.T) {
	_, s := filled(t)
	dir := t.TempDir()
	var out bytes.Buffer
	if err := s.Copy(&out); err != nil {
		t.Fatal(err)
	}
	if err := s.Commit([]protocols.Record{{Key: "b", Value: []byte("3")}}); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, File), out.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	checkFilled(t, dir)
	mustOpen(t, dir)
}

// writer is a function that takes what is copied.
type writer func([]byte) (int, error)

func (w writer) Write(b []byte) (int, error) { return w(b) }

// A reader of a copy may take its time: the database grows meanwhile, and leaves no file behind.
func TestSlowCopy(t *testing.T) {
	dir, s := filled(t)
	grown := make(chan error)
	var copied bytes.Buffer
	must(t, s.Copy(writer(func(b []byte) (int, error) {
		if copied.Len() == 0 {
			go func() {
				var err error
				for i := range 8 {
					err = errors.Join(err, s.Commit([]protocols.Record{{Key: string(rune('c' + i)), Value: make([]byte, logSize)}}))
				}
				grown <- err
			}()
			select {
			case err := <-grown:
				must(t, err)
			case <-time.After(20 * time.Second):
				t.Fatal("writes wait for the reader of a copy")
			}
		}
		return copied.Write(b)
	})))
	files, err := os.ReadDir(dir)
	if err != nil || len(files) != 2 {
		t.Errorf("files %v, %v", files, err)
	}
	dir = t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, File), copied.Bytes(), 0o600))
	checkFilled(t, dir)
}

func TestReadRefuses(t *testing.T) {
	for name, c := range map[string]struct {
		spoil func(t *testing.T, path string)
		want  error
	}{
		"no file": {func(t *testing.T, path string) { must(t, os.Remove(path)) }, fs.ErrNotExist},
		"garbage": {func(t *testing.T, path string) { must(t, os.WriteFile(path, bytes.Repeat([]byte("x"), 1<<16), 0o600)) }, ErrCorrupt},
		"empty":   {func(t *testing.T, path string) { must(t, os.WriteFile(path, nil, 0o600)) }, ErrCorrupt},
		"another program's": {func(t *testing.T, path string) {
			must(t, os.Remove(path))
			db, err := bolt.Open(path, 0o600, nil)
			must(t, err)
			must(t, db.Close())
		}, ErrCorrupt},
		"a newer version's": {func(t *testing.T, path string) {
			change(t, path, func(tx *bolt.Tx) error { return tx.Bucket(bucketMeta).Put(keySchema, []byte{schemaVersion + 1}) })
		}, ErrSchema},
		"a record is gone": {func(t *testing.T, path string) {
			change(t, path, func(tx *bolt.Tx) error { return tx.Bucket(bucketRecords).Delete([]byte("a")) })
		}, ErrCorrupt},
	} {
		t.Run(name, func(t *testing.T) {
			dir, s := filled(t)
			s.Close()
			c.spoil(t, filepath.Join(dir, File))
			if _, err := Read(dir); !errors.Is(err, c.want) {
				t.Errorf("got %v, want %v", err, c.want)
			}
		})
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func change(t *testing.T, path string, f func(*bolt.Tx) error) {
	t.Helper()
	db, err := bolt.Open(path, 0o600, nil)
	must(t, err)
	must(t, db.Update(f))
	must(t, db.Close())
}
