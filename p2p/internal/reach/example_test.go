package reach_test

import (
	"errors"
	"fmt"

	"github.com/libp2p/go-libp2p/p2p/net/swarm"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/frostfed/frostfed/p2p/internal/reach"
)

// The error describes the address that was dialed, and not the address that libp2p skipped.
func ExampleExplainDial() {
	fmt.Println(reach.ExplainDial(&swarm.DialError{DialErrors: []swarm.TransportError{
		{Address: ma.StringCast("/ip4/192.0.2.1/udp/9470/quic-v1"), Cause: swarm.ErrNoTransport},
		{Address: ma.StringCast("/ip4/192.0.2.1/tcp/9470"), Cause: errors.New("connection refused")},
	}}))
	// Output: dial /ip4/192.0.2.1/tcp/9470: connection refused
}
