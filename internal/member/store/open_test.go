package store

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	bolt "go.etcd.io/bbolt"

	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

func TestSecondProcessIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		mustOpen(t, dir)
		if _, err := Open(dir, alice); !errors.Is(err, ErrLocked) {
			t.Fatalf("second Open: %v, want %v", err, ErrLocked)
		}
	})
}

// TestWhileLockedExcludesAMember checks rule signer-17: a member can't start during a pause, or the other way around.
func TestWhileLockedExcludesAMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		s := mustOpen(t, dir)
		err := WhileLocked(dir, func() error {
			t.Error("ran while the database was open")
			return nil
		})
		if !errors.Is(err, ErrLocked) {
			t.Errorf("WhileLocked on an open database: %v, want %v", err, ErrLocked)
		}

		must.Do(t, s.Close())
		must.Do(t, WhileLocked(dir, func() error {
			if _, err := Open(dir, alice); !errors.Is(err, ErrLocked) {
				t.Errorf("Open while locked: %v, want %v", err, ErrLocked)
			}
			return nil
		}))
		mustOpen(t, dir)
	})
}

func TestForeignOwnerIsRefused(t *testing.T) {
	dir := t.TempDir()
	must.Do(t, mustOpen(t, dir).Close())
	if _, err := Open(dir, []byte("bob")); !errors.Is(err, ErrOwner) {
		t.Fatalf("Open as another member: %v, want %v", err, ErrOwner)
	}
}

func TestOpenModeIsRefused(t *testing.T) {
	dir := t.TempDir()
	must.Do(t, mustOpen(t, dir).Close())
	must.Do(t, os.Chmod(filepath.Join(dir, File), 0o644))
	if _, err := Open(dir, alice); !strings.Contains(hint.Of(err), "chmod 600") {
		t.Fatalf("Open with mode 0644: %v, want a hint to run chmod", err)
	}
}

func TestDirInPlaceOfTheFileIsRefused(t *testing.T) {
	dir := t.TempDir()
	must.Do(t, os.Mkdir(filepath.Join(dir, File), 0o700))
	if _, err := Open(dir, alice); err == nil || !strings.Contains(err.Error(), "not a regular file") {
		t.Fatalf("Open: %v, want \"not a regular file\"", err)
	}
}

func TestNewerSchemaIsRefused(t *testing.T) {
	dir := t.TempDir()
	s := mustOpen(t, dir)
	must.Do(t, s.write([]entry{newEntry(bucketMeta, keySchema, []byte{schemaVersion + 1})}, true))
	must.Do(t, s.Close())
	_, openErr := Open(dir, alice)
	if _, readErr := Read(dir); !errors.Is(openErr, ErrSchema) || !errors.Is(readErr, ErrSchema) {
		t.Fatalf("Open: %v; Read: %v; want %v", openErr, readErr, ErrSchema)
	}
}

func TestLostDatabaseIsNotTakenForANewOne(t *testing.T) {
	for name, lose := range map[string]func(path string) error{
		"missing": os.Remove,
		"empty":   func(path string) error { return os.Truncate(path, 0) },
		"text":    func(path string) error { return os.WriteFile(path, []byte("no database"), 0o600) },
		"another program's": func(path string) error {
			if err := os.Remove(path); err != nil {
				return err
			}
			db, err := bolt.Open(path, 0o600, nil)
			if err != nil {
				return err
			}
			return db.Close()
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			must.Do(t, mustOpen(t, dir).Close())
			must.Do(t, lose(filepath.Join(dir, File)))
			_, openErr := Open(dir, alice)
			_, readErr := Read(dir)
			for _, err := range []error{openErr, readErr} {
				if !isRefusal(err) || errors.Is(err, fs.ErrNotExist) {
					t.Errorf("got %v, want %v with a hint", err, ErrCorrupt)
				}
			}
		})
	}
}

func TestDeletingTheMarkerAllowsANewDatabase(t *testing.T) {
	dir := t.TempDir()
	must.Do(t, mustOpen(t, dir).Close())
	must.Do(t, os.Remove(filepath.Join(dir, File)))
	marker := filepath.Join(dir, markerFile)
	if _, err := Open(dir, alice); !strings.Contains(hint.Of(err), marker) {
		t.Fatalf("hint = %q, want it to name %s", hint.Of(err), marker)
	}
	must.Do(t, os.Remove(marker))
	if _, err := Read(dir); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("Read: %v, want %v", err, fs.ErrNotExist)
	}
	mustOpen(t, dir)
}
