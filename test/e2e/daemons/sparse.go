package daemons

import (
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// BuildSparse returns a frostfed binary that obeys [Member.SetNeighbours]. Only the library has a list of neighbours,
// so an overlay adds two lines to the daemon, which fill that list from a file.
func BuildSparse(t testing.TB) (program string) {
	t.Helper()
	const (
		command = "github.com/frostfed/frostfed/cmd/node"
		anchor  = "\tcfg := Config(o.Dir, o.File)\n"
		added   = "names, _ := os.ReadFile(o.Dir + `.neighbours`)\ncfg.Neighbours = fields.Fields(string(names))\n"
	)
	folder, err := exec.Command("go", "list", "-f", "{{.Dir}}", command+"/internal/daemon").Output()
	if err != nil {
		t.Fatalf("find package daemon: %v", err)
	}
	original := filepath.Join(strings.TrimSpace(string(folder)), "run.go")
	source, err := os.ReadFile(original)
	if err != nil || strings.Count(string(source), anchor) != 1 {
		t.Fatalf("%s must have the line %q once: %v", original, anchor, err)
	}
	changed := strings.NewReplacer(anchor, anchor+added, "import (", "import (fields `strings`").Replace(string(source))

	dir := t.TempDir()
	program, file, overlay := filepath.Join(dir, "frostfed"), filepath.Join(dir, "run.go"), filepath.Join(dir, "json")
	text, err := json.Marshal(map[string]any{"Replace": map[string]string{original: file}})
	err = errors.Join(err, os.WriteFile(file, []byte(changed), 0o600), os.WriteFile(overlay, text, 0o600))
	if err != nil {
		t.Fatal(err)
	}
	build := exec.Command("go", "build", "-overlay", overlay, "-ldflags=-s -w", "-o", program, command)
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build frostfed: %v\n%s", err, out)
	}
	return program
}

// SetNeighbours sets frostfed.Config.Neighbours for the member's later starts. It needs the binary of [BuildSparse].
func (m *Member) SetNeighbours(names []string) {
	m.t.Helper()
	if err := os.WriteFile(m.Dir+".neighbours", []byte(strings.Join(names, " ")), 0o600); err != nil {
		m.t.Fatal(err)
	}
}
