//go:build !release

package main

import (
	"bufio"
	"context"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/cmd/node/internal/demo"
	"github.com/frostfed/frostfed/test/testutil/level"
)

func TestDemoRefusesWrongFlagsAndAFolderInUse(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "seed"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	execute(t, "", "", "demo", "--dir", dir).want(t, cli.ExitUsage, "is not empty", "hint: give a new folder")
	execute(t, "", "", "demo", "pool", "--miners", "0").want(t, cli.ExitUsage, "--miners is 0")
	execute(t, "", "", "demo", "scale", "--members", "3").want(t, cli.ExitUsage, "--members is 3")
	execute(t, "", "", "demo", "multihop", "--keep").want(t, cli.ExitUsage, "unknown flag")
	execute(t, "", "", "demo", "pol").want(t, cli.ExitUsage, "did you mean 'frostfed demo pool'")
	if files, err := os.ReadDir(dir); err != nil || len(files) != 1 {
		t.Errorf("the folder holds %v (error %v), want only its old file", files, err)
	}
}

// TestDemoPassesItsChecksAndKeepsItsMembers runs the README's first command, and then the commands that it suggests.
func TestDemoPassesItsChecksAndKeepsItsMembers(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	dir, err := os.MkdirTemp("", "demo") // the path of a socket has at most 103 bytes
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = os.RemoveAll(dir) }()
	ctx, interrupt := context.WithCancel(t.Context())
	output, stdout := io.Pipe()
	var stderr strings.Builder
	exit := make(chan int)
	go func() {
		args := []string{"demo", "--keep", "--json", "--dir", dir}
		code := run(ctx, args, func(string) string { return "" }, nil, stdout, &stderr)
		_ = stdout.Close()
		exit <- code
	}()
	defer func() {
		interrupt()
		_ = output.Close()
		if code := <-exit; code != cli.ExitOK {
			t.Errorf("exit code = %d, want 0\n%s", code, &stderr)
		}
	}()

	var event demo.Event
	var verification []string
	for lines := bufio.NewScanner(output); event.Kind != demo.KindKept; {
		if !lines.Scan() || json.Unmarshal(lines.Bytes(), &event) != nil {
			t.Fatalf("the output ends with %q after %+v, want the members to be kept", lines.Text(), event)
		}
		if command, ok := strings.CutPrefix(event.Text, "frostfed "); ok {
			verification = strings.Fields(command)
		}
	}
	alice := event.Dirs[0]
	execute(t, "", "", verification...).want(t, cli.ExitOK, "invalid partial signature")
	execute(t, alice, "", "status").want(t, cli.ExitOK, "alice")
	execute(t, alice, "", "wallet", "history").want(t, cli.ExitOK, "week 1", "week 2")
	execute(t, alice, "", "open", "--print").want(t, cli.ExitOK, `^http://127.0.0.1:\d+/#t=`)
}
