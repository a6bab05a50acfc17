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

// BuildSparse returns a frostfed binary that obeys [Member.SetNeighbours]. No setting gives a list of neighbours,
// so an overlay adds two lines to the library, which fill that list from a file.
func BuildSparse(t testing.TB) (program string) {
	t.Helper()
	const (
		library = "github.com/frostfed/frostfed"
		command = library + "/cmd/node"
		anchor  = "\tif c.Funds != nil {\n"
		imports = "import (fields `strings`; files `os`"
		added   = "names, _ := files.ReadFile(c.Dir + `.neighbours`)\n" +
			"cfg.Network.Neighbours = fields.Fields(string(names))\n"
	)
	folder, err := exec.Command("go", "list", "-f", "{{.Dir}}", library).Output()
	if err != nil {
		t.Fatalf("find the library: %v", err)
	}
	original := filepath.Join(strings.TrimSpace(string(folder)), "config.go")
	source, err := os.ReadFile(original)
	if err != nil || strings.Count(string(source), anchor) != 1 {
		t.Fatalf("%s must have the line %q once: %v", original, anchor, err)
	}
	changed := strings.NewReplacer(anchor, added+anchor, "import (", imports).Replace(string(source))

	dir := t.TempDir()
	program, file, overlay := filepath.Join(dir, "frostfed"), filepath.Join(dir, "new.go"), filepath.Join(dir, "json")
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

// SetNeighbours names the only nodes to which the member connects after its later starts, by founder's name or
// peer ID. It needs the binary of [BuildSparse].
func (m *Member) SetNeighbours(names []string) {
	m.t.Helper()
	if err := os.WriteFile(m.Dir+".neighbours", []byte(strings.Join(names, " ")), 0o600); err != nil {
		m.t.Fatal(err)
	}
}
