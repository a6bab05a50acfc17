package overlay

import "github.com/frostfed/frostfed/protocols"

// These are the budgets, as rates in bytes per second and bursts in bytes. A source is charged for a frame only after
// its signature is verified, so no member can spend another member's budget. A neighbour is charged for every frame
// that it sends, valid or not.
const (
	sourceRate  = 128 << 10
	sourceBurst = 4 << 20
	// A neighbour's budget covers the full budgets of all sources. With a smaller budget, an honest neighbour would
	// have to drop the frames of some sources in favour of other sources.
	neighbourRate  = sourceRate  // multiplied by the number of members
	neighbourBurst = sourceBurst // multiplied by the number of members
	// nodeRate bounds what a member forwards in all: about 32 Mbit/s.
	nodeRate  = 4 << 20
	nodeBurst = 32 << 20

	// maxQueued bounds the queued bytes of one source. When the queue is full, the oldest frames are dropped, and
	// package acked resends their contents.
	maxQueued = 1 << 20
	// quantum is the number of bytes that each source may send in its turn.
	quantum = 16 << 10

	// Link states are limited per source, because each makes all members recompute their routes. The limit is one every
	// two seconds after a burst of four. An honest source sends at most one every five seconds.
	linkStateEvery = 2000
	linkStateBurst = 4

	// These constants limit the link states that one neighbour forwards, from all sources together. An honest neighbour
	// forwards each link state once, and sends at most all that it knows when it connects.
	neighbourLinksRate  = 1 // multiplied by the number of members
	neighbourLinksBurst = 8 // multiplied by the number of members

	// strikes is the number of bad signatures after which the neighbour that forwarded them is ignored for muteFor
	// milliseconds. An honest neighbour never forwards a bad signature.
	strikes = 3
	muteFor = 60_000
)

const _ = uint(maxQueued - MaxFrame) // a burst below one frame would stop everything

// canAfford reports whether a source has the budget for a fresh frame, and charges nothing. After a restart this node
// does not know which frames it has seen, so an attacker could replay old frames to exhaust the source's budget. A
// frame that arrives after a frame with a higher number may therefore spend only the upper half of the bucket.
func (s *source) canAfford(now protocols.Time, f *frame, size int) bool {
	bucket := s.bucket // a copy, because an unverified frame must leave no trace
	if late := f.incarnation == s.incarnation && f.seq < s.window.Next(); late {
		size = sourceBurst / 2
	}
	return bucket.Left(now) >= int64(size)
}

// queued is a frame that waits to be sent, with its next hops.
type queued struct {
	raw []byte
	to  []uint16
}

func (q queued) cost() int { return len(q.raw) * len(q.to) }

// queue holds the frames of one source.
type queue struct {
	frames  []queued
	bytes   int // each frame counts once, however many next hops it has
	deficit int
}

func (q *queue) pop() queued {
	f := q.frames[0]
	q.frames[0] = queued{}
	q.frames = q.frames[1:]
	q.bytes -= len(f.raw)
	if len(q.frames) == 0 {
		q.frames = nil
	}
	return f
}

// drain sends queued frames as far as the node's budget allows. It serves the sources by deficit round robin (Shreedhar
// and Varghese, 1996), so that a source with many or large frames gets no more than its share.
func (m *Machine) drain(now protocols.Time, e *Effects) {
	for m.waiting > 0 && m.node.Left(now) > 0 {
		q := &m.sources[m.turn].queue
		if len(q.frames) > 0 && q.deficit < q.frames[0].cost() {
			q.deficit += quantum
		}
		for len(q.frames) > 0 && q.deficit >= q.frames[0].cost() && m.node.Left(now) > 0 {
			f := q.pop()
			m.waiting--
			q.deficit -= f.cost()
			m.node.Spend(now, int64(f.cost()))
			for _, to := range f.to {
				if m.neighbours[to].up {
					e.Send = append(e.Send, protocols.Envelope{
						To: m.members[to].ID, Protocol: protocols.Overlay, Body: f.raw,
					})
				}
			}
		}
		if len(q.frames) == 0 {
			q.deficit = 0
		}
		m.turn = (m.turn + 1) % len(m.members)
	}
}

// enqueue adds a frame to the queue of src. If the queue is full, it drops the oldest frames.
func (m *Machine) enqueue(src uint16, raw []byte, to ...uint16) {
	if len(to) == 0 {
		return
	}
	q := &m.sources[src].queue
	q.frames = append(q.frames, queued{raw, to})
	q.bytes += len(raw)
	m.waiting++
	for ; q.bytes > maxQueued; m.stats.Dropped++ {
		q.pop()
		m.waiting--
	}
}
