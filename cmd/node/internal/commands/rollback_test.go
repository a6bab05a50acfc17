package commands

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// TestOldDatabaseHaltsTheMemberUntilItRejoins checks rule consensus-10.
func TestOldDatabaseHaltsTheMemberUntilItRejoins(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	c := newCluster(t, 3)
	all := terminalsOf(t, c)
	alice, bob := all[0], all[1]
	cfg := c.Config("member1")
	state := filepath.Join(cfg.Dir, "state")
	snapshot := t.TempDir()

	// Alice votes after the snapshot, because the third member is offline. Then her database is rolled back to the
	// snapshot.
	c.Stop("member1")
	must.Do(t, os.CopyFS(snapshot, os.DirFS(state)))
	c.Stop("member3")
	c.Start("member1")
	alice.until("status --timeout 1m", "^health +degraded: this node can.t reach member3")
	c.Stop("member1")
	files, err := os.ReadDir(snapshot)
	must.Do(t, err)
	for _, file := range files {
		path := filepath.Join(state, file.Name())
		must.Do(t, os.Rename(filepath.Join(snapshot, file.Name()), path))
		must.Do(t, os.Chmod(path, 0o600))
	}

	// Bob's node shows her one of her own votes that is missing from her database.
	cfg.Seeds = c.Member("member2").Addrs()
	m, err := frostfed.Open(t.Context(), cfg)
	must.Do(t, err)
	defer m.Close()
	kit.Eventually(t, "the member halts", func(context.Context) error {
		if !errors.Is(m.Err(), frostfed.ErrHalted) {
			return fmt.Errorf("its error is %w", m.Err())
		}
		return nil
	})
	must.Do(t, m.Close())

	// The halt survives a restart, commands explain the fix, and pausing still works.
	if _, err := frostfed.Open(t.Context(), cfg); !errors.Is(err, frostfed.ErrHalted) {
		t.Fatalf("the second Open = %v, want ErrHalted", err)
	}
	alice.run("status", cli.ExitHalted, "old copy", "join --restored")
	alice.run("doctor", cli.ExitError, "old copy", "join --restored")
	alice.run("admin pause", cli.ExitOK)

	c.Start("member3")
	must.Do(t, frostfed.Rejoin(cfg, frostfed.Invitation(bob.run("member invite", cli.ExitOK).stdout)))
	c.Start("member1")
	alice.until("status --timeout 1m", "^health +degraded: this node is paused")
}
