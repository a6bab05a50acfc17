package demo

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"slices"
	"strings"

	"github.com/libp2p/go-libp2p/core/connmgr"
	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/internal/base/barehost"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/protocols"
)

const loopback = "/ip4/127.0.0.1/tcp/0"

// startSeed starts a node of the DHT that belongs to no federation, as 'frostfed relay' does.
func startSeed(ctx context.Context) (*p2p.Host, error) {
	identity, _, err := crypto.GenerateEd25519Key(rand.Reader)
	if err != nil {
		return nil, err
	}
	return p2p.New(ctx, p2p.Config{
		Identity: identity, Peering: p2p.Peering{Listen: []string{loopback}}, AllowLoopback: true, Seed: true,
	})
}

// A tap sees each frame that a member sends. It may change the frame in place, and returns false to drop the
// frame. The tap is called from many goroutines.
type tap func(to protocols.NodeID, p protocols.Protocol, frame []byte) bool

// hosts holds the libp2p hosts of the members that have a tap. Such a member runs the unchanged library on a host
// that the demo passes as [frostfed.Config.Host], so the library needs no hook for cheating or for eavesdropping.
type hosts struct {
	byName map[string]host.Host
	err    error // of making a host
}

// attach makes a member run on a host with a tap, and with gater unless that is nil. It does nothing until the member
// has been initialized.
func (h *hosts) attach(name string, cfg *frostfed.Config, t tap, gater connmgr.ConnectionGater) {
	if h.byName[name] == nil {
		identity, err := frostfed.Identity(*cfg)
		if errors.Is(err, frostfed.ErrNotInitialized) {
			return
		}
		var plain host.Host
		if err == nil {
			plain, err = barehost.New(barehost.Config{Identity: identity, Listen: true, Gater: gater})
		}
		if err != nil {
			h.err = errors.Join(h.err, err)
			return
		}
		if h.byName == nil {
			h.byName = make(map[string]host.Host)
		}
		h.byName[name] = tappedHost{plain, t}
	}
	cfg.Host, cfg.Listen = h.byName[name], nil
}

func (h *hosts) close() (err error) {
	for _, host := range h.byName {
		err = errors.Join(err, host.Close())
	}
	return err
}

type tappedHost struct {
	host.Host
	tap tap
}

// NewStream implements host.Host.
func (h tappedHost) NewStream(ctx context.Context, to peer.ID, ids ...protocol.ID) (network.Stream, error) {
	stream, err := h.Host.NewStream(ctx, to, ids...)
	if err != nil {
		return nil, err
	}
	p := protocols.Protocol(strings.TrimPrefix(string(stream.Protocol()), p2p.Prefix))
	if !slices.Contains(p2p.Channels(), p) {
		return stream, nil
	}
	return tappedStream{stream, func(frame []byte) bool { return h.tap(protocols.NodeID(to), p, frame) }}, nil
}

type tappedStream struct {
	network.Stream
	tap func(frame []byte) bool
}

// Write implements io.Writer. Package p2p writes whole frames, each behind its length in 4 bytes.
func (s tappedStream) Write(batch []byte) (int, error) {
	const header = 4
	var kept []byte
	for rest := slices.Clone(batch); len(rest) > 0; {
		end := header + int(binary.BigEndian.Uint32(rest))
		if s.tap(rest[header:end]) {
			kept = append(kept, rest[:end]...)
		}
		rest = rest[end:]
	}
	if _, err := s.Stream.Write(kept); err != nil {
		return 0, err
	}
	return len(batch), nil
}
