package commands

import (
	"bufio"
	"bytes"
	"context"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/cmd/node/internal/config"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/funds/chaintest"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// damages are ways to corrupt a file's contents. A nil result means that the file is missing.
var damages = map[string]func([]byte) []byte{
	"missing": func([]byte) []byte { return nil },
	"empty":   func([]byte) []byte { return []byte{} },
	"halved":  func(b []byte) []byte { return b[:middle(b)] },
	"flipped": func(b []byte) []byte {
		b = bytes.Clone(b)
		if len(b) > 0 {
			b[middle(b)] ^= 1
		}
		return b
	},
}

// middle returns the offset of the middle of a file, ignoring the unused zeros at the end of a database.
func middle(b []byte) int { return len(bytes.TrimRight(b, "\x00")) / 2 }

// The node must either run with its pause, limit and revocation intact, or exit with the file's name, a hint and an
// exit code that stops systemd from restarting it.
func TestNoDamagedFileCrashesAMemberOrLiftsARestriction(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	files, phrase := usedDir(t)
	for name, content := range files {
		for way, damage := range damages {
			t.Run(name+"/"+way, func(t *testing.T) {
				t.Parallel()
				damaged := maps.Clone(files)
				damaged[name] = damage(content)

				code, log := withDaemon(t, writeDir(t, damaged), phrase, wantRestrictions)

				cure := regexp.MustCompile(`"msg":"exiting".*"hint":"[^"].*`).FindString(log)
				refusesWithCure := code == cli.ExitConfig && strings.Contains(cure, filepath.Base(name))
				if code != cli.ExitOK && !refusesWithCure {
					t.Fatalf("exit code %d, want a refused start with the file's name and a hint:\n%s", code, log)
				}
				t.Log(cure)
			})
		}
	}
}

// wantRestrictions checks that the pause, spending limit and token revocation are still in effect. It checks the pause
// through the API, because 'status' and 'admin pause' each wait a second for offline members.
func wantRestrictions(term terminal) {
	ctx := term.t.Context()
	c, err := client.New(client.Target{Dir: term.dir})
	must.Do(term.t, err)

	if s, err := c.GetWalletStatus(ctx, new(pb.GetWalletStatusRequest)); s.GetHold() != pb.WalletStatus_HOLD_PAUSED {
		term.t.Errorf("the hold is %v (%v), want the pause", s.GetHold(), err)
	}
	if _, err := os.Stat(filepath.Join(term.dir, "paused.txt")); err != nil {
		term.t.Errorf("the pause would not survive losing the database: %v", err)
	}

	term.run("wallet limits", cli.ExitOK, `0\.12300000`)
	if list := term.run("admin token list --json", cli.ExitOK).stdout; strings.Contains(list, "STATE_VALID") {
		term.t.Errorf("the revoked token is still valid: %s", list)
	}

	if _, err := c.Pause(ctx, new(pb.PauseRequest)); err != nil {
		term.t.Errorf("Pause: %v", err)
	}
}

// usedDir returns the files of a member that has joined, used every feature and set its restrictions, along with the
// path of its passphrase file. The other members are stopped, so copies of the directory can run side by side.
func usedDir(t *testing.T) (files map[string][]byte, phrase string) {
	c := newCluster(t, 2,
		frostfedtest.WithBonds(funds.DefaultBondTerms(1_000_000)), frostfedtest.WithPool(funds.DefaultPoolTerms()))
	name := c.Add()
	cfg := c.Config(name)
	term := terminal{t, cfg.Dir}

	c.EnsureKey("notary")
	term.run("sign message hello --key notary", cli.ExitOK)
	c.MineReward(map[string]uint64{annTheMiner: 1})
	term.until("pool miner "+annTheMiner, "^provisional +[1-9]")

	term.run("admin token create thief --access read", cli.ExitOK)
	term.run("admin token revoke thief", cli.ExitOK)
	term.run("admin pause --reason audit", cli.ExitOK)
	s := newSafe(t, cfg)
	for _, name := range c.Names() {
		c.Stop(name)
	}

	file := config.Default("regtest")
	file.Listen = []string{"/ip4/127.0.0.1/tcp/0"}
	file.Chain.URL = chaintest.Serve(t, c.Regtest())
	file.API.Listen = "0.0.0.0:0" // makes the node generate a certificate
	file.Policy.DailyLimit = "0.123btc"
	must.Do(t, file.Write(cfg.Dir))
	if code, log := withDaemon(t, cfg.Dir, s.phrase, wantRestrictions); code != cli.ExitOK {
		t.Fatalf("the undamaged node exited with code %d:\n%s", code, log)
	}

	files = make(map[string][]byte)
	dir := os.DirFS(cfg.Dir)
	must.Do(t, fs.WalkDir(dir, ".", func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() {
			files[path], err = fs.ReadFile(dir, path)
		}
		return err
	}))
	return files, s.phrase
}

// writeDir writes the files to a new directory and returns it. Files with nil contents are skipped.
func writeDir(t *testing.T, files map[string][]byte) string {
	dir, err := os.MkdirTemp("", "") // the test name is too long for a socket path
	must.Do(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })

	for name, content := range files {
		path := filepath.Join(dir, name)
		must.Do(t, os.MkdirAll(filepath.Dir(path), 0o700))
		if content != nil {
			must.Do(t, os.WriteFile(path, content, 0o600))
		}
	}
	return dir
}

// withDaemon starts a daemon. If it comes up, withDaemon calls use and then stops it.
func withDaemon(t *testing.T, dir, phrase string, use func(terminal)) (code int, log string) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	cmd := exec.CommandContext(ctx, "frostfed", "run", "--dir", dir, "--passphrase-file", phrase)
	defer func() {
		cancel()
		_ = cmd.Wait() // reaps the process if the test fails before the Wait below
	}()
	stderr, err := cmd.StderrPipe()
	must.Do(t, err)
	must.Do(t, cmd.Start())

	lines := bufio.NewScanner(stderr)
	for lines.Scan() {
		log += lines.Text() + "\n"
		if strings.Contains(lines.Text(), "node started") {
			use(terminal{t, dir})
			terminal{t, dir}.run("admin stop", cli.ExitOK)
		}
	}
	_ = cmd.Wait() // the caller checks the exit code
	return cmd.ProcessState.ExitCode(), log
}
