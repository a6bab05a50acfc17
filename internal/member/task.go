package member

import (
	"container/list"
	"context"
	"sync"
	"time"

	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// A LoopContext represents one step of a task on the event loop, and is the task's only access to the loop's state.
// It's only valid during that step: don't keep it or pass it to another goroutine.
type LoopContext struct {
	view
	Now  protocols.Time
	loop *loop // nil for a Monitor, which has no loop
	task *loopTask

	// Events contains the events since the task's last step. It's empty in the first step, and incomplete after the
	// task has waited in a waitQueue.
	Events []module.Event

	// Effects collects the effects for the next batch. A task appends whatever the core returns.
	Effects *core.Effects
}

// Local returns the view of the member that a module's reactor sees.
func (lc LoopContext) Local(moduleName string) module.Local {
	return lc.Core.Replica.Local(lc.Now, moduleName)
}

// A loopTask is a function that the event loop runs on behalf of another goroutine.
//
// The core has no locks, so only the event loop may touch it. Other goroutines send the loop a step function, which
// must not block. The loop runs it once, then again after each batch of inputs until it reports that it's done. Each
// run gets a [LoopContext]. The caller only gets the result after the effects of every step have been written.
type loopTask struct {
	step   func(lc LoopContext) (done bool, err error)
	result chan error // buffered for a single result

	mu        sync.Mutex // held while step runs
	abandoned bool       // set by the caller; step never runs after that
	done      bool       // only the loop writes done and err
	err       error
	nextQueue *waitQueue // queue that the last step asked to wait in, or nil

	// queue is the queue the task is in, or nil, and place is its position there. Only move sets them.
	queue *waitQueue
	place *list.Element
}

// runStep runs one step of the task, unless the caller has abandoned it.
func (task *loopTask) runStep(lc LoopContext) (isAbandoned bool) {
	task.mu.Lock()
	defer task.mu.Unlock()

	lc.task = task
	task.nextQueue = nil
	if !task.abandoned {
		task.done, task.err = task.step(lc)
		task.done = task.done || task.err != nil
	}

	if task.done {
		task.nextQueue = nil
	}
	task.move()
	return task.abandoned
}

// Await runs step on the event loop until it's done or fails. If ctx is done or the member stops first, Await returns
// the reason. step never runs after Await returns, so the caller can safely read whatever it wrote.
func (m *Member) Await(ctx context.Context, step func(lc LoopContext) (done bool, err error)) error {
	if err := ctx.Err(); err != nil {
		return err
	}

	task := &loopTask{step: step, result: make(chan error, 1)}
	defer func() {
		task.mu.Lock()
		defer task.mu.Unlock()
		task.abandoned = true
		if task.queue != nil {
			go m.dequeueAbandoned(task)
		}
	}()

	tasks := m.tasks
	for {
		select {
		case tasks <- task:
			tasks = nil // A nil channel is never ready, so the task is only sent once.
		case err := <-task.result:
			return err
		case <-ctx.Done():
			return ctx.Err()
		case <-m.ctx.Done():
			return context.Cause(m.ctx)
		}
	}
}

// dequeueAbandoned resends an abandoned task to the loop so that runStep removes it from its queue. Otherwise it would
// stay there until it reached the front, which could take a long time.
func (m *Member) dequeueAbandoned(task *loopTask) {
	select {
	case m.tasks <- task:
	case <-m.ctx.Done():
	}
}

// do runs f once on the event loop.
func (m *Member) do(ctx context.Context, f func(lc LoopContext) error) error {
	return m.Await(ctx, func(lc LoopContext) (bool, error) { return true, f(lc) })
}

// query runs f once on the event loop and returns its result.
func query[T any](ctx context.Context, m *Member, f func(lc LoopContext) (T, error)) (T, error) {
	var result T
	err := m.do(ctx, func(lc LoopContext) (err error) {
		result, err = f(lc)
		return err
	})
	if err != nil {
		return *new(T), err
	}
	return result, nil
}

// withTimeToSpare returns a context that ends after limit, or halfway to ctx's deadline, so that the caller still has
// time to report its result.
func withTimeToSpare(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)/2)
	}
	return context.WithTimeout(ctx, limit)
}
