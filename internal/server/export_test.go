package server

import (
	"context"

	"connectrpc.com/connect"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/api/v1/frostfedv1connect"
	"github.com/frostfed/frostfed/internal/member"
)

// NewForLoop returns a MemberService for a member from [member.StartLoop], which doesn't have what FundsService needs.
func NewForLoop(m *member.Member) *Server {
	s := &service{member: m, funds: noFunds{}, signingOnly: true}
	options := connect.WithInterceptors(connect.UnaryInterceptorFunc(s.intercept))
	_, handler := frostfedv1connect.NewMemberServiceHandler(s, options)
	return &Server{handler: handler}
}

// AddDetails runs the queries that complete p's description.
func AddDetails(ctx context.Context, m *member.Member, funds Funds, p *pb.Proposal) {
	s := &service{member: m, funds: funds}
	s.addDetails(ctx, converter{funds: funds}, p)
}
