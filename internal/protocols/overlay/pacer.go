package overlay

import "github.com/frostfed/frostfed/protocols"

const (
	// targetDelay is how long it should take a link to carry one window, in milliseconds.
	targetDelay = 250
	// minWindow is the minimum window size in bytes. It keeps the ping overhead down to a few percent.
	minWindow = 8 << 10
	// maxRest caps the pause after a window, in milliseconds, so that we soon go back to using a link that stalled.
	maxRest = 2_000
	// maxDiscountedWindow is the largest window in bytes that a link can reach by discounting external delay. It limits
	// what a neighbor gains by misreporting when pings arrived. It also keeps a window, its last batch and the
	// allowance within the 128 KiB that a drained yamux stream always accepts. Anything more could stall for a round
	// trip, which would look like congestion. As a result, 1 s of external delay limits a link to less than sourceRate.
	maxDiscountedWindow = 128<<10 - MaxFrame - Allowance
)

// Allowance is the number of bytes that [Queue.PopSmall] may send between two [Pacer] windows. Without it, votes and
// acknowledgements would have to wait at every hop behind a window filled by another source.
const Allowance = 4 << 10

// A Pacer keeps a link's frames in their [Queue] rather than in the connection's buffers, where they could no longer be
// scheduled fairly and would delay the member's own messages. After each window of bytes, the driver pings the neighbor
// and holds further frames until the pong shows that the buffers have drained.
//
// The window is sized to what the link has recently been carrying in a quarter of a second. Any fixed size would be
// either too large for a slow link or too small for a fast one with high latency.
//
// A slow round trip doesn't always mean that we're sending too much. The route may have changed, or another program may
// be filling the router's buffer, and backing off wouldn't help with either. So after a slow round trip, the driver
// also sends a ping ahead of the next window, called a probe. External delay affects both pings alike, while the window
// only delays the second one.
//
// The zero value is ready for use.
type Pacer struct {
	window int64          // size in bytes; set by Resume
	used   int64          // bytes written since the last Resume
	since  protocols.Time // when the first of those bytes was written
	last   protocols.Time // when the last of them was written

	// These describe the previous window. Only Resume writes them.
	wasSlow       bool           // whether its round trip was long enough to limit the window's growth
	externalDelay protocols.Time // its estimate of the external delay; zero if it had no probe
	totalWritten  int64          // its Feedback.TotalWritten
}

// Feedback contains the driver's measurements at the end of a [Pacer] window. Times are in milliseconds.
type Feedback struct {
	// LeastRTT is the shortest round-trip time seen on the connection.
	LeastRTT protocols.Time

	// TotalWritten is a running total of the bytes that this node has written to all neighbors on all protocols, as of
	// the ping that followed the window.
	TotalWritten int64

	// HasProbe reports whether a probe was sent ahead of the window and answered.
	HasProbe bool

	// ArrivalGap is the time between the arrivals of the probe and of the ping that followed the window, according to
	// the neighbor's clock. It's untrusted, and ignored unless HasProbe is set. Timing the pongs instead wouldn't work,
	// because they bunch up behind the neighbor's own windows.
	ArrivalGap protocols.Time
}

// NeedsProbe reports whether the driver should send a ping ahead of the frames that it's about to pass to
// [Pacer.Spend]. The driver doesn't wait for the answer before it writes them.
func (p *Pacer) NeedsProbe() bool { return p.wasSlow && p.used == 0 }

// Spend accounts for frames that the driver is about to write. If they fill the window, the driver must then send a
// ping, wait for the pong and call Resume.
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

// Resume starts the next window, which is at most twice the amount sent in the last one. It doesn't count the shortest
// round trip or external delay against the link, since neither says anything about bandwidth.
//
// It returns how long the driver must pause before writing again, which is the time the ping spent queued behind our
// own traffic. A window contains at least one frame, and all links share the member's uplink, so without these pauses
// their combined windows would overflow a slow uplink's buffer.
func (p *Pacer) Resume(now protocols.Time, f Feedback) (rest protocols.Time) {
	excess := max(now-p.last-f.LeastRTT, 0)
	estimate := p.estimateExternalDelay(excess, f)
	// Use the lower of the last two estimates. If TCP has to retransmit a probe, both pings arrive together, which
	// makes a congested link look fast.
	external := min(estimate, p.externalDelay)

	took := now - p.since - f.LeastRTT
	discounted := min(p.nextWindow(took-external), maxDiscountedWindow)
	*p = Pacer{
		window:        max(p.nextWindow(took), discounted),
		wasSlow:       excess > targetDelay/2,
		externalDelay: estimate,
		totalWritten:  f.TotalWritten,
	}
	return min(excess-external, maxRest)
}

// nextWindow returns how many bytes the link carries in targetDelay, given the time it took for the current window.
func (p *Pacer) nextWindow(took protocols.Time) int64 {
	return p.used * targetDelay / int64(max(took, targetDelay/2))
}

// estimateExternalDelay returns how much of a round trip's excess over the shortest one can't be explained by this
// node's own traffic.
func (p *Pacer) estimateExternalDelay(excess protocols.Time, f Feedback) protocols.Time {
	if !f.HasProbe || p.used == 0 {
		return 0
	}

	// The window held up the second ping by however much the gap between the pings grew on the way.
	windowDelay := min(max(f.ArrivalGap-(p.last-p.since), 0), excess)

	// Our own messages and other links' windows share the uplink, and may have delayed both pings. Assume that all we
	// wrote since the previous window's ping was still queued, and drained at the same rate as this window. Otherwise
	// each link would treat the others as external, and together they'd keep growing the queue.
	queued := max(f.TotalWritten-p.totalWritten, p.used)

	// A neighbor can stall a window for as long as it likes, so this product may not fit in an integer.
	ownDelay := float64(windowDelay) * float64(queued) / float64(p.used)

	return excess - protocols.Time(min(ownDelay, float64(excess)))
}
