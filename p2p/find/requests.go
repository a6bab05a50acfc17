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

var errRequest = errors.New("request to the DHT is out of bounds")

// maxRequest is the largest request to our DHT, in bytes. A request names a key and
// at most the addresses of its sender: 2 KiB are many.
const maxRequest = 16 << 10

// boundedHost is a host as the DHT gets it: streams that others open end at the
// first message that announces more than maxRequest. The DHT's own bound is 4 MiB,
// which it allocates at the announcement and which, once decoded, are 200: a few
// strangers would be enough to fill the memory of a machine. And it gives up early on
// those who do not answer, since liars can name many of them.
type boundedHost struct {
	host.Host
	limit time.Duration // of one dial
}

func (b boundedHost) Connect(ctx context.Context, to peer.AddrInfo) error {
	ctx, cancel := context.WithTimeout(ctx, b.limit)
	defer cancel()
	return b.Host.Connect(ctx, to)
}

func (b boundedHost) SetStreamHandler(id protocol.ID, handle network.StreamHandler) {
	b.Host.SetStreamHandler(id, func(s network.Stream) { handle(&boundedStream{Stream: s}) })
}

// boundedStream lets messages of a protocol of libp2p pass, each a varint of its
// length and that many bytes, as long as they are small.
type boundedStream struct {
	network.Stream
	prefix []byte // of the length that is being read
	body   uint64 // bytes of the message that are still to come
}

// Read implements io.Reader. No byte of a length out of bounds is handed on.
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
			continue // more to come
		}
		if size <= 0 || length > maxRequest {
			b.ResetWithError(network.StreamProtocolViolation)
			return 0, errRequest
		}
		b.prefix, b.body = b.prefix[:0], length
	}
	return n, err
}
