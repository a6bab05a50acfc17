package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/repeat"
	"github.com/frostfed/frostfed/internal/store"
)

// ErrStateGone ends a member whose database file was deleted, moved or replaced while it ran.
var ErrStateGone = hint.New("the database was deleted or replaced while the member ran",
	"put it back if it was only moved. Otherwise see Restore in docs/run/recover.md, and start with --restored")

// WatchState returns ErrStateGone when the database that is in the folder now is no longer there, and nil when ctx
// ends. Writes to a deleted file succeed, but the next start would not find the votes in it, and its lock no longer
// keeps a second process out.
//
// The result is a function, so that the caller can note the file at once and watch it in another goroutine.
func (d Dir) WatchState(ctx context.Context) func() error {
	path := filepath.Join(d.StatePath(), store.File)
	opened, err := os.Stat(path)
	return func() error {
		if err != nil {
			return fmt.Errorf("%w: %w", ErrStateGone, err)
		}
		for repeat.Pause(ctx, time.Second) {
			now, err := os.Stat(path)
			if errors.Is(err, fs.ErrNotExist) || err == nil && !os.SameFile(opened, now) {
				return fmt.Errorf("%w: %s", ErrStateGone, path)
			}
		}
		return nil
	}
}
