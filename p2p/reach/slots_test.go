package reach

import (
	"testing"

	"github.com/libp2p/go-libp2p/core/peer"
)

// AutoRelay stops without an event when a node becomes public, so its last list of relays goes stale.
func TestPublicNodeReportsNoSlotsOfAutoRelay(t *testing.T) {
	tests := []struct {
		public bool
		want   int
	}{
		{public: false, want: 1},
		{public: true, want: 0},
	}

	for _, test := range tests {
		m := New(Config{Public: test.public})
		m.relays = []peer.ID{"relay"}

		if got := len(m.Slots()); got != test.want {
			t.Errorf("public = %t: %d slots, want %d", test.public, got, test.want)
		}
		if got := len(m.Reservations()); got != test.want {
			t.Errorf("public = %t: %d reservations, want %d", test.public, got, test.want)
		}
	}
}
