package discovery_test

import (
	"fmt"

	"github.com/libp2p/go-libp2p/core/protocol"

	"github.com/frostfed/frostfed/p2p/internal/discovery"
)

// An IPFS node can be a seed node only for a node that uses the public DHT.
func ExampleCheckDHT() {
	supported := []protocol.ID{discovery.PublicProtocol} // as libp2p's identify reports them
	fmt.Println(discovery.CheckDHT(supported, true))
	fmt.Println(discovery.CheckDHT(supported, false))
	// Output:
	// <nil>
	// it serves only the public IPFS DHT, but this node has the public network disabled
}
