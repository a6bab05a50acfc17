package access

import (
	"context"
	"sync"
	"time"

	"connectrpc.com/connect"

	pb "github.com/frostfed/frostfed/api/v1"
)

// probeInterval is how long the result of a probe is reused.
const probeInterval = 5 * time.Second

// A probe is one call of the member's CheckHealth, whose result several callers share.
//
// CheckHealth submits a no-op to the log, and each member may submit commands only at a limited rate. A read-only token
// could use up that rate by calling it in a loop. So non-admin callers, and tokens that are restricted to keys, share
// one probe in each probeInterval.
type probe struct {
	done chan struct{} // closed when the fields below are set

	ended    time.Time
	response *pb.CheckHealthResponse // nil after an error
}

// A probeCache holds the newest probe, or nil before the first. Only sharedProbe uses it.
type probeCache struct {
	mu   sync.Mutex
	last *probe
}

// sharedProbe returns the probe that is running or has ended within probeInterval, or else starts one. The probe runs
// under the server's context, so a caller that hangs up does not cancel it for the others.
func (s *Server) sharedProbe() *probe {
	s.probes.mu.Lock()
	defer s.probes.mu.Unlock()
	if last := s.probes.last; last != nil {
		select {
		case <-last.done:
			if time.Since(last.ended) < probeInterval {
				return last
			}
		default: // It is still running.
			return last
		}
	}

	p := &probe{done: make(chan struct{})}
	s.probes.last = p
	s.wg.Go(func() {
		defer close(p.done)
		// A failed probe counts as unhealthy. checkHealth reports the cause through its own call of GetStatus.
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

	// The wait ends before the call's deadline, so that there is time left to get the status.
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
	response.Healthy = response.Healthy && response.Status.Healthy // A fault may have occurred since the probe.
	return connect.NewResponse(response), nil
}
