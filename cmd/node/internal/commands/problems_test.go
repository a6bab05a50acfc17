package commands

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/cmd/node/internal/config"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// TestFailedWritesAreNotOnlyLogged checks rule replica-10 for files that the node can keep running without.
func TestFailedWritesAreNotOnlyLogged(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	c := newCluster(t, 2, frostfedtest.WithPool(funds.DefaultPoolTerms()))
	alice := terminalsOf(t, c)[0]
	path := func(name string) string { return filepath.Join(alice.dir, name) }

	// Put a directory where a file should be, and vice versa.
	must.Do(t, os.MkdirAll(path("paused.txt/obstacle"), 0o700))
	must.Do(t, os.RemoveAll(path("audit")))
	must.Do(t, os.WriteFile(path("audit"), nil, 0o600))
	alice.run("admin pause", cli.ExitOK)
	alice.until("status", "a local error")
	alice.run("doctor", cli.ExitError, "makes audit/ writable", "makes paused.txt writable")

	must.Do(t, os.RemoveAll(path("paused.txt")))
	must.Do(t, os.Remove(path("audit")))
	alice.run("admin resume --yes", cli.ExitOK)
	alice.until("status", "^health +degraded: the federation will halt if any member fails")

	must.Do(t, os.WriteFile(path("recovery.json"), []byte("damaged"), 0o600))
	c.Restart("member1")
	alice.until("doctor", `^warning +recovery file: recovery-replaced-\w+.json was set aside`)
}

// The drive may come back, so the exit code must let the service manager retry.
func TestHungValidatorIsATemporaryFailure(t *testing.T) {
	t.Parallel()
	file := config.Default("")
	file.Listen = []string{"/ip4/127.0.0.1/tcp/0"}
	file.Policy.Validator = []string{filepath.Join(kit.HungDrive(t), "validator")}
	c := newCluster(t, 2)
	c.Stop("member1")
	dir := c.Config("member1").Dir
	must.Do(t, file.Write(dir))

	execute(t, dir, "", "run").want(t, cli.ExitError, "policy.validator.*timeout")
}
