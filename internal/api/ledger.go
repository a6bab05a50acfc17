package api

import (
	"context"
	"fmt"

	"connectrpc.com/connect"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/archive"
	"github.com/frostfed/frostfed/internal/daemon"
)

func (s *service) ListLedgerEntries(
	ctx context.Context, request *pb.ListLedgerEntriesRequest,
) (*pb.ListLedgerEntriesResponse, error) {
	q := archive.LedgerQuery{NewestFirst: request.GetNewestFirst(), HideReversed: request.GetHideReversed()}
	p, err := newPage[*pb.LedgerEntry](request, fmt.Sprint(q.NewestFirst, q.HideReversed),
		"account", "kind", "txid", "address", "label", "reference", "reversal")
	if err != nil {
		return nil, err
	}
	q.Account, q.Reference = p.filter.text("account"), p.filter.text("reference") // saves converting other rows
	fetch := func(after uint64, limit int) (daemon.Page[daemon.LedgerRow], error) {
		q.After, q.Limit = after, limit
		return s.node.Ledger(ctx, q)
	}
	err = fill(p, fetch, func(row daemon.LedgerRow) (*pb.LedgerEntry, uint64) { return ledgerEntry(row), row.Number })
	return &pb.ListLedgerEntriesResponse{LedgerEntries: p.items, NextPageToken: p.next}, err
}

func (s *service) StreamLedger(
	ctx context.Context, request *pb.StreamLedgerRequest, stream *connect.ServerStream[pb.StreamLedgerResponse],
) error {
	return toStatus(ctx, s.streamLedger(ctx, request, stream.Send))
}

// streamLedger returns why the stream has ended, which is never nil. It reads the stored rows at the reader's pace, so
// unlike streamEvents it needs no buffer and loses nothing.
func (s *service) streamLedger(
	ctx context.Context, request *pb.StreamLedgerRequest, send func(*pb.StreamLedgerResponse) error,
) error {
	if request.GetAfterNumber() < 0 {
		return invalid("after_number is negative")
	}
	q := archive.LedgerQuery{After: uint64(request.GetAfterNumber()), Limit: maxPageSize}
	for {
		rows, err := s.node.Ledger(ctx, q)
		if err != nil {
			return err
		}
		response := &pb.StreamLedgerResponse{CaughtUp: !rows.More}
		for _, row := range rows.Items {
			response.LedgerEntries, q.After = append(response.LedgerEntries, ledgerEntry(row)), row.Number
		}
		makePrintable(response.ProtoReflect())
		if err := send(response); err != nil {
			return err
		}
		if err := s.node.AwaitLedger(ctx, q.After); err != nil {
			return err
		}
	}
}

func ledgerEntry(row daemon.LedgerRow) *pb.LedgerEntry {
	sign := int64(1)
	if row.IsReversal {
		sign = -1
	}
	e := &pb.LedgerEntry{
		Number:     int64(row.Number),
		Account:    row.Account,
		Kind:       enumOf[pb.LedgerEntry_Kind]("KIND_", row.Kind),
		InSat:      sign * int64(row.In),
		OutSat:     sign * int64(row.Out),
		FeeSat:     sign * int64(row.Fee),
		Txid:       optional(row.TxID),
		Height:     int32(row.Height),
		BlockTime:  timestamp(1000 * row.Time),
		Address:    row.Address,
		Label:      row.Label,
		Reference:  row.Reference,
		Payment:    paymentName(row.Payment),
		Proposal:   proposalName(row.Request),
		Reversal:   row.IsReversal,
		Reverses:   int64(row.Reverses),
		ReversedBy: int64(row.ReversedBy),
	}
	if e.Kind <= pb.LedgerEntry_KIND_MODULE {
		e.Kind, e.ModuleKind = pb.LedgerEntry_KIND_MODULE, row.Kind
	}
	for i, id := range row.Approvers {
		e.Approvers = append(e.Approvers, archivedRef(archive.Node{ID: id, Name: row.Names[i]}))
	}
	return e
}
