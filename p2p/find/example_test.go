package find_test

import (
	"fmt"

	"github.com/libp2p/go-libp2p/core/protocol"

	"github.com/frostfed/frostfed/p2p/find"
)

// An IPFS node can be a seed node only for a node that uses the public DHT.
func ExampleCheckDHT() {
	supported := []protocol.ID{find.PublicProtocol} // as libp2p's identify reports them
	fmt.Println(find.CheckDHT(supported, true))
	fmt.Println(find.CheckDHT(supported, false))
	// Output:
	// <nil>
	// it serves only the public IPFS DHT, and the public network is switched off here
}
