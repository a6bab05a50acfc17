package reach

import (
	"errors"
	"testing"

	"github.com/libp2p/go-libp2p/p2p/net/swarm"
	ma "github.com/multiformats/go-multiaddr"
)

// An operator wants to know why a member cannot be reached, and not which address both machines have.
func TestDialErrorDescribesADialedAddress(t *testing.T) {
	bridge := swarm.TransportError{Address: ma.StringCast("/ip4/172.17.0.1/tcp/9470"), Cause: swarm.ErrDialToSelf}
	other := swarm.TransportError{
		Address: ma.StringCast("/ip4/192.168.0.7/tcp/9470"), Cause: errors.New("connection refused"),
	}
	for want, errs := range map[string][]swarm.TransportError{
		"dial /ip4/192.168.0.7/tcp/9470: connection refused":            {bridge, other},
		"dial /ip4/172.17.0.1/tcp/9470: this node has the same address": {bridge},
	} {
		if got := ExplainDial(&swarm.DialError{DialErrors: errs}).Error(); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
