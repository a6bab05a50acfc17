package commands

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/cmd/node/internal/config"
	"github.com/frostfed/frostfed/internal/base/filemode"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// The service wouldn't be able to read private files that root created.
func TestRootDoesNotWriteToServiceDataDirectory(t *testing.T) {
	level.Need(t, level.CI)
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	const service = 54321
	c := newCluster(t, 2)
	c.EnsureKey("k")
	cfg := c.Config("member1")
	safe := newSafe(t, cfg)
	invitation := execute(t, cfg.Dir, "", "member", "invite").want(t, cli.ExitOK).stdout
	newPhrase := filepath.Join(t.TempDir(), "new")
	must.Do(t, os.WriteFile(newPhrase, []byte("another passphrase"), 0o600))

	phrase := " --passphrase-file " + safe.phrase
	initialize := "init --name alice --work-factor 10" + phrase
	restore := "backup restore --work-factor 10 " + safe.backup + phrase
	change := "admin passphrase --work-factor 10 --new-passphrase-file " + newPhrase + phrase
	createFederation := "create --name test --yes --cards " + filepath.Join(cfg.Dir, "card.txt") + phrase
	tests := []struct {
		name, setup, command string
		subdir               string // data directory, relative to the service's home
		rootOwnsDir          bool   // as on a Kubernetes volume
	}{
		{name: "init", command: initialize, subdir: "new/member"},
		{name: "restore into a new directory", command: restore, subdir: "member"},
		{name: "restore into an empty directory", command: restore},
		{name: "relay", command: "relay --listen 127.0.0.1:0"},
		{name: "passphrase", setup: initialize, command: change},
		{name: "passphrase on a volume", setup: initialize, command: change, rootOwnsDir: true},
		{name: "card", setup: initialize, command: "admin card" + phrase},
		{name: "create", setup: initialize, command: createFederation},
		{name: "join", setup: initialize, command: "join " + invitation + phrase},
		{name: "rejoin", setup: restore, command: "join --restored --yes " + invitation},
		{name: "preflight", setup: initialize, command: "doctor --preflight"},
	}

	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			home := t.TempDir()
			dir := filepath.Join(home, test.subdir)
			if test.setup != "" {
				execute(t, dir, "", strings.Fields(test.setup)...).want(t, cli.ExitOK)
			}
			for _, path := range ownedByRoot(t, home) {
				must.Do(t, os.Chown(path, service, service))
			}
			if test.rootOwnsDir {
				must.Do(t, os.Chown(dir, 0, service))
			}
			if test.setup != "" {
				// Root may own config.toml. The new address makes the commands renew the card.
				file := config.Default("")
				file.Listen = []string{"/ip4/127.0.0.1/tcp/19470"}
				must.Do(t, file.Write(dir))
			}
			before := ownedByRoot(t, home)

			got := execute(t, dir, "", strings.Fields(test.command)...)

			if got.code == cli.ExitOK {
				t.Error("the command succeeded, want an error")
			}
			if after := ownedByRoot(t, home); !slices.Equal(after, before) {
				t.Errorf("root owns %q, want %q", after, before)
			}
			if output := got.stdout + got.stderr; !strings.Contains(output, "sudo -u '#54321'") {
				t.Errorf("the output doesn't suggest running as the service user:\n%s", output)
			}
		})
	}
}

// ownedByRoot lists the paths in a directory tree that belong to root.
func ownedByRoot(t *testing.T, dir string) []string {
	var paths []string
	must.Do(t, filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err != nil {
			return err
		}
		if uid, _, _ := filemode.Owner(info); uid == 0 {
			paths = append(paths, path)
		}
		return nil
	}))
	return paths
}
