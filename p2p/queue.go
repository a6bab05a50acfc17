package p2p

import "sync"

// batchSize is the size at which a writer stops joining queued frames into one write. Larger batches gain little
// throughput, and would delay heartbeats.
const batchSize = 8 << 10

// A queue holds frames for one member on one protocol. Most queues are empty most of the time, and then they have
// neither a buffer nor a goroutine.
type queue struct {
	out outbound // only the running writer uses it

	mu        sync.Mutex
	frames    [][]byte
	bytes     int  // of frames
	hasWriter bool // set by push, and cleared by the take that finds nothing
}

// push adds a frame if there is room. If needsWriter is true, the caller must start the queue's writer.
func (q *queue) push(body []byte) (ok, needsWriter bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.frames) == maxQueueFrames || q.bytes+len(body) > maxQueueBytes {
		return false, false
	}

	q.frames = append(q.frames, body)
	q.bytes += len(body)
	needsWriter = !q.hasWriter
	q.hasWriter = true
	return true, needsWriter
}

// take removes the frames for the next write. If there are none, the writer must end.
func (q *queue) take() [][]byte {
	q.mu.Lock()
	defer q.mu.Unlock()

	var batch [][]byte
	for size := 0; size < batchSize && len(q.frames) > 0; {
		body := q.frames[0]
		q.frames[0] = nil
		q.frames = q.frames[1:]
		q.bytes -= len(body)
		batch = append(batch, body)
		size += headerSize + len(body)
	}
	if len(q.frames) == 0 {
		q.frames = nil
	}
	q.hasWriter = len(batch) > 0
	return batch
}

// isBusy reports whether frames are queued or being written.
func (q *queue) isBusy() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.hasWriter
}
