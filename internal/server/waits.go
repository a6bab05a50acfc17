package server

import (
	"context"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/server/access"
	"github.com/frostfed/frostfed/internal/server/diagnosis"
	"github.com/frostfed/frostfed/protocols/module"
)

// How long calls wait unless their request says otherwise.
const (
	defaultWait       = time.Minute
	defaultHealthWait = 10 * time.Second
)

// wait converts a wait of the core, and the zero value to nil.
func (r roster) wait(w module.Wait) *pb.Wait {
	if w.Reason == "" {
		return nil
	}
	return &pb.Wait{
		Reason:      diagnosis.WaitReason(w.Reason),
		Subject:     w.Subject,
		EndingEvent: w.Until,
		Members:     xslices.Map(w.Members, r.ref),
	}
}

func (r roster) diagnosis(d diagnosis.Diagnosis) *pb.Diagnosis {
	return &pb.Diagnosis{
		Level:   d.Level,
		Kind:    d.Kind,
		Cause:   d.Cause,
		Action:  d.Action,
		Steps:   d.Steps,
		Detail:  d.Detail,
		Members: xslices.Map(d.Members, r.ref),
	}
}

// waitUpTo calls wait with a time limit. It is no error if the time runs out, and ctx then has time left for a query.
func waitUpTo(
	ctx context.Context, timeout *durationpb.Duration, fallback time.Duration, wait func(context.Context) error,
) error {
	limit := fallback
	if timeout != nil {
		limit = timeout.AsDuration()
		if timeout.CheckValid() != nil || limit < 0 {
			return invalid("timeout is negative or out of range")
		}
	}

	waitCtx, cancel := access.WithMargin(ctx)
	defer cancel()
	waitCtx, cancel = context.WithTimeout(waitCtx, limit)
	defer cancel()

	if err := wait(waitCtx); waitCtx.Err() == nil {
		return err
	}
	return nil
}
