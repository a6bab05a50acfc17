package setup

import (
	"errors"
	"slices"

	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"

	"github.com/frostfed/frostfed/protocols/membership"
)

// ErrNoWay means that a founding code has no address, and that this member has no DHT in which to look for the meeting.
var ErrNoWay = errors.New(
	"the code has no address, and this member uses neither seed nodes nor the public network")

// AllBehindRouters reports whether the cards suggest that none of their owners can be dialed from the internet. A
// public IPv6 address does not count, because home routers block inbound connections to such an address.
func AllBehindRouters(cards ...*membership.Card) bool {
	return !slices.ContainsFunc(cards, func(card *membership.Card) bool {
		return slices.ContainsFunc(card.Addrs, func(text string) bool {
			a, err := ma.NewMultiaddr(text)
			return err == nil && (manet.IsIPLoopback(a) || manet.IsPublicAddr(a) && a[0].Code() != ma.P_IP6)
		})
	})
}

// CodeNeedsDHT reports whether a founding code is well formed and has no address.
func CodeNeedsDHT(text string) bool {
	code, err := parseMeetingCode(text)
	return err == nil && code.address == ""
}
