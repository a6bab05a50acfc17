//go:build unix

package funds

import (
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/frostfed/frostfed/internal/member/datadir"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/pool"
)

// The umask belongs to the whole process, so this test can't run in parallel.
func TestPublicFilesAreReadableUnderAStrictUmask(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0o077))
	existing := filepath.Join(t.TempDir(), "existing")
	must.Do(t, os.Mkdir(existing, 0o700))
	settings := PoolConfig{Dir: filepath.Join(existing, "www", "pool")}

	cfg := must.Get(settings.config(t.Context(), datadir.Dir(t.TempDir()), slog.New(slog.DiscardHandler)))
	must.Do(t, cfg.Publisher.Publish([]pool.File{{Name: "tables/index"}}))

	modes := map[string]fs.FileMode{
		".":                     0o700, // the operator's choice
		"www":                   0o755,
		"www/pool":              0o755,
		"www/pool/tables":       0o755,
		"www/pool/tables/index": 0o644,
	}
	for name, want := range modes {
		if got := must.Get(os.Stat(filepath.Join(existing, name))).Mode().Perm(); got != want {
			t.Errorf("%s has mode %04o, want %04o", name, got, want)
		}
	}
}
