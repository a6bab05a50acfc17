// Package kit is for tests that run real programs: it builds frostfed, runs
// processes that end with the test, and drives a Bitcoin node on regtest.
package kit

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"
)

// Patience is far more than any step takes, also on a loaded machine.
const Patience = 90 * time.Second

// Build puts the program frostfed into dir and returns its path, and the files it
// was made of.
func Build(dir string) (program string, sources []string, err error) {
	files, err := exec.Command("go", "list", "-deps", "-f",
		"{{if .Module}}{{if .Module.Main}}{{range .GoFiles}}{{$.Dir}}/{{.}}\n{{end}}{{end}}{{end}}", "github.com/frostfed/frostfed/cmd/node").Output()
	if err != nil {
		return "", nil, fmt.Errorf("list the files of frostfed: %w", explain(err))
	}
	program = filepath.Join(dir, "frostfed")
	// Without what debuggers read it is linked in half the time.
	if out, err := exec.Command("go", "build", "-ldflags=-s -w", "-o", program, "github.com/frostfed/frostfed/cmd/node").CombinedOutput(); err != nil {
		return "", nil, fmt.Errorf("build frostfed: %w\n%s", err, out)
	}
	return program, strings.Fields(string(files)), nil
}

// DependOn reads files, so that the cache of go test knows that what is tested
// depends on them.
func DependOn(files []string) error {
	for _, file := range files {
		if _, err := os.ReadFile(file); err != nil {
			return err
		}
	}
	return nil
}

// look is how often a condition is looked at again.
const look = 100 * time.Millisecond

// Eventually looks at a condition until it holds, and ends the test when
// Patience is over.
func Eventually(t testing.TB, what string, holds func(context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), Patience)
	defer cancel()
	again := time.NewTicker(look)
	defer again.Stop()
	var err error
	for {
		if next := holds(ctx); next == nil {
			return
		} else if ctx.Err() == nil {
			err = next // not one that says only that the time is over
		}
		select {
		case <-again.C:
		case <-ctx.Done():
			t.Fatalf("waited %v in vain: %s: %v", Patience, what, err)
		}
	}
}

// explain adds what the command printed.
func explain(err error) error {
	var exit *exec.ExitError
	if errors.As(err, &exit) && len(exit.Stderr) > 0 {
		return fmt.Errorf("%w: %s", err, bytes.TrimSpace(exit.Stderr))
	}
	return err
}

// Free ports are taken below the range from which systems choose ports for
// outgoing connections, so that a port stays free while its owner is down. Other
// tests keep away from it too: a process listens on the first port of a block for as
// long as it lives, and the rest of the block is its own.
const firstPort, lastPort, portBlock = 21000, 31000, 100

var ports struct {
	sync.Mutex
	claims     []net.Listener // kept, as an unused one is closed
	next, last int            // of the newest block
}

// FreeAddress is a loopback address that nobody listens on.
func FreeAddress(t testing.TB) string {
	t.Helper()
	ports.Lock()
	defer ports.Unlock()
	for {
		if ports.next == ports.last {
			claimPorts(t)
		}
		ports.next++
		if l, err := listen(ports.next - 1); err == nil {
			defer l.Close()
			return l.Addr().String()
		}
	}
}

func claimPorts(t testing.TB) {
	t.Helper()
	for first := firstPort; first < lastPort; first += portBlock {
		if claim, err := listen(first); err == nil {
			ports.claims = append(ports.claims, claim)
			ports.next, ports.last = first+1, first+portBlock
			return
		}
	}
	t.Fatal("no port is free")
}

func listen(port int) (net.Listener, error) {
	return net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port))
}
