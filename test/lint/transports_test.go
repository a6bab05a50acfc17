package lint

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/level"
)

// An unused transport adds to a program's attack surface and to its first build time. A single import of libp2p's root
// package links all of them.
func TestNoUnusedTransportIsLinked(t *testing.T) {
	level.Need(t, level.CI)
	const transports = "github.com/libp2p/go-libp2p/p2p/transport/"
	want := []string{"quic", "quicreuse", "tcp", "tcpreuse", "websocket"}
	for _, build := range []string{"-test ./...", "-tags=release ./cmd/node"} {
		list := exec.Command("go", strings.Fields("list -deps "+build)...)
		list.Dir = root
		out, err := list.CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", list, err, out)
		}
		var got []string
		for path := range strings.FieldsSeq(string(out)) {
			if name, ok := strings.CutPrefix(path, transports); ok && !strings.Contains(name, "/") {
				got = append(got, name)
			}
		}
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Errorf("%s links the transports %v, want %v; use internal/base/barehost in place of libp2p.New",
				build, got, want)
		}
	}
}
