package commands

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/member/datadir"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/server"
)

// TestAPauseWithoutADaemonHoldsOrFailsLoudly checks rule signer-17 for a member whose daemon does not answer.
func TestAPauseWithoutADaemonHoldsOrFailsLoudly(t *testing.T) {
	level.Need(t, level.CI)
	hasSocket := false
	c := frostfedtest.NewCluster(t, 2,
		frostfedtest.WithServer(func(_ string, cfg *server.Config) { cfg.Socket = hasSocket }))
	alice := terminalsOf(t, c)[0]
	fails := func(dir, flags string, code int) {
		t.Helper()
		terminal{t, dir}.run("admin pause "+flags, code, "error: NOT paused", "hint: .*don't start it")
		if info, err := os.Stat(filepath.Join(dir, "paused.txt")); err == nil && !info.IsDir() {
			t.Fatalf("a failed pause left a pause file in %s", dir)
		}
	}

	fails(t.TempDir(), "", cli.ExitError)
	fails(filepath.Join(alice.dir, "typo"), "", cli.ExitError)
	fails(alice.dir, "", cli.ExitNotReady) // The node is running without a socket, as it does during startup.

	c.Stop("member1")
	fails(alice.dir, "--api "+kit.FreeAddress(t), cli.ExitNotReady) // refers to another member
	fails(alice.dir, "--token-file "+alice.file("no token"), cli.ExitError)

	// A directory in place of paused.txt makes the write fail.
	mark := filepath.Join(alice.dir, "paused.txt")
	must.Do(t, os.Mkdir(mark, 0o700))
	fails(alice.dir, "", cli.ExitError)
	must.Do(t, os.Remove(mark))

	// Verifying a large database takes too long for an emergency, so even a damaged one doesn't prevent the pause.
	database := filepath.Join(alice.dir, "state", "state.db")
	contents := must.Get(os.ReadFile(database))
	clear(contents[2*4096:]) // everything but the two meta pages
	must.Do(t, os.WriteFile(database, contents, 0o600))
	alice.run("admin pause", cli.ExitOK, "^In force: member1 in ")
	must.Do(t, os.Remove(mark))

	// The other ways to stop a signature need the daemon, so their hints suggest pausing.
	for _, command := range []string{"sign cancel 1", "proposal reject 1", "payout cancel a", "admin token revoke a"} {
		if got := alice.hintOf(alice.run(command, cli.ExitNotReady)); got != "admin pause" {
			t.Errorf("%s first suggested %q, want a pause", command, got)
		}
	}

	// A restored member has no database yet, and its validator would approve as soon as it starts.
	must.Do(t, os.RemoveAll(filepath.Join(alice.dir, "state")))
	fails(alice.dir, "", cli.ExitConfig)
	invitation, err := c.Member("member2").Invite(t.Context())
	must.Do(t, err)
	must.Do(t, frostfed.Rejoin(c.Config("member1"), invitation))
	alice.run("admin pause --reason audit", cli.ExitOK, "^In force: member1 in ")
	if !datadir.Dir(alice.dir).IsRestored() {
		t.Error("after the pause, the member no longer knows that it was restored")
	}

	hasSocket = true
	c.Start("member1")
	alice.until("status --timeout 1s", `^paused +member1: "audit"`)
}
