package server

import (
	"context"
	"slices"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/server/rpc"
)

// LeftOpen lists the proposals and signing requests that a credential has left open. It doesn't fail, because that
// would look as if the revocation had.
func (s *Server) LeftOpen(ctx context.Context, credential string) *pb.LeftOpen {
	m := s.service.member
	left, err := m.LeftOpen(ctx, credential)
	if err != nil {
		m.Log.Warn("couldn't list what a revoked token left open", "token", credential, "err", err)
		return &pb.LeftOpen{Incomplete: true}
	}

	out := &pb.LeftOpen{Incomplete: !left.IsComplete}
	for _, p := range left.Proposals {
		change := new(pb.Proposal)
		s.service.funds.SetChange(change, p.Module, p.Body)

		isApproved := slices.Contains(p.Cosponsors, p.Author)
		out.Proposals = append(out.Proposals, &pb.LeftOpen_Item{
			Name:             rpc.ProposalName(p.ID),
			OperatorApproved: isApproved,
			OthersApproved:   len(p.Cosponsors) > 1 || (len(p.Cosponsors) == 1 && !isApproved),
			Cancellation:     change.GetCancel() != nil,
		})
	}
	for _, r := range left.Requests {
		out.SigningRequests = append(out.SigningRequests, &pb.LeftOpen_Item{
			Name:             rpc.SigningCollection + r.ID.String(),
			OperatorApproved: r.IsOperatorApproved,
		})
	}
	return out
}
