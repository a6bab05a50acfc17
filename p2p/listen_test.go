package p2p

import (
	"testing"

	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/frostfed/frostfed/internal/testutil/must"
)

// A node dials from its listen port. Peers then observe that port, and hole punching can use it.
func TestDialsFromListenPort(t *testing.T) {
	seed := start(t, config(t, "seed", nil))
	_, alice := key(t, "alice")
	port := func(a ma.Multiaddr) string {
		p := must.Get(a.ValueForProtocol(ma.P_TCP))
		return p
	}

	for range 10 { // with a race, some of them fail
		n := start(t, config(t, "alice", []peer.ID{alice}, seed.Addrs()[0]))
		eventually(t, "the seed is connected", func() bool { return seed.paths.Direct(alice) != nil })
		if c, want := seed.paths.Direct(alice), port(n.host.Addrs()[0]); c == nil || port(c.RemoteMultiaddr()) != want {
			t.Errorf("the seed sees %v, not port %s", c, want)
		}

		n.stop()
		eventually(t, "the seed is disconnected", func() bool { return seed.paths.Direct(alice) == nil })
	}
}
