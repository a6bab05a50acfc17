package datadir

import (
	"errors"
	"io/fs"
	"os"

	"github.com/frostfed/frostfed/internal/base/durable"
)

const pausedFile = "paused.txt"

// A PauseMark repeats the member's pause outside its database, whose loss must not end it (G17).
type PauseMark struct {
	Paused bool
	Reason string // not checked, and so possibly damaged
}

// PauseMark reads the mark. The file's existence means a pause, whatever has happened to its content.
func (d Dir) PauseMark() PauseMark {
	reason, err := durable.Read(d.path(pausedFile), maxFileSize)
	return PauseMark{Paused: !errors.Is(err, fs.ErrNotExist), Reason: string(reason)}
}

// SavePauseMark durably writes or removes the mark.
func (d Dir) SavePauseMark(mark PauseMark) error {
	if mark.Paused {
		return durable.Replace(d.path(pausedFile), []byte(mark.Reason), 0o600)
	}
	if err := os.Remove(d.path(pausedFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return durable.SyncDir(string(d))
}
