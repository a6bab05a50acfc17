package member

import (
	"container/list"
	"errors"

	"github.com/frostfed/frostfed/internal/modules/signer"
	"github.com/frostfed/frostfed/protocols/module"
	"github.com/frostfed/frostfed/protocols/replica"
)

// A waitQueue contains tasks that are waiting for the same thing, oldest first. After a batch, only the tasks at the
// front are run, so the loop's work doesn't grow with the number of waiting tasks.
type waitQueue struct{ list.List }

func (q *waitQueue) first() *loopTask {
	if q.Len() == 0 {
		return nil
	}
	return q.Front().Value.(*loopTask)
}

// waitQueues contains all of a member's queues. Only the loop uses them.
type waitQueues struct {
	// requests contains the tasks waiting for room in this member's signing request quota (spec signer-6).
	requests map[string]*waitQueue

	// These tasks are waiting for room in this member's proposal quota and in the queue of pending operations,
	// respectively. Votes and withdrawals free up quota, so they must not wait behind proposals.
	proposals, ops waitQueue

	// outcomes contains the tasks waiting for a signing request to end. Every key is one of this member's open
	// requests.
	outcomes map[module.Hash]*waitQueue
}

func newWaitQueues() *waitQueues {
	return &waitQueues{requests: make(map[string]*waitQueue), outcomes: make(map[module.Hash]*waitQueue)}
}

// forRequest returns the queue for a signing request. serveQueues deletes the queue once it's empty.
func (w *waitQueues) forRequest(key string) *waitQueue {
	if w.requests[key] == nil {
		w.requests[key] = new(waitQueue)
	}
	return w.requests[key]
}

// forOutcome returns the queue of tasks waiting for an open request to end. serveQueues deletes it when the request
// ends.
func (w *waitQueues) forOutcome(id module.Hash) *waitQueue {
	if w.outcomes[id] == nil {
		w.outcomes[id] = new(waitQueue)
	}
	return w.outcomes[id]
}

// isNext reports whether there are no tasks ahead of this one in q.
func (lc LoopContext) isNext(q *waitQueue) bool { return q.Len() == 0 || q.first() == lc.task }

// waitIn makes the task wait in q after this step. If it's already there, it keeps its place.
func (lc LoopContext) waitIn(q *waitQueue) { lc.task.nextQueue = q }

// move puts the task in the queue requested by its last step, if any.
func (task *loopTask) move() {
	if task.queue == task.nextQueue {
		return
	}
	if task.queue != nil {
		task.queue.Remove(task.place)
	}
	task.queue = task.nextQueue
	if task.queue != nil {
		task.place = task.queue.PushBack(task)
	}
}

// serveQueues runs the queued tasks that may be able to continue after a batch.
func (l *loop) serveQueues(lc LoopContext) {
	for key, q := range lc.queues.requests { // Map order is random, so the same key isn't always served last.
		l.serve(q, lc)
		if q.Len() == 0 {
			delete(lc.queues.requests, key)
		}
	}

	l.serve(&lc.queues.proposals, lc)
	l.serve(&lc.queues.ops, lc)

	events := lc.Events
	for i, event := range events {
		if e, ok := event.(signer.Finished); ok && lc.queues.outcomes[e.Status.ID] != nil {
			lc.Events = events[i : i+1]
			l.serve(lc.queues.outcomes[e.Status.ID], lc)
			delete(lc.queues.outcomes, e.Status.ID)
		}
	}
}

// serve runs the tasks in q until one of them stays in the queue.
func (l *loop) serve(q *waitQueue, lc LoopContext) {
	for task := q.first(); task != nil; task = q.first() {
		l.run(task, lc)
		if task.queue == q {
			return
		}
	}
}

// startOp calls start, which submits an operation to the replica, unless earlier tasks are waiting in q. If they are,
// or if the replica is busy, the task joins q. startOp then returns 0 and a nil error, and the task must try again in
// its next step.
func (lc LoopContext) startOp(q *waitQueue, start func() (replica.Ticket, error)) (replica.Ticket, error) {
	if lc.isNext(q) {
		ticket, err := start()
		if !errors.Is(err, replica.ErrBusy) {
			return ticket, err
		}
	}
	lc.waitIn(q)
	return 0, nil
}

// open calls [replica.Replica.Open] through [LoopContext.startOp].
func (lc LoopContext) open(moduleName string, body []byte, options replica.OpenOptions) (replica.Ticket, error) {
	open := func() (replica.Ticket, error) { return lc.Replica.Open(lc.Now, moduleName, body, options) }
	joinsOpenProposal := options.Support != 0 && lc.Replica.Find(moduleName, body) != 0
	if joinsOpenProposal || len(body) > replica.MaxOpenBytes { // It doesn't need quota, or will be refused.
		return lc.startOp(&lc.queues.ops, open)
	}

	return lc.startOp(&lc.queues.proposals, func() (replica.Ticket, error) {
		if !lc.Replica.HasQuota(len(body)) {
			return 0, replica.ErrBusy
		}
		return open()
	})
}
