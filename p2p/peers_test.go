package p2p

import (
	"errors"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/frostfed/frostfed/p2p/internal/peers"
)

// Text from a peer appears in API responses, which cannot be encoded unless the text is valid UTF-8.
func TestPeerSuppliedTextIsSanitized(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		alice := start(t, config(t, "alice", ids))
		cfg := config(t, "bob", ids, alice.Addrs()[0])
		cfg.Agent = "\xff" + strings.Repeat("ä", 1000)
		start(t, cfg)
		alice.awaitUp(ids...)

		eventually(t, "alice knows bob's software", func() bool { return alice.Peers()[0].Agent != "" })
		if agent := alice.Peers()[0].Agent; !utf8.ValidString(agent) || len(agent) > peers.MaxLine {
			t.Errorf("agent of %d bytes: %q", len(agent), agent)
		}
	})

	line := peers.Reason(errors.New("x" + strings.Repeat("ä", 1000)))
	if !utf8.ValidString(line) || len(line) > peers.MaxLine {
		t.Errorf("error of %d bytes: %q", len(line), line)
	}
}
