package api

import (
	"context"
	"errors"
	"sync"
	"time"

	"connectrpc.com/connect"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/protocols"
)

func (s *service) ProbeMembers(ctx context.Context, _ *connect.Request[v1.ProbeMembersRequest]) (*connect.Response[v1.ProbeMembersResponse], error) {
	var members []federation.MemberView
	if err := s.Daemon.View(ctx, func(_ protocols.Time, core *federation.Core) { members = core.Members() }); err != nil {
		return nil, asError(err)
	}
	reply := &v1.ProbeMembersResponse{}
	var wg sync.WaitGroup
	for _, m := range members {
		if m.Self {
			continue
		}
		probe := &v1.MemberProbe{Member: s.member(m.ID)}
		reply.Members = append(reply.Members, probe)
		wg.Go(func() {
			rtt, ahead, err := s.Host.Probe(ctx, m.ID)
			if err != nil {
				probe.Error = err.Error()
				return
			}
			probe.Answered, probe.RttMs, probe.ClockAheadSeconds = true, float64(rtt)/float64(time.Millisecond), ahead.Seconds()
		})
	}
	wg.Wait()
	return connect.NewResponse(reply), nil
}

// copyPart is how much of a database goes into one message.
const copyPart = 256 << 10

func (s *service) CopyState(ctx context.Context, _ *connect.Request[v1.CopyStateRequest], out *connect.ServerStream[v1.CopyStateResponse]) error {
	return asError(s.Deps.CopyState(parts{ctx, out}))
}

// parts writes into a stream.
type parts struct {
	ctx context.Context
	out *connect.ServerStream[v1.CopyStateResponse]
}

func (p parts) Write(b []byte) (n int, err error) {
	for len(b) > 0 {
		if p.ctx.Err() != nil {
			return n, p.ctx.Err()
		}
		part := b[:min(len(b), copyPart)]
		if err := p.out.Send(&v1.CopyStateResponse{Part: part}); err != nil {
			return n, errors.Join(errGone, err)
		}
		n, b = n+len(part), b[len(part):]
	}
	return n, nil
}

var errGone = errors.New("the caller is gone")
