package httpd

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"
)

// A queue gives clients one turn at a time, round robin, and pauses between turns so that work takes no more than
// its fraction of the time. The zero value is an empty queue without a bound on its length.
type queue struct {
	// bounded makes acquire refuse clients beyond maxClientWaiting and maxWaiting.
	bounded bool

	mu      sync.Mutex
	busy    bool      // a client has the turn
	waiting []*waiter // in the order of their turns
	// ready is the earliest time of the next turn, and clientReady the same for each client. Each turn moves these
	// times forward in proportion to its cost. A time more than Window in the past counts as Window in the past, and
	// is deleted from clientReady.
	ready       time.Time
	clientReady map[string]time.Time
	timer       *time.Timer // calls dispatch when a pause ends
}

type waiter struct {
	client string
	turn   chan struct{} // closed when the waiter has the turn
}

// acquire waits for the client's turn. After success the caller must call release. The error is a *Limit, or the
// cause of the context's end.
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
	} else { // the turn came at the same moment
		q.busy = false
	}
	q.dispatch()
	return context.Cause(ctx)
}

func (q *queue) enqueue(w *waiter) *Limit {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.bounded {
		own := 0
		for _, other := range q.waiting {
			if other.client == w.client {
				own++
			}
		}
		// The first request of a client may exceed maxWaiting, so that a few clients cannot fill the queue.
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

// release ends the client's turn, and charges the client cost for it.
func (q *queue) release(client string, cost time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.busy = false
	q.charge(client, cost)
}

// refund takes back an earlier charge.
func (q *queue) refund(client string, cost time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.charge(client, -cost)
}

// charge postpones the next turn of all clients, and that of this client, in proportion to cost. The caller holds the
// lock.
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

// dispatch gives the turn to the first waiter that is ready, or sets the timer for when one will be.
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

// grant gives the turn to a waiter, and moves the other waiters of its client to the end of the queue.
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
