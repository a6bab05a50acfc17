package service

import (
	"context"
	"errors"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
)

func (s *Service) ParsePayoutList(
	_ context.Context, request *pb.ParsePayoutListRequest,
) (*pb.ParsePayoutListResponse, error) {
	list, err := bitcoin.ParseList(s.network, "list", []byte(request.GetText()))
	if err == nil {
		return &pb.ParsePayoutListResponse{Order: s.order(list), PayoutId: list.PayoutID}, nil
	}

	var bad *bitcoin.ListError
	if !errors.As(err, &bad) {
		return nil, err
	}
	response := new(pb.ParsePayoutListResponse)
	for _, p := range bad.Problems {
		response.Problems = append(response.Problems, &pb.ParsePayoutListResponse_Problem{
			Line:        int32(p.Line),
			Description: p.Err.Error(),
			Hint:        p.Fix,
		})
	}
	return response, nil
}
