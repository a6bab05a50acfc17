package server

import (
	"context"

	"connectrpc.com/connect"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/api/v1/frostfedv1connect"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/internal/server/rpc"
	"github.com/frostfed/frostfed/protocols/membership"
)

// Funds is the half of the API that depends on the funds modules. It's implemented by internal/funds/service. This
// package must not import that one, or every binary with a server would link the wallet.
type Funds interface {
	frostfedv1connect.FundsServiceHandler

	// ErrorClasses returns the error classes for all calls, including MemberService's.
	ErrorClasses() rpc.Classes

	// EncodeChange encodes a change that the signing half doesn't handle as a module proposal.
	EncodeChange(p *pb.Proposal) (moduleName string, body []byte, err error)

	// SetChange is the inverse of EncodeChange. It leaves the change unset if it can't decode the proposal.
	SetChange(p *pb.Proposal, moduleName string, body []byte)

	// ResolveChange returns the error for a call that failed with err to propose or approve a change. It's nil if the
	// change is a payout that the members have accepted anyway.
	ResolveChange(ctx context.Context, change member.Change, err error) error

	// Describe writes the review of a funds change and warns of its consequences.
	Describe(r rpc.Reviewer)

	// AddDetails completes the descriptions of proposals with whatever depends on the state of the funds modules.
	AddDetails(ctx context.Context, r rpc.Roster, proposals ...*pb.Proposal)

	// BondFacts returns the bond-related facts for the preview of a membership change that removes departing.
	BondFacts(p *member.Preview, departing []*membership.Card) []*pb.Preview_Fact

	HasBonds() bool
	ValidatesSpends() bool // whether this member has a validator for spends
}

// noFunds implements Funds for a signing-only member. FundsService is still served so that callers learn why their
// calls fail, but noFundsInterceptor rejects them before they reach the embedded handler.
type noFunds struct {
	frostfedv1connect.UnimplementedFundsServiceHandler
}

func (noFunds) EncodeChange(*pb.Proposal) (string, []byte, error) {
	return "", nil, member.ErrNoFunds
}

func (noFunds) ResolveChange(_ context.Context, _ member.Change, err error) error { return err }

func (noFunds) ErrorClasses() rpc.Classes                                        { return rpc.SigningClasses }
func (noFunds) SetChange(*pb.Proposal, string, []byte)                           {}
func (noFunds) Describe(rpc.Reviewer)                                            {}
func (noFunds) AddDetails(context.Context, rpc.Roster, ...*pb.Proposal)          {}
func (noFunds) BondFacts(*member.Preview, []*membership.Card) []*pb.Preview_Fact { return nil }
func (noFunds) HasBonds() bool                                                   { return false }
func (noFunds) ValidatesSpends() bool                                            { return false }

// noFundsInterceptor fails every call with member.ErrNoFunds, regardless of its arguments.
type noFundsInterceptor struct{}

func (noFundsInterceptor) WrapUnary(connect.UnaryFunc) connect.UnaryFunc {
	return func(context.Context, connect.AnyRequest) (connect.AnyResponse, error) { return nil, member.ErrNoFunds }
}

func (noFundsInterceptor) WrapStreamingHandler(connect.StreamingHandlerFunc) connect.StreamingHandlerFunc {
	return func(ctx context.Context, _ connect.StreamingHandlerConn) error {
		return rpc.SigningClasses.ToStatus(ctx, member.ErrNoFunds)
	}
}

func (noFundsInterceptor) WrapStreamingClient(next connect.StreamingClientFunc) connect.StreamingClientFunc {
	return next
}
