package overlay

import "github.com/frostfed/frostfed/protocols"

// Budgets in bytes for a second, and at once. A source pays for what is forwarded for
// it, after its signature was verified, so that nobody can spend another's budget; a
// neighbour pays for all it hands over, genuine or not.
const (
	sourceRate  = 128 << 10
	sourceBurst = 4 << 20
	// A neighbour may serve every source its full share. Any less and it would have
	// to drop frames of some in favour of others, at whose wish?
	neighbourRate  = sourceRate  // times the members
	neighbourBurst = sourceBurst // times the members
	// nodeRate bounds what a member forwards in all: about 32 Mbit/s.
	nodeRate  = 4 << 20
	nodeBurst = 32 << 20

	// Frames of one source that wait to leave. The oldest give way: what carries
	// something that matters is sent again.
	maxQueued = 1 << 20
	// quantum is the number of bytes that each source may send in its turn.
	quantum = 16 << 10

	// Link states of one source: each makes everybody compute routes again. One in
	// two seconds after a burst of four, where an honest one sends one in five.
	linkStateEvery = 2000
	linkStateBurst = 4

	// Link states that a neighbour hands over, those of all members together. An honest one
	// passes each on once, and all that it knows when it connects.
	neighbourLinksRate  = 1 // times the members
	neighbourLinksBurst = 8 // times the members

	// strikes is the number of bad signatures after which the neighbour that forwarded them is ignored for muteFor. An
	// honest one forwards none.
	strikes = 3
	muteFor = 60_000
)

const _ = uint(maxQueued - MaxFrame) // a burst below one frame would stop everything

// pay charges a source for a frame, by its number, that was marked. After a restart we do
// not know which of its numbers we had seen, so whoever kept old frames could spend all
// that the source has. So what comes after one with a later number gets the upper half.
func (s *source) pay(now protocols.Time, seq uint64, size int64) bool {
	if late := seq+1 < s.window.Next(); late && s.bucket.Left(now) < sourceBurst/2 {
		return false
	}
	return s.bucket.Take(now, size)
}

// queued is a frame that waits to leave, and for whom.
type queued struct {
	raw []byte
	to  []uint16
}

func (q queued) cost() int { return len(q.raw) * len(q.to) }

// queue holds the frames of one source.
type queue struct {
	frames  []queued
	bytes   int // of frames, each counted once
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

// drain sends what the node's budget allows, the sources taking turns: deficit round
// robin (Shreedhar, Varghese 1996), so that one with many or large frames delays the
// others no more than one with few.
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
					m.stats.Sent++
					m.stats.SentBytes += uint64(len(f.raw))
					e.Send = append(e.Send, protocols.Envelope{To: m.members[to].ID, Protocol: protocols.Overlay, Body: f.raw})
				}
			}
		}
		if len(q.frames) == 0 {
			q.deficit = 0
		}
		m.turn = (m.turn + 1) % len(m.members)
	}
}

// enqueue puts a frame of src into its queue; the oldest give way.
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
