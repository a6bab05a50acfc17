package discovery

import (
	"github.com/libp2p/go-libp2p-kbucket/peerdiversity"
	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"
)

// hostnameDiversityFilter is a diversity filter that treats all servers dialed by hostname as a single network. A node
// with a proxy never learns the IP address behind a name, so the DHT's own filter would reject those servers.
type hostnameDiversityFilter struct {
	peerdiversity.PeerIPGroupFilter
}

// PeerAddresses implements peerdiversity.PeerIPGroupFilter.
func (f hostnameDiversityFilter) PeerAddresses(id peer.ID) []ma.Multiaddr {
	addrs := f.PeerIPGroupFilter.PeerAddresses(id)
	for i, a := range addrs {
		if _, err := manet.ToIP(a); err != nil {
			addrs[i] = ma.StringCast("/ip4/0.0.0.0")
		}
	}
	return addrs
}
