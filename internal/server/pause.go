package server

import (
	"context"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/member"
)

func (s *service) Pause(ctx context.Context, request *pb.PauseRequest) (*pb.PauseResponse, error) {
	err := s.member.Pause(ctx, request.GetReason())
	return new(pb.PauseResponse), err
}

func (s *service) Resume(ctx context.Context, _ *pb.ResumeRequest) (*pb.ResumeResponse, error) {
	err := s.member.Resume(ctx)
	return new(pb.ResumeResponse), err
}

func (conv converter) pauses(members []member.Peer) []*pb.Status_Pause {
	var pauses []*pb.Status_Pause
	for _, p := range members {
		if p.Paused {
			pauses = append(pauses, &pb.Status_Pause{Member: conv.Ref(p.ID), Reason: p.PauseReason})
		}
	}
	return pauses
}
