package datadir

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/frostfed/frostfed/internal/member/datadir/backup"
	"github.com/frostfed/frostfed/internal/member/store"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/membership"
)

// OpenDatabase opens and locks the database of the member self, and marks the directory as started.
func (d Dir) OpenDatabase(charter *membership.Charter, self protocols.NodeID) (*store.Store, error) {
	if err := d.CheckDatabase(); err != nil {
		return nil, err
	}
	db, err := store.Open(d.path(stateDir), databaseOwner(charter, self))
	if err != nil {
		return nil, err
	}
	if err := d.markStarted(); err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return db, nil
}

// Records verifies the database and returns its records, or nil if there's no database. It's read-only and safe to call
// while the member is running. See store.ReadLive for the errors.
func (d Dir) Records(charter *membership.Charter) ([]protocols.Record, error) {
	card, err := d.Card()
	if err != nil {
		return nil, err
	}

	contents, err := store.ReadLive(d.path(stateDir))
	if err == nil {
		err = d.checkOwner(contents, charter, card)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return contents.Records, nil
}

// IsInUse reports whether a member is running in the directory.
func (d Dir) IsInUse() bool { return store.IsLocked(d.path(stateDir)) }

// CheckDatabase returns ErrDatabaseLost if the member has run before, its database is missing, and it hasn't rejoined.
// Starting with an empty database could make the member contradict its earlier votes.
func (d Dir) CheckDatabase() error {
	if _, err := os.Stat(d.path(backup.StartedFile)); errors.Is(err, fs.ErrNotExist) || d.IsRestored() {
		return nil
	}

	path := filepath.Join(d.path(stateDir), store.File)
	_, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w: put %s back or rejoin with a fresh invitation; if every member lost its database, "+
			"the federation can't continue, and the operators must rescue any funds", ErrDatabaseLost, path)
	}
	return err
}

// markStarted records that the member has a database. The marker lives outside the database directory.
func (d Dir) markStarted() error {
	if d.hasStarted() {
		return nil
	}
	return backup.MarkStarted(string(d))
}

func (d Dir) hasStarted() bool {
	_, err := os.Stat(d.path(backup.StartedFile))
	return err == nil
}

// databaseOwner returns the value that ties a database to its federation and member.
func databaseOwner(charter *membership.Charter, self protocols.NodeID) []byte {
	id := charter.ID()
	return append(id[:], self...)
}

// checkOwner returns store.ErrOwner unless the database belongs to the member with this charter and card.
func (d Dir) checkOwner(contents store.Contents, charter *membership.Charter, card *membership.Card) error {
	if !bytes.Equal(contents.Owner, databaseOwner(charter, card.NodeID())) {
		return fmt.Errorf("database in %s: %w", d.path(stateDir), store.ErrOwner)
	}
	return nil
}
