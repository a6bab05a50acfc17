package cli

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

func TestCallGivesUpOnAHungDaemon(t *testing.T) {
	timeout := connect.NewError(connect.CodeDeadlineExceeded, context.DeadlineExceeded)
	detail, err := connect.NewErrorDetail(&pb.ErrorInfo{Reason: pb.ErrorInfo_REASON_TIMEOUT})
	must.Do(t, err)
	timeout.AddDetail(detail)

	calls := map[string]func(context.Context) (struct{}, error){
		"process": func(ctx context.Context) (struct{}, error) {
			<-ctx.Done()
			return struct{}{}, ctx.Err()
		},
		"event loop": func(context.Context) (struct{}, error) { return struct{}{}, timeout },
	}
	for hung, call := range calls {
		synctest.Test(t, func(t *testing.T) {
			_, err := CallWithTimeout(t.Context(), 0, call)
			if hint := new(App).Explain(err).Hint; !strings.Contains(hint, "disk") {
				t.Errorf("with a hung %s the hint is %q, want one that names the disk", hung, hint)
			}
		})
	}
}

func TestShortTimeoutIsNotBlamedOnTheDaemon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()

		_, err := CallWithTimeout(ctx, 0, func(ctx context.Context) (struct{}, error) {
			<-ctx.Done()
			return struct{}{}, ctx.Err()
		})

		if !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("error = %v, want a plain timeout", err)
		}
	})
}
