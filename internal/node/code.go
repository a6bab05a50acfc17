package node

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

	"github.com/frostfed/frostfed/protocols/membership/founding"
)

// A meetingCode is a founding code together with the place of its meeting.
type meetingCode struct {
	founding.Code
	address string // host and port of the meeting; empty if it is found through seeds
}

// String returns CODE, CODE@HOST, or CODE@HOST:PORT if the port is not the default.
func (c meetingCode) String() string {
	host, port, err := net.SplitHostPort(c.address)
	switch {
	case err != nil:
		return c.Code.String()
	case port == strconv.Itoa(DefaultPort):
		return c.Code.String() + "@" + host
	}
	return c.Code.String() + "@" + c.address
}

// parseMeetingCode reads what String returns, as people type it. An error wraps founding.ErrCode.
func parseMeetingCode(text string) (meetingCode, error) {
	before, address, hasAddress := strings.Cut(text, "@")
	code, err := founding.ParseCode(strings.TrimSpace(before))
	if err != nil || !hasAddress {
		return meetingCode{Code: code}, err
	}
	address = strings.TrimSpace(address)
	if _, _, err := net.SplitHostPort(address); err != nil {
		address = net.JoinHostPort(strings.Trim(address, "[]"), strconv.Itoa(DefaultPort))
	}
	c := meetingCode{Code: code, address: address}
	if _, err := c.multiaddr(); err != nil {
		return meetingCode{}, fmt.Errorf("%w: a host, or a host and a port, must follow the @", founding.ErrCode)
	}
	return c, nil
}

func (c meetingCode) multiaddr() (ma.Multiaddr, error) {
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
	return ma.NewMultiaddr("/" + protocol + "/" + host + "/tcp/" + port)
}

// meetingAddress returns the host and port to put into a code, given the addresses of the meeting in order of
// preference. It returns "" if seeds are more likely to lead there.
func meetingAddress(addrs []ma.Multiaddr, hasSeeds bool) string {
	for _, a := range addrs {
		network, address, err := manet.DialArgs(a)
		if err == nil && strings.HasPrefix(network, "tcp") && (manet.IsPublicAddr(a) || !hasSeeds) {
			return address
		}
	}
	return ""
}
