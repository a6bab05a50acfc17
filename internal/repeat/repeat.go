// Package repeat does something again after a while.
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

// Until calls try, again after each pause, until it says that this is enough, or returns an error. It returns that
// error, or the one of ctx if that ends first.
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
