package p2p

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	dht "github.com/libp2p/go-libp2p-kad-dht"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/transport"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/frostfed/frostfed/internal/base/repeat"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/p2p/internal/peers"
)

// NoDefaultSeeds is the name of an environment variable. If the variable is not empty, the bootstrap peers of IPFS are
// never used. Test harnesses set it for the daemons that they start.
const NoDefaultSeeds = "FROSTFED_NO_DEFAULT_SEEDS"

// Errors of Host.AwaitDHT.
var (
	ErrNoDHT   = errors.New("no seed node gives access to the DHT")
	ErrNoRelay = errors.New("this node cannot be dialed, and no relay has given it a reservation")
)

// publicLookupFactor is how many times longer a look-up may take in the public DHT, which has thousands of servers.
const publicLookupFactor = 3

// SeedsOf returns the seed nodes that a host uses. These are the configured nodes, or the bootstrap peers of IPFS if
// publicNetwork is true and configured is empty. In a test, SeedsOf returns an error in place of the bootstrap peers,
// so that no test can reach the real network by accident.
func SeedsOf(configured []string, publicNetwork bool) ([]string, error) {
	if !publicNetwork || len(configured) > 0 {
		return configured, nil
	}
	if testing.Testing() || os.Getenv(NoDefaultSeeds) != "" {
		return nil, fmt.Errorf("%w: the public network needs configured seed nodes in a test, or if %s is set",
			ErrAddress, NoDefaultSeeds)
	}
	return xslices.Map(dht.DefaultBootstrapPeers, ma.Multiaddr.String), nil
}

// AwaitDHT waits until this host knows a server of the DHT. A host with Config.Findable also waits for an address that
// it can announce. AwaitDHT fails when ctx ends, or if every seed node answers but serves another DHT. The error is
// ErrNoRelay, or ErrNoDHT with a line for the cause at each seed address.
func (h *Host) AwaitDHT(ctx context.Context) error {
	for {
		seeds := h.Seeds()
		hasJoined := h.finder.Servers() > 0
		if hasJoined && (!h.findable || h.finder.CanAnnounce()) {
			return nil
		}

		mayWork := func(s SeedInfo) bool { return !s.Connected || s.LastError == "" }
		if hasJoined || slices.ContainsFunc(seeds, mayWork) {
			running := repeat.Pause(ctx, h.timing.discovery.Searches)
			if running {
				continue
			}
		}

		if hasJoined {
			return ErrNoRelay
		}
		causes := slices.Compact(xslices.Map(seeds, describeSeed))
		return fmt.Errorf("%w:\n%s", ErrNoDHT, strings.Join(causes, "\n"))
	}
}

// describeSeed returns a seed node's address and its last error. It leaves out the peer ID, so that the bootstrap peers
// of IPFS, which share a DNS name, give equal lines that the caller can merge.
func describeSeed(s SeedInfo) string {
	address, _, _ := strings.Cut(s.Addrs[0], "/p2p/")
	return address + ": " + cmp.Or(s.LastError, "no answer yet")
}

// canDial reports whether a network has a transport for an address. For a circuit, that is the address of the relay.
func canDial(network any, a ma.Multiaddr) bool {
	transports, ok := network.(interface {
		TransportForDialing(ma.Multiaddr) transport.Transport
	})
	a, _ = ma.SplitFunc(a, func(c ma.Component) bool { return c.Code() == ma.P_P2P })
	return !ok || transports.TransportForDialing(a) != nil
}

// addrsPerRelay is how many of a public relay's addresses this node announces. An IPFS node has ten or more, so the
// first relay alone would fill an address record, and the member would depend on that relay.
const addrsPerRelay = 2

// trimCircuits keeps addrsPerRelay circuit addresses for each relay, and all other addresses. It prefers plain TCP,
// which all members can dial, and keeps at most one address of each IP version per relay.
func trimCircuits(addrs []ma.Multiaddr) []ma.Multiaddr {
	rank := func(a ma.Multiaddr) int {
		isPlainTCP := len(a) >= 3 && a[1].Code() == ma.P_TCP && a[2].Code() == ma.P_P2P
		if isPlainTCP {
			return 0
		}
		return 1
	}
	addrs = slices.Clone(addrs)
	slices.SortStableFunc(addrs, func(a, b ma.Multiaddr) int { return rank(a) - rank(b) })

	var kept []ma.Multiaddr
	families := make(map[peer.ID][]int) // by relay: the first protocol of each kept address, such as ip4
	for _, a := range addrs {
		if relay, isCircuit := peers.RelayOf(a); isCircuit {
			if len(families[relay]) == addrsPerRelay || slices.Contains(families[relay], a[0].Code()) {
				continue
			}
			families[relay] = append(families[relay], a[0].Code())
		}
		kept = append(kept, a)
	}
	return kept
}
