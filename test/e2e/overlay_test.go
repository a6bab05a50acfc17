package e2e

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/must"
)

// buildPatched builds this tree into dir, as if one string in the source file at path had been replaced.
func buildPatched(t *testing.T, dir, path, from, to string) (program string) {
	t.Helper()
	source := string(must.Get(os.ReadFile(path)))
	if n := strings.Count(source, from); n != 1 {
		t.Fatalf("%s contains %q %d times, want once", path, from, n)
	}
	patched := filepath.Join(t.TempDir(), filepath.Base(path))
	must.Do(t, os.WriteFile(patched, []byte(strings.Replace(source, from, to, 1)), 0o600))

	overlay := filepath.Join(t.TempDir(), "overlay.json")
	content := must.Get(json.Marshal(map[string]any{"Replace": map[string]string{path: patched}}))
	must.Do(t, os.WriteFile(overlay, content, 0o600))

	program = filepath.Join(dir, "frostfed-patched")
	build := exec.Command("go", "build", "-overlay", overlay, "-ldflags=-s -w", "-o", program, "../../cmd/node")
	if output, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build the patched binary: %v\n%s", err, output)
	}
	return program
}
