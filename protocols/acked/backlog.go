package acked

import "github.com/frostfed/frostfed/protocols"

// A Mark is a moment of a conversation. Two marks give its throughput.
type Mark struct {
	At protocols.Time

	// Bytes counts the message bytes that the peer had acknowledged or delivered by then, without duplicates. Both
	// directions count, because acknowledgements wait behind the peer's own messages.
	Bytes int64
}

// Backlog returns when the oldest message that awaits an acknowledgement was queued, and the present count of bytes.
// oldest.At is Never if no message waits, or if the peer is unknown. Unlike the time-outs, it is reset neither by a new
// path nor by the acknowledgement of other messages.
func (m *Machine) Backlog(id protocols.NodeID) (oldest Mark, bytes int64) {
	oldest.At = protocols.Never
	p := m.peers[id]
	if p == nil {
		return oldest, 0
	}
	for _, l := range p.streams {
		for i := range l.flight {
			if fl := &l.flight[i]; !fl.quiet && fl.queued.At < oldest.At {
				oldest = fl.queued
			}
		}
		if len(l.queue) > 0 && l.queue[0].queued.At < oldest.At {
			oldest = l.queue[0].queued
		}
	}
	return oldest, p.carried
}
