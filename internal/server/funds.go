package server

import (
	"context"
	"net/http"
	"slices"

	"connectrpc.com/connect"

	"github.com/frostfed/frostfed/api/v1/frostfedv1connect"
	"github.com/frostfed/frostfed/internal/funds"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/modules/wallet"
	"github.com/frostfed/frostfed/protocols/membership"
)

// fundsService implements FundsService. Its methods run only in a federation with funds.
type fundsService struct {
	service
	funds *funds.Funds
}

// newFundsHandler returns the path and the handler of FundsService. A member that only signs serves it too, so that
// callers learn why their calls fail.
func newFundsHandler(m *member.Member, f *funds.Funds, options ...connect.HandlerOption) (string, http.Handler) {
	if !slices.ContainsFunc(m.Charter.Modules, func(s membership.ModuleSpec) bool { return s.Name == wallet.Name }) {
		options = append(options, connect.WithInterceptors(onlySigns{}))
	}
	return frostfedv1connect.NewFundsServiceHandler(&fundsService{service{m}, f}, options...)
}

// onlySigns is an interceptor that refuses every call, whatever its arguments are.
type onlySigns struct{}

func (onlySigns) WrapUnary(connect.UnaryFunc) connect.UnaryFunc {
	return func(context.Context, connect.AnyRequest) (connect.AnyResponse, error) { return nil, funds.ErrNoBitcoin }
}

func (onlySigns) WrapStreamingHandler(connect.StreamingHandlerFunc) connect.StreamingHandlerFunc {
	return func(ctx context.Context, _ connect.StreamingHandlerConn) error {
		return toStatus(ctx, funds.ErrNoBitcoin)
	}
}

func (onlySigns) WrapStreamingClient(next connect.StreamingClientFunc) connect.StreamingClientFunc {
	return next
}
