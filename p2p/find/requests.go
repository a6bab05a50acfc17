package find

import (
	"context"
	"encoding/binary"
	"errors"
	"time"

	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"
)

var errRequest = errors.New("the DHT request is too large")

// maxRequest is the largest DHT request that is accepted, in bytes. A request holds a key and at most the addresses of
// its sender, so it rarely exceeds 2 KiB.
const maxRequest = 16 << 10

// boundedHost is the host that is given to the DHT. It resets an inbound stream at the first message whose length
// prefix exceeds maxRequest. The DHT's own limit is 4 MiB, which it allocates on reading the prefix and which can
// decode to 200 MiB, so a few attackers could exhaust the machine's memory. boundedHost also shortens dials, because a
// malicious server can return many peers that never answer.
type boundedHost struct {
	host.Host
	limit time.Duration // time-out of one dial
}

func (b boundedHost) Connect(ctx context.Context, to peer.AddrInfo) error {
	ctx, cancel := context.WithTimeout(ctx, b.limit)
	defer cancel()
	return b.Host.Connect(ctx, to)
}

func (b boundedHost) SetStreamHandler(id protocol.ID, handle network.StreamHandler) {
	b.Host.SetStreamHandler(id, func(s network.Stream) { handle(&boundedStream{Stream: s}) })
}

// boundedStream passes varint-delimited messages through, and resets the stream if a message exceeds maxRequest.
type boundedStream struct {
	network.Stream
	prefix []byte // the bytes of the length prefix that have been read so far
	body   uint64 // bytes of the message that are still to come
}

// Read implements io.Reader. It fails before the caller has seen the whole of an excessive length prefix.
func (b *boundedStream) Read(p []byte) (int, error) {
	n, err := b.Stream.Read(p)
	for rest := p[:n]; len(rest) > 0; {
		if b.body > 0 {
			pass := min(b.body, uint64(len(rest)))
			b.body -= pass
			rest = rest[pass:]
			continue
		}
		b.prefix = append(b.prefix, rest[0])
		rest = rest[1:]
		length, size := binary.Uvarint(b.prefix)
		if size == 0 && len(b.prefix) < binary.MaxVarintLen16 {
			continue // the prefix is incomplete
		}
		if size <= 0 || length > maxRequest {
			b.ResetWithError(network.StreamProtocolViolation)
			return 0, errRequest
		}
		b.prefix, b.body = b.prefix[:0], length
	}
	return n, err
}
