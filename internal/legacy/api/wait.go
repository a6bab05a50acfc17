package api

import (
	"cmp"
	"context"
	"errors"
	"time"

	"connectrpc.com/connect"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/legacy/federation"
)

const (
	defaultWait = 60 * time.Second
	maxWait     = 3600 // seconds
	fullID      = 64   // hex digits
)

// WaitRequest looks again after each event: the subscription begins before the first look, so
// that no change falls between them. A request named in full may be unknown at first: another
// member made it a moment ago.
func (s *service) WaitRequest(ctx context.Context, req *connect.Request[v1.WaitRequestRequest]) (*connect.Response[v1.WaitRequestResponse], error) {
	wait := time.Duration(req.Msg.TimeoutSeconds) * time.Second
	if wait == 0 {
		wait = defaultWait
	}
	if req.Msg.TimeoutSeconds > maxWait {
		return nil, asError(errTimeout)
	}
	sub := s.Daemon.Subscribe()
	defer sub.Close()
	timer := time.NewTimer(wait)
	defer timer.Stop()
	for over := false; ; {
		r, err := look(ctx, s.Daemon, func(core *federation.Core) (*v1.Request, error) {
			v, err := core.Request(req.Msg.Id)
			return s.request(v), err
		})
		awaited := errors.Is(err, federation.ErrRequestUnknown) && len(req.Msg.Id) == fullID && !over
		if err != nil && !awaited {
			return nil, asError(err)
		}
		if !awaited {
			reached, final, err := progress(r, req.Msg)
			if err != nil {
				return nil, asError(err)
			}
			if reached || final || over {
				when := s.blockTimes(ctx)
				r.Proposed, r.Confirmed = when(r.Born), when(r.Height)
				return connect.NewResponse(&v1.WaitRequestResponse{Request: r, Reached: reached}), nil
			}
		}
		select {
		case <-sub.C:
			for len(sub.C) > 0 { // one look serves all of them
				<-sub.C
			}
		case <-timer.C:
			over = true
		case <-ctx.Done():
			return nil, asError(context.Cause(ctx))
		}
	}
}

// progress reports whether r has reached what the caller waits for, and whether it has ended without.
func progress(r *v1.Request, want *v1.WaitRequestRequest) (reached, final bool, err error) {
	switch want.Until {
	case v1.RequestState_REQUEST_STATE_UNSPECIFIED, v1.RequestState_REQUEST_STATE_SIGNED:
		reached = r.State == v1.RequestState_REQUEST_STATE_SIGNED || r.State == v1.RequestState_REQUEST_STATE_CONFIRMED
	case v1.RequestState_REQUEST_STATE_CONFIRMED:
		if r.Kind == v1.RequestKind_REQUEST_KIND_MESSAGE {
			return false, false, errUntil
		}
		reached = r.State == v1.RequestState_REQUEST_STATE_CONFIRMED
	default:
		return false, false, errUntil
	}
	final = r.State == v1.RequestState_REQUEST_STATE_WITHDRAWN || r.State == v1.RequestState_REQUEST_STATE_EXPIRED
	if cmp.Or(want.ListId, r.ListId) != r.ListId || cmp.Or(want.Txid, r.Txid) != r.Txid {
		return false, final || r.State == v1.RequestState_REQUEST_STATE_CONFIRMED, nil // one that is only signed may still be replaced
	}
	return reached, final, nil
}
