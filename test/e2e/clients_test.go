package e2e

import (
	"bytes"
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/server"
	"github.com/frostfed/frostfed/test/testutil/kit"
	"github.com/frostfed/frostfed/test/testutil/level"
	"github.com/frostfed/frostfed/test/testutil/must"
)

const clientsPage = "../../docs/run/integrating.md"

var (
	fence       = regexp.MustCompile("(?s)\n```(\\w+)\n(.*?)```")
	programName = regexp.MustCompile("This program, `([a-z]+\\.[a-z]+)`")
	socketLine  = regexp.MustCompile("`(channel = [^`]*)`")
	command     = regexp.MustCompile(`(?m)^\$ (.*(?:\n  .*)*)`)
)

// A reader follows the page in a folder, on the machine of the member alice.
type reader struct {
	cluster *frostfedtest.Cluster
	folder  string
	env     []string
	names   *strings.Replacer // turns the addresses and paths of the page into those of the test
}

// TestClientsWorkAsWritten runs the commands and programs of clientsPage against a federation in this process.
func TestClientsWorkAsWritten(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	r := newReader(t)
	r.follow(t, section(t, "Rights"))
	t.Run("curl", func(t *testing.T) { r.wantPaid(t, "week 47", r.follow(t, section(t, "With curl"))) })
	t.Run("Python", func(t *testing.T) {
		text := section(t, "In Python")
		r.run(t, "python3 -m venv venv")
		r.wantPaid(t, "week 48", r.follow(t, text))
		r.wantPaid(t, "week 48", r.run(t, "python3 pay.py")) // it pays nothing more

		program, err := os.ReadFile(filepath.Join(r.folder, "pay.py"))
		must.Do(t, err)
		line := []byte(r.names.Replace(socketLine.FindStringSubmatch(text)[1]))
		program = regexp.MustCompile(`(?m)^channel = .*$`).ReplaceAllLiteral(program, line)
		program = bytes.ReplaceAll(program, []byte("week 48"), []byte("by socket"))
		must.Do(t, os.WriteFile(filepath.Join(r.folder, "pay.py"), program, 0o600))
		r.wantPaid(t, "by socket", r.run(t, "python3 pay.py"))
	})
	t.Run("TypeScript", func(t *testing.T) { r.wantPaid(t, "week 49", r.follow(t, section(t, "In TypeScript"))) })

	r.cluster.EnsureKey("releases", frostfed.WithSuite(frostfed.Ed25519))
	for _, heading := range []string{"A validator in Python", "A validator in TypeScript"} {
		t.Run(heading, func(t *testing.T) {
			if output := r.follow(t, section(t, heading)); !signedAndRefused.MatchString(output) {
				t.Errorf("the commands print\n%s\nwant a signature, and then a refusal", output)
			}
		})
	}
	t.Run("the validators notice a power cut", r.testPowerCut)
}

var signedAndRefused = regexp.MustCompile(`(?ms)^[0-9a-f]{128}$.*^exit code 4$`)

// refuseToSign is dave's validator. It leaves the decision about each request to sign to alice's program.
func refuseToSign(context.Context, frostfed.Request) error {
	return errors.New("dave signs no messages")
}

func newReader(t *testing.T) *reader {
	root, err := os.MkdirTemp("", "clients") // the path of a socket has at most 103 bytes
	must.Do(t, err)
	t.Cleanup(func() { must.Do(t, os.RemoveAll(root)) })
	binary, err := program()
	must.Do(t, err)

	_, port, _ := strings.Cut(kit.FreeAddress(t), ":")
	c := frostfedtest.NewCluster(t, 4, frostfedtest.WithBitcoin(), frostfedtest.WithDir(root),
		frostfedtest.WithNames("alice", "bob", "carol", "dave"),
		frostfedtest.WithConfig(func(name string, cfg *frostfed.Config) {
			switch name {
			case "dave":
				cfg.Validator = refuseToSign
			case "alice":
				cfg.Validator = nil
			}
		}),
		frostfedtest.WithFunds(func(name string, cfg *funds.Config) {
			if name != "alice" { // validators take the place of the other operators
				cfg.Validator = func(context.Context, funds.Spend) error { return nil }
			}
		}),
		frostfedtest.WithServer(func(name string, cfg *server.Config) {
			cfg.Socket = true
			if name == "alice" {
				cfg.Listen = "127.0.0.1:" + port
			}
		}))
	for range 4 {
		c.Fund(1_000_000)
	}
	r := &reader{
		cluster: c, folder: t.TempDir(),
		names: strings.NewReplacer("192.0.2.1:9472", "127.0.0.1:"+port, "/tmp/demo", root),
	}
	path := strings.Join([]string{filepath.Join(r.folder, "venv", "bin"), filepath.Dir(binary), os.Getenv("PATH")}, ":")
	r.env = append(os.Environ(), "PATH="+path, "FROSTFED_DIR="+c.Config("alice").Dir)
	must.Do(t, os.CopyFS(filepath.Join(r.folder, "proto"), os.DirFS("../../api/proto")))
	r.run(t, `cp "$FROSTFED_DIR/api.crt" .`)
	return r
}

// section returns the text below a heading of the page.
func section(t *testing.T, heading string) string {
	t.Helper()
	text, err := os.ReadFile(clientsPage)
	must.Do(t, err)
	_, rest, found := strings.Cut(string(text), "\n## "+heading+"\n")
	if !found {
		t.Fatalf("%s has no section %q", clientsPage, heading)
	}
	rest, _, _ = strings.Cut(rest, "\n## ")
	return rest
}

// follow saves the program of a section, and runs its commands. It returns the output of the last block of commands.
func (r *reader) follow(t *testing.T, text string) (output string) {
	t.Helper()
	text = r.names.Replace(text)
	for _, block := range fence.FindAllStringSubmatch(text, -1) {
		if language := block[1]; language != "console" {
			file := filepath.Join(r.folder, programName.FindStringSubmatch(text)[1])
			must.Do(t, os.WriteFile(file, []byte(block[2]), 0o600))
			continue
		}
		var script []string
		for _, line := range command.FindAllStringSubmatch(block[2], -1) {
			script = append(script, line[1])
		}
		output = r.run(t, strings.Join(script, "\n"))
	}
	return output
}

// run runs a script, and mines a block each second until the script has ended.
func (r *reader) run(t *testing.T, script string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	var output bytes.Buffer
	cmd := exec.CommandContext(ctx, "bash", "-ec", script)
	cmd.Dir = r.folder
	cmd.Env = r.env
	cmd.Stdout = &output
	cmd.Stderr = &output
	cmd.WaitDelay = time.Second
	ended := make(chan error, 1)
	go func() { ended <- cmd.Run() }()
	for blocks := time.Tick(time.Second); ; {
		select {
		case <-blocks:
			_, err := r.cluster.Regtest().Mine(1, []byte{0x51})
			must.Do(t, err)
		case err := <-ended:
			if err != nil {
				t.Fatalf("running the script\n%s\nfailed: %v\n%s", script, err, &output)
			}
			return output.String()
		}
	}
}

// wantPaid checks that a client has reported a confirmed payout with its true txid.
func (r *reader) wantPaid(t *testing.T, payoutID, output string) {
	t.Helper()
	member := r.cluster.Member("alice")
	isMined := func(p funds.Payout) bool {
		return p.State == funds.PayoutConfirmed || p.State == funds.PayoutPaid
	}
	ctx, cancel := context.WithTimeout(t.Context(), kit.Patience)
	defer cancel()
	payout, err := funds.WalletOf(member).Await(ctx, payoutID, isMined)
	if err != nil || len(payout.TxIDs) != 1 || !strings.Contains(output, payout.TxIDs[0].String()) {
		t.Fatalf("payout %q = %+v (error %v), want one transaction that the client names:\n%s",
			payoutID, payout, err, output)
	}
}
