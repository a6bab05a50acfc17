package reach

import (
	"errors"
	"testing"

	"github.com/libp2p/go-libp2p/p2p/net/swarm"
	ma "github.com/multiformats/go-multiaddr"
)

// The error must explain why the member cannot be reached. An address that libp2p skipped because this node has it too
// explains nothing.
func TestDialErrorDescribesADialedAddress(t *testing.T) {
	bridge := swarm.TransportError{Address: ma.StringCast("/ip4/172.17.0.1/tcp/9470"), Cause: swarm.ErrDialToSelf}
	other := swarm.TransportError{
		Address: ma.StringCast("/ip4/192.168.0.7/tcp/9470"),
		Cause:   errors.New("connection refused"),
	}
	tests := map[string][]swarm.TransportError{
		"dial /ip4/192.168.0.7/tcp/9470: connection refused":            {bridge, other},
		"dial /ip4/172.17.0.1/tcp/9470: this node has the same address": {bridge},
	}

	for want, errs := range tests {
		if got := ExplainDial(&swarm.DialError{DialErrors: errs}).Error(); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
