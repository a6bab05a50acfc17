package p2p

import (
	"context"
	"time"

	"github.com/frostfed/frostfed/internal/base/repeat"
	"github.com/frostfed/frostfed/internal/protocols/overlay"
	"github.com/frostfed/frostfed/protocols"
)

// now returns the milliseconds since the host was created. It's the clock for the overlay's queues and pacers.
func (h *Host) now() protocols.Time { return protocols.Time(time.Since(h.createdAt).Milliseconds()) }

// forward writes overlay frames and returns once the link has room for more.
//
// Other members control how many frames this node forwards. If those frames filled the yamux and TCP buffers, our own
// messages would be stuck behind them. To prevent that, forward pings the member after each window of bytes and waits
// for the pong, which shows that the buffers have drained. See [overlay.Pacer].
func (h *Host) forward(ctx context.Context, l *link, frames [][]byte) {
	if l.pacer.NeedsProbe() {
		l.probe, _ = h.sendPacingPing(ctx, l) // without a probe, the pacer blames any delay on our own traffic
	}

	isFull := l.pacer.Spend(h.now(), frames)
	written := h.writeBatch(ctx, l, protocols.Overlay, frames)
	if err := h.forwarding.WaitN(ctx, written); err != nil {
		return
	}
	if !isFull {
		return
	}

	// Wait in a separate goroutine so that this one can keep writing small backlogs; see [overlay.Allowance].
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
	probe := l.probe
	l.probe = nil
	if probe != nil {
		defer probe.reset()
	}

	feedback := overlay.Feedback{TotalWritten: h.written.Load()}
	date, err := h.awaitRoundTrip(ctx, l)
	if err != nil {
		// It's up to the heartbeats whether to close the connection. The next one may be slower, so discard the pacer's
		// speed estimate.
		l.pacer = overlay.Pacer{}
		return
	}

	if probe != nil {
		// This fails if the window took so long to fill that the member closed the probe's stream.
		if probeDate, err := h.awaitPacingPong(ctx, probe); err == nil {
			feedback.HasProbe = true
			feedback.ArrivalGap = protocols.Time(date - probeDate)
		}
	}

	l.mu.Lock()
	feedback.LeastRTT = protocols.Time(l.leastRTT.Milliseconds())
	l.mu.Unlock()
	rest := l.pacer.Resume(h.now(), feedback)
	repeat.Pause(ctx, time.Duration(rest)*time.Millisecond)
}

// awaitRoundTrip pings a member and returns the timestamp from its pong. The pong shows that everything written earlier
// has left this node's buffers.
func (h *Host) awaitRoundTrip(ctx context.Context, l *link) (date protocols.UnixMilli, err error) {
	out, err := h.sendPacingPing(ctx, l)
	if err != nil {
		return 0, err
	}
	defer out.reset()
	return h.awaitPacingPong(ctx, out)
}

// sendPacingPing writes a ping on a new stream, which the caller must reset.
func (h *Host) sendPacingPing(ctx context.Context, l *link) (*outbound, error) {
	out := h.newOutbound(l, heartbeatID)
	if err := out.open(ctx); err != nil {
		return nil, err
	}
	if err := out.writeAll(ctx, encodePing(h.instance, roundTripSequence)); err != nil {
		out.reset()
		return nil, err
	}
	return &out, nil
}

// awaitPacingPong reads the response to sendPacingPing and returns its timestamp. It gives up when ctx is done, after
// maxPongWait, or when a better connection is available.
func (h *Host) awaitPacingPong(ctx context.Context, out *outbound) (date protocols.UnixMilli, err error) {
	if err := out.stream.SetDeadline(time.Now().Add(maxPongWait)); err != nil {
		return 0, err
	}

	done := make(chan struct{})
	go func() {
		defer close(done)
		_, date, err = out.readPong(roundTripSequence)
	}()
	for ctx.Err() == nil && !h.paths.Replaced(out.stream.Conn()) {
		select {
		case <-done:
			return date, err
		case <-ctx.Done():
		case <-time.After(h.timing.answer):
		}
	}

	_ = out.stream.SetDeadline(time.Now()) // only fails if the stream is closed, which also unblocks the read
	<-done
	return date, err
}
