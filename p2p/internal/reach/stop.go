package reach

import (
	"context"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"
	basichost "github.com/libp2p/go-libp2p/p2p/host/basic"
)

// A stoppingHost resets the streams it opened when runCtx is done. libp2p's relay client and hole-punching service
// ignore their context once a stream is open, so an unresponsive peer could otherwise delay shutdown by a minute.
type stoppingHost struct {
	*basichost.BasicHost
	runCtx context.Context
}

// NewStream implements host.Host.
func (h stoppingHost) NewStream(ctx context.Context, to peer.ID, ids ...protocol.ID) (network.Stream, error) {
	s, err := h.BasicHost.NewStream(ctx, to, ids...)
	if err != nil {
		return nil, err
	}
	release := context.AfterFunc(h.runCtx, func() { s.Reset() })
	return stoppingStream{Stream: s, release: release}, nil
}

type stoppingStream struct {
	network.Stream
	release func() bool // cancels the reset scheduled by NewStream
}

// Close implements network.Stream. Every user eventually calls it, even after a reset.
func (s stoppingStream) Close() error {
	defer s.release()
	return s.Stream.Close()
}
