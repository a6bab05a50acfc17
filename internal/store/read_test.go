package store

import (
	"bytes"
	"errors"
	"os"
	"strings"
	"testing"
)

func TestReadChangesNothing(t *testing.T) {
	dir := t.TempDir()
	s := mustOpen(t, dir)
	must(t, errors.Join(s.Write(put("a", "1")), s.SavePeer("bob", []byte("b")), s.Close()))
	before := image(t, dir)
	got, err := Read(dir)
	if err != nil || !bytes.Equal(got.Owner, alice) || asMap(got.Records)["a"] != "1" || len(got.Peers) != 1 {
		t.Errorf("Read() = %v, %v; want alice's record and peer", got, err)
	}
	if !bytes.Equal(image(t, dir), before) {
		t.Error("Read changed the file")
	}
}

func TestReadRefusesADatabaseInUse(t *testing.T) {
	t.Parallel() // it waits for lockTimeout
	dir := t.TempDir()
	mustOpen(t, dir)
	if _, err := Read(dir); !errors.Is(err, ErrLocked) {
		t.Errorf("Read: %v, want %v", err, ErrLocked)
	}
}

type writerFunc func([]byte) (int, error)

func (w writerFunc) Write(b []byte) (int, error) { return w(b) }

func TestCopyIsASnapshotAndDoesNotBlockCommits(t *testing.T) {
	dir := t.TempDir()
	s := mustOpen(t, dir)
	must(t, s.Write(putDeferred("a", "1")))
	var copied bytes.Buffer
	must(t, s.Copy(writerFunc(func(b []byte) (int, error) {
		must(t, s.Write(put("a", strings.Repeat("2", 1<<20)))) // the file has to grow
		return copied.Write(b)
	})))
	wantRecords(t, "the copy", copied.Bytes(), map[string]string{"a": "1"})
	if files, err := os.ReadDir(dir); err != nil || len(files) != 2 {
		t.Errorf("files after Copy = %v, %v; want %s and %s", files, err, File, markerFile)
	}
}
