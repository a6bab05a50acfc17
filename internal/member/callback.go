package member

import (
	"context"
	"errors"
	"time"
)

// maxPause is how long the loop waits for a function of the application. The loop cannot go on beside the function, so
// the member then stops. That also ends the deadlock of a function that calls the member.
const maxPause = time.Minute

var errBlocked = errors.New("the function given to View, ViewUntil or Update has blocked the member for a minute; " +
	"it must be quick, and must not call the member")

// ViewUntil calls read while the loop is paused, so that read can look at the state of any module. It calls read once
// the state is trusted (R11), and again after each batch, until read returns true.
func (m *Member) ViewUntil(ctx context.Context, read func() (done bool)) error {
	return m.callBack(ctx, read, func(t turn, read func() bool) bool { return t.IsTrusted() && read() })
}

// Update calls change while the loop is paused, and then consults the reactors again. If change panics, the member
// stops, because a reactor that is half changed must not vote.
func (m *Member) Update(ctx context.Context, change func()) error {
	changeOrStop := func() (hasReturned bool) {
		defer func() {
			if !hasReturned {
				m.fail(errors.New("the function given to Update has panicked"))
			}
		}()
		change()
		return true
	}
	return m.callBack(ctx, changeOrStop, func(t turn, change func() bool) bool {
		t.Replica.Refresh(t.now) // takes effect after this turn
		return change()
	})
}

// callBack is await for a step that calls f, a function of the application. step gets a stand-in that runs f in the
// caller's goroutine, so a panic or runtime.Goexit in f reaches the caller and leaves the loop running.
func (m *Member) callBack(ctx context.Context, f func() (done bool), step func(t turn, f func() bool) bool) error {
	paused, again, result := make(chan struct{}), make(chan bool, 1), make(chan error, 1)
	defer close(again) // releases the loop if f does not return
	standIn := func() (done bool) {
		paused <- struct{}{} // the caller is receiving, because await does not return during a step
		select {
		case more := <-again:
			return !more
		case <-time.After(maxPause):
			m.fail(errBlocked)
		case <-m.ctx.Done():
		}
		return true
	}
	go func() { result <- m.await(ctx, func(t turn) (bool, error) { return step(t, standIn), nil }) }()
	for {
		select {
		case <-paused:
			again <- !f()
		case err := <-result:
			return err
		}
	}
}
