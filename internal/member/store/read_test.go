package store

import (
	"bytes"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/frostfed/frostfed/internal/testutil/must"
)

func TestReadChangesNothing(t *testing.T) {
	dir := t.TempDir()
	s := mustOpen(t, dir)
	must.Do(t, errors.Join(s.Write(put("a", "1")), s.SavePeer("bob", []byte("b")), s.Close()))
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
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		mustOpen(t, dir)
		if _, err := Read(dir); !errors.Is(err, ErrLocked) {
			t.Errorf("Read: %v, want %v", err, ErrLocked)
		}
	})
}
