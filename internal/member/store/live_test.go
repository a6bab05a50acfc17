package store

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/must"
)

// A copy that was torn by a commit looks just like this one, so it mustn't send the operator to replace the disk.
func TestUnreadableCopyOfALiveDatabaseIsNotCalledDamaged(t *testing.T) {
	dir := t.TempDir()
	mustOpen(t, dir)
	path := filepath.Join(dir, File)
	contents := must.Get(os.ReadFile(path))
	f := must.Get(os.OpenFile(path, os.O_WRONLY, 0))
	must.Get(f.WriteAt(make([]byte, len(contents)-2*pageSize), 2*pageSize)) // everything but the meta pages

	_, err := ReadLive(dir)

	must.Get(f.WriteAt(contents, 0))
	must.Do(t, f.Close())
	if !errors.Is(err, ErrLocked) || errors.Is(err, ErrCorrupt) || strings.Contains(err.Error(), "damaged") {
		t.Errorf("ReadLive: %v, want ErrLocked and no claim of damage", err)
	}
}
