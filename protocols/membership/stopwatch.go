package membership

import (
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols"
)

// confirmations is the minimum number of its own commands (signed submissions to the log) that a member must see
// applied before a timeout can expire. For a three-day timeout, that's one command every six hours, which members send
// anyway (spec replica-6).
const confirmations = 12

// A stopwatch measures progress toward a timeout. It only counts time while the log is applying this member's commands,
// so a member that's cut off doesn't blame other nodes for its own outage (spec membership-3).
//
// Elapsed time is provisional until the log applies another of this member's commands, which confirms it. When the
// provisional time reaches a twelfth of the timeout, the stopwatch pauses and the reactor submits a [ProbeOp] to get a
// confirmation. As a result, an outage of any length uses up at most a twelfth of the timeout.
type stopwatch struct {
	confirmed   protocols.Time // at most the timeout
	provisional protocols.Time // at most maxProvisional

	// These fields are only meaningful within one process and aren't persisted.
	isRunning bool
	updatedAt protocols.Time // provisional includes the time elapsed up to this point
}

// maxProvisional returns the limit on provisional time, which is 0 once the timeout has expired.
func (s *stopwatch) maxProvisional(timeout protocols.Time) protocols.Time {
	return max(0, min(confirmationInterval(timeout), timeout-s.confirmed))
}

// confirmationInterval returns a twelfth of timeout, rounded up.
func confirmationInterval(timeout protocols.Time) protocols.Time {
	return (timeout-1)/confirmations + 1
}

// update adds the time since the last update if the stopwatch was running, then starts or stops it according to run.
func (s *stopwatch) update(now, timeout protocols.Time, run bool) {
	if s.isRunning {
		s.provisional += max(0, now-s.updatedAt)
	}
	s.provisional = min(s.provisional, s.maxProvisional(timeout))
	s.isRunning = run
	s.updatedAt = now
}

// confirm is called when the log applies one of this member's commands.
func (s *stopwatch) confirm() {
	s.confirmed += s.provisional
	s.provisional = 0
}

// reset zeroes the stopwatch. If it was running, it keeps running from now.
func (s *stopwatch) reset(now protocols.Time) {
	s.confirmed = 0
	s.provisional = 0
	s.updatedAt = now
}

func (s *stopwatch) elapsed() protocols.Time { return s.confirmed + s.provisional }

func (s *stopwatch) isExpired(timeout protocols.Time) bool { return s.confirmed >= timeout }

// isPaused reports whether the stopwatch needs a confirmation before it can continue.
func (s *stopwatch) isPaused(timeout protocols.Time) bool {
	return !s.isExpired(timeout) && s.provisional >= s.maxProvisional(timeout)
}

// deadline returns when the stopwatch will pause, or protocols.Never.
func (s *stopwatch) deadline(timeout protocols.Time) protocols.Time {
	if !s.isRunning || s.isExpired(timeout) || s.isPaused(timeout) {
		return protocols.Never
	}
	return s.updatedAt + s.maxProvisional(timeout) - s.provisional
}

func (s *stopwatch) layout(c *codec.Codec) {
	codec.Int(c, 8, &s.confirmed, &s.provisional)
	c.Check(s.confirmed >= 0 && s.provisional >= 0)
}
