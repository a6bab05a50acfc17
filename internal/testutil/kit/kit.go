// Package kit supports tests that run real programs. It builds frostfed, runs processes that stop when the test ends,
// and drives a regtest Bitcoin node.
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

// WaitTimeout is the timeout for each step. It's far longer than any step takes, even on a busy machine.
const WaitTimeout = 90 * time.Second

// Build compiles frostfed into dir, and returns the paths of the binary and its source files.
func Build(dir string) (program string, sources []string, err error) {
	return BuildVariant(dir, "github.com/frostfed/frostfed/cmd/node")
}

// BuildVariant is like Build, but compiles the main package with the given import path.
func BuildVariant(dir, pkg string) (program string, sources []string, err error) {
	files, err := exec.Command("go", "list", "-deps", "-f",
		"{{if .Module}}{{if .Module.Main}}{{range .GoFiles}}{{$.Dir}}/{{.}}\n{{end}}{{end}}{{end}}",
		pkg).Output()
	if err != nil {
		return "", nil, fmt.Errorf("list the files of frostfed: %w", explain(err))
	}
	program = filepath.Join(dir, "frostfed")
	// Omitting debug information halves the link time.
	build := exec.Command("go", "build", "-ldflags=-s -w", "-o", program, pkg)
	if out, err := build.CombinedOutput(); err != nil {
		return "", nil, fmt.Errorf("build frostfed: %w\n%s", err, out)
	}
	return program, strings.Fields(string(files)), nil
}

// DependOn reads files, so that go test invalidates its cached result when they change.
func DependOn(files []string) error {
	for _, file := range files {
		if _, err := os.ReadFile(file); err != nil {
			return err
		}
	}
	return nil
}

// pollInterval is the polling interval of Eventually.
const pollInterval = 100 * time.Millisecond

// Eventually polls holds until it returns nil, and fails the test if that takes longer than WaitTimeout.
func Eventually(t testing.TB, what string, holds func(context.Context) error) {
	t.Helper()
	Within(t, WaitTimeout, what, holds)
}

// Within is like Eventually, with a custom timeout.
func Within(t testing.TB, timeout time.Duration, what string, holds func(context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	again := time.NewTicker(pollInterval)
	defer again.Stop()
	var err error
	for {
		if next := holds(ctx); next == nil {
			return
		} else if ctx.Err() == nil {
			err = next // keep the last error other than the timeout itself
		}
		select {
		case <-again.C:
		case <-ctx.Done():
			t.Fatalf("timed out after %v waiting until %s: %v", timeout, what, err)
		}
	}
}

// explain adds a failed command's standard error to err.
func explain(err error) error {
	var exit *exec.ExitError
	if errors.As(err, &exit) && len(exit.Stderr) > 0 {
		return fmt.Errorf("%w: %s", err, bytes.TrimSpace(exit.Stderr))
	}
	return err
}

// Ports are allocated below the ephemeral range, so that a port stays free while its owner is down. To avoid conflicts
// with other test processes, a process reserves a block of ports by listening on the block's first port until it exits.
const firstPort, lastPort, portBlock = 21000, 31000, 100

var ports struct {
	sync.Mutex
	claims     []net.Listener // referenced here, because the garbage collector would close them
	next, last int            // range of the latest block
}

// FreeAddress returns a loopback address that nothing is listening on.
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
