package api

import (
	"context"

	"connectrpc.com/connect"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/protocols"
)

func (s *service) ListPaydays(ctx context.Context, _ *connect.Request[v1.ListPaydaysRequest]) (*connect.Response[v1.ListPaydaysResponse], error) {
	var paydays []federation.RequestView
	err := s.Daemon.View(ctx, func(_ protocols.Time, core *federation.Core) { paydays = core.Paydays() })
	return answered(&v1.ListPaydaysResponse{Paydays: protocols.Map(paydays, func(p federation.RequestView) *v1.PoolPayday {
		return &v1.PoolPayday{Txid: p.TxID.String(), Height: uint32(p.Height), Miners: int32(p.Title.Payees), Amount: int64(p.Paid), Fee: int64(p.Fee)}
	})}, err)
}
