package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/frostfed/frostfed/internal/base/durable"
	"github.com/frostfed/frostfed/internal/base/filemode"
	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/member/datadir/keystore"
	"github.com/frostfed/frostfed/internal/member/store"
	"github.com/frostfed/frostfed/protocols/membership"
)

// Check returns every problem with the directory that would make member.Open fail, combined with hint.Join. It also
// returns the charter if it's readable. Check doesn't need the passphrase or read the database, and is safe to call
// while the member is running.
func (d Dir) Check() (*membership.Charter, error) {
	charter, charterErr := d.Charter()
	_, cardErr := d.Card()
	_, invitationErr := d.Invitation()
	seedErr := keystore.Check(d.path(keysDir))
	if errors.Is(seedErr, keystore.ErrMissing) {
		seedErr = hint.Add(seedErr, "restore the backup into an empty directory; see docs/operations/recover.md")
	}
	return charter, hint.Join(
		d.CheckWriters(), charterErr, cardErr, invitationErr, seedErr, d.CheckWritable(), d.CheckDatabase())
}

// CheckWritable checks that the database is private, and that this process can write to both it and the directory.
func (d Dir) CheckWritable() error {
	database := filepath.Join(d.path(stateDir), store.File)
	probe := func(dir string) error {
		f, err := os.CreateTemp(dir, durable.Unfinished)
		if err != nil {
			return explainWriteError(dir, err)
		}
		err = errors.Join(f.Close(), os.Remove(f.Name()))
		return explainWriteError(dir, err)
	}

	f, err := os.OpenFile(database, os.O_RDWR, 0)
	if err == nil {
		err = f.Close()
	}
	return hint.Join(
		filemode.CheckPrivate(database), probe(string(d)), probe(d.path(stateDir)), explainWriteError(database, err))
}

// explainWriteError adds context and a hint to a write error. It returns nil if the path doesn't exist yet.
func explainWriteError(path string, err error) error {
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var pathErr *fs.PathError
	if errors.As(err, &pathErr) {
		err = pathErr.Err // drop the temporary file's name
	}
	return hint.Add(fmt.Errorf("user %d cannot write to %s: %w", os.Geteuid(), path, err),
		"mount it writable, ensure it has free space, and chown it to this user or its group (fsGroup in Kubernetes)")
}
