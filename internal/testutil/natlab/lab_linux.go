package natlab

import (
	"errors"
	"fmt"
	"net/netip"
	"os/exec"
	"slices"
	"strings"
	"time"
)

// Site is a place with one host behind one router.
type Site struct {
	Name   string
	V4, V6 Access
}

// Lab is a backbone and its sites.
type Lab struct {
	// Backbone is the router between the sites. All sites can reach a server on it, even during a partition.
	Backbone *Node

	sites []*site
	delay *delay
	cuts  []cut
}

// site is a Site that has been built.
type site struct {
	Site
	index        int
	router, host *Node
	network      int // network number of the backbone link; see uplink
}

// maxSites is the number of sites that fit in the address plan.
const maxSites = 200

// New builds a lab in the sandbox. name has at most 8 letters, and keeps its namespaces apart from those of other labs.
// Every packet between two sites is delayed by oneWay.
func New(name string, oneWay time.Duration, sites ...Site) (*Lab, error) {
	if len(sites) > maxSites {
		return nil, fmt.Errorf("%d sites; at most %d have addresses", len(sites), maxSites)
	}
	l := &Lab{}
	if err := l.build(name, oneWay, sites); err != nil {
		return nil, errors.Join(fmt.Errorf("build laboratory: %w", err), l.Close())
	}
	return l, nil
}

func (l *Lab) build(name string, oneWay time.Duration, sites []Site) (err error) {
	backbone, err := newNode(name, "backbone", true)
	if err != nil {
		return err
	}
	l.Backbone = backbone
	backbone.V4, backbone.V6 = netip.MustParseAddr("51.0.0.1"), netip.MustParseAddr("2600:51::1")
	if err := backbone.ip("-force", "addr add 51.0.0.1/32 dev lo", "addr add 2600:51::1/128 dev lo"); err != nil {
		return err
	}
	for i, s := range sites {
		if err := l.add(name, i+1, s); err != nil {
			return fmt.Errorf("site %s: %w", s.Name, err)
		}
	}
	l.delay, err = newDelay(backbone, oneWay, len(sites))
	return err
}

func newNode(lab, name string, forwards bool) (*Node, error) {
	n := &Node{Name: name, netns: lab + "-" + name}
	if out, err := exec.Command("ip", "netns", "add", n.netns).CombinedOutput(); err != nil {
		return nil, fmt.Errorf("ip netns add: %w: %s", err, firstLine(out))
	}
	values := map[string]string{
		// Addresses cannot collide here and must be usable immediately, so duplicate address detection is off.
		"ipv6/conf/all/accept_dad": "0", "ipv6/conf/default/accept_dad": "0",
		"ipv4/conf/all/rp_filter": "0", "ipv4/conf/default/rp_filter": "0",
	}
	if !forwards {
		// Hosts probe the path MTU, as docs/operations/network.md advises. Without probing, Linux keeps resending
		// packets that are too large if no ICMP error arrives.
		values["ipv4/tcp_mtu_probing"] = "1"
	}
	if forwards {
		values["ipv4/ip_forward"], values["ipv6/conf/all/forwarding"] = "1", "1"
	}
	if err := n.sysctls(values); err != nil {
		return nil, err
	}
	return n, n.ip("-force", "link set lo up")
}

// Addresses of site i.
func uplink(i, network int, v6 bool) (backbone, router netip.Prefix) {
	if v6 {
		return netip.MustParsePrefix(fmt.Sprintf("2600:51:%x:%x::1/64", i, network)),
			netip.MustParsePrefix(fmt.Sprintf("2600:51:%x:%x::2/64", i, network))
	}
	return netip.MustParsePrefix(fmt.Sprintf("51.%d.%d.1/24", i, network)),
		netip.MustParsePrefix(fmt.Sprintf("51.%d.%d.2/24", i, network))
}

func inside(i int, a Access, v6 bool) (router, host netip.Prefix) {
	format := map[[2]bool]string{
		{false, false}: "51.%d.255.%d/24", {false, true}: "10.%d.0.%d/24",
		{true, false}: "2600:51:%x:ff::%d/64", {true, true}: "fd00:51:%x::%d/64",
	}[[2]bool{v6, a.translates()}]
	return netip.MustParsePrefix(fmt.Sprintf(format, i, 1)), netip.MustParsePrefix(fmt.Sprintf(format, i, 2))
}

// whole covers all global addresses that a site may have.
func (s *site) whole(v6 bool) netip.Prefix {
	if v6 {
		return netip.MustParsePrefix(fmt.Sprintf("2600:51:%x::/48", s.index))
	}
	return netip.MustParsePrefix(fmt.Sprintf("51.%d.0.0/16", s.index))
}

func (l *Lab) add(lab string, index int, config Site) error {
	s := &site{Site: config, index: index}
	l.sites = append(l.sites, s)
	var err error
	if s.router, err = newNode(lab, s.Name+"-router", true); err != nil {
		return err
	}
	if s.host, err = newNode(lab, s.Name, false); err != nil {
		return err
	}
	if err := l.Backbone.ip("-force",
		fmt.Sprintf("link add w%d type veth peer name wan0 netns %s", index, s.router.netns),
		fmt.Sprintf("link set w%d up", index)); err != nil {
		return err
	}
	if err := s.router.ip("-force", "link set wan0 up",
		"link add lan0 type veth peer name eth0 netns "+s.host.netns, "link set lan0 up"); err != nil {
		return err
	}
	if err := s.host.ip("-force", "link set eth0 up"); err != nil {
		return err
	}
	for _, v6 := range []bool{false, true} {
		if s.access(v6) == None {
			continue
		}
		router, host := inside(index, s.access(v6), v6)
		if err := s.router.ip("-force", fmt.Sprintf("addr add %s dev lan0", router)); err != nil {
			return err
		}
		if err := s.host.ip(dash(v6), fmt.Sprintf("addr add %s dev eth0", host),
			fmt.Sprintf("route add default via %s", router.Addr())); err != nil {
			return err
		}
		if v6 {
			s.host.V6 = host.Addr()
		} else {
			s.host.V4 = host.Addr()
		}
		if err := l.connect(s, v6); err != nil {
			return err
		}
	}
	return nil
}

func (s *site) access(v6 bool) Access {
	if v6 {
		return s.V6
	}
	return s.V4
}

// connect assigns addresses to the site's backbone link and installs the router's rules.
func (l *Lab) connect(s *site, v6 bool) error {
	backbone, router := uplink(s.index, s.network, v6)
	_, host := inside(s.index, s.access(v6), v6)
	lines := []string{fmt.Sprintf("addr add %s dev w%d", backbone, s.index)}
	if !s.access(v6).translates() {
		lines = append(lines, fmt.Sprintf("route replace %s via %s", host.Masked(), router.Addr()))
	}
	if err := l.Backbone.ip(dash(v6), lines...); err != nil {
		return err
	}
	address := fmt.Sprintf("addr add %s dev wan0", router)
	route := fmt.Sprintf("route replace default via %s", backbone.Addr())
	if err := s.router.ip(dash(v6), address, route); err != nil {
		return err
	}
	return s.router.nft(ruleset(s.access(v6), router.Addr(), host.Addr()))
}

// Renumber gives a site new public addresses, as an ISP might. Connections from the old address break without the other
// end being notified.
func (l *Lab) Renumber(name string) error {
	s := l.site(name)
	old := s.network
	s.network++
	for _, v6 := range []bool{false, true} {
		if s.access(v6) == None {
			continue
		}
		backbone, router := uplink(s.index, old, v6)
		if err := l.Backbone.ip(dash(v6), fmt.Sprintf("addr del %s dev w%d", backbone, s.index)); err != nil {
			return err
		}
		if err := s.router.ip(dash(v6), fmt.Sprintf("addr del %s dev wan0", router)); err != nil {
			return err
		}
		if err := l.connect(s, v6); err != nil {
			return err
		}
	}
	return nil
}

// BlockUDP makes a site's router drop all UDP.
func (l *Lab) BlockUDP(name string) error {
	return l.site(name).router.nft(replaceTable("inet", "block", `
		chain forward {
			type filter hook forward priority filter - 1;
			meta l4proto udp drop
		}`))
}

// Narrow sets the MTU of a site's backbone link to 1280 bytes and suppresses ICMP errors, so that larger packets are
// dropped silently.
func (l *Lab) Narrow(name string) error {
	s := l.site(name)
	for _, n := range []*Node{l.Backbone, s.router} {
		if err := n.nft(replaceTable("inet", "quiet", `
			chain output {
				type filter hook output priority filter;
				icmp type destination-unreachable drop
				icmpv6 type packet-too-big drop
			}`)); err != nil {
			return err
		}
	}
	return errors.Join(
		l.Backbone.ip("-force", fmt.Sprintf("link set w%d mtu 1280", s.index)),
		s.router.ip("-force", "link set wan0 mtu 1280"),
	)
}

// Lossy makes the backbone drop a random fraction of the packets from and to a site.
func (l *Lab) Lossy(name string, oneIn int) error {
	s := l.site(name)
	var rules strings.Builder
	for _, side := range []string{"saddr", "daddr"} { // each packet crosses the chain twice: once into the delay
		fmt.Fprintf(&rules, "\niifname tun0 ip %[1]s %[2]s numgen random mod %[4]d == 0 counter name lost drop"+
			"\niifname tun0 ip6 %[1]s %[3]s numgen random mod %[4]d == 0 counter name lost drop",
			side, s.whole(false), s.whole(true), oneIn)
	}
	return l.Backbone.nft(replaceTable("inet", "loss", `
		counter lost { }
		chain forward {
			type filter hook forward priority filter;`+rules.String()+`
		}`))
}

// Lost returns the number of packets dropped since Lossy was called.
func (l *Lab) Lost() (int, error) { return l.Backbone.counter("loss", "lost") }

// cut is a direction in which packets are dropped.
type cut struct {
	from, to *site
	what     string // an nftables match; empty matches all packets
}

// Cut makes the backbone drop every packet from one site to another until Heal is called. It doesn't send an RST or
// ICMP error.
func (l *Lab) Cut(from, to string) error {
	l.cuts = append(l.cuts, cut{from: l.site(from), to: l.site(to)})
	return l.lose()
}

// CutTCP is like Cut, but only for TCP.
func (l *Lab) CutTCP(from, to string) error {
	l.cuts = append(l.cuts, cut{l.site(from), l.site(to), "meta l4proto tcp"})
	return l.lose()
}

// Isolate cuts a site off from all others, in both directions.
func (l *Lab) Isolate(name string) error {
	s := l.site(name)
	for _, other := range l.sites {
		if other != s {
			l.cuts = append(l.cuts, cut{from: s, to: other}, cut{from: other, to: s})
		}
	}
	return l.lose()
}

// Heal removes all cuts.
func (l *Lab) Heal() error {
	l.cuts = nil
	return l.lose()
}

func (l *Lab) lose() error {
	var rules strings.Builder
	for _, c := range l.cuts {
		fmt.Fprintf(&rules, "\nip saddr %s ip daddr %s %s drop\nip6 saddr %s ip6 daddr %s %s drop",
			c.from.whole(false), c.to.whole(false), c.what, c.from.whole(true), c.to.whole(true), c.what)
	}
	return l.Backbone.nft(replaceTable("inet", "cuts", `
		chain forward {
			type filter hook forward priority filter;`+rules.String()+`
		}`))
}

// Host is the machine at a site.
func (l *Lab) Host(site string) *Node { return l.site(site).host }

// Router is the machine between a site's host and the backbone.
func (l *Lab) Router(site string) *Node { return l.site(site).router }

// Access returns how a site reaches the backbone over IPv4 or IPv6.
func (l *Lab) Access(site string, v6 bool) Access { return l.site(site).access(v6) }

// Outside returns the public address of a site's host.
func (l *Lab) Outside(name string, v6 bool) netip.Addr {
	s := l.site(name)
	if s.access(v6).translates() {
		_, router := uplink(s.index, s.network, v6)
		return router.Addr()
	}
	_, host := inside(s.index, s.access(v6), v6)
	return host.Addr()
}

func (l *Lab) site(name string) *site {
	i := slices.IndexFunc(l.sites, func(s *site) bool { return s.Name == name })
	if i < 0 {
		panic("natlab: no site " + name) // a mistake in a test
	}
	return l.sites[i]
}

// Close tears down the lab. Processes that are still running in it keep its namespaces alive until they exit.
func (l *Lab) Close() error {
	var errs []error
	if l.delay != nil {
		errs = append(errs, l.delay.Close())
	}
	nodes := []*Node{l.Backbone}
	for _, s := range l.sites {
		nodes = append(nodes, s.host, s.router)
	}
	for _, n := range nodes {
		if n != nil {
			errs = append(errs, exec.Command("ip", "netns", "del", n.netns).Run())
		}
	}
	return errors.Join(errs...)
}

func dash(v6 bool) string {
	if v6 {
		return "-6"
	}
	return "-4"
}
