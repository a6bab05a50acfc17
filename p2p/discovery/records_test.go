package discovery

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/frostfed/frostfed/internal/base/barehost"
)

// One node can have records under 16 keys, one network can have 32 records under a key, and the total is bounded. Early
// records cannot lock out later providers.
func TestProvidersAreBounded(t *testing.T) {
	h, err := barehost.New(barehost.Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer h.Close()
	now := time.Now()
	from := func(i int) netip.Prefix {
		return netip.PrefixFrom(netip.AddrFrom4([4]byte{51, byte(i >> 8), byte(i), 0}), 24)
	}
	id := func(i int) peer.ID { return peer.ID(fmt.Sprintf("%06d", i)) }

	p := newRecords(h, hints{}, nil)
	for i := range 100 {
		p.add(fmt.Sprint("key", i), provider{info: peer.AddrInfo{ID: "one"}, net: from(1), at: now})
	}
	if len(p.keys) != keysPerProvider || p.total != keysPerProvider {
		t.Errorf("one provider has %d keys", len(p.keys))
	}

	p = newRecords(h, hints{}, nil)
	p.add("federation", provider{info: peer.AddrInfo{ID: "honest"}, net: from(7), at: now})
	for i := range 1000 { // providers from one network
		p.add("federation", provider{info: peer.AddrInfo{ID: id(i)}, net: from(1), at: now.Add(time.Duration(i))})
	}
	if n := len(p.keys["federation"]); n != providersPerNet+1 {
		t.Errorf("%d providers after a flood from one network", n)
	}
	for i := range 2000 { // providers from a thousand networks
		p.add("federation", provider{
			info: peer.AddrInfo{ID: id(20_000 + i)}, net: from(10 + i%1000), at: now.Add(time.Duration(i)),
		})
	}
	if n := len(p.keys["federation"]); n != providersPerKey || len(p.each) != n || p.total != n {
		t.Errorf("%d providers, %d of them counted, %d in all", n, len(p.each), p.total)
	}
	// An answer includes providers from every network.
	p = newRecords(h, hints{}, nil)
	p.add("federation", provider{info: peer.AddrInfo{ID: "honest"}, net: from(7), at: now})
	for i := range 6 * providersPerNet {
		p.add("federation", provider{info: peer.AddrInfo{ID: id(i)}, net: from(100 + i/providersPerNet), at: now})
	}
	got := p.sample([]byte("federation"))
	if len(got) != maxAnswerProviders ||
		!slices.ContainsFunc(got, func(i peer.AddrInfo) bool { return i.ID == "honest" }) {
		t.Errorf("%d providers in an answer, or the one of another network is not among them", len(got))
	}
	// A record expires unless it is refreshed.
	p.add("federation", provider{
		info: peer.AddrInfo{ID: "late"}, net: from(8), at: now.Add(providerValidity + time.Minute),
	})
	if p.total != 1 || len(p.keys["federation"]) != 1 {
		t.Errorf("%d providers are left after their time", p.total)
	}
	// The total number of records is bounded.
	p = newRecords(h, hints{}, nil)
	for i := range maxProviders + 100 {
		p.add(fmt.Sprint("key", i/4), provider{info: peer.AddrInfo{ID: id(i)}, net: from(i), at: now})
	}
	if p.total != maxProviders {
		t.Errorf("%d providers in all", p.total)
	}
	// If one network fills the store, its records are evicted for those of other networks.
	p = newRecords(h, hints{}, nil)
	for i := range maxProviders + 100 {
		p.add(fmt.Sprint("key", i/4), provider{info: peer.AddrInfo{ID: id(i)}, net: from(1), at: now})
	}
	p.add("federation", provider{info: peer.AddrInfo{ID: "honest"}, net: from(7), at: now})
	if len(p.keys["federation"]) != 1 || p.total != maxProviders || p.nets[from(1)] != maxProviders-1 ||
		len(p.nets) != 2 {
		t.Errorf("%d providers of the federation, %d in all, %d of one network", len(p.keys["federation"]), p.total,
			p.nets[from(1)])
	}
}
