package access

import (
	"context"
	"sync"
	"time"

	"connectrpc.com/connect"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/server/diagnosis"
)

// probeInterval is how long a probe's result is reused.
const probeInterval = 5 * time.Second

// A probe is a single call to the member's CheckHealth, with the result shared among callers.
//
// CheckHealth submits a no-op to the log, and each member's commands are rate-limited. A read-only token could exhaust
// that limit by calling it in a loop, so non-admin callers and key-restricted tokens share one probe per probeInterval.
type probe struct {
	done chan struct{} // closed when the fields below are set

	ended    time.Time
	response *pb.CheckHealthResponse // nil after an error
}

// A probeCache holds the latest probe, or nil if there hasn't been one. It's only used by sharedProbe.
type probeCache struct {
	mu   sync.Mutex
	last *probe
}

// sharedProbe returns a probe that's still running or finished within probeInterval, starting a new one if necessary.
// Probes use the server's context, so one caller disconnecting doesn't cancel it for the others.
func (s *Server) sharedProbe() *probe {
	s.probes.mu.Lock()
	defer s.probes.mu.Unlock()
	if last := s.probes.last; last != nil {
		select {
		case <-last.done:
			if time.Since(last.ended) < probeInterval {
				return last
			}
		default: // still running
			return last
		}
	}

	p := &probe{done: make(chan struct{})}
	s.probes.last = p
	s.wg.Go(func() {
		defer close(p.done)
		// A failed probe counts as unhealthy. checkHealth reports the cause by calling GetStatus itself.
		p.response, _ = s.member.CheckHealth(s.ctx, new(pb.CheckHealthRequest))
		p.ended = time.Now()
	})
	return p
}

// checkHealth answers CheckHealth from the shared probe and a fresh status.
func (s *Server) checkHealth(ctx context.Context, request *pb.CheckHealthRequest) (connect.AnyResponse, error) {
	var timeout <-chan time.Time
	if request.Timeout != nil {
		limit := request.Timeout.AsDuration()
		if request.Timeout.CheckValid() != nil || limit < 0 {
			return nil, toStatus(invalid("timeout is negative or out of range"))
		}
		timeout = time.After(limit)
	}

	// Stop waiting before the call's deadline, to leave time for fetching the status.
	waitCtx, cancel := WithMargin(ctx)
	defer cancel()

	response := new(pb.CheckHealthResponse)
	p := s.sharedProbe()
	select {
	case <-p.done:
		response.Healthy = p.response.GetHealthy()
		response.Latency = p.response.GetLatency()
	case <-timeout:
	case <-waitCtx.Done():
	}

	var err error
	if response.Status, err = s.member.GetStatus(ctx, new(pb.GetStatusRequest)); err != nil {
		return nil, explainEndedToken(ctx, forwardError(err))
	}
	diagnosis.Reconcile(response)
	return connect.NewResponse(response), nil
}
