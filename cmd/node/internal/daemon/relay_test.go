package daemon

import (
	"slices"
	"testing"
)

func TestRelayOffersLoopbackAddressesOnlyIfItHasNoOthers(t *testing.T) {
	local := []string{"/ip4/127.0.0.1/tcp/9470", "/ip6/::1/tcp/9470"}
	remote := []string{"/ip4/10.0.0.1/tcp/9470", "/ip6/2001:db8::1/tcp/9470", "/dns/relay.example/tcp/9470"}

	if got := seedAddrs(slices.Concat(local, remote)); !slices.Equal(got, remote) {
		t.Errorf("addresses of a server = %q, want %q", got, remote)
	}
	if got := seedAddrs(local); !slices.Equal(got, local) {
		t.Errorf("addresses of a local relay = %q, want %q", got, local)
	}
}
