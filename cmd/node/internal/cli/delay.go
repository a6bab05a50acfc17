package cli

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/api/v1/frostfedv1connect"
	"github.com/frostfed/frostfed/internal/base/repeat"
	"github.com/frostfed/frostfed/internal/base/xslices"
)

// delayCheckInterval is how long a call may block before we ask the member why, and how often we ask again.
const delayCheckInterval = 2 * time.Second

// slowNote is printed if a change is still blocked after slowChecks checks that found no cause. A member that freezes
// or loses power doesn't close its connections, so it takes the others about ten seconds to notice.
const (
	slowNote   = "still waiting for the other members to respond"
	slowChecks = 2
)

// unexplainedCalls don't get a note, because their commands already report the node's health or their own progress.
var unexplainedCalls = []string{
	frostfedv1connect.MemberServiceGetStatusProcedure,
	frostfedv1connect.MemberServiceCheckHealthProcedure,
	frostfedv1connect.MemberServiceWaitSigningRequestProcedure,
	frostfedv1connect.AdminServiceStopProcedure,
}

// A delayExplainer tells the user why an API call is blocked. Without it, a command would be silent until its timeout
// whenever the federation has no quorum.
type delayExplainer struct {
	app       *App
	member    MemberClient // set before the first call
	explained atomic.Bool  // a command prints at most one cause
}

func (d *delayExplainer) intercept(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, req connect.AnyRequest) (connect.AnyResponse, error) {
		if d.app.HideNotes || slices.Contains(unexplainedCalls, req.Spec().Procedure) {
			return next(ctx, req)
		}

		// The watcher stops before the call returns, so it can't write to stderr at the same time as the command.
		watchCtx, stop := context.WithCancel(ctx)
		var watcher sync.WaitGroup
		watcher.Go(func() { d.watch(watchCtx, hasSideEffects(req)) })
		defer watcher.Wait()
		defer stop()
		return next(ctx, req)
	}
}

// watch polls the node until it reports a cause for the delay or ctx is done.
func (d *delayExplainer) watch(ctx context.Context, isChange bool) {
	for checks := 1; !d.explained.Load() && repeat.Pause(ctx, delayCheckInterval); checks++ {
		status, err := d.member.GetStatus(withoutStaleCheck(ctx), &pb.GetStatusRequest{})
		if err != nil {
			return // the blocked call will report its own error
		}
		cause, ok := delayCause(status)
		if ok && d.explained.CompareAndSwap(false, true) {
			fmt.Fprintf(d.app.Err, "frostfed: %s\n", Clean(cause))
		}
		if !ok && isChange && checks == slowChecks {
			fmt.Fprintf(d.app.Err, "frostfed: %s\n", slowNote)
		}
	}
}

// delayCause describes what keeps the member from committing to the log. It returns false if no cause is known.
func delayCause(status *pb.Status) (string, bool) {
	quorum := xslices.Find(status.Waits, func(w *pb.Wait) bool { return w.Reason == pb.Wait_REASON_QUORUM })
	if quorum != nil {
		committee := status.Committee
		return fmt.Sprintf("waiting for a quorum: %d of %d members must be online; can't reach %s",
			committee.GetThreshold(), len(committee.GetMembers()), RefNames(quorum.Members)), true
	}
	if status.Healthy || len(status.Diagnoses) == 0 {
		return "", false
	}
	return fmt.Sprintf("still waiting: %s; see 'frostfed status'", status.Diagnoses[0].Cause), true
}
