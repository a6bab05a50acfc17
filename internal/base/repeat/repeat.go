// Package repeat retries an operation at intervals.
package repeat

import (
	"context"
	"time"
)

// Pause waits, and reports whether ctx is still active.
func Pause(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// Until calls try repeatedly, with a pause between calls, until try reports that it is done or returns an error. Until
// returns that error, or the error of ctx if ctx ends first.
func Until(ctx context.Context, pause time.Duration, try func() (enough bool, err error)) error {
	for {
		if enough, err := try(); enough || err != nil {
			return err
		}
		if !Pause(ctx, pause) {
			return ctx.Err()
		}
	}
}
