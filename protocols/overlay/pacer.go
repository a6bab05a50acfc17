package overlay

import "github.com/frostfed/frostfed/protocols"

const (
	// targetDelay is the time in milliseconds that a link should need to carry one window.
	targetDelay = 250
	// minWindow is the smallest window in bytes. It keeps the cost of the pings at a few percent.
	minWindow = 8 << 10
	// maxRest bounds the rest after a window, in milliseconds, so that a link that has stalled is soon used again.
	maxRest = 2_000
)

// Allowance is the number of bytes that may pass between two windows of a [Pacer], by [Queue.PopSmall]. Votes and
// acknowledgements would otherwise wait at each hop for the window that another source has filled.
const Allowance = 4 << 10

// A Pacer keeps the frames for one link in their [Queue], and out of the buffers of the connection. In those buffers
// they could no longer take turns, and the member's own messages would wait behind them. After each window of bytes,
// the driver pings the neighbour, and holds the frames back until the answer shows that the buffers are empty.
//
// The window is what the link has lately carried in a quarter of a second. A fixed window would be too large for a thin
// link, or too small for a fast but distant one. The zero value is ready for use.
type Pacer struct {
	window int64          // in bytes; Resume writes it
	used   int64          // bytes since the last Resume
	since  protocols.Time // when the first of them were written
	last   protocols.Time // when the last of them were written
}

// Spend counts the frames that the driver is about to write. If they fill the window, it must then await a ping's
// answer, and call Resume.
func (p *Pacer) Spend(now protocols.Time, frames [][]byte) (isFull bool) {
	if p.used == 0 {
		p.since = now
	}
	p.last = now
	for _, raw := range frames {
		p.used += int64(len(raw))
	}
	return p.used >= max(p.window, minWindow)
}

// Resume begins the next window, which is at most twice what the last one has carried. idleRTT is the link's round-trip
// time without load, in milliseconds. That part of the wait is due to distance, and says nothing about bandwidth.
//
// The result is how long the driver must pause before it writes again, which is the time that the ping has spent in
// buffers. A window holds at least one frame, and all links share the member's uplink, so without these pauses their
// windows together would overflow a slow uplink's buffer.
func (p *Pacer) Resume(now, idleRTT protocols.Time) (rest protocols.Time) {
	took := max(now-p.since-idleRTT, targetDelay/2)
	p.window = p.used * targetDelay / int64(took)
	p.used = 0

	buffered := max(now-p.last-idleRTT, 0)
	return min(buffered, maxRest)
}
