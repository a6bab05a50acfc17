package p2p

import (
	"sync"

	"github.com/frostfed/frostfed/internal/protocols/overlay"
	"github.com/frostfed/frostfed/protocols"
)

// batchSize is the size at which a writer stops coalescing queued frames into one write. Larger batches barely improve
// throughput, and would delay heartbeats.
const batchSize = 8 << 10

// A queue holds frames for one member on one protocol. Most queues are empty most of the time, so an empty queue
// doesn't have a buffer or a goroutine.
type queue struct {
	out outbound // only used by the running writer

	pushed chan struct{} // wakes the overlay's writer between windows; nil for other protocols

	mu        sync.Mutex
	frames    discipline
	hasWriter bool // set by push; cleared when take finds the queue empty
}

// A discipline decides which frames to write next and which to drop. It's either a fifo or an [overlay.Queue].
type discipline interface {
	Push(now protocols.Time, body []byte) (dropped int)
	Pop(now protocols.Time) (batch [][]byte, dropped int)
}

func newQueue(p protocols.Protocol) *queue {
	if p == protocols.Overlay {
		return &queue{frames: new(overlay.Queue), pushed: make(chan struct{}, 1)}
	}
	return &queue{frames: new(fifo)}
}

// push adds a frame. If needsWriter is true, the caller must start the queue's writer.
func (q *queue) push(now protocols.Time, body []byte) (dropped int, needsWriter bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	select {
	case q.pushed <- struct{}{}:
	default:
	}

	needsWriter = !q.hasWriter
	q.hasWriter = true
	return q.frames.Push(now, body), needsWriter
}

// take removes the frames for the next write. If there are none, the writer must exit.
func (q *queue) take(now protocols.Time) (batch [][]byte, dropped int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	batch, dropped = q.frames.Pop(now)
	q.hasWriter = len(batch) > 0
	return batch, dropped
}

// takeSmall calls [overlay.Queue.PopSmall]. It's only valid on the overlay's queue.
func (q *queue) takeSmall(allowance int) (batch [][]byte, left int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.frames.(*overlay.Queue).PopSmall(allowance)
}

// isBusy reports whether frames are queued or being written.
func (q *queue) isBusy() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.hasWriter
}

// A fifo keeps frames in order, and drops new ones while it's full.
type fifo struct {
	frames [][]byte
	bytes  int // total size of frames
}

// Push implements discipline.
func (f *fifo) Push(_ protocols.Time, body []byte) (dropped int) {
	if len(f.frames) == maxQueueFrames || f.bytes+len(body) > maxQueueBytes {
		return 1
	}
	f.frames = append(f.frames, body)
	f.bytes += len(body)
	return 0
}

// Pop implements discipline.
func (f *fifo) Pop(protocols.Time) (batch [][]byte, dropped int) {
	for size := 0; size < batchSize && len(f.frames) > 0; {
		body := f.frames[0]
		f.frames[0] = nil
		f.frames = f.frames[1:]
		f.bytes -= len(body)
		batch = append(batch, body)
		size += headerSize + len(body)
	}
	if len(f.frames) == 0 {
		f.frames = nil
	}
	return batch, 0
}
