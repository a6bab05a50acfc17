package node

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/protocols"
)

// Validate returns all values that are wrong whatever the state of the machine, joined by hint.Join. Each problem
// names its key and what would be right.
func (c Config) Validate() error {
	var problems []error
	add := func(err error) { problems = append(problems, err) }
	if err := membership.CheckName(c.Name); err != nil {
		add(fmt.Errorf("name: %.80q: %w", c.Name, err))
	}
	network, unknownNetwork := bitcoin.ParseNetwork(c.Network)
	if unknownNetwork != nil || !slices.Contains(membership.Networks, c.Network) {
		unknownNetwork = fmt.Errorf("network: %q is unknown", c.Network)
		add(hint.Add(unknownNetwork, "use one of %s", strings.Join(membership.Networks, ", ")))
	}
	add(c.checkMultiaddrs())
	switch p2p.Reachability(c.Reachability) {
	case p2p.ReachAuto, p2p.ReachPublic, p2p.ReachPrivate:
	default:
		add(hint.Add(fmt.Errorf("reachability: %q is unknown", c.Reachability), "use auto, public or private"))
	}
	add(checkAddress("metrics", c.Metrics, "9471"))
	add(c.API.check())
	add(checkAddress("pool.listen", c.Pool.Listen, "9480"))
	add(checkAddress("pool.public", c.Pool.Public, "9482"))
	add(c.checkPortClashes())
	_, err := logLevel(c.LogLevel)
	add(err)
	add(c.Chain.check(c.Network))
	add(c.Chain.checkLogin())
	for _, file := range [][2]string{
		{"chain.cookie_file", c.Chain.CookieFile}, {"chain.password_file", c.Chain.PasswordFile},
		{"chain.cert_file", c.Chain.CertFile}, {"api.cert_file", c.API.CertFile}, {"api.key_file", c.API.KeyFile},
		{"pool.command", c.Pool.Command}, {"pool.folder", c.Pool.Folder}, {"pool.address_file", c.Pool.AddressFile},
	} {
		if key, path := file[0], file[1]; strings.HasPrefix(path, "~") {
			add(hint.New(fmt.Sprintf("%s: only a shell knows what ~ is, in %q", key, path), "write the whole path"))
		}
	}
	if c.Keys.MinSpare < 0 || c.Keys.MinSpare > protocols.MaxMembers {
		add(fmt.Errorf("keys.min_spare: %d is not within 0 and %d", c.Keys.MinSpare, protocols.MaxMembers))
	}
	if c.Keys.SilenceMinutes < 1 || c.Keys.SilenceMinutes > 10_000 {
		add(fmt.Errorf("keys.silence_minutes: %d is not within 1 and 10000", c.Keys.SilenceMinutes))
	}
	if m := c.Pool.Multiplier; m != 0 && !(m >= 1 && m < 1<<63) { // also NaN; 0 is 1
		add(hint.New(fmt.Sprintf("pool.difficulty_multiplier: %v is not a number from 1 on", m),
			"copy it from the configuration of the pool node"))
	}
	if unknownNetwork == nil { // Bitcoin addresses can only be checked for a network
		add(c.Bond.check(network))
		add(c.Policy.Validate(network))
	}
	return hint.Join(problems...)
}

func (c Config) checkMultiaddrs() error {
	var problems []error
	if len(c.Listen) == 0 {
		problems = append(problems, errors.New("listen: at least one multiaddr is needed, e.g. /ip4/0.0.0.0/tcp/9470"))
	}
	for _, list := range []struct {
		key   string
		addrs []string
		check func(text string, quic bool) error
	}{
		{"listen", c.Listen, p2p.CheckListen},
		{"announce", c.Announce, p2p.CheckAnnounce},
		{"seeds", c.Seeds, p2p.CheckSeed},
	} {
		for _, text := range list.addrs {
			if err := list.check(text, c.QUIC); err != nil {
				problems = append(problems, fmt.Errorf("%s: %w", list.key, err))
			}
		}
	}
	return hint.Join(problems...)
}

// checkAddress refuses what is neither empty nor an IP address and port.
func checkAddress(key, address, port string) error {
	if _, err := netip.ParseAddrPort(address); address != "" && err != nil {
		return fmt.Errorf("%s: %q is not an IP address and port, e.g. 127.0.0.1:%s", key, address, port)
	}
	return nil
}

// endpoint is an address that the configuration asks to listen on.
type endpoint struct {
	key, text string // as in the configuration
	network   string // as for net.Listen: tcp4, tcp6, udp4, udp6, or tcp for both families
	addr      netip.AddrPort
}

// endpoints returns the addresses to listen on, without those that do not parse.
func (c Config) endpoints() (all []endpoint) {
	add := func(key, text, network, hostPort string) {
		if addr, err := netip.ParseAddrPort(hostPort); err == nil {
			all = append(all, endpoint{key, text, network, addr})
		}
	}
	for _, text := range c.Listen {
		if p2p.CheckListen(text, c.QUIC) == nil {
			network, hostPort, _ := manet.DialArgs(ma.StringCast(text)) // without a result add does nothing
			add("listen", text, network, hostPort)
		}
	}
	add("metrics", c.Metrics, "tcp", c.Metrics)
	add("api.listen", c.API.Listen, "tcp", c.API.Listen)
	add("api.page", c.API.Page, "tcp", c.API.Page)
	add("pool.listen", c.Pool.Listen, "tcp", c.Pool.Listen)
	add("pool.public", c.Pool.Public, "tcp", c.Pool.Public)
	return all
}

// covers reports whether a listener on e takes the address of other.
func (e endpoint) covers(other endpoint) bool {
	if e.addr.Port() == 0 || e.addr.Port() != other.addr.Port() || e.network[:3] != other.network[:3] {
		return false
	}
	sameFamily := e.network == "tcp" || e.addr.Addr().Is4() == other.addr.Addr().Is4()
	return e.addr == other.addr || e.addr.Addr().IsUnspecified() && sameFamily
}

// bind listens on e for a moment.
func (e endpoint) bind() error {
	if e.key == "listen" {
		return Bind(e.text)
	}
	l, err := net.Listen(e.network, e.text)
	if err != nil {
		return err
	}
	return l.Close()
}

func (c Config) checkPortClashes() error {
	var problems []error
	all := c.endpoints()
	for i, e := range all {
		if j := slices.IndexFunc(all[:i], func(o endpoint) bool { return e.covers(o) || o.covers(e) }); j >= 0 {
			err := fmt.Errorf("%s: %q uses the same port as %s %q", e.key, e.text, all[j].key, all[j].text)
			problems = append(problems, hint.Add(err, "give each listener a port of its own"))
		}
	}
	return hint.Join(problems...)
}
