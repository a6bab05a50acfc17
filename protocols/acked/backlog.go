package acked

import "github.com/frostfed/frostfed/protocols"

// Backlog returns the time at which the peer's oldest unacknowledged message was queued, or Never if there is none or
// the peer is unknown. Quiet messages don't count once they've been sent. Unlike the retransmission timer, the result
// isn't reset by a path change or by acknowledgements of other messages.
func (m *Machine) Backlog(id protocols.NodeID) protocols.Time {
	oldest := protocols.Never
	p := m.peers[id]
	if p == nil {
		return oldest
	}

	for _, s := range p.streams {
		oldest = min(oldest, s.backlog())
	}
	return oldest
}

// backlog is like Machine.Backlog, for a single stream.
func (s *stream) backlog() protocols.Time {
	oldest := protocols.Never
	for i := range s.flight {
		if fl := &s.flight[i]; !fl.quiet {
			oldest = min(oldest, fl.queued)
		}
	}
	if len(s.queue) > 0 {
		oldest = min(oldest, s.queue[0].queued)
	}
	return oldest
}
