package server

import (
	"context"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/member"
)

func (s *service) Pause(ctx context.Context, request *pb.PauseRequest) (*pb.PauseResponse, error) {
	return new(pb.PauseResponse), explainOutcome(s.member.Pause(ctx, request.GetReason()), "", "")
}

func (s *service) Resume(ctx context.Context, _ *pb.ResumeRequest) (*pb.ResumeResponse, error) {
	return new(pb.ResumeResponse), explainOutcome(s.member.Resume(ctx), "", "")
}

func (r roster) pauses(members []member.Peer) (pauses []*pb.Status_Pause) {
	for _, p := range members {
		if p.Paused {
			pauses = append(pauses, &pb.Status_Pause{Member: r.ref(p.ID), Reason: p.PauseReason})
		}
	}
	return pauses
}
