package natlab

import (
	"fmt"
	"net/netip"
	"strings"
)

// Port is where hosts listen. Remapping and FullCone map it to MappedPort.
const (
	Port       = 9470
	MappedPort = 24001
)

// Access is how a site reaches the backbone in one address family. Mapping and filtering are as defined in RFC 4787.
type Access string

// Kinds of access.
const (
	None       Access = ""           // no connectivity
	Public     Access = "public"     // the host has a global address, and accepts inbound connections
	Firewall   Access = "firewall"   // the host has a global address, but only responses are let in
	Preserving Access = "preserving" // keeps ports; endpoint-independent mapping, filtering by address and port
	Remapping  Access = "remapping"  // like Preserving, but the external port differs
	FullCone   Access = "fullcone"   // endpoint-independent mapping and filtering; the external port differs
	Symmetric  Access = "symmetric"  // a new random port for each remote address and port; filtering by both
)

// translates reports whether the router translates addresses.
func (a Access) translates() bool {
	return a == Preserving || a == Remapping || a == FullCone || a == Symmetric
}

// ruleset is a router's nftables ruleset for one address family.
func ruleset(a Access, outside, inside netip.Addr) string {
	family, discovery := "ip", ""
	if outside.Is6() {
		family, discovery = "ip6", "icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert } accept"
	}
	var filter, nat strings.Builder
	if a != Public {
		// Like a home router, drop unsolicited packets instead of answering them.
		fmt.Fprintf(&filter, `
			chain input {
				type filter hook input priority filter; policy drop;
				iifname != "wan0" accept
				ct state established,related accept
				%s
			}
			chain forward {
				type filter hook forward priority filter; policy drop;
				iifname != "wan0" accept
				ct state established,related accept
				ct status dnat accept
			}`, discovery)
	}
	mapped := fmt.Sprintf(`oifname "wan0" %s saddr %s meta l4proto { tcp, udp } th sport %d snat to %s`,
		family, inside, Port, netip.AddrPortFrom(outside, MappedPort))
	switch a {
	case Preserving:
		nat.WriteString(`oifname "wan0" masquerade`)
	case Remapping, FullCone:
		nat.WriteString(mapped + "\n" + `oifname "wan0" masquerade`)
	case Symmetric:
		nat.WriteString(`oifname "wan0" masquerade fully-random`)
	}
	if a.translates() {
		fmt.Fprintf(&filter, `
			chain postrouting {
				type nat hook postrouting priority srcnat;
				%s
			}`, nat.String())
	}
	if a == FullCone {
		fmt.Fprintf(&filter, `
			chain prerouting {
				type nat hook prerouting priority dstnat;
				iifname "wan0" %s daddr %s meta l4proto { tcp, udp } th dport %d dnat to %s
			}`, family, outside, MappedPort, netip.AddrPortFrom(inside, Port))
	}
	return replaceTable(family, "access", filter.String())
}

// replaceTable returns nftables commands that replace a table's entire contents.
func replaceTable(family, name, body string) string {
	return fmt.Sprintf("table %[1]s %[2]s\ndelete table %[1]s %[2]s\ntable %[1]s %[2]s {%[3]s\n}\n", family, name, body)
}
