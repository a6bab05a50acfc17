// Package blocking limits the wait for operations that can block forever, such as reading from a hung network drive.
//
// They can't be interrupted. One that times out keeps running in the background and may still take effect.
package blocking

import (
	"context"
	"fmt"
	"os"
	"sync"
	"time"
)

// Timeout is the maximum time a caller waits for an operation.
const Timeout = 5 * time.Second

// ErrTimeout means that an operation didn't finish within Timeout. It wraps os.ErrDeadlineExceeded.
var ErrTimeout = fmt.Errorf("%w after %v", os.ErrDeadlineExceeded, Timeout)

// A Queue runs one operation at a time, so that retries on a hung drive don't tie up more and more threads. The zero
// value is ready to use.
type Queue struct {
	once sync.Once
	busy chan struct{}
}

// Call runs op once the queue is free, and returns its result. If that takes too long, it returns ErrTimeout or the
// context's error, whichever comes first.
func Call[T any](ctx context.Context, q *Queue, op func() (T, error)) (T, error) {
	q.once.Do(func() { q.busy = make(chan struct{}, 1) })
	timeout := time.NewTimer(Timeout)
	defer timeout.Stop()

	var zero T
	select {
	case q.busy <- struct{}{}:
	case <-timeout.C:
		return zero, ErrTimeout
	case <-ctx.Done():
		return zero, ctx.Err()
	}

	var value T // value and err belong to the goroutine until it closes done
	var err error
	done := make(chan struct{})
	go func() {
		value, err = op()
		<-q.busy
		close(done)
	}()

	select {
	case <-done:
		return value, err
	case <-timeout.C:
		return zero, ErrTimeout
	case <-ctx.Done():
		return zero, ctx.Err()
	}
}

// Do is like Call, for an operation that has no result and doesn't need to be canceled.
func (q *Queue) Do(op func() error) error {
	_, err := Call(context.Background(), q, func() (struct{}, error) { return struct{}{}, op() })
	return err
}

// Interruptible returns the result of op, or ctx.Err() if ctx is done first. In that case, op keeps running in the
// background.
func Interruptible[T any](ctx context.Context, op func() (T, error)) (T, error) {
	done := make(chan struct{})
	var value T // the goroutine owns value and err until it closes done
	var err error
	go func() {
		defer close(done)
		value, err = op()
	}()

	select {
	case <-done:
		return value, err
	case <-ctx.Done():
		var zero T
		return zero, ctx.Err()
	}
}
