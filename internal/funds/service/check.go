package service

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/funds"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/internal/member/archive"
	"github.com/frostfed/frostfed/internal/server/rpc"
	"github.com/frostfed/frostfed/protocols/module"
)

// These limit the size of a response. A faulty member can open many orders with the same payout ID, and each can differ
// in thousands of rows.
const (
	maxConflicts    = 8
	maxConflictRows = 100

	// maxDetailedOrders is the number of open orders in a response whose conflicts include their rows.
	maxDetailedOrders = 5
)

// CheckPayout returns the outcome of an order without proposing it. Approvals only add up if the orders are identical,
// so it also shows how the order differs from its rivals, the other orders with the same payout ID.
func (s *Service) CheckPayout(
	ctx context.Context, request *pb.CheckPayoutRequest,
) (*pb.CheckPayoutResponse, error) {
	r, err := s.roster(ctx)
	if err != nil {
		return nil, err
	}
	body, err := s.encodeOrder(request.GetPayoutId(), request.GetOrder())
	if err != nil {
		return nil, err
	}
	own, err := treasury.ParseProposal(body)
	if err != nil {
		return nil, err
	}

	forecast, err := s.funds.Payouts().Forecast(ctx, body, request.GetOverridePolicy())
	if err != nil {
		return nil, err
	}
	open, err := s.openOrders(ctx)
	if err != nil {
		return nil, err
	}

	payout := r.payout(forecast.Payout)
	out := &pb.CheckPayoutResponse{
		Payees:     xslices.Map(forecast.Spend.Payees, r.payee),
		AmountSat:  int64(forecast.Spend.Leaving() - forecast.Spend.Fee),
		FeeSat:     int64(forecast.Spend.Fee),
		MissingSat: int64(forecast.Missing),
		OwnWait:    r.Wait(forecast.Hold),

		Outcome:            payout.Outcome,
		OutcomeDescription: payout.OutcomeDescription,
		OpenProposal:       rpc.ProposalName(forecast.Payout.OpenProposal),
	}
	if forecast.Refusal != nil {
		out.Refusal = forecast.Refusal.Error()
		out.RefusalInfo = refusalInfo(forecast.Refusal)
	}

	if forecast.Payout.IsApproved() {
		out.Payout = payout
	}
	// Canceled payouts are left out, because a cancellation isn't a difference between orders.
	if out.Payout.GetOutcome() == pb.Payout_OUTCOME_NEEDS_REVIEW && !forecast.Payout.CancelApproved {
		out.Conflicts = append(out.Conflicts, r.conflictWithPayout(own, forecast.Payout))
	}

	var proposal module.ProposalID
	rivals := open[own.PayoutID]
	if i := slices.IndexFunc(rivals, func(o *openOrder) bool { return bytes.Equal(o.proposal.Body, body) }); i >= 0 {
		proposal = rivals[i].proposal.ID
		out.Proposal = rpc.ProposalName(proposal)
	}
	out.Conflicts = r.appendConflicts(out.Conflicts, own, body, rivals, maxConflictRows)

	if out.Payout == nil {
		others := s.otherPayouts(ctx, open)
		out.Warnings, out.PossibleDuplicate, out.Overlap = others.duplicates(own.List, proposal)
		out.Warnings = append(out.Warnings, missingFundsWarnings(forecast.Missing)...)
	}
	return out, nil
}

// refusalInfo returns the reason and hint that a call would fail with.
func refusalInfo(err error) *pb.ErrorInfo {
	if errors.As(err, new(*member.UnknownOutcomeError)) {
		return &pb.ErrorInfo{Reason: pb.ErrorInfo_REASON_OUTCOME_UNKNOWN, Hint: payAnotherWayHint}
	}
	class := errorClasses.Of(err)
	return &pb.ErrorInfo{Reason: class.Reason, Hint: class.Hint}
}

// An openOrder is an open payout proposal.
type openOrder struct {
	proposal archive.Proposal
	content  treasury.Proposal
}

// openOrders returns the open orders grouped by payout ID, oldest first.
func (s *Service) openOrders(ctx context.Context) (map[string][]*openOrder, error) {
	open, err := s.member.Proposals().ListOpen(ctx)
	if err != nil {
		return nil, err
	}

	orders := make(map[string][]*openOrder)
	decoded := make(map[string]treasury.Proposal, len(open))
	for _, p := range open {
		if p.Module != treasury.Name {
			continue
		}
		name := rpc.ProposalName(p.ID)
		order, err := s.parseProposal(name, p.Body)
		if err == nil && order.Action == treasury.PayList {
			orders[order.PayoutID] = append(orders[order.PayoutID], &openOrder{p, order})
			decoded[name] = order
		}
	}
	s.decoded.Store(&decoded)
	return orders, nil
}

// parseProposal decodes the body of the named treasury proposal. The caller must not modify the result.
func (s *Service) parseProposal(name string, body []byte) (treasury.Proposal, error) {
	if decoded := s.decoded.Load(); decoded != nil {
		if order, ok := (*decoded)[name]; ok {
			return order, nil
		}
	}
	return treasury.ParseProposal(body)
}

// appendConflicts appends a conflict for each rival whose encoding differs from body, up to maxConflicts.
func (r roster) appendConflicts(
	conflicts []*pb.OrderConflict, own treasury.Proposal, body []byte, rivals []*openOrder, maxRows int,
) []*pb.OrderConflict {
	for _, rival := range rivals {
		if len(conflicts) < maxConflicts && !bytes.Equal(rival.proposal.Body, body) {
			c := r.compareOrders(own, rival.content, maxRows)
			c.Other = rpc.ProposalName(rival.proposal.ID)
			c.OtherAuthor = rpc.ArchivedRef(rival.proposal.Author)
			conflicts = append(conflicts, c)
		}
	}
	return conflicts
}

func (r roster) conflictWithPayout(own treasury.Proposal, p funds.Payout) *pb.OrderConflict {
	c := &pb.OrderConflict{Description: fmt.Sprintf("the payout with this ID is %v", p.State)}
	if p.List != nil {
		c = r.compareOrders(own, treasury.Proposal{
			List:    *p.List,
			Context: own.Context, // only the rows matter once a payout is approved
			Batch:   own.Batch,
		}, maxConflictRows)
	}
	c.Other = rpc.PayoutCollection + p.ID
	c.OtherAuthor = r.Ref(p.Author)
	return c
}

// compareOrders returns the differences between two orders.
func (r roster) compareOrders(own, other treasury.Proposal, maxRows int) *pb.OrderConflict {
	c := new(pb.OrderConflict)
	c.Rows, c.RowCount = r.compareLists(own.List, other.List, maxRows)

	var differences []string
	switch {
	case c.RowCount == 1:
		differences = append(differences, "1 row differs")
	case c.RowCount > 1:
		differences = append(differences, fmt.Sprintf("%d rows differ", c.RowCount))
	}
	if !bytes.Equal(own.Context, other.Context) {
		differences = append(differences, "the contexts differ")
	}
	if own.Batch != other.Batch {
		differences = append(differences, "only one of them asks to be batched")
	}

	c.Description = strings.Join(differences, "; ")
	return c
}

// compareLists returns up to maxRows differing rows, and the total number that differ.
func (r roster) compareLists(own, other bitcoin.PayoutList, maxRows int) (rows []*pb.OrderConflict_Row, count int32) {
	byScript := make(map[string]*pb.OrderConflict_Row)
	row := func(script []byte) *pb.OrderConflict_Row {
		if byScript[string(script)] == nil {
			byScript[string(script)] = new(pb.OrderConflict_Row)
		}
		return byScript[string(script)]
	}

	for _, payee := range own.Payees {
		row(payee.Script).AmountSat = int64(payee.Amount)
	}
	for _, payee := range other.Payees {
		row(payee.Script).OtherAmountSat = int64(payee.Amount)
	}
	if own.Rest != nil {
		row(own.Rest).Rest = true
	}
	if other.Rest != nil {
		row(other.Rest).OtherRest = true
	}

	for _, script := range slices.Sorted(maps.Keys(byScript)) {
		if d := byScript[script]; d.AmountSat != d.OtherAmountSat || d.Rest != d.OtherRest {
			count++
			if len(rows) < maxRows {
				d.Address = r.address([]byte(script))
				rows = append(rows, d)
			}
		}
	}
	return rows, count
}
