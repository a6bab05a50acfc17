package cli

import (
	"context"
	"errors"
	"strings"
	"sync"

	"connectrpc.com/connect"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/api/v1/frostfedv1connect"
)

// staleness is the node's verdict on whether its answers to the running command may be out of date. A command only asks
// once, however many calls it makes.
type staleness struct {
	mu      sync.Mutex // held while asking, so that concurrent reads wait for the verdict
	isKnown bool
	warning string // Status.stale_warning
}

// A staleChecker asks for that verdict before a command's first read. The check has to come first, because it makes an
// idle member catch up.
type staleChecker struct {
	app    *App
	member MemberClient // set before the first call
}

func (c *staleChecker) intercept(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, req connect.AnyRequest) (connect.AnyResponse, error) {
		// The admin service is about this process, so its answers don't come from the log.
		isAdmin := strings.HasPrefix(req.Spec().Procedure, "/"+frostfedv1connect.AdminServiceName+"/")
		if isAdmin || c.app.ReportsHealth || ctx.Value(skipsCheckKey{}) != nil {
			return next(ctx, req)
		}

		if !hasSideEffects(req) {
			if err := c.check(ctx); err != nil {
				return nil, err
			}
			return next(ctx, req)
		}

		// A change such as a pause must not wait for the check, and only needs it if the target wasn't found.
		res, err := next(ctx, req)
		if HasReason(err, pb.ErrorInfo_REASON_NOT_FOUND) {
			_ = c.check(ctx) // the refusal says more about the command than a failed check would
		}
		return res, err
	}
}

// check gets the verdict and prints any warning, unless it already has.
func (c *staleChecker) check(ctx context.Context) error {
	s := &c.app.staleness
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isKnown {
		return nil
	}

	status, err := CallWithTimeout(withoutStaleCheck(ctx), 0, func(ctx context.Context) (*pb.Status, error) {
		return c.member.GetStatus(ctx, &pb.GetStatusRequest{})
	})
	if err != nil {
		return err
	}

	s.isKnown = true
	s.warning = status.StaleWarning
	if !c.app.HideNotes {
		c.app.WarnIfStale()
	}
	return nil
}

// CheckStale warns if the node may be out of date. Unary reads do this automatically, but streams don't.
func (a *App) CheckStale(ctx context.Context, member MemberClient) error {
	checker := staleChecker{app: a, member: member}
	return checker.check(ctx)
}

type skipsCheckKey struct{}

// withoutStaleCheck marks the calls that the client makes for itself, rather than for the command.
func withoutStaleCheck(ctx context.Context) context.Context {
	return context.WithValue(ctx, skipsCheckKey{}, true)
}

// WarnIfStale prints a warning if the node said that its answers may be out of date. Commands only need to call it if
// they set HideNotes.
func (a *App) WarnIfStale() {
	if warning := a.staleness.warning; warning != "" {
		a.Warn("this may be out of date: " + warning + "; see 'frostfed status'")
	}
}

// doubtAbsence turns "not found" into "not ready" if the node may simply not have heard of the thing yet. A [NoEffect]
// error stands, because its command has stronger evidence than the node's last state.
func (a *App) doubtAbsence(err error, e Explanation) Explanation {
	f, isFailure := errors.AsType[*Failure](err)
	if e.Reason != ReasonNotFound || a.staleness.warning == "" || (isFailure && f.hadNoEffect) {
		return e
	}
	return Explanation{
		Reason:  ReasonNotReady,
		Message: e.Message + " (this node may be out of date)",
		Hint:    "see 'frostfed status', then try again or ask another member",
	}
}
