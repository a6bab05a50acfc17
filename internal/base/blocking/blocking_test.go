package blocking

import (
	"context"
	"errors"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestRetriesDoNotPileUpBehindHungOperation(t *testing.T) {
	tests := map[time.Duration]error{Timeout / 2: context.DeadlineExceeded, 2 * Timeout: ErrTimeout}
	for limit, want := range tests {
		synctest.Test(t, func(t *testing.T) {
			var q Queue
			var started atomic.Int32
			release := make(chan struct{})
			op := func() (int32, error) {
				count := started.Add(1)
				<-release
				return count, io.EOF
			}

			for range 3 {
				ctx, cancel := context.WithTimeout(t.Context(), limit)
				if _, err := Call(ctx, &q, op); !errors.Is(err, want) {
					t.Errorf("Call with a limit of %v = %v, want %v", limit, err, want)
				}
				cancel()
			}

			close(release)
			if count, err := Call(t.Context(), &q, op); count != 2 || err != io.EOF {
				t.Errorf("Call after recovery = %d, %v; want 2, EOF", count, err)
			}
		})
	}
}
