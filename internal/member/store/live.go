package store

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	bolt "go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"
)

// liveAttempts is how many copies ReadLive makes before giving up.
const liveAttempts = 5

// ReadLive is like [Read], but also works if another process has the database open. In that case, it copies the
// database to the system's temporary directory and reads the copy. The error matches ErrLocked if it can't get an
// intact copy.
//
// The copy is made without a lock, so a concurrent commit can tear it. The checksums will detect that.
func ReadLive(dir string) (Contents, error) {
	contents, err := Read(dir)
	if !errors.Is(err, ErrLocked) {
		return contents, err
	}

	for range liveAttempts {
		contents, err = readCopy(dir)
		if err == nil {
			return contents, nil
		}
		if errors.Is(err, ErrSchema) {
			return Contents{}, fmt.Errorf("read database %s: %w", filepath.Join(dir, File), ErrSchema)
		}
	}
	if errors.Is(err, ErrCorrupt) { // A torn copy says nothing about the original.
		return Contents{}, fmt.Errorf("%w, and its database couldn't be checked, probably because it kept changing",
			ErrLocked)
	}
	return Contents{}, fmt.Errorf("%w, and reading a copy of its database failed: %s", ErrLocked, err.Error())
}

// IsLocked reports whether a process has the database in dir open for writing. It doesn't wait or read any records.
func IsLocked(dir string) bool {
	var f file
	err := f.guard(func() error {
		db, err := bolt.Open(filepath.Join(dir, File), 0o600, &bolt.Options{ReadOnly: true, Timeout: time.Nanosecond})
		if err != nil {
			return err
		}
		return db.Close()
	})
	return errors.Is(err, bolterrors.ErrTimeout)
}

// WhileLocked calls run while no process can open the database in dir for writing. It's fast, because it doesn't verify
// the contents. The error matches ErrLocked if a process already has it open.
func WhileLocked(dir string, run func() error) error {
	f, err := openFile(filepath.Join(dir, File), forReading)
	if err != nil {
		return fmt.Errorf("lock database %s: %w", filepath.Join(dir, File), err)
	}
	return errors.Join(run(), f.close())
}

// readCopy copies the database to a temporary directory and reads it from there.
func readCopy(dir string) (Contents, error) {
	from, err := os.Open(filepath.Join(dir, File))
	if err != nil {
		return Contents{}, err
	}
	defer func() { _ = from.Close() }() // The file is read-only.

	tmp, err := os.MkdirTemp("", "frostfed")
	if err != nil {
		return Contents{}, err
	}
	defer func() { _ = os.RemoveAll(tmp) }() // A leftover copy is private and doesn't affect the result.

	to, err := os.OpenFile(filepath.Join(tmp, File), os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return Contents{}, err
	}
	_, err = io.Copy(to, from)
	if err := errors.Join(err, to.Close()); err != nil {
		return Contents{}, err
	}
	return Read(tmp)
}
