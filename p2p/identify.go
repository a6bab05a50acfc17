package p2p

import (
	"context"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/p2p/protocol/identify"

	"github.com/frostfed/frostfed/internal/base/repeat"
)

// identifyPatience is how long a connection may stay unidentified. By then, libp2p has given up.
const identifyPatience = 2 * identify.DefaultTimeout

// retryIdentify closes connections to members, seed nodes and relays on which identify has failed, so that they're
// dialed again. libp2p only tries once per connection, and without an answer we never learn that the peer offers
// relaying or the DHT. Each retry doubles the wait, so that a link that's too slow for identify remains usable.
func (h *Host) retryIdentify(ctx context.Context) {
	retries := make(map[peer.ID]int)
	for repeat.Pause(ctx, identifyPatience) {
		for _, c := range h.host.Network().Conns() {
			id := c.RemotePeer()
			supported, err := h.host.Peerstore().SupportsProtocols(id, identify.ID)
			isOverdue := time.Since(c.Stat().Opened) > identifyPatience<<retries[id]
			switch {
			case err == nil && len(supported) > 0:
				delete(retries, id)
			case isOverdue && h.host.ConnManager().IsProtected(id, ""):
				retries[id]++
				c.Close()
			}
		}
	}
}
