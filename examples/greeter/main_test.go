//go:build unix

package main

import (
	"bufio"
	"crypto/ed25519"
	"encoding/hex"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/api/client"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/libtest"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// TestMain lets the test binary serve as the command.
func TestMain(m *testing.M) {
	if os.Getenv("GREETER_RUN_MAIN") != "" {
		main()
		return
	}
	os.Exit(m.Run())
}

// A greeter is one member's command line.
type greeter struct{ name, port string }

func (g greeter) command(t *testing.T, cards ...string) *exec.Cmd {
	args := append([]string{g.name, g.port}, cards...)
	cmd := exec.CommandContext(libtest.Context(t), must.Get(os.Executable()), args...)
	cmd.Env = append(os.Environ(), "GREETER_RUN_MAIN=1", "PASSPHRASE=only for tests")
	cmd.Stderr = t.Output()
	return cmd
}

// TestGreeterRunsTwice follows the library guide, which shows main.go in full.
func TestGreeterRunsTwice(t *testing.T) {
	level.Need(t, level.CI)
	t.Chdir(t.TempDir())

	// Alice starts from nothing. Bob gets a seed that's quick to decrypt, which halves the test's running time.
	bob := libtest.NewConfig(t)
	bob.Dir = "bob"
	must.Get(frostfed.Init(bob, "bob"))

	var greeters []greeter
	var cards []string
	for _, name := range []string{"alice", "bob"} {
		_, port, _ := strings.Cut(kit.FreeAddress(t), ":")
		g := greeter{name: name, port: port}
		card, err := g.command(t).Output()
		must.Succeed(t, "print the card of "+name, err)
		greeters = append(greeters, g)
		cards = append(cards, strings.TrimSpace(string(card)))
	}

	first := runAll(t, greeters, cards)
	second := runAll(t, greeters, cards)

	for _, line := range append(first, second...) {
		var key, signature []byte
		must.Get(fmt.Sscanf(line, "key %x, signature %x", &key, &signature))
		if !ed25519.Verify(key, []byte("hello, world"), signature) {
			t.Errorf("output = %q, want a valid signature", line)
		}
		if !strings.Contains(first[0], hex.EncodeToString(key)) {
			t.Errorf("output = %q, want the same key as in %q", line, first[0])
		}
	}
}

// runAll runs the greeters until each has printed a line, and returns those lines.
func runAll(t *testing.T, greeters []greeter, cards []string) []string {
	var outputs []*bufio.Reader
	for _, g := range greeters {
		cmd := g.command(t, cards...)
		outputs = append(outputs, bufio.NewReader(must.Get(cmd.StdoutPipe())))
		must.Succeed(t, "start "+g.name, cmd.Start())
		defer func() {
			must.Succeed(t, "signal "+g.name, cmd.Process.Signal(syscall.SIGTERM))
			_ = cmd.Wait() // reports the signal
		}()
	}

	var lines []string
	for i, g := range greeters {
		line, err := outputs[i].ReadString('\n')
		must.Succeed(t, "read the output of "+g.name, err)
		lines = append(lines, line)

		conn, err := new(net.Dialer).DialContext(t.Context(), "unix", filepath.Join(g.name, client.SocketName))
		must.Succeed(t, "connect to the API of "+g.name, err)
		must.Do(t, conn.Close())
	}
	return lines
}
