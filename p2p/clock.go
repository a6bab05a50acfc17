package p2p

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/frostfed/frostfed/p2p/internal/peers"
	"github.com/frostfed/frostfed/protocols"
)

// The clock protocol checks that a member is alive and reads its clock. The requester opens a stream and writes
// nothing. The member responds with
//
//	Unix time in milliseconds (8 bytes, big-endian)
//
// and closes the stream. The result is only shown to operators; no protocol depends on it.
const (
	clockID   = Prefix + "clock/1"
	clockSize = 8
)

// ErrNotMember means that a peer is not a member.
var ErrNotMember = errors.New("not a member")

// Probe requests a member's current time. ahead is how far the member's clock is ahead of ours. The value is the
// member's own claim, and is accurate to half of the round-trip time rtt. Probe does not dial a member that is not
// connected.
//
// Concurrent calls for one member share a probe. With a probe for each call, callers could use up all streams to that
// member, which frames and heartbeats need too.
func (h *Host) Probe(ctx context.Context, id protocols.NodeID) (rtt, ahead time.Duration, err error) {
	l := h.link(peer.ID(id))
	if l == nil {
		return 0, 0, ErrNotMember
	}
	if !h.paths.Connected(l.id) {
		return 0, 0, errDown
	}
	select {
	case result := <-h.probes.DoChan(string(id), func() (any, error) {
		rtt, ahead, err := h.askClock(h.running, l)
		return [2]time.Duration{rtt, ahead}, err
	}):
		times := result.Val.([2]time.Duration)
		return times[0], times[1], result.Err
	case <-ctx.Done():
		return 0, 0, fmt.Errorf("ask for the clock: %w", ctx.Err())
	}
}

// askClock performs one exchange of the clock protocol.
func (h *Host) askClock(ctx context.Context, l *link) (rtt, ahead time.Duration, err error) {
	ctx = network.WithAllowLimitedConn(network.WithNoDial(ctx, "probe"), "frostfed")
	ctx, cancel := context.WithTimeout(ctx, h.timeout(l, h.timing.write))
	defer cancel()
	begin := h.clock()
	s, err := h.host.NewStream(ctx, l.id, clockID)
	if err != nil {
		return 0, 0, fmt.Errorf("ask for the clock: %w", errors.New(peers.Reason(err)))
	}
	defer s.Reset()
	end, _ := ctx.Deadline()
	if err := errors.Join(s.SetDeadline(end), s.CloseWrite()); err != nil {
		return 0, 0, fmt.Errorf("ask for the clock: %w", err)
	}
	var answer [clockSize]byte
	if _, err := io.ReadFull(s, answer[:]); err != nil {
		if refused(err) {
			return 0, 0, errRefused
		}
		return 0, 0, fmt.Errorf("ask for the clock: %w", err)
	}
	rtt = h.clock().Sub(begin)
	// No correct member sends a time above 2^52 ms. Such a time is capped to avoid an overflow.
	there := time.UnixMilli(int64(min(binary.BigEndian.Uint64(answer[:]), 1<<52)))
	return rtt, there.Sub(begin.Add(rtt / 2)), nil
}

var errDown = errors.New("not connected")

func encodeClock(now time.Time) []byte {
	return binary.BigEndian.AppendUint64(nil, uint64(now.UnixMilli()))
}

// answerClock serves one request of the clock protocol.
func (h *Host) answerClock(ctx context.Context, l *link, s network.Stream) {
	if l.inbound.WaitN(ctx, frameCost) != nil || s.SetDeadline(time.Now().Add(h.timeout(l, h.timing.write))) != nil {
		s.Reset()
		return
	}
	if _, err := s.Write(encodeClock(h.clock())); err != nil {
		s.Reset()
		return
	}
	s.Close()
}
