//go:build !release

package commands

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/cmd/node/internal/demo"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

func TestDemoRefusesWrongFlagsAndADirInUse(t *testing.T) {
	dir := t.TempDir()
	must.Do(t, os.WriteFile(filepath.Join(dir, "seed"), nil, 0o600))

	execute(t, "", "", "demo", "--dir", dir).want(t, cli.ExitUsage, "is not empty", "hint: pass a new directory")
	execute(t, "", "", "demo", "local", "--dir", dir).want(t, cli.ExitUsage, "does not contain a local federation")
	execute(t, "", "", "demo", "pool", "--miners", "0").want(t, cli.ExitUsage, "--miners 0 is out of range")
	execute(t, "", "", "demo", "scale", "--members", "3").want(t, cli.ExitUsage, "--members 3 is out of range")
	execute(t, "", "", "demo", "scale", "--members", "100", "--dir", dir).want(t, cli.ExitUsage, "12 GB of memory")
	execute(t, "", "", "demo", "--keep").want(t, cli.ExitUsage, "unknown flag")
	execute(t, "", "", "demo", "pol").want(t, cli.ExitUsage, "did you mean 'frostfed demo pool'")

	if files, err := os.ReadDir(dir); err != nil || len(files) != 1 {
		t.Errorf("directory contains %v (error %v), want only the existing file", files, err)
	}
}

// TestDemoPassesItsChecks runs the README's first command, and then the command that it suggests.
func TestDemoPassesItsChecks(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	var stdout strings.Builder
	args := []string{"demo", "--json", "--dir", t.TempDir()}
	if code := runInProcess(t.Context(), args, os.Getenv, nil, &stdout, t.Output()); code != cli.ExitOK {
		t.Fatalf("exit code = %d, want 0\n%s", code, &stdout)
	}

	var verification []string
	for line := range strings.Lines(stdout.String()) {
		var event demo.Event
		must.Do(t, json.Unmarshal([]byte(line), &event))
		if command, ok := strings.CutPrefix(event.Text, "frostfed "); ok {
			verification = strings.Fields(command)
		}
	}
	execute(t, "", "", verification...).want(t, cli.ExitOK, "invalid partial signature")
}

func TestDemoEndsWithANextStep(t *testing.T) {
	var out strings.Builder
	printDemoEvent(&out, demo.Event{Kind: demo.KindDone})
	if !strings.HasSuffix(out.String(), " demo local\n") {
		t.Errorf("demo ended with %q, want the next command", &out)
	}
}
