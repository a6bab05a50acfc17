package commands

import (
	"archive/zip"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/member/datadir/keystore"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/membership"
)

// These files use charter version 6.
const (
	oldFiles      = repoRoot + "/test/compat/testdata/otherversion/"
	oldPassphrase = "only for tests"
)

func TestOtherVersionIsRefusedUntouched(t *testing.T) {
	old := oldDir{unpackOldDir(t)}
	t.Run("commands", old.testCommands)
	t.Run("library", old.testLibrary)
	t.Run("new member", old.testNewMember)
}

// An oldDir is a data directory in a format that this release does not read.
type oldDir struct{ dir string }

// All commands get the directory from cli.App.Dir. Here, status represents the ones that only call the daemon.
func (old oldDir) testCommands(t *testing.T) {
	commands := []string{
		"init --name alice --network regtest", "create --name pool --members 4", "join OLD/invitation.txt",
		"run", "join --restored OLD/invitation.txt", "relay", "status", "admin pause", "dashboard --print", "doctor",
		"backup create OLD/new.backup", "backup restore BACKUP",
		"admin card", "admin charter", "admin config", "admin passphrase", "doctor --preflight",
		"bond exit --to bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080", "verify evidence testdata/evidence.pem",
	}
	for _, command := range commands {
		wantOtherVersion(t, old.dir, old, command)
	}
}

func (old oldDir) testLibrary(t *testing.T) {
	cfg := frostfed.Config{Dir: old.dir, Passphrase: []byte(oldPassphrase)}
	c := newCluster(t, 2)
	invitation, err := c.Member("member1").Invite(t.Context())
	must.Do(t, err)
	charter, err := os.ReadFile(filepath.Join(c.Config("member1").Dir, "charter.toml"))
	must.Do(t, err)

	errOf := func(_ any, err error) error { return err }
	results := map[string]error{
		"Init":             errOf(frostfed.Init(cfg, "alice")),
		"ReadCard":         errOf(frostfed.ReadCard(cfg)),
		"Identity":         errOf(frostfed.Identity(cfg)),
		"CreateFederation": frostfed.CreateFederation(t.Context(), cfg, frostfed.ByCharter{Text: charter}),
		"Join":             frostfed.Join(cfg, invitation),
		"Open":             errOf(frostfed.Open(t.Context(), cfg)),
		"Rejoin":           frostfed.Rejoin(cfg, invitation),
		"Exit":             errOf(funds.Exit(t.Context(), cfg, funds.BondExitOptions{})),
	}
	for call, err := range results {
		if !errors.Is(err, membership.ErrOtherVersion) {
			t.Errorf("%s = %v, want %v", call, err, membership.ErrOtherVersion)
		}
	}
}

// A charter, an invitation and a backup are the three ways into a federation's log.
func (old oldDir) testNewMember(t *testing.T) {
	member, empty := t.TempDir(), t.TempDir()
	phrase := filepath.Join(t.TempDir(), "passphrase")
	must.Do(t, os.WriteFile(phrase, []byte(oldPassphrase), 0o600))
	execute(t, member, "", "init", "--name", "alice", "--network", "regtest", "--listen", "/ip4/127.0.0.1/tcp/9470",
		"--passphrase-file", phrase, "--work-factor", fmt.Sprint(keystore.WorkFast)).want(t, cli.ExitOK)
	keepUntouched(t, member)
	keepUntouched(t, empty)

	wantOtherVersion(t, member, old, "create --charter OLD/charter.toml")
	wantOtherVersion(t, member, old, "join OLD/invitation.txt")
	wantOtherVersion(t, empty, old, "backup restore BACKUP", "--passphrase-file", phrase)
}

// wantOtherVersion runs a command on the data directory dir and checks that it's refused. In the command, OLD stands
// for the directory old, and BACKUP for a backup from the same release.
func wantOtherVersion(t *testing.T, dir string, old oldDir, command string, flags ...string) {
	t.Helper()
	paths := strings.NewReplacer("OLD", old.dir, "BACKUP", oldFiles+"member2.backup")
	args := strings.Fields(command)
	for i := range args {
		args[i] = paths.Replace(args[i])
	}
	t.Run(command, func(t *testing.T) {
		execute(t, dir, "", append(args, flags...)...).
			want(t, cli.ExitConfig, "found version 6", "use the release that wrote them")
	})
}

// unpackOldDir returns a data directory, which the test must leave untouched.
func unpackOldDir(t *testing.T) string {
	archive, err := zip.OpenReader(oldFiles + "datadir.zip")
	must.Do(t, err)
	defer archive.Close()
	dir := t.TempDir()
	makePrivate := func(path string, _ fs.DirEntry, err error) error {
		return errors.Join(err, os.Chmod(path, 0o700))
	}
	must.Do(t, os.CopyFS(dir, archive))
	must.Do(t, filepath.WalkDir(dir, makePrivate))
	keepUntouched(t, dir)
	return dir
}

// keepUntouched fails the test on cleanup if any file name, contents, mode or modification time in dir has changed.
func keepUntouched(t *testing.T, dir string) {
	list := func() []string {
		var lines []string
		err := filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
			if err != nil {
				return err
			}
			var content []byte
			if !info.IsDir() {
				content, err = os.ReadFile(path)
			}
			sum := sha256.Sum256(content)
			lines = append(lines, fmt.Sprintf("%s %v %v %x\n", path, info.Mode(), info.ModTime(), sum))
			return err
		})
		must.Do(t, err)
		return lines
	}

	before := list()
	t.Cleanup(func() {
		if after := list(); !slices.Equal(after, before) {
			t.Errorf("directory contains\n%v\nwant it unchanged:\n%v", after, before)
		}
	})
}
