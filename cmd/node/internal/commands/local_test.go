//go:build unix && !release

package commands

import (
	"bufio"
	"context"
	"encoding/json"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/cmd/node/internal/config"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// startLocal runs 'demo local' as a process and returns the commands it prints.
func startLocal(t *testing.T, dir string) (*exec.Cmd, []string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "frostfed", "demo", "local", "--dir", dir)
	cmd.Stdin = strings.NewReader("\n")
	cmd.Stderr = t.Output()
	stdout, err := cmd.StdoutPipe()
	must.Do(t, err)
	must.Do(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })

	// The newline on stdin makes the demo print its table of links again.
	var commands []string
	pages := make(map[string]bool)
	lines := bufio.NewScanner(stdout)
	for tables := 0; tables < 2; {
		if !lines.Scan() {
			t.Fatal("the output ended before the guide did")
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

// paste runs commands in a shell that can't find an installed frostfed binary.
func paste(t *testing.T, commands []string, patterns ...string) outcome {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	shell := exec.CommandContext(ctx, "sh", "-exc", strings.Join(commands, "\n"))
	shell.Env = []string{"PATH=/nowhere"}
	shell.WaitDelay = time.Second
	output, _ := shell.CombinedOutput() // the exit code is checked below

	o := outcome{args: commands, code: shell.ProcessState.ExitCode(), stdout: string(output)}
	return o.want(t, cli.ExitOK, patterns...)
}

// A localPool is a running 'demo local --pool'.
type localPool struct {
	*exec.Cmd
	Miners     []string
	MinersPage string
	Things     []struct{ Commands []string }

	announcements *bufio.Scanner
}

func startLocalPool(t *testing.T, dir string) *localPool {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	t.Cleanup(cancel)
	p := &localPool{Cmd: exec.CommandContext(ctx, "frostfed", "demo", "local", "--pool", "--json", "--dir", dir)}
	stdout := must.Get(p.StdoutPipe())
	p.announcements = bufio.NewScanner(must.Get(p.StderrPipe()))
	must.Do(t, p.Start())
	t.Cleanup(func() { _ = p.Wait() })

	var guide json.RawMessage
	must.Do(t, json.NewDecoder(stdout).Decode(&guide))
	must.Do(t, json.Unmarshal(guide, p))
	if len(p.Miners) == 0 {
		t.Fatalf("the demo printed %s, want a guide with miners", guide)
	}
	return p
}

// await reads announcements until one contains text.
func (p *localPool) await(t *testing.T, text string) {
	t.Helper()
	for p.announcements.Scan() {
		t.Log(p.announcements.Text())
		if strings.Contains(p.announcements.Text(), text) {
			return
		}
	}
	t.Fatalf("the demo ended without printing %q", text)
}

func TestLocalPoolPaysItsMinersAndResumes(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	dir, err := os.MkdirTemp("", "pool") // socket paths are limited to 103 bytes
	must.Do(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	alice := filepath.Join(dir, "alice")

	p := startLocalPool(t, dir)
	request := must.Get(http.NewRequestWithContext(t.Context(), http.MethodGet, p.MinersPage, nil))
	page, err := http.DefaultClient.Do(request)
	must.Do(t, err)
	must.Do(t, page.Body.Close())
	if page.StatusCode != http.StatusOK {
		t.Errorf("the miners' page returned %s, want 200", page.Status)
	}
	awaitOutput(t, alice, "^ok +pool node: ", "doctor")

	p.await(t, "payday is in flight")
	awaitOutput(t, alice, `^in flight +[1-9]`, "pool", "miner", p.Miners[0])
	p.await(t, "payday confirmed. 4 miners received 49.9")

	var commands []string
	for _, thing := range p.Things {
		commands = append(commands, thing.Commands...)
	}
	out := paste(t, commands, "^next payday ", "signed by the federation", "erin is a member").stdout
	if strings.Contains(out, "days old") || strings.Contains(out, "in the future") {
		t.Errorf("the statement doesn't have the current time:\n%s", out)
	}
	p.await(t, "mines to its new address")

	must.Do(t, p.Process.Signal(os.Interrupt))
	must.Succeed(t, "exit after Ctrl-C", p.Wait())
	execute(t, "", "", "demo", "local", "--dir", dir).want(t, cli.ExitUsage, "created with --pool=true")

	startLocalPool(t, dir).await(t, "the pool found a block")
}

func TestLocalFederationDoesWhatItPrintsAndResumes(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	dir, err := os.MkdirTemp("", "it's local") // socket paths are limited to 103 bytes
	must.Do(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })

	refused := func(pattern string) {
		t.Helper()
		execute(t, "", "", "demo", "local", "--dir", dir).want(t, cli.ExitError, pattern, "hint: ")
	}
	// allGone returns an error unless every member's ports are free.
	allGone := func(context.Context) error {
		for _, name := range []string{"alice", "bob", "carol", "dave", "erin"} {
			file, err := config.Load(filepath.Join(dir, name))
			if err != nil {
				return err
			}
			if err := file.CheckPorts(false); err != nil {
				return err
			}
		}
		return nil
	}
	const (
		signature = "^[0-9a-f]{128}$"
		paid      = "^txid "
	)

	parent, commands := startLocal(t, dir)
	refused("already running")
	awaitOutput(t, filepath.Join(dir, "alice"), "recovery copy: .* is current", "doctor")
	for _, name := range []string{"alice", "erin"} {
		backups := must.Get(filepath.Glob(filepath.Join(dir, name+"-*.backup")))
		if len(backups) != 1 {
			t.Fatalf("%s has backups %q, want one", name, backups)
		}
		awaitOutput(t, filepath.Join(dir, name), "^ok +backup: ", "doctor")
	}
	out := paste(t, commands, paid, "(?s)"+signature+".*kill -9.*"+signature, "signature is valid",
		"in place of dave", "erin is a member").stdout
	if n := strings.Count(out, "WARNING"); n > 3 {
		t.Errorf("got %d warnings, want at most one for each vote against the dead member:\n%s", n, out)
	}
	awaitOutput(t, filepath.Join(dir, "alice"), `reward +25\.0`, "wallet", "history")
	awaitOutput(t, filepath.Join(dir, "alice"), "^erin +member", "member", "list")

	must.Do(t, parent.Process.Signal(os.Interrupt))
	must.Succeed(t, "exit after Ctrl-C", parent.Wait())
	must.Succeed(t, "free the ports after Ctrl-C", allGone(t.Context()))

	// The demo won't resume while one of its ports is taken or one of its directories is missing.
	erin := must.Get(config.Load(filepath.Join(dir, "erin")))
	addresses := map[string]string{
		"the chain": strings.TrimPrefix(erin.Chain.URL, "http://"),
		"erin":      "127.0.0.1:" + filepath.Base(erin.Listen[0]),
	}
	for who, address := range addresses {
		squatter, err := net.Listen("tcp", address)
		must.Do(t, err)
		refused(who + " cannot start: .*" + address + ".* in use")
		_ = squatter.Close()
	}

	for _, part := range []string{"alice", "erin", "chain"} {
		path := filepath.Join(dir, part)
		must.Do(t, os.Rename(path, path+".gone"))
		refused(part + " is missing")
		must.Do(t, os.Rename(path+".gone", path))
	}

	parent, commands = startLocal(t, dir)
	paste(t, commands[:2], signature, "signature is valid")
	awaitOutput(t, filepath.Join(dir, "erin"), "try-101 .*confirmed", "payout", "list")

	must.Do(t, parent.Process.Kill())
	kit.Eventually(t, "the members end with their parent", allGone)
}
