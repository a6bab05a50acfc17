package natlab

import (
	"bytes"
	"fmt"
	"net/netip"
	"os/exec"
	"strings"
)

// AllowOnly makes a site's router drop all outbound connections except TCP to the given ports.
func (l *Lab) AllowOnly(name string, ports ...uint16) error {
	var rules strings.Builder
	for _, port := range ports {
		fmt.Fprintf(&rules, "\ntcp dport %d accept", port)
	}
	return l.site(name).router.nft(replaceTable("inet", "strict", `
		chain forward {
			type filter hook forward priority filter - 1; policy drop;
			iifname "wan0" accept`+rules.String()+`
		}`))
}

// Watch makes a node count the TCP and UDP packets it sends, including to itself. TCP packets to the expected IPv4
// addresses aren't counted.
func (n *Node) Watch(expected ...netip.AddrPort) error {
	var rules strings.Builder
	for _, to := range expected {
		fmt.Fprintf(&rules, "\nip daddr %s tcp dport %d accept", to.Addr(), to.Port())
	}
	return n.nft(replaceTable("inet", "watch", `
		counter unexpected { }
		chain output {
			type filter hook output priority filter;`+rules.String()+`
			meta l4proto { tcp, udp } counter name unexpected
		}`))
}

// Unexpected returns the number of packets that the node has counted since Watch.
func (n *Node) Unexpected() (int, error) { return n.counter("watch", "unexpected") }

// counter returns the packet count of a named nftables counter.
func (n *Node) counter(table, name string) (packets int, err error) {
	cmd := exec.Command("nft", "list", "counter", "inet", table, name)
	var out bytes.Buffer
	cmd.Stdout = &out
	if err := n.Start(cmd); err != nil {
		return 0, err
	}
	if err := cmd.Wait(); err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(out.String(), "packets ")
	_, err = fmt.Sscan(rest, &packets)
	return packets, err
}
