package setup

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"unicode"

	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"

	"github.com/frostfed/frostfed/internal/member/peering"
	"github.com/frostfed/frostfed/internal/protocols/setupcode"
	"github.com/frostfed/frostfed/p2p"
)

// A setupCode is a setup code plus the address of its setup session.
type setupCode struct {
	setupcode.Code
	address string // session's host and port; empty if it's discovered through seed nodes
	scheme  string // "ws://" or "wss://" for WebSocket; empty for TCP
}

// String returns CODE, CODE@HOST, or CODE@HOST:PORT if the port is not the default. A WebSocket address is
// written as CODE@wss://HOST:PORT.
func (c setupCode) String() string {
	host, port, err := net.SplitHostPort(c.address)
	switch {
	case err != nil:
		return c.Code.String()
	case c.scheme != "":
		return c.Code.String() + "@" + c.scheme + c.address
	case port == strconv.Itoa(peering.DefaultPort):
		return c.Code.String() + "@" + host
	}
	return c.Code.String() + "@" + c.address
}

// parseSetupCode parses the format returned by String, as typed by a user. Errors wrap setupcode.ErrCode.
func parseSetupCode(text string) (setupCode, error) {
	before, address, hasAddress := strings.Cut(text, "@")
	code, err := setupcode.ParseCode(strings.TrimSpace(before))
	if err != nil || !hasAddress {
		return setupCode{Code: code}, err
	}

	address = strings.TrimSpace(address)
	c := setupCode{Code: code}
	port := strconv.Itoa(peering.DefaultPort)
	if rest, ok := strings.CutPrefix(address, "wss://"); ok {
		c.scheme = "wss://"
		address = rest
		port = "443"
	} else if rest, ok := strings.CutPrefix(address, "ws://"); ok {
		c.scheme = "ws://"
		address = rest
		port = "80"
	}
	if _, _, err := net.SplitHostPort(address); err != nil {
		address = net.JoinHostPort(strings.Trim(address, "[]"), port)
	}

	c.address = address
	if _, err := c.multiaddr(); err != nil {
		return setupCode{}, fmt.Errorf("%w: expected a host or host:port after the @", setupcode.ErrCode)
	}
	return c, nil
}

func (c setupCode) multiaddr() (ma.Multiaddr, error) {
	host, port, err := net.SplitHostPort(c.address)
	if err != nil {
		return nil, err
	}
	if strings.ContainsAny(c.address, "/@") || strings.ContainsFunc(c.address, unicode.IsSpace) {
		return nil, errors.New("not a host name")
	}

	protocol := "dns"
	if ip, err := netip.ParseAddr(host); err == nil && ip.Is4() {
		protocol = "ip4"
	} else if strings.Contains(host, ":") {
		protocol = "ip6"
	}
	return ma.NewMultiaddr("/" + protocol + "/" + host + "/tcp/" + port + schemeSuffixes[c.scheme])
}

// schemeSuffixes maps each scheme to the part of its multiaddr that follows the port.
var schemeSuffixes = map[string]string{"ws://": "/ws", "wss://": "/tls/ws"}

// sessionAddress picks the scheme and host:port to put in a setup code, given the session's addresses in order of
// preference. The address is empty if founders are more likely to reach the session through seed nodes.
func sessionAddress(addrs []ma.Multiaddr, hasSeeds bool) (scheme, address string) {
	for _, a := range addrs {
		network, address, err := manet.DialArgs(a)
		if err != nil || !strings.HasPrefix(network, "tcp") || (hasSeeds && !manet.IsPublicAddr(a)) {
			continue
		}
		if _, err := a.ValueForProtocol(ma.P_CIRCUIT); err == nil {
			continue // The host and port belong to a relay.
		}

		switch {
		case p2p.NeedsCertificate(a.String()):
			return "wss://", address
		case p2p.IsWebSocket(a):
			return "ws://", address
		default:
			return "", address
		}
	}
	return "", ""
}
