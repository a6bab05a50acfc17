package p2p

import (
	"os/exec"
	"strings"
	"testing"
)

// Unused transports must not be linked into the binary, because they would add to its attack surface.
func TestUnusedTransportsDoNotShip(t *testing.T) {
	out, err := exec.Command("go", "list", "-deps", ".").CombinedOutput()
	if err != nil || !strings.Contains(string(out), "go-libp2p/p2p/transport/tcp\n") {
		t.Fatalf("list packages: %v\n%s", err, out)
	}
	for _, p := range strings.Fields(string(out)) {
		for _, off := range []string{"pion/", "webrtc", "webtransport"} {
			if strings.Contains(p, off) {
				t.Errorf("the binary links %s, want it left out", p)
			}
		}
	}
}
