package reach

import (
	"testing"

	"github.com/libp2p/go-libp2p/core/peer"
)

// AutoRelay stops without an event when a node becomes public, so its last list of relays goes stale.
func TestPublicNodeReportsNoSlotsOfAutoRelay(t *testing.T) {
	for public, want := range map[bool]int{false: 1, true: 0} {
		m := New(Config{Public: public})
		m.relays = []peer.ID{"relay"}

		if got := len(m.Slots()); got != want {
			t.Errorf("public = %t: %d slots, want %d", public, got, want)
		}
		if got := len(m.Reservations()); got != want {
			t.Errorf("public = %t: %d reservations, want %d", public, got, want)
		}
	}
}
