package p2p

import (
	"context"
	"time"

	"github.com/frostfed/frostfed/protocols"
)

// Heartbeat responses include the member's wall clock time. This file turns those readings into PeerClock events. A
// clock that's running normally is only reported once, since later readings can be extrapolated from the first.

const (
	// maxClockRoundTrip is the longest heartbeat round trip for which the timestamp is still used. Without it, a relay
	// could make an honest member's clock look slow by delaying the response.
	maxClockRoundTrip = 10 * time.Second

	// clockStep is how far a reading must deviate from the expected value to trigger another PeerClock.
	clockStep = 2 * time.Second
)

// A reportedClock is the last PeerClock posted for a link, along with the link's epoch at the time.
type reportedClock struct {
	PeerClock
	epoch uint64
}

// noteClock handles the timestamp in a pong. It posts a PeerClock if this is the first reading since the member came
// up, or if the member's clock has jumped or drifted by more than clockStep. Call it after publishChanges.
func (s *supervisor) noteClock(ctx context.Context, date protocols.UnixMilli, sent time.Time) {
	s.link.mu.Lock()
	epoch := s.link.reported
	rtt := s.link.rtt
	s.link.mu.Unlock()
	if epoch == notReported || rtt > maxClockRoundTrip {
		return
	}

	reading := PeerClock{ID: s.link.node, Date: date, At: sent.Add(rtt / 2)}
	expected := time.UnixMilli(s.clock.Date).Add(reading.At.Sub(s.clock.At))
	if epoch != s.clock.epoch || time.UnixMilli(date).Sub(expected).Abs() > clockStep {
		s.clock = reportedClock{reading, epoch}
		s.post(ctx, s.link, reading)
	}
}
