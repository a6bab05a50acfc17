package peers

import (
	"testing"

	ma "github.com/multiformats/go-multiaddr"
)

func TestCustomer(t *testing.T) {
	subnets := map[string]string{
		"/ip4/192.0.2.7/tcp/1":               "192.0.2.7/32",
		"/ip6/2001:db8:1:2233:4455::1/tcp/1": "2001:db8:1:2200::/56",
		"/ip6/::ffff:192.0.2.7/tcp/1":        "192.0.2.7/32",
		"/ip4/192.0.2.7/tcp/1/p2p/12D3KooWGzxzKZYveHXtpG6AsrUJBcWxHBFS2HsEoGTxrMLvKXtf/p2p-circuit": "192.0.2.7/32",
	}

	for addr, want := range subnets {
		if got := CustomerSubnet(ma.StringCast(addr)); got.String() != want {
			t.Errorf("%s: %s, want %s", addr, got, want)
		}
	}
}
