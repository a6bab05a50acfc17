package httpd

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/frostfed/frostfed/internal/base/xslices"
)

// A queue gives clients one turn at a time in round-robin order, pausing between turns to keep the work within its
// allotted fraction of the time. The zero value is an empty, unbounded queue.
type queue struct {
	// bounded makes acquire enforce maxClientWaiting and maxWaiting.
	bounded bool

	mu      sync.Mutex
	busy    bool      // a client's turn is in progress
	waiting []*waiter // in turn order
	// ready is the earliest time the next turn can start, and clientReady is the same for each client. Each turn
	// advances these times in proportion to its cost. Times more than Window in the past are clamped to that point, and
	// deleted from clientReady.
	ready       time.Time
	clientReady map[string]time.Time
	timer       *time.Timer // calls dispatch when a pause ends
}

type waiter struct {
	client string
	turn   chan struct{} // closed when it's this waiter's turn
}

// acquire waits for the client's turn. On success, the caller must call release. The error is either a *Limit or the
// context's cancellation cause.
func (q *queue) acquire(ctx context.Context, client string) error {
	w := &waiter{client, make(chan struct{})}
	if limit := q.enqueue(w); limit != nil {
		return limit
	}
	select {
	case <-w.turn:
		return nil
	case <-ctx.Done():
	}

	q.mu.Lock()
	defer q.mu.Unlock()
	if i := slices.Index(q.waiting, w); i >= 0 {
		q.waiting = slices.Delete(q.waiting, i, i+1)
	} else { // the turn was granted just as ctx ended
		q.busy = false
	}
	q.dispatch()
	return context.Cause(ctx)
}

func (q *queue) enqueue(w *waiter) *Limit {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.bounded {
		own := xslices.Count(q.waiting, func(other *waiter) bool { return other.client == w.client })
		// A client's first request may exceed maxWaiting, so that a few clients can't monopolize the queue.
		switch {
		case own >= maxClientWaiting:
			return limitClientWaiting
		case own > 0 && len(q.waiting) >= maxWaiting:
			return limitBusy
		}
	}

	q.waiting = append(q.waiting, w)
	q.dispatch()
	return nil
}

// release ends the client's turn and charges it the given cost.
func (q *queue) release(client string, cost time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.busy = false
	q.charge(client, cost)
}

// refund reverses an earlier charge.
func (q *queue) refund(client string, cost time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.charge(client, -cost)
}

// charge delays both the next turn overall and this client's next turn, in proportion to cost. The caller must hold
// q.mu.
func (q *queue) charge(client string, cost time.Duration) {
	floor := time.Now().Add(-Window)
	if q.clientReady == nil {
		q.clientReady = make(map[string]time.Time)
	}
	q.ready = later(q.ready, floor).Add(cost * AllDivisor)
	q.clientReady[client] = later(q.clientReady[client], floor).Add(cost * ClientDivisor)
	maps.DeleteFunc(q.clientReady, func(_ string, ready time.Time) bool { return !ready.After(floor) })
	q.dispatch()
}

// dispatch grants the turn to the first ready waiter, or sets the timer for when one will be ready.
func (q *queue) dispatch() {
	if q.timer != nil {
		q.timer.Stop()
	}
	if q.busy || len(q.waiting) == 0 {
		return
	}

	now := time.Now()
	var next time.Time
	for i, w := range q.waiting {
		ready := later(q.ready, q.clientReady[w.client])
		if !ready.After(now) {
			q.grant(i)
			return
		}
		if next.IsZero() || ready.Before(next) {
			next = ready
		}
	}
	q.timer = time.AfterFunc(next.Sub(now), func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.dispatch()
	})
}

// grant gives the turn to a waiter and moves the same client's other waiters to the back of the queue.
func (q *queue) grant(i int) {
	chosen := q.waiting[i]
	var others, same []*waiter
	for _, w := range slices.Delete(q.waiting, i, i+1) {
		if w.client == chosen.client {
			same = append(same, w)
		} else {
			others = append(others, w)
		}
	}
	q.waiting = slices.Concat(others, same)
	q.busy = true
	close(chosen.turn)
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
