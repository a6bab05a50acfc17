package access

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/frostfed/frostfed/api/v1"
)

func TestASharedHealthCheckRefusesAnInvalidTimeout(t *testing.T) {
	f := start(t)
	reader := f.remote(f.token("reader", read))
	timeouts := map[string]*durationpb.Duration{
		"a negative timeout":     {Nanos: -1},
		"a timeout out of range": {Seconds: 1 << 60},
	}

	for name, timeout := range timeouts {
		_, err := reader.CheckHealth(t.Context(), &pb.CheckHealthRequest{Timeout: timeout})
		wantRefusal(t, name, err, pb.ErrorInfo_REASON_INVALID_ARGUMENT, "timeout")
	}

	_, err := reader.CheckHealth(t.Context(), &pb.CheckHealthRequest{Timeout: durationpb.New(0)})
	wantOK(t, "a timeout of zero", err)
}

func TestASharedHealthCheckReturnsTheStatusBeforeItsDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, handlers := newFixture(t, Config{})
		f.member = handlers.Member
		f.probes.last = &probe{done: make(chan struct{})} // The log is stalled, so this probe does not end.
		const limit = 8 * time.Second
		ctx, cancel := context.WithTimeout(t.Context(), limit)
		defer cancel()

		begin := time.Now()
		response, err := f.checkHealth(ctx, new(pb.CheckHealthRequest))
		if err != nil {
			t.Fatalf("checkHealth: %v, want a response", err)
		}

		if got, want := time.Since(begin), limit-maxMargin; got != want {
			t.Errorf("the call took %v, want %v", got, want)
		}
		health := response.Any().(*pb.CheckHealthResponse)
		if health.Healthy {
			t.Error("the member is healthy, want unhealthy while the probe has no result")
		}
		if health.Status == nil {
			t.Error("the response has no status, want one")
		}
	})
}
