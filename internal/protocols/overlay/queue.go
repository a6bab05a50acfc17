package overlay

import (
	"slices"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols"
)

const (
	// maxQueued limits the bytes in a Queue. It leaves room for an honest source's burst, which a fast link soon
	// drains.
	maxQueued = 4 << 20

	// A lane is overdue once one of its frames has waited for maxWait milliseconds. A source's overdue lanes are
	// trimmed to a combined shortBacklog bytes. Every flood we forward gets flooded again, so long backlogs would keep
	// links saturated long after their source had stopped. What's left is still enough for all the pieces of an acked
	// frame, so even the slowest link makes progress.
	maxWait      = 10_000
	shortBacklog = 3 * MaxFrame
)

// Compile-time check that an equal share of the queue can hold the largest frame.
const _ = uint(maxQueued/protocols.MaxRoster - MaxFrame)

// A Queue buffers the frames waiting to be sent to one neighbor. The driver of a [Machine] keeps one per link, because
// only the driver knows when a link has room. See [Pacer].
//
// Scheduling is round-robin at two levels. Each source has a backlog, and the backlogs take turns, so a faulty source
// mostly delays its own frames. Within a backlog, each destination has a lane, and the lanes take turns too. That way,
// if a faulty member provokes a lot of replies from an honest source, they don't crowd out the source's frames to other
// members.
//
// The zero value is an empty queue. A Queue is not safe for concurrent use.
type Queue struct {
	backlogs []*backlog // in round-robin order; none is empty
	bytes    int        // total across all backlogs
}

// A backlog contains the queued frames from one source, identified by its roster and index.
type backlog struct {
	roster [rosterSize]byte
	src    uint16
	lanes  []*lane // in round-robin order; none is empty
	newest *lane   // lane of the most recent frame other than a link state; set by Push
	bytes  int     // total across all lanes

	hadTurn bool // whether Pop served this backlog last, in which case it's first in the queue
}

// A lane contains a source's frames for one destination, oldest first. The lane for allMembers holds a single link
// state. Flooded salvages have a separate lane, so that frames provoked by a forwarder can't delay or displace them.
type lane struct {
	dst       uint16
	isSalvage bool
	frames    []waitingFrame
	bytes     int
}

// startsWithPair reports whether the lane starts with a full frame followed by a shorter one. That's how package sealed
// splits a large message, and neither piece is any use without the other, so we send them back to back or drop both.
// Otherwise the short pieces would fill a slow link's backlog, and no message would arrive complete.
func (l *lane) startsWithPair() bool {
	return len(l.frames) > 1 && len(l.frames[0].raw) > MaxBody && len(l.frames[1].raw) <= MaxBody
}

type waitingFrame struct {
	raw   []byte
	since protocols.Time
}

// Push queues a frame sent by a Machine, which has already verified its source. A link state replaces any earlier one
// from the same source. If the queue is full, Push drops frames from the source with the largest backlog, and returns
// how many it dropped.
func (q *Queue) Push(now protocols.Time, raw []byte) (dropped int) {
	f, _ := decode(raw) // a Machine only sends well-formed frames
	b := xslices.Find(q.backlogs, func(b *backlog) bool { return b.src == f.src && b.roster == f.roster })
	if b == nil {
		b = &backlog{roster: f.roster, src: f.src}
		q.backlogs = append(q.backlogs, b)
	}
	isSalvage := f.kind == kindFloodSalvage
	l := xslices.Find(b.lanes, func(l *lane) bool { return l.dst == f.dst && l.isSalvage == isSalvage })
	if l == nil {
		l = &lane{dst: f.dst, isSalvage: isSalvage}
		b.lanes = append(b.lanes, l)
	}

	l.frames = append(l.frames, waitingFrame{raw, now})
	q.resize(b, l, len(raw))
	if l.dst != allMembers {
		b.newest = l
	} else if len(l.frames) > 1 {
		q.removeOldest(b, l)
	}

	for q.bytes > maxQueued {
		longest := slices.MaxFunc(q.backlogs, func(a, b *backlog) int { return a.bytes - b.bytes })
		dropped += q.shed(longest, longest.lanes)
	}
	return dropped
}

// Pop removes and returns as many of the next source's frames as fit in MaxFrame bytes. It returns at least one frame
// unless the queue is empty. It also returns how many of that source's frames were dropped for waiting too long.
func (q *Queue) Pop(now protocols.Time) (frames [][]byte, dropped int) {
	if len(q.backlogs) == 0 {
		return nil, 0
	}

	// Move the previously served source to the back now, rather than at the end of its turn. That way, a source that
	// joined the queue in the meantime goes ahead of it instead of waiting through a second turn.
	if q.backlogs[0].hadTurn {
		served := rotate(q.backlogs)
		served.hadTurn = false
	}
	b := q.backlogs[0]
	b.hadTurn = true
	dropped = q.cutOverdue(now, b)

	for size := 0; len(b.lanes) > 0; {
		l := b.lanes[0]
		size += len(l.frames[0].raw)
		if size > MaxFrame && len(frames) > 0 {
			break
		}
		if !l.startsWithPair() {
			rotate(b.lanes)
		}
		frames = append(frames, q.removeOldest(b, l))
	}
	return frames, dropped
}

// PopSmall removes entire backlogs totaling at most allowance bytes, and returns their frames along with the unused
// allowance. The driver calls it while its Pacer is waiting. See [Allowance].
func (q *Queue) PopSmall(allowance int) (frames [][]byte, left int) {
	for {
		b := xslices.Find(q.backlogs, func(b *backlog) bool { return b.bytes <= allowance })
		if b == nil {
			return frames, allowance
		}
		allowance -= b.bytes
		for len(b.lanes) > 0 {
			frames = append(frames, q.removeOldest(b, b.lanes[0]))
		}
	}
}

// cutOverdue trims the lanes with a frame that has waited too long, and returns the number of frames dropped. Other
// lanes are left alone, because a faulty destination can make its own lane overdue by provoking replies.
func (q *Queue) cutOverdue(now protocols.Time, b *backlog) (dropped int) {
	var overdue []*lane
	spared := b.bytes
	for _, l := range b.lanes {
		if now >= l.frames[0].since+maxWait {
			overdue = append(overdue, l)
			spared -= l.bytes
		}
	}

	for b.bytes-spared > shortBacklog && b.hasSeveralFrames() {
		dropped += q.shed(b, overdue)
	}
	return dropped
}

// hasSeveralFrames keeps cutOverdue from dropping the last frame. This only matters for frames larger than
// shortBacklog. A Machine never sends those, but package p2p accepts them from its caller.
func (b *backlog) hasSeveralFrames() bool { return len(b.lanes) > 1 || len(b.lanes[0].frames) > 1 }

// shed drops the oldest frame from the longest of the given lanes in b. If the frame starts a pair, both pieces are
// dropped. The source's link state and its newest frame are kept as long as there's anything else to drop. Together,
// those two fit within shortBacklog, and within one roster member's equal share of the queue.
func (q *Queue) shed(b *backlog, lanes []*lane) (dropped int) {
	expendable := func(l *lane) int {
		if l.dst == allMembers || (l == b.newest && len(l.frames) == 1) {
			return 0
		}
		return l.bytes
	}
	l := slices.MaxFunc(lanes, func(x, y *lane) int { return expendable(x) - expendable(y) })

	isPair := l.startsWithPair()
	q.removeOldest(b, l)
	if isPair && expendable(l) > 0 {
		q.removeOldest(b, l)
		return 2
	}
	return 1
}

// removeOldest removes and returns the first frame in l. If that empties the lane or backlog, it's removed as well.
func (q *Queue) removeOldest(b *backlog, l *lane) []byte {
	raw := l.frames[0].raw
	l.frames[0] = waitingFrame{}
	l.frames = l.frames[1:]
	q.resize(b, l, -len(raw))

	if len(l.frames) == 0 {
		b.lanes = slices.DeleteFunc(b.lanes, func(other *lane) bool { return other == l })
	}
	if len(b.lanes) == 0 {
		q.backlogs = slices.DeleteFunc(q.backlogs, func(other *backlog) bool { return other == b })
	}
	return raw
}

func (q *Queue) resize(b *backlog, l *lane, change int) {
	q.bytes += change
	b.bytes += change
	l.bytes += change
}

// rotate moves the first element to the end and returns it.
func rotate[T any](turns []T) T {
	first := turns[0]
	copy(turns, turns[1:])
	turns[len(turns)-1] = first
	return first
}
