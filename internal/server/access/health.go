package access

import (
	"context"
	"sync"
	"time"

	"connectrpc.com/connect"

	pb "github.com/frostfed/frostfed/api/v1"
)

// testInterval is the least time between two tests of the log for callers without the right admin. Each test is an
// entry in the log, so a caller that may only read could otherwise use up this member's budget of commands.
const testInterval = 5 * time.Second

// A logTest is one call of CheckHealth that several callers share.
type logTest struct {
	done chan struct{} // closed when the fields below are set

	ended    time.Time
	response *pb.CheckHealthResponse // nil after an error
}

// logTests holds the newest test.
type logTests struct {
	mu   sync.Mutex
	last *logTest
}

// currentTest returns the test that is running or has just ended, or else starts a test. The test does not depend on
// the caller, who could otherwise hang up and begin the next test at once.
func (s *Server) currentTest() *logTest {
	s.tests.mu.Lock()
	defer s.tests.mu.Unlock()
	if last := s.tests.last; last != nil {
		select {
		case <-last.done:
			if time.Since(last.ended) < testInterval {
				return last
			}
		default:
			return last
		}
	}

	test := &logTest{done: make(chan struct{})}
	s.tests.last = test
	s.wg.Go(func() {
		defer close(test.done)
		test.response, _ = s.member.CheckHealth(s.ctx, new(pb.CheckHealthRequest)) // checkHealth finds the error again
		test.ended = time.Now()
	})
	return test
}

// checkHealth is CheckHealth with a shared test and a fresh status.
func (s *Server) checkHealth(ctx context.Context, request *pb.CheckHealthRequest) (connect.AnyResponse, error) {
	var timeout <-chan time.Time
	if request.Timeout != nil {
		timeout = time.After(request.Timeout.AsDuration())
	}

	response := new(pb.CheckHealthResponse)
	test := s.currentTest()
	select {
	case <-test.done:
		response.Healthy = test.response.GetHealthy()
		response.Latency = test.response.GetLatency()
	case <-timeout:
	case <-ctx.Done():
	}

	var err error
	if response.Status, err = s.member.GetStatus(ctx, new(pb.GetStatusRequest)); err != nil {
		return nil, explainEnd(ctx, forward(err))
	}
	response.Healthy = response.Healthy && response.Status.Healthy // the test may be older than a fault
	return connect.NewResponse(response), nil
}
