//go:build unix && !release

package commands

import (
	"bufio"
	"context"
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/cmd/node/internal/config"
	"github.com/frostfed/frostfed/test/testutil/kit"
	"github.com/frostfed/frostfed/test/testutil/level"
)

// startLocal runs 'demo local' as a process, and returns the commands that it prints.
func startLocal(t *testing.T, dir string) (_ *exec.Cmd, commands []string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "frostfed", "demo", "local", "--dir", dir)
	cmd.Stdin, cmd.Stderr = strings.NewReader("\n"), t.Output()
	stdout, err := cmd.StdoutPipe()
	if err := errors.Join(err, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() })
	pages := make(map[string]bool)
	for lines, tables := bufio.NewScanner(stdout), 0; tables < 2; {
		if !lines.Scan() {
			t.Fatal("the output ends before the guide does")
		}
		t.Log(lines.Text())
		tables += strings.Count(lines.Text(), "Press Enter")
		if _, secret, ok := strings.Cut(lines.Text(), "/#t="); ok {
			pages[secret] = true
		}
		if command, ok := strings.CutPrefix(lines.Text(), "     "); ok {
			commands = append(commands, command)
		}
	}
	if len(pages) < 8 {
		t.Errorf("the output has %d links, want one for each member, and another after Enter", len(pages))
	}
	return cmd, commands
}

// paste runs commands in a shell that finds no installed program.
func paste(t *testing.T, commands []string, patterns ...string) outcome {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	shell := exec.CommandContext(ctx, "sh", "-exc", strings.Join(commands, "\n"))
	shell.Env, shell.WaitDelay = []string{"PATH=/nowhere"}, time.Second
	output, _ := shell.CombinedOutput() // the exit code tells
	return outcome{commands, shell.ProcessState.ExitCode(), string(output), ""}.want(t, cli.ExitOK, patterns...)
}

func TestLocalFederationDoesWhatItPrintsAndResumes(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	dir, err := os.MkdirTemp("", "it's local") // the path of a socket has at most 103 bytes
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	refused := func(pattern string) {
		t.Helper()
		execute(t, "", "", "demo", "local", "--dir", dir).want(t, cli.ExitError, pattern, "hint: ")
	}
	var file config.File
	allGone := func(context.Context) (err error) {
		for _, name := range []string{"alice", "bob", "carol", "dave", "erin"} {
			if file, err = config.Load(filepath.Join(dir, name)); err != nil {
				return err
			}
			if err := file.CheckPorts(false); err != nil {
				return err
			}
		}
		return nil
	}
	const signature, paid = "^[0-9a-f]{128}$", "^txid "

	parent, commands := startLocal(t, dir)
	refused("already running")
	awaitOutput(t, filepath.Join(dir, "alice"), "recovery copy: .* is current", "doctor")
	out := paste(t, commands, paid, "(?s)"+signature+".*kill -9.*"+signature, "signature is valid",
		"in place of dave", "erin is a member").stdout
	if n := strings.Count(out, "WARNING"); n > 3 {
		t.Errorf("got %d warnings, want at most one for each vote against the dead member:\n%s", n, out)
	}
	awaitOutput(t, filepath.Join(dir, "alice"), `reward +25\.0`, "wallet", "history")
	awaitOutput(t, filepath.Join(dir, "alice"), "^erin +member", "member", "list")
	if err := errors.Join(parent.Process.Signal(os.Interrupt), parent.Wait(), allGone(t.Context())); err != nil {
		t.Fatalf("after Ctrl-C: %v", err)
	}

	for who, address := range map[string]string{
		"the chain": strings.TrimPrefix(file.Chain.URL, "http://"),
		"erin":      "127.0.0.1:" + filepath.Base(file.Listen[0]),
	} {
		squatter, err := net.Listen("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		refused(who + " cannot start: .*" + address + ".* in use")
		_ = squatter.Close()
	}

	for _, part := range []string{"alice", "erin", "chain"} {
		path := filepath.Join(dir, part)
		if err := os.Rename(path, path+".gone"); err != nil {
			t.Fatal(err)
		}
		refused(part + " is missing")
		if err := os.Rename(path+".gone", path); err != nil {
			t.Fatal(err)
		}
	}

	parent, commands = startLocal(t, dir)
	paste(t, commands[:2], signature, "^Wrote .*frostfed.sig$")
	awaitOutput(t, filepath.Join(dir, "erin"), "try-101 .*confirmed", "payout", "list")
	if err := parent.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	kit.Eventually(t, "the members end with their parent", allGone)
}
