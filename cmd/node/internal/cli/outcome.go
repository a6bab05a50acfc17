package cli

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"os"
	"os/signal"
	"syscall"

	"connectrpc.com/connect"

	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
)

// An outcome tracks whether the running command may have changed anything. Once it may have, an error no longer means
// that nothing happened, and [App.Explain] reports an unknown outcome unless the command knows better.
type outcome struct {
	// mayHaveChanged is set by MarkChanged, and by an API call with side effects unless that call certainly failed.
	// Only the latest such call counts, so that a member's definite refusal keeps its reason.
	mayHaveChanged bool

	// interrupt cancels the command's context. It is nil outside Execute.
	interrupt context.CancelFunc

	// releaseSignals undoes catchSignals. It is nil until the signals are caught.
	releaseSignals func()
}

// MarkChanged records that a command has changed something locally, so that failing to print the result doesn't look
// like failing to make the change. Changes made through [App.Client] are recorded automatically.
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

		a.outcome.catchSignals()
		response, err := next(ctx, request)
		a.outcome.mayHaveChanged = err == nil || (client.OutcomeUnknown(err) && !neverConnected(err))
		if err != nil {
			a.Resource = client.ErrorInfo(err).GetResource()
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

// neverConnected reports whether a call failed while dialing or during the TLS handshake, before it could be sent.
func neverConnected(err error) bool {
	if netErr, ok := errors.AsType[*net.OpError](err); ok && netErr.Op == "dial" {
		return true
	}
	return errors.As(err, new(*tls.CertificateVerificationError)) || errors.As(err, new(tls.RecordHeaderError)) ||
		errors.Is(err, http.ErrSchemeMismatch)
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
