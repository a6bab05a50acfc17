package cli

import (
	"cmp"
	"context"
	"errors"
	"net/http/httptrace"
	"os"
	"os/signal"
	"sync/atomic"
	"syscall"

	"connectrpc.com/connect"

	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
)

// An outcome tracks whether the running command may have changed anything, which decides how its errors are reported.
type outcome struct {
	// mayHaveChanged is set by MarkChanged, and by an API call with side effects unless it was never sent or the member
	// refused it. It's never cleared, because refusing one call doesn't undo an earlier one.
	mayHaveChanged bool

	// interrupt cancels the command's context. It is nil outside Execute.
	interrupt context.CancelFunc

	// releaseSignals undoes catchSignals. It is nil until the signals are caught.
	releaseSignals func()
}

// isUnknown reports whether a command that fails with err has an unknown outcome. Once something may have changed, any
// other exit code would tell a script that it's safe to make the change again. The only exception is [NoEffect].
func (o *outcome) isUnknown(err error) bool {
	f, isFailure := errors.AsType[*Failure](err)
	hadNoEffect := isFailure && f.hadNoEffect
	return o.mayHaveChanged && !hadNoEffect
}

// MarkChanged records a change that the command didn't send through [App.Client], which records its own. That's either
// a local change, or one that was already under way when the command started.
func (a *App) MarkChanged() {
	a.outcome.catchSignals()
	a.outcome.mayHaveChanged = true
}

// trackChanges is a client interceptor that records the outcome of calls with side effects.
func (a *App) trackChanges(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, request connect.AnyRequest) (connect.AnyResponse, error) {
		if !hasSideEffects(request) || ctx.Err() != nil { // nothing is sent once ctx has ended
			return next(ctx, request)
		}

		// An error's type doesn't show whether the request was sent: a handshake and a response can fail the same way.
		var hasConnected atomic.Bool
		trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { hasConnected.Store(true) }}

		a.outcome.catchSignals()
		response, err := next(httptrace.WithClientTrace(ctx, trace), request)
		if err == nil || (hasConnected.Load() && client.OutcomeUnknown(err)) {
			a.outcome.mayHaveChanged = true
		}
		if err != nil {
			a.Resource = cmp.Or(client.ErrorInfo(err).GetResource(), a.Resource)
			return nil, err
		}

		switch result := response.Any().(type) {
		case *pb.Proposal:
			a.Resource = result.Name
		case *pb.SigningRequest:
			a.Resource = result.Name
		}
		return response, nil
	}
}

func hasSideEffects(request connect.AnyRequest) bool {
	switch message := request.Any().(type) {
	case *pb.CheckHealthRequest: // only commits a no-op
		return false
	case interface{ GetPreviewOnly() bool }:
		return !message.GetPreviewOnly()
	}
	return request.Spec().IdempotencyLevel != connect.IdempotencyNoSideEffects
}

// catchSignals keeps a closed terminal or pipe from killing the command before it can report its outcome: SIGHUP
// interrupts it as Ctrl-C does, and writing to a closed pipe returns an error. Commands that only read keep the default
// behavior, so that 'frostfed payout list | head' ends quietly.
func (o *outcome) catchSignals() {
	if o.interrupt == nil || o.releaseSignals != nil {
		return
	}

	caught := []os.Signal{syscall.SIGPIPE}
	if !signal.Ignored(syscall.SIGHUP) { // respect nohup
		caught = append(caught, syscall.SIGHUP)
	}
	signals := make(chan os.Signal, len(caught))
	signal.Notify(signals, caught...)
	go func() {
		for s := range signals {
			if s == syscall.SIGHUP {
				o.interrupt()
			}
		}
	}()

	o.releaseSignals = func() {
		signal.Stop(signals)
		close(signals)
	}
}

// close releases the command's context and signal handlers.
func (o *outcome) close() {
	if o.releaseSignals != nil {
		o.releaseSignals()
	}
	o.interrupt()
}
