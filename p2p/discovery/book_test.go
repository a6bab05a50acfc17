package discovery

import (
	"testing"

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
