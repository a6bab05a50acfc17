package p2p

import (
	"context"
	"time"

	"github.com/frostfed/frostfed/internal/base/repeat"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/overlay"
)

// now returns the milliseconds since the host was made. It is the clock of the overlay's queues and pacers.
func (h *Host) now() protocols.Time { return protocols.Time(time.Since(h.createdAt).Milliseconds()) }

// forward writes frames of the overlay, and returns when the link has room for more.
//
// Other members decide how many frames this node forwards. If those frames filled the buffers of yamux and TCP, this
// node's own messages would wait behind them. So after each window of bytes, forward pings the member and waits for the
// answer, which shows that the buffers have drained; see [overlay.Pacer].
func (h *Host) forward(ctx context.Context, l *link, frames [][]byte) {
	isFull := l.pacer.Spend(h.now(), frames)
	written := h.writeBatch(ctx, l, protocols.Overlay, frames)
	if err := h.forwarding.WaitN(ctx, written); err != nil {
		return
	}
	if !isFull {
		return
	}

	// The wait has its own goroutine, so that this one can still write small backlogs; see [overlay.Allowance].
	hasRoom := make(chan struct{})
	go func() {
		defer close(hasRoom)
		h.awaitWindow(ctx, l)
	}()

	q := l.queues[protocols.Overlay]
	allowance := overlay.Allowance
	for {
		frames, allowance = q.takeSmall(allowance)
		if len(frames) > 0 {
			h.writeBatch(ctx, l, protocols.Overlay, frames)
		}
		select {
		case <-q.pushed:
		case <-hasRoom:
			return
		}
	}
}

// awaitWindow waits until the link's pacer allows the next window.
func (h *Host) awaitWindow(ctx context.Context, l *link) {
	if err := h.awaitRoundTrip(ctx, l); err != nil {
		// The heartbeats decide whether to close the connection. The next connection may be slower, so the pacer
		// forgets the speed that it has measured.
		l.pacer = overlay.Pacer{}
		return
	}

	l.mu.Lock()
	idleRTT := l.leastRTT
	l.mu.Unlock()
	rest := l.pacer.Resume(h.now(), protocols.Time(idleRTT.Milliseconds()))
	repeat.Pause(ctx, time.Duration(rest)*time.Millisecond)
}

// awaitRoundTrip pings a member. The answer shows that the bytes written before have left this node's buffers. The wait
// also ends with ctx, after maxPongWait, and when there is a better connection.
func (h *Host) awaitRoundTrip(ctx context.Context, l *link) error {
	out := outbound{host: h, link: l, id: heartbeatID}
	defer out.reset()
	if err := out.open(ctx); err != nil {
		return err
	}
	if err := out.stream.SetDeadline(time.Now().Add(maxPongWait)); err != nil {
		return err
	}

	result := make(chan error, 1)
	go func() {
		_, _, err := out.ping(roundTripSequence)
		result <- err
	}()
	for ctx.Err() == nil && !h.paths.Replaced(out.stream.Conn()) {
		select {
		case err := <-result:
			return err
		case <-ctx.Done():
		case <-time.After(h.timing.answer):
		}
	}

	_ = out.stream.SetDeadline(time.Now()) // fails only if the stream has ended, which also ends the ping
	return <-result
}
