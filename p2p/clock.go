package p2p

import (
	"context"
	"encoding/binary"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
)

// The clock protocol lets a member read another member's clock. The requester opens a stream and writes nothing. The
// member responds with
//
//	Unix time in milliseconds (8 bytes, big-endian)
//
// and closes the stream. A host answers such requests, but never sends them.
const clockID = Prefix + "clock/1"

func encodeClock(now time.Time) []byte {
	return binary.BigEndian.AppendUint64(nil, uint64(now.UnixMilli()))
}

// answerClock serves one request of the clock protocol.
func (h *Host) answerClock(ctx context.Context, l *link, s network.Stream) {
	if l.inbound.WaitN(ctx, frameCost) != nil || s.SetDeadline(time.Now().Add(h.timeout(l, h.timing.write))) != nil {
		s.Reset()
		return
	}
	if _, err := s.Write(encodeClock(time.Now())); err != nil {
		s.Reset()
		return
	}
	s.Close()
}
