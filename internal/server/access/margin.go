package access

import (
	"context"
	"time"
)

// maxMargin is the longest time by which a handler gives up before its caller does.
const maxMargin = time.Second

// WithMargin returns a context that ends shortly before ctx. A caller whose deadline expires then still gets the
// member's response, which reports whether the call has changed anything.
func WithMargin(ctx context.Context) (context.Context, context.CancelFunc) {
	deadline, ok := ctx.Deadline()
	if !ok {
		return context.WithCancel(ctx)
	}
	margin := min(time.Until(deadline)/4, maxMargin)
	return context.WithDeadline(ctx, deadline.Add(-margin))
}
