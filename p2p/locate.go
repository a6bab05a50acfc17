package p2p

import (
	"context"
	"errors"
	"fmt"

	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/frostfed/frostfed/p2p/internal/peers"
	"github.com/frostfed/frostfed/protocols"
)

// Errors of Host.Locate and Host.LocateAt.
var (
	ErrNotAnnounced = errors.New("neither a seed node nor the DHT knows the peer")
	ErrFingerprint  = errors.New("another peer answers at this address")
)

// Locate searches the DHT once for the peer that has a fingerprint and Config.Findable, admits it (see Admit), and
// connects to it. It returns the peer and the addresses that led to it. A DHT record that names a peer with another
// fingerprint is ignored. The error is ErrNotAnnounced, or that of the first dial.
func (h *Host) Locate(ctx context.Context, fp protocols.Fingerprint) (protocols.NodeID, []ma.Multiaddr, error) {
	var firstErr error
	for hint := range h.finder.Locate(ctx, fp) {
		addrs, err := peers.Parse("record", hint.Addrs)
		if err == nil {
			err = h.connectAdmitted(ctx, hint.ID, addrs)
		}
		if err == nil {
			return hint.ID, addrs, nil
		}
		if hint.Servers > 1 { // one server's false addresses may have crowded out the true address
			if apartErr := h.paths.DialApart(ctx, peer.ID(hint.ID), addrs); apartErr == nil {
				return hint.ID, addrs, nil
			}
		}
		if firstErr == nil {
			firstErr = err
		}
	}

	if firstErr == nil {
		firstErr = ErrNotAnnounced
	}
	return "", nil, firstErr
}

// LocateAt is Locate for a peer whose address is known. The error is ErrFingerprint, or that of a dial.
func (h *Host) LocateAt(ctx context.Context, fp protocols.Fingerprint, addr ma.Multiaddr) (protocols.NodeID, error) {
	// libp2p can only dial a known peer ID. If a different peer answers, however, the error contains that peer's ID.
	// So the prober deliberately asks for the wrong peer, this node, to learn who is at addr.
	prober, err := newProber(h.probeConfig)
	if err != nil {
		return "", err
	}
	defer func() { _ = prober.Close() }() // it holds no connection

	_, err = prober.Dial(ctx, h.ID(), []string{addr.String()})
	if err == nil { // addr leads to this node itself
		return "", fmt.Errorf("%w: %s", ErrFingerprint, addr)
	}
	var other *WrongPeerError
	if !errors.As(err, &other) {
		return "", err
	}
	if other.Got.Fingerprint() != fp {
		return "", fmt.Errorf("%w: %s", ErrFingerprint, addr)
	}
	return other.Got, h.connectAdmitted(ctx, other.Got, []ma.Multiaddr{addr})
}

// connectAdmitted admits a peer and dials it at addrs only.
func (h *Host) connectAdmitted(ctx context.Context, id protocols.NodeID, addrs []ma.Multiaddr) error {
	h.Admit(id)
	h.host.Peerstore().ClearAddrs(peer.ID(id)) // otherwise libp2p also waits for false addresses from the DHT
	return h.paths.Dial(ctx, peer.AddrInfo{ID: peer.ID(id), Addrs: addrs})
}
