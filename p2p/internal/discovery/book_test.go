package discovery

import (
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
)

// crowdedStore is a Store that holds a hundred non-member DHT servers.
type crowdedStore struct{ testing.TB }

func (c crowdedStore) Load() (map[protocols.NodeID][]string, error) {
	out := make(map[protocols.NodeID][]string)
	for range 100 {
		out[protocols.NodeID(newPeerID(c))] = []string{"/ip4/51.15.1.2/tcp/1"}
	}
	return out, nil
}

func (crowdedStore) Save(protocols.NodeID, []string) error { return nil }

// However many DHT servers the Store holds, the address book loads only maxServers.
func TestServersAreBounded(t *testing.T) {
	if n := len(newOfflineFinder(t, crowdedStore{t}, newPeerID(t)).servers()); n != maxServers {
		t.Errorf("%d servers are remembered, want %d", n, maxServers)
	}
}

func TestSeedsWorkWithoutKnownAddresses(t *testing.T) {
	const addr = "/ip4/192.0.2.1/tcp/1"
	seed := newPeerID(t)
	f, err := New(Config{Self: newPeerID(t), Seeds: []string{addr + "/p2p/" + seed.String()}})
	must.Do(t, err)
	if got := f.Addrs(seed); len(got) != 1 || got[0].String() != addr {
		t.Errorf("the seed node's addresses are %v, want only %s", got, addr)
	}
}
