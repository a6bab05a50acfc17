package p2p

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"

	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/p2p/internal/discovery"
)

// ErrHost is returned if Config.Host can't be used. It's wrapped with the reason.
var ErrHost = errors.New("cannot run on the application's libp2p host")

// borrowedHost wraps the application's own libp2p host. Closing it only removes what this package added.
type borrowedHost struct {
	host.Host
	network *borrowedNetwork
}

// borrow wraps Config.Host, which must have passed [checkBorrowed]. It returns ErrHost if the host is already in use.
func borrow(cfg Config) (*borrowedHost, error) {
	if slices.Contains(cfg.Host.Mux().Protocols(), heartbeatID) {
		return nil, fmt.Errorf("%w: another member is already running on it", ErrHost)
	}
	return &borrowedHost{Host: cfg.Host, network: &borrowedNetwork{Network: cfg.Host.Network()}}, nil
}

// checkBorrowed returns ErrHost if the peer ID of Config.Host isn't self, or if cfg has settings that require control
// of the host.
func checkBorrowed(cfg Config, self peer.ID) error {
	if cfg.Host == nil {
		return nil
	}
	if cfg.Host.ID() != self {
		err := fmt.Errorf("%w: its peer ID is %s, but the member's is %s", ErrHost, cfg.Host.ID(), self)
		return hint.Add(err, "create the host with the member's identity key, or leave Host unset to run a second host")
	}

	hasAddresses := len(cfg.Listen)+len(cfg.Announce) > 0
	if hasAddresses || cfg.QUIC || cfg.PortMapping || cfg.Certificate != (Certificate{}) {
		err := fmt.Errorf("%w: addresses and transports must be configured on that host", ErrHost)
		return hint.Add(err, "leave Listen, QUIC, PortMapping and Certificate unset")
	}
	if cfg.Lobby || cfg.Seed || cfg.Neighbors != nil {
		return fmt.Errorf("%w: Lobby, Seed and Neighbors require control of its connections", ErrHost)
	}
	return nil
}

// Network implements host.Host.
func (b *borrowedHost) Network() network.Network { return b.network }

// Close implements host.Host.
func (b *borrowedHost) Close() error {
	for _, id := range b.Mux().Protocols() {
		if isOurs(id) {
			b.RemoveStreamHandler(id)
		}
	}
	b.network.stopNotifying()
	b.resetStreams(b.network.Conns())
	return nil
}

// resetStreams resets this package's streams on conns.
func (b *borrowedHost) resetStreams(conns []network.Conn) {
	for _, conn := range conns {
		for _, s := range conn.GetStreams() {
			if isOurs(s.Protocol()) {
				_ = s.ResetWithError(network.StreamGated) // only fails if the stream is already closed
			}
		}
	}
}

func isOurs(id protocol.ID) bool { return strings.HasPrefix(string(id), Prefix) }

// borrowedNetwork tracks our subscriptions to the application's network so that they can be canceled.
type borrowedNetwork struct {
	network.Network

	mu        sync.Mutex
	notifiees []network.Notifiee
}

// Notify implements network.Network.
func (n *borrowedNetwork) Notify(notifiee network.Notifiee) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.notifiees = append(n.notifiees, notifiee)
	n.Network.Notify(notifiee)
}

func (n *borrowedNetwork) stopNotifying() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, notifiee := range n.notifiees {
		n.StopNotify(notifiee)
	}
	n.notifiees = nil
}

// unprotect lets the connection manager close connections to members and seed nodes again.
func (h *Host) unprotect() {
	for _, id := range slices.Concat(h.host.Peerstore().Peers(), h.memberIDs()) {
		h.host.ConnManager().Unprotect(id, memberTag)
		h.host.ConnManager().Unprotect(id, discovery.SeedTag)
	}
}
