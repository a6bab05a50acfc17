package client

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"connectrpc.com/connect"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/api/v1/frostfedv1connect"
	"github.com/frostfed/frostfed/internal/repeat"
)

// retry is how long Follow waits before it calls a member again; less in a test.
var retry = time.Second

// Follow calls handle with each event of a member that came after a cursor, and waits for more. An
// empty cursor stands for now. If the member stops, Follow calls it until it is back, and goes on
// where it was; it logs that with slog, once per outage.
//
// Each time the first event is Opened: unless it says Resumed, events are missing, and handle should
// read the state anew. An event comes again if handle returns the error of a call that the member did
// not answer. Any other error of handle ends Follow, as do the end of ctx and a member that refuses
// the caller. Follow returns what ended it, never nil. KeepAlive messages are not passed to handle.
func Follow(ctx context.Context, member frostfedv1connect.MemberServiceClient, cursor string, handle func(*v1.StreamEventsResponse) error) error {
	for down := false; ; {
		err := follow(ctx, member, &cursor, func(e *v1.StreamEventsResponse) error {
			down = false
			return handle(e)
		})
		if err != nil && !unanswered(err) {
			return err
		}
		if !down {
			slog.Warn("the member does not answer; calling it until it does", "err", err)
		}
		down = true
		if !repeat.Pause(ctx, retry) {
			return ctx.Err()
		}
	}
}

func follow(ctx context.Context, member frostfedv1connect.MemberServiceClient, cursor *string, handle func(*v1.StreamEventsResponse) error) error {
	events, err := member.StreamEvents(ctx, connect.NewRequest(&v1.StreamEventsRequest{Since: *cursor}))
	if err != nil {
		return err
	}
	defer events.Close()
	for events.Receive() {
		if events.Msg().GetKeepAlive() != nil {
			continue
		}
		if err := handle(events.Msg()); err != nil {
			return err
		}
		*cursor = events.Msg().Cursor
	}
	return events.Err()
}

// unanswered reports whether a call failed because the member stopped, or is about to: the error did
// not come from it, or says so.
func unanswered(err error) bool {
	var failed *connect.Error
	return errors.As(err, &failed) && (!connect.IsWireError(err) || failed.Code() == connect.CodeUnavailable)
}
