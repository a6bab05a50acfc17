package cli

import (
	"context"
	"errors"
	"time"

	pb "github.com/frostfed/frostfed/api/v1"
)

var errDaemonHung = errors.New("the daemon didn't respond in time")

// hungAfter is how long a call can overrun its expected duration before the daemon is considered hung. It's longer than
// the default health check timeout.
const hungAfter = 30 * time.Second

// CallWithTimeout makes a call that should finish within expected. If there's still no response hungAfter later, it
// reports that the daemon is hung.
func CallWithTimeout[T any](
	ctx context.Context, expected time.Duration, call func(context.Context) (T, error),
) (T, error) {
	limit := expected + hungAfter
	if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) < limit {
		return call(ctx) // the user's own timeout is too short to show that the daemon is hung
	}

	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	res, err := call(ctx)

	// The deadline is propagated to the daemon, which may report the timeout before ctx expires here.
	hasExpired := err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded)
	if hasExpired || HasReason(err, pb.ErrorInfo_REASON_TIMEOUT) {
		err = FailAs(ReasonTimeout, errDaemonHung,
			"the daemon or its disk is hung; check the daemon and system logs, then fix the disk or restart the daemon")
	}
	return res, err
}
