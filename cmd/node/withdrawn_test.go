package main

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
	"github.com/frostfed/frostfed/protocols/membership"
)

// This folder has a subfolder for each withdrawn release, with files that the release wrote.
const (
	withdrawnFiles      = "../../test/compat/testdata/withdrawn/"
	withdrawnPassphrase = "only for tests"
)

func TestWithdrawnReleasesAreRefusedUntouched(t *testing.T) {
	for _, release := range []string{"0.1.0", "0.2.0-rc.1"} {
		t.Run(release, func(t *testing.T) {
			old := withdrawn{release, withdrawnFolder(t, release)}
			t.Run("commands", old.testCommands)
			t.Run("library", old.testLibrary)
			t.Run("new member", old.testNewMember)
		})
	}
}

// The backup's owner opens its share, writes its nonces, and waits for the other signers.
func TestWithdrawnCandidatesBackupStillTakesPartInARescue(t *testing.T) {
	w := lostFederation{t: t, dir: t.TempDir()}
	w.must(os.CopyFS(w.dir, os.DirFS(withdrawnFiles+"0.2.0-rc.1")))
	w.must(os.WriteFile(w.path("passphrase"), []byte(withdrawnPassphrase), 0o600))
	w.must(os.WriteFile(w.path("message"), []byte("our new key"), 0o600))
	const flags = " --key orders --message @message"
	w.run("", "plan @plans --signers member2,member3,member4"+flags).want(t, cli.ExitOK)
	end := w.start("sign @plans --backup @member2.backup"+flags, "waiting for member3")
	end(true).want(t, cli.ExitError, "interrupted")
}

// A withdrawn is a data folder of a withdrawn release.
type withdrawn struct{ release, dir string }

// All commands get the folder from app.dir. Here status stands for the commands that only call the daemon.
func (old withdrawn) testCommands(t *testing.T) {
	for _, command := range []string{
		"init --name alice --network regtest", "found --name pool --members 4", "join OLD/invitation.txt",
		"run", "join --restored OLD/invitation.txt", "relay", "status", "admin pause", "open --print", "doctor",
		"backup create OLD/new.backup", "backup restore BACKUP",
		"admin card", "admin charter", "admin config", "admin passphrase", "doctor --preflight",
		"member exit --to bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080", "verify evidence testdata/evidence.pem",
	} {
		wantWithdrawn(t, old.dir, old, command)
	}
}

func (old withdrawn) testLibrary(t *testing.T) {
	cfg := frostfed.Config{Dir: old.dir, Passphrase: []byte(withdrawnPassphrase)}
	c := newCluster(t, 2)
	invitation, err := c.Member("member1").Invite(t.Context())
	charter, readErr := os.ReadFile(filepath.Join(c.Config("member1").Dir, "charter.toml"))
	if err := errors.Join(err, readErr); err != nil {
		t.Fatal(err)
	}
	errOf := func(_ any, err error) error { return err }
	for call, err := range map[string]error{
		"Init":     errOf(frostfed.Init(cfg, "alice")),
		"ReadCard": errOf(frostfed.ReadCard(cfg)),
		"Identity": errOf(frostfed.Identity(cfg)),
		"Found":    frostfed.Found(t.Context(), cfg, frostfed.ByCharter{Text: charter}),
		"Join":     frostfed.Join(cfg, invitation),
		"Open":     errOf(frostfed.Open(t.Context(), cfg)),
		"Rejoin":   frostfed.Rejoin(cfg, invitation),
		"Exit":     errOf(funds.Exit(t.Context(), cfg, funds.ExitOrder{})),
	} {
		if !errors.Is(err, membership.ErrWithdrawnVersion) {
			t.Errorf("%s = %v, want %v", call, err, membership.ErrWithdrawnVersion)
		}
	}
}

// A charter, an invitation and a backup are the three ways into a federation's log.
func (old withdrawn) testNewMember(t *testing.T) {
	member, empty := t.TempDir(), t.TempDir()
	phrase := filepath.Join(t.TempDir(), "passphrase")
	if err := os.WriteFile(phrase, []byte(withdrawnPassphrase), 0o600); err != nil {
		t.Fatal(err)
	}
	execute(t, member, "", "init", "--name", "alice", "--network", "regtest", "--listen", "/ip4/127.0.0.1/tcp/9470",
		"--passphrase-file", phrase, "--work-factor", fmt.Sprint(keystore.WorkFast)).want(t, cli.ExitOK)
	keepUntouched(t, member)
	keepUntouched(t, empty)
	wantWithdrawn(t, member, old, "found --charter OLD/charter.toml")
	wantWithdrawn(t, member, old, "join OLD/invitation.txt")
	wantWithdrawn(t, empty, old, "backup restore BACKUP", "--passphrase-file", phrase)
}

// wantWithdrawn runs a command on the data folder dir, and wants it refused. In the command, OLD stands for the folder
// old, and BACKUP for a backup of its release.
func wantWithdrawn(t *testing.T, dir string, old withdrawn, command string, flags ...string) {
	t.Helper()
	paths := strings.NewReplacer("OLD", old.dir, "BACKUP", withdrawnFiles+old.release+"/member2.backup")
	args := strings.Fields(command)
	for i := range args {
		args[i] = paths.Replace(args[i])
	}
	t.Run(command, func(t *testing.T) {
		execute(t, dir, "", append(args, flags...)...).
			want(t, cli.ExitConfig, "withdrawn release, frostfed "+old.release+"; found a new", `CHANGELOG\.md`)
	})
}

// withdrawnFolder returns a data folder of a release, which the test must leave untouched.
func withdrawnFolder(t *testing.T, release string) string {
	archive, err := zip.OpenReader(withdrawnFiles + release + "/folder.zip")
	if err != nil {
		t.Fatal(err)
	}
	defer archive.Close()
	dir := t.TempDir()
	makePrivate := func(path string, _ fs.DirEntry, err error) error { return errors.Join(err, os.Chmod(path, 0o700)) }
	if err := errors.Join(os.CopyFS(dir, archive), filepath.WalkDir(dir, makePrivate)); err != nil {
		t.Fatal(err)
	}
	keepUntouched(t, dir)
	return dir
}

// keepUntouched fails the test at its end if a name, a byte, a mode or a time of modification in dir has changed.
func keepUntouched(t *testing.T, dir string) {
	list := func() (lines []string) {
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
		if err != nil {
			t.Fatal(err)
		}
		return lines
	}
	before := list()
	t.Cleanup(func() {
		if after := list(); !slices.Equal(after, before) {
			t.Errorf("the folder holds\n%v\nwant it unchanged:\n%v", after, before)
		}
	})
}
