package setup

import (
	"errors"
	"fmt"
	"slices"

	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"

	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/protocols/membership"
)

// ErrNoAddressOrDHT means that a setup code doesn't include an address and this member has no DHT in which to look up
// the session.
var ErrNoAddressOrDHT = errors.New(
	"the code has no address, and this node is not using seed nodes or the public network")

// AllBehindRouters reports whether the cards suggest that none of their owners can be dialed from the internet. Public
// IPv6 addresses don't count, because home routers block inbound connections to them.
func AllBehindRouters(cards ...*membership.Card) bool {
	isDialable := func(text string) bool {
		a, err := ma.NewMultiaddr(text)
		if err != nil {
			return false
		}
		return manet.IsIPLoopback(a) || (manet.IsPublicAddr(a) && a[0].Code() != ma.P_IP6)
	}

	for _, card := range cards {
		if slices.ContainsFunc(card.Addrs, isDialable) {
			return false
		}
	}
	return true
}

// checkAddresses rejects two cards with identical addresses, since only one of their owners can be dialed there.
// Duplicate private addresses may be behind different routers, so they're allowed if the founders can find each other
// through a DHT or a publicly reachable founder.
func checkAddresses(c member.Config, cards []*membership.Card) error {
	canMeet := len(c.Network.Seeds) > 0 || c.Network.PublicNetwork || !AllBehindRouters(cards...)
	for i, card := range cards {
		if len(card.Addrs) == 0 || (canMeet && AllBehindRouters(card)) {
			continue
		}
		for _, other := range cards[:i] {
			if slices.Equal(card.Addrs, other.Addrs) {
				err := fmt.Errorf("%s and %s have the same address %s", other.Name, card.Name, card.Addrs[0])
				return hint.Add(err, "give each member its own listen or announce address and exchange new cards; "+
					"members behind different routers need seed nodes or the public network")
			}
		}
	}
	return nil
}

// CodeNeedsDHT reports whether a setup code is well formed and doesn't include an address.
func CodeNeedsDHT(text string) bool {
	code, err := parseSetupCode(text)
	return err == nil && code.address == ""
}
