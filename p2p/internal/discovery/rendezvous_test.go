package discovery

import (
	"fmt"
	"testing"

	ma "github.com/multiformats/go-multiaddr"
)

func TestMaliciousMajorityDoesNotHideAnAddressInEverySearch(t *testing.T) {
	honest := ma.StringCast("/ip4/52.0.0.1/tcp/9470")
	r := sighting{addrs: map[string]int{string(honest.Bytes()): 1}}
	for i := range maxAddrsPerPeer {
		r.addrs[string(ma.StringCast(fmt.Sprintf("/ip4/51.0.0.%d/tcp/1", i+1)).Bytes())] = 2
	}

	for range 100 { // each search misses the address with a chance of 1/3
		if ma.Contains(r.best(), honest) {
			return
		}
	}
	t.Error("100 searches returned only the two attackers' addresses, want the honest server's too")
}
