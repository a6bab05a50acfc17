package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/frostfed/frostfed/internal/base/durable"
	"github.com/frostfed/frostfed/internal/base/hint"
)

// ErrRolledBack means that a peer presented one of this member's own votes that's missing from its database
// (spec consensus-10).
var ErrRolledBack = hint.New("its database is an old copy, so it must rejoin",
	"make sure no other copy of this node is running, then run 'frostfed join --restored'; "+
		"see step 3 of Restore in docs/operations/recover.md")

// rollbackMark returns the path of the rollback marker. It lives next to the database so that it doesn't get in the way
// of an operator who puts the correct state/ directory back.
func (d Dir) rollbackMark() string { return filepath.Join(d.path(stateDir), "old.txt") }

// MarkRolledBack durably records that the database is an old copy. Only Rejoin removes the marker.
func (d Dir) MarkRolledBack() error {
	const text = "This database is an old copy, so the member must rejoin. Do not delete this file.\n"
	return durable.Replace(d.rollbackMark(), []byte(text), 0o600)
}

// IsRolledBack reports whether the database is marked as an old copy.
func (d Dir) IsRolledBack() bool {
	_, err := os.Lstat(d.rollbackMark())
	return err == nil
}

func (d Dir) clearRolledBack() error {
	err := os.Remove(d.rollbackMark())
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("remove state/old.txt: %w", err)
	}
	return durable.SyncDir(d.path(stateDir))
}
