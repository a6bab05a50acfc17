package datadir

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/frostfed/frostfed/internal/base/durable"
	"github.com/frostfed/frostfed/internal/member/store"
)

const pausedFile = "paused.txt"

// restoredReason starts the reason for the pause that follows a restore.
const restoredReason = "restored; check its validator and limits, and repeat any rejections"

// A PauseMark is a copy of the member's pause setting. It's stored outside the database so that losing the database
// doesn't unpause the member (spec signer-17).
type PauseMark struct {
	Paused bool
	Reason string // unvalidated, so it may be corrupt
}

// IsRestore reports whether the pause was set by [Dir.Rejoin].
func (m PauseMark) IsRestore() bool { return strings.HasPrefix(m.Reason, restoredReason) }

// pauseRestored pauses a restored member. It keeps an earlier reason, which may warn against resuming.
func (d Dir) pauseRestored() error {
	old := d.PauseMark()
	if old.IsRestore() {
		return nil
	}
	reason := restoredReason
	if old.Paused {
		reason += "; it was already paused: " + cmp.Or(old.Reason, "no reason given")
	}
	return d.SavePauseMark(PauseMark{Paused: true, Reason: reason})
}

// PauseMark reads the pause file. If the file exists, the member is paused regardless of its contents.
func (d Dir) PauseMark() PauseMark {
	reason, err := durable.Read(d.path(pausedFile), maxFileSize)
	return PauseMark{Paused: !errors.Is(err, fs.ErrNotExist), Reason: string(reason)}
}

// PauseStopped pauses a member that isn't running and returns its name. A member reads the pause file only once, after
// locking its database, so PauseStopped takes the same lock. The error matches store.ErrLocked if the member holds it.
func (d Dir) PauseStopped(reason string) (name string, err error) {
	card, err := d.Card()
	if err != nil {
		return "", err
	}
	charter, err := d.Charter()
	if err != nil {
		return "", err
	}

	pause := func() error { return d.SavePauseMark(PauseMark{Paused: true, Reason: reason}) }
	if _, err := os.Stat(filepath.Join(d.path(stateDir), store.File)); err != nil {
		if err := d.CheckWriters(); err != nil { // The owner wouldn't be able to open a database created by root.
			return "", err
		}
		db, err := d.OpenDatabase(charter, card.NodeID()) // There's nothing to lock until this creates it.
		if err != nil {
			return "", err
		}
		return card.Name, errors.Join(pause(), db.Close())
	}
	return card.Name, store.WhileLocked(d.path(stateDir), pause)
}

// SavePauseMark durably writes or removes the pause file.
func (d Dir) SavePauseMark(mark PauseMark) error {
	if mark.Paused {
		// The directory's owner must be able to read the file even if root wrote it. The reason isn't secret.
		if err := durable.Replace(d.path(pausedFile), []byte(mark.Reason), 0o644); err == nil {
			return nil
		}
		// An empty file pauses the member just as well, and usually fits on a full disk.
		return durable.Replace(d.path(pausedFile), nil, 0o644)
	}
	if err := os.Remove(d.path(pausedFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return durable.SyncDir(string(d))
}
