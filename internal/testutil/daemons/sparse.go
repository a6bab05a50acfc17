package daemons

import (
	"os"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/kit"
)

// BuildSparse returns a variant of the frostfed binary that obeys [Member.SetNeighbors]. The regular binary has no
// such setting.
func BuildSparse(t testing.TB) (program string) {
	t.Helper()
	program, sources, err := kit.BuildVariant(t.TempDir(), "github.com/frostfed/frostfed/cmd/node/internal/sparsenode")
	if err != nil {
		t.Fatal(err)
	}
	if err := kit.DependOn(sources); err != nil {
		t.Fatal(err)
	}
	return program
}

// SetNeighbors restricts which nodes the member connects to from its next start on, by founder name or peer ID. It
// needs the binary from [BuildSparse].
func (m *Member) SetNeighbors(names []string) {
	m.t.Helper()
	if err := os.WriteFile(m.Dir+".neighbors", []byte(strings.Join(names, " ")), 0o600); err != nil {
		m.t.Fatal(err)
	}
}
