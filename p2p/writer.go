package p2p

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"
	"github.com/multiformats/go-multistream"

	"github.com/frostfed/frostfed/p2p/internal/peers"
	"github.com/frostfed/frostfed/p2p/internal/reach"
	"github.com/frostfed/frostfed/protocols"
)

// errRefused means that a peer does not have this node on its member list.
var errRefused = errors.New("the peer does not list us as a member")

// Send queues body for a member without blocking. The body must be 1 to MaxFrame bytes long, and must not be modified
// afterward. Send drops the frame and returns false if the member or protocol is unknown, the size is out of range, the
// member isn't up, its queue is full, or the host is closing. Returning true doesn't guarantee delivery.
//
// Frames on [protocols.Overlay] are scheduled round-robin by source, and a full queue drops earlier frames instead of
// the new one. In that case, Send returns false even though this frame was queued.
func (h *Host) Send(to protocols.NodeID, p protocols.Protocol, body []byte) bool {
	l := h.link(peer.ID(to))
	if reason, drop := h.shouldDrop(l, p, body); drop {
		h.metrics.dropped(reason, 1)
		return false
	}

	dropped, needsWriter := l.queues[p].push(h.now(), body)
	if needsWriter {
		go h.write(l, p)
	}
	h.metrics.dropped(dropFull, dropped)
	return dropped == 0
}

// shouldDrop reports whether a frame has to be dropped instead of queued on l, which may be nil. The reason is a metric
// label.
func (h *Host) shouldDrop(l *link, p protocols.Protocol, body []byte) (reason string, drop bool) {
	switch {
	case l == nil || l.queues[p] == nil:
		return dropUnknown, true
	case len(body) == 0 || len(body) > MaxFrame:
		return dropSize, true
	case h.closing.Load():
		return dropClosing, true
	case !l.isUp():
		return dropDown, true
	}
	return "", false
}

// buffers is shared by all writers. With 128 members, an 80 KiB buffer per member and protocol would cost about 60 MiB.
var buffers = sync.Pool{New: func() any { return new([]byte) }}

// write drains a member's queue for protocol p. The stream stays open for the next writer until the member disconnects
// or the host closes.
func (h *Host) write(l *link, p protocols.Protocol) {
	if !h.trackGoroutine() { // This also waits until SetMembers has set l.ctx.
		return
	}
	defer h.wg.Done()

	q := l.queues[p]
	if q.out.link == nil {
		q.out = h.newOutbound(l, wireID(p))
	}

	for l.ctx.Err() == nil {
		frames, dropped := q.take(h.now())
		h.metrics.dropped(dropFull, dropped)
		if len(frames) == 0 {
			return
		}
		if p == protocols.Overlay {
			h.forward(l.ctx, l, frames)
		} else {
			h.writeBatch(l.ctx, l, p, frames)
		}
	}
	q.out.reset()
}

// writeBatch coalesces frames into a single write and returns the number of bytes written.
func (h *Host) writeBatch(ctx context.Context, l *link, p protocols.Protocol, frames [][]byte) int {
	batch := buffers.Get().(*[]byte)
	defer buffers.Put(batch)
	*batch = (*batch)[:0]
	for _, body := range frames {
		*batch = appendFrame(*batch, body)
	}

	h.written.Add(int64(len(*batch))) // before the write, which fills the buffers even while it blocks
	if err := l.queues[p].out.send(ctx, *batch); err != nil {
		h.metrics.dropped(dropStream, len(frames))
		if ctx.Err() == nil && h.paths.Connected(l.id) {
			l.noteError(err)
		}
		return 0
	}
	h.metrics.sent(p, len(frames), len(*batch)-len(frames)*headerSize)
	l.setBusy()
	return len(*batch)
}

func appendFrame(b, body []byte) []byte {
	return append(binary.BigEndian.AppendUint32(b, uint32(len(body))), body...)
}

// outbound is a stream that's opened on demand and reopened if it breaks.
type outbound struct {
	host     host.Host
	paths    *reach.Manager
	timing   *timing
	instance [instanceSize]byte // identifies this process in pings

	link   *link
	id     protocol.ID
	stream network.Stream // nil while no stream is open
}

func (h *Host) newOutbound(l *link, id protocol.ID) outbound {
	return outbound{host: h.host, paths: h.paths, timing: &h.timing, instance: h.instance, link: l, id: id}
}

// timeout returns how long to wait for the member: slack, which covers CPU load and packet loss, plus four round trips.
// A member can inflate its round-trip time, so it's capped at maxRoundTrip.
func (o *outbound) timeout(slack time.Duration) time.Duration {
	const maxRoundTrip = 5 * time.Second
	o.link.mu.Lock()
	defer o.link.mu.Unlock()
	return slack + 4*min(cmp.Or(o.link.rtt, o.timing.roundTrip), maxRoundTrip)
}

// send writes b to the member, retrying once on a new stream if the existing one is broken. The peer discards a
// partially written frame on the old stream, so only frames it had read in full can arrive twice.
func (o *outbound) send(ctx context.Context, b []byte) error {
	o.closeIfReplaced()
	reused := o.stream != nil
	err := o.sendOnce(ctx, b)
	if err != nil && reused && !errors.Is(err, os.ErrDeadlineExceeded) {
		err = o.sendOnce(ctx, b)
	}
	return err
}

// sendOnce makes one attempt to write b. It first opens a stream if there isn't one or its connection has been
// replaced, and waits until the connection has capacity for b.
func (o *outbound) sendOnce(ctx context.Context, b []byte) error {
	for o.stream == nil || !o.paths.AwaitCapacity(ctx, o.stream.Conn(), len(b)) {
		o.closeIfReplaced()
		if o.stream != nil {
			continue
		}

		start := time.Now()
		err := o.open(ctx)
		// Opening can time out on a slow link that still works. As in writeAll, keep trying while the member is up.
		isWaiting := peers.IsTimeout(err) && time.Since(start) >= o.timing.write && o.link.isUp()
		if err != nil && !isWaiting {
			return err
		}
	}

	if err := o.writeAll(ctx, b); err != nil {
		o.reset()
		return fmt.Errorf("write to %s: %w", o.id, err)
	}
	return nil
}

// writeAll writes b to the open stream. On a slow link, the stream's window can stay closed for longer than any fixed
// timeout, and a reset would discard data that's already been transferred. The write is therefore only abandoned if the
// heartbeats show that the member is down, or if a better connection is available.
func (o *outbound) writeAll(ctx context.Context, b []byte) error {
	s := o.stream
	interval := o.timeout(o.timing.write)
	if err := s.SetWriteDeadline(time.Time{}); err != nil {
		return err
	}

	done, watched := make(chan struct{}), make(chan struct{})
	// We can't use a deadline for this, because a stream is unusable once its first write times out.
	watcher := time.AfterFunc(interval, func() {
		defer close(watched)
		for o.link.isUp() && ctx.Err() == nil && !o.paths.Replaced(s.Conn()) {
			select {
			case <-done:
				return
			case <-time.After(interval):
			}
		}
		_ = s.SetWriteDeadline(time.Now()) // only fails if the stream is closed
	})

	_, err := s.Write(b)
	close(done)
	if !watcher.Stop() {
		<-watched // otherwise the watcher could set its deadline during the next write
	}
	return err
}

// open opens a stream on an existing connection. Protocol negotiation is lazy, so a rejection only shows up in a later
// write, or when the heartbeat reads.
func (o *outbound) open(ctx context.Context) error {
	ctx = network.WithAllowLimitedConn(network.WithNoDial(ctx, "the supervisor dials"), "frostfed")
	ctx, cancel := context.WithTimeout(ctx, o.timeout(o.timing.write))
	defer cancel()
	s, err := o.host.NewStream(ctx, o.link.id, o.id)
	if err != nil {
		return fmt.Errorf("open %s: %w", o.id, err)
	}
	o.stream = s
	return nil
}

// closeIfReplaced closes a stream on a relayed connection once a direct connection or a newer circuit exists. Data that
// was already written is still delivered.
func (o *outbound) closeIfReplaced() {
	if o.stream != nil && o.paths.Replaced(o.stream.Conn()) {
		o.stream.Close()
		o.stream = nil
	}
}

func (o *outbound) reset() {
	if o.stream != nil {
		o.stream.Reset()
		o.stream = nil
	}
}

// isGatedReset reports whether the peer reset a stream because it doesn't list this node as a member.
func isGatedReset(err error) bool {
	var reset *network.StreamError
	return errors.As(err, &reset) && reset.Remote && reset.ErrorCode == network.StreamGated
}

// isRejection reports whether a heartbeat failed because the peer does not list us, or no longer runs this package.
func isRejection(err error) bool {
	return errors.Is(err, errRefused) || errors.Is(err, multistream.ErrNotSupported[protocol.ID]{})
}

// drain waits up to drainTimeout for queued frames to be sent. libp2p closes dialed sockets with a TCP reset, which
// discards any data the peer hasn't read yet. To avoid losing it, drain pings each member one last time: a response
// shows that all earlier data has reached the peer's process.
func (h *Host) drain() {
	ctx, cancel := context.WithTimeout(context.Background(), drainTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for _, l := range h.members() {
		if l.isUp() {
			wg.Go(func() { h.flush(ctx, l) })
		}
	}
	wg.Wait()
}

// flush waits for the member's queues to empty, then for one ping to be answered; see drain.
func (h *Host) flush(ctx context.Context, l *link) {
	ticker := time.NewTicker(time.Millisecond)
	defer ticker.Stop()
	for l.isWriting() {
		select {
		case <-ticker.C:
		case <-h.runCtx.Done(): // the writers have stopped
			return
		case <-ctx.Done():
			return
		}
	}
	_, _ = h.awaitRoundTrip(ctx, l) // the host is closing, so there's nothing to do about an error
}

// isWriting reports whether frames for the member are queued or being written.
func (l *link) isWriting() bool {
	for _, q := range l.queues {
		if q.isBusy() {
			return true
		}
	}
	return false
}
