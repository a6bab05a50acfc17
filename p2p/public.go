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
	"github.com/libp2p/go-libp2p/core/transport"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/frostfed/frostfed/internal/base/repeat"
	"github.com/frostfed/frostfed/internal/base/xslices"
)

// NoDefaultSeeds is the name of an environment variable that, if non-empty, prevents any use of the IPFS bootstrap
// peers. Test harnesses set it for the daemons they start.
const NoDefaultSeeds = "FROSTFED_NO_DEFAULT_SEEDS"

// Errors returned by Host.AwaitDHT.
var (
	ErrNoDHT   = errors.New("could not join the DHT through any seed node")
	ErrNoRelay = errors.New("this node cannot be dialed and has no relay reservation")
)

// publicLookupFactor scales the lookup timeout for the public DHT, which has thousands of servers.
const publicLookupFactor = 3

// SeedsOf returns the seed nodes a host will use: the configured ones, or the IPFS bootstrap peers if publicNetwork is
// true and none are configured. In tests, it returns an error instead of the bootstrap peers so that they can't reach
// the real network by accident.
func SeedsOf(configured []string, publicNetwork bool) ([]string, error) {
	if !publicNetwork || len(configured) > 0 {
		return configured, nil
	}
	if testing.Testing() || os.Getenv(NoDefaultSeeds) != "" {
		return nil, fmt.Errorf("%w: the public network requires explicit seed nodes in tests or when %s is set",
			ErrAddress, NoDefaultSeeds)
	}
	return xslices.Map(dht.DefaultBootstrapPeers, ma.Multiaddr.String), nil
}

// AwaitDHT blocks until this host knows a DHT server and, if Config.Findable is set, has an address it can announce. It
// fails when ctx is done, or if every seed node responds but serves a different DHT. The error is either ErrNoRelay, or
// ErrNoDHT followed by a line explaining the failure at each seed address.
func (h *Host) AwaitDHT(ctx context.Context) error {
	for {
		seeds := h.Seeds()
		hasJoined := h.finder.Servers() > 0
		if hasJoined && (!h.findable || h.finder.CanAnnounce()) {
			return nil
		}

		mayWork := func(s SeedInfo) bool { return !s.Connected || s.LastError == "" }
		if hasJoined || slices.ContainsFunc(seeds, mayWork) {
			if repeat.Pause(ctx, h.timing.discovery.Searches) {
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

// describeSeed returns a seed node's address and last error. It omits the peer ID so that the IPFS bootstrap peers,
// which share a DNS name, produce identical lines that the caller can merge.
func describeSeed(s SeedInfo) string {
	address, _, _ := strings.Cut(s.Addrs[0], "/p2p/")
	return address + ": " + cmp.Or(s.LastError, "no response yet")
}

// canDial reports whether network has a transport for a. For a circuit, it checks the relay's address.
func canDial(network any, a ma.Multiaddr) bool {
	transports, ok := network.(interface {
		TransportForDialing(ma.Multiaddr) transport.Transport
	})
	a, _ = ma.SplitFunc(a, func(c ma.Component) bool { return c.Code() == ma.P_P2P })
	return !ok || transports.TransportForDialing(a) != nil
}
