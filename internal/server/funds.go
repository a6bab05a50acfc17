package server

import (
	"context"
	"net/http"

	"connectrpc.com/connect"

	"github.com/frostfed/frostfed/api/v1/frostfedv1connect"
	"github.com/frostfed/frostfed/internal/funds"
	"github.com/frostfed/frostfed/internal/member"
)

// fundsService implements FundsService. Its methods run only in a federation with funds.
type fundsService struct {
	service
	funds *funds.Funds
}

// newFundsHandler returns the path and the handler of FundsService. A member that only signs serves it too, so that
// callers learn why their calls fail.
func newFundsHandler(m *member.Member, options ...connect.HandlerOption) (string, http.Handler) {
	f := funds.Of(m)
	if f.Err() != nil {
		options = append(options, connect.WithInterceptors(noFundsInterceptor{}))
	}
	return frostfedv1connect.NewFundsServiceHandler(&fundsService{service{member: m}, f}, options...)
}

// noFundsInterceptor is an interceptor that refuses every call, whatever its arguments are.
type noFundsInterceptor struct{}

func (noFundsInterceptor) WrapUnary(connect.UnaryFunc) connect.UnaryFunc {
	return func(context.Context, connect.AnyRequest) (connect.AnyResponse, error) { return nil, funds.ErrNoFunds }
}

func (noFundsInterceptor) WrapStreamingHandler(connect.StreamingHandlerFunc) connect.StreamingHandlerFunc {
	return func(ctx context.Context, _ connect.StreamingHandlerConn) error {
		return toStatus(ctx, funds.ErrNoFunds)
	}
}

func (noFundsInterceptor) WrapStreamingClient(next connect.StreamingClientFunc) connect.StreamingClientFunc {
	return next
}
