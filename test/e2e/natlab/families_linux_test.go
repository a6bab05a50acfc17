package natlab

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/natlab"
)

// All four members are public servers. Two have only IPv4 and two have only IPv6, so every quorum needs the relay,
// which has both.
func TestServersWithDifferentAddressFamiliesMeetThroughTheirRelay(t *testing.T) {
	t.Parallel()
	f := newFederationAt(t, "families", false, []natlab.Site{
		{Name: "alice", V4: natlab.Public},
		{Name: "bob", V4: natlab.Public},
		{Name: "carol", V6: natlab.Public},
		{Name: "dave", V6: natlab.Public},
		{Name: relaySite, V4: natlab.Public, V6: natlab.Public},
	})
	hasV6 := func(member string) bool { return f.lab.Access(member, true) == natlab.Public }
	rpcV6 := netip.AddrPortFrom(f.lab.Backbone.V6, rpcPort).String()
	f.lab.Backbone.Forward(t, rpcV6, f.lab.Backbone, f.Node.Addr)

	relayV4, _ := f.addresses(relaySite)
	relayV6 := fmt.Sprintf("/ip6/%s/tcp/%d", f.lab.Host(relaySite).V6, natlab.Port)
	seed := f.startRelay("--listen", relayV6)
	relayID := seed[strings.Index(seed, "/p2p/"):]

	rpcV4 := f.rpc
	for _, m := range f.Members {
		f.rpc = rpcV4
		if hasV6(m.Name) {
			f.rpc = rpcV6
		}
		f.initInside(m, "--seed", relayV4+relayID, "--seed", relayV6+relayID)
		m.Configure("reachability", "'public'")
	}
	charter := f.CreateByFiles()
	f.Start()

	crossesFamilies := func(l link) bool { return hasV6(l.from) != hasV6(l.to) }
	isBest := func(l link) bool { return l.isUp() && l.isRelayed() == crossesFamilies(l) }
	f.await("only the pairs with different families are relayed", isBest)
	f.AwaitHealth()

	f.relay.Kill()
	f.await("those pairs are cut off without the relay", func(l link) bool { return l.isUp() != crossesFamilies(l) })
	f.startRelay("--listen", relayV6, "--charter", charter)
	f.await("they are back after the relay's restart", isBest)
	f.AwaitHealth()
	f.Fund(1)
	f.Pay("across-families")
}
