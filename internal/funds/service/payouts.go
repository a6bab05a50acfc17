package service

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/funds"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/internal/server/rpc"
)

// encodeOrder encodes a payout order as a treasury proposal.
func (s *Service) encodeOrder(id string, o *pb.PayoutOrder) ([]byte, error) {
	if o.GetFederationId() != "" {
		if err := s.info.CheckFederation(o.FederationId); err != nil {
			return nil, err
		}
	}
	if len(o.GetContext()) > treasury.MaxContext {
		return nil, rpc.Invalid("context exceeds %d bytes", treasury.MaxContext)
	}

	rows := xslices.Map(FixedPayees(o), func(p *pb.Payee) bitcoin.Row {
		return bitcoin.Row{Address: p.GetAddress(), Amount: bitcoin.Sat(p.GetAmountSat())}
	})
	list, err := bitcoin.ParseOrder(s.network, id, rows, o.GetRestAddress())
	if err != nil {
		return nil, rpc.Invalid("%v", hint.Inline(err))
	}
	return treasury.PayoutProposal(list, o.GetContext(), o.GetBatch())
}

// OrderOf converts a list to the form that the API uses.
func OrderOf(list bitcoin.PayoutList) *pb.PayoutOrder { return addressCodec{list.Network}.order(list) }

func (c addressCodec) order(list bitcoin.PayoutList) *pb.PayoutOrder {
	return &pb.PayoutOrder{Payees: xslices.Map(list.Payees, c.payee), RestAddress: c.address(list.Rest)}
}

func (c addressCodec) receipt(r treasury.Receipt) *pb.Receipt {
	return &pb.Receipt{
		Row:       int32(r.Row),
		Address:   c.address(r.Script),
		AmountSat: int64(r.Amount),
		Outpoint:  r.OutPoint.String(),
		Height:    int32(r.Height),
		FeeSat:    int64(r.Fee),
	}
}

// restPayee returns the row that stands for an order's rest_address among a proposal's payees, so that an approver that
// only checks the payees can't miss it (spec policy-4).
func restPayee(o *pb.PayoutOrder) *pb.Payee {
	return &pb.Payee{Address: o.GetRestAddress(), AmountSat: int64(bitcoin.MaxMoney)}
}

// FixedPayees returns an order's payees, without the row that a proposal adds for its rest_address.
func FixedPayees(o *pb.PayoutOrder) []*pb.Payee {
	payees := o.GetPayees()
	last := len(payees) - 1
	if last >= 0 && o.RestAddress != "" && proto.Equal(payees[last], restPayee(o)) {
		return payees[:last]
	}
	return payees
}

func (s *Service) GetPayout(ctx context.Context, request *pb.GetPayoutRequest) (*pb.Payout, error) {
	id, err := payoutID(request.GetName())
	if err != nil {
		return nil, err
	}
	p, err := s.funds.Payouts().Find(ctx, id)
	if err != nil {
		return nil, err
	}
	return s.payout(ctx, p)
}

// ResolveChange returns the error for a call that failed with err to propose or approve a change. It's nil if the
// change is a payout that the members have accepted anyway.
func (s *Service) ResolveChange(ctx context.Context, change member.Change, err error) error {
	_, err = s.funds.Payouts().Resolve(ctx, change, err)
	return err
}

func (s *Service) ListPayouts(
	ctx context.Context, request *pb.ListPayoutsRequest,
) (*pb.ListPayoutsResponse, error) {
	p, err := rpc.NewPage[*pb.Payout](request, fmt.Sprint(request.GetNewestFirst()), "state", "ended", "author.name")
	if err != nil {
		return nil, err
	}
	r, err := s.roster(ctx)
	if err != nil {
		return nil, err
	}

	selects := func(c treasury.Class) bool { return allowsClass(p.Filter, c) }
	fetch := func(after uint64, limit int) (member.Page[funds.Payout], error) {
		q := treasury.Query{After: after, NewestFirst: request.GetNewestFirst(), Selects: selects}
		return s.funds.Payouts().List(ctx, q, limit)
	}
	err = rpc.FillPage(p, fetch, func(payout funds.Payout) (*pb.Payout, uint64) {
		payout.List = nil
		return r.payout(payout), payout.Number
	})
	return &pb.ListPayoutsResponse{Payouts: p.Items, NextPageToken: p.Next}, err
}

// allowsClass reports whether a payout in class c could match the filter.
func allowsClass(f rpc.Filter, c treasury.Class) bool {
	hasEnded := c.Final != 0
	if condition, ok := f["state"]; ok {
		wanted := pb.Payout_State(condition.Value.Enum())
		wantsEnded := wanted >= pb.Payout_STATE_PAID
		// A class only records final states, so it can't distinguish between earlier ones.
		if (hasEnded || wantsEnded) && wanted != payoutState(c.Final) {
			return false
		}
	}
	return f.Allows("ended", protoreflect.ValueOfBool(hasEnded)) &&
		f.Allows("author.name", protoreflect.ValueOfString(rpc.MemberName(c.Author)))
}

func (s *Service) WaitPayout(ctx context.Context, request *pb.WaitPayoutRequest) (*pb.Payout, error) {
	id, err := payoutID(request.GetName())
	if err != nil {
		return nil, err
	}
	wanted := cmp.Or(request.GetState(), pb.Payout_STATE_CONFIRMED)
	if _, ok := pb.Payout_State_name[int32(wanted)]; !ok {
		return nil, rpc.Invalid("invalid payout state %d", wanted)
	}

	err = rpc.WaitUpTo(ctx, request.GetTimeout(), rpc.DefaultWait, func(ctx context.Context) error {
		var p funds.Payout
		for payoutState(p.State) < wanted && !p.State.IsFinal() {
			next, err := s.funds.Payouts().NextPayout(ctx, id, p)
			if err != nil {
				return err
			}
			p = next
		}
		return nil
	})
	if err != nil {
		return nil, err
	}

	p, err := s.funds.Payouts().Payout(ctx, id)
	if errors.Is(err, funds.ErrUnknownPayout) || errors.Is(err, member.ErrNotCurrent) {
		p = funds.UnapprovedPayout(id)
	} else if err != nil {
		return nil, err
	}
	return s.payout(ctx, p)
}

func (s *Service) payout(ctx context.Context, p funds.Payout) (*pb.Payout, error) {
	r, err := s.roster(ctx)
	if err != nil {
		return nil, err
	}
	return r.payout(p), nil
}

func (r roster) payout(p funds.Payout) *pb.Payout {
	out := &pb.Payout{
		Name:               rpc.PayoutCollection + p.ID,
		Outcome:            rpc.EnumOf[pb.Payout_Outcome]("OUTCOME_", string(p.Outcome)),
		OutcomeDescription: p.OutcomeDescription,
	}
	if !p.IsApproved() {
		return out
	}

	out.State = payoutState(p.State)
	out.Ended = p.State.IsFinal()
	out.Number = int64(p.Number)
	out.RowCount = int32(p.Rows)
	out.AmountSat = int64(p.Amount)
	out.QueuedSat = int64(p.Queued)
	out.Cancellation = cancellation(p.Cancellation)
	out.Proposal = rpc.ProposalName(p.Proposal)
	out.Author = r.Ref(p.Author)
	out.Waits = xslices.Map(p.Waits, func(w member.Wait) *pb.Wait { return r.Wait(w.Wait) })
	out.Receipts = xslices.Map(p.Receipts, r.receipt)
	if p.List != nil {
		out.Order = r.order(*p.List)
		out.Order.Batch = p.IsBatched
	}
	for i, part := range p.Parts {
		out.Parts = append(out.Parts, &pb.Payout_Part{
			FirstRow:   int32(part.From),
			RowCount:   int32(part.To - part.From),
			State:      payoutState(part.State),
			AmountSat:  int64(part.Amount),
			Payment:    paymentName(part.Payment),
			Txid:       stringOrEmpty(part.TxID),
			Height:     int32(part.Height),
			NodeAnswer: nodeAnswer(p.Broadcasts[i]),

			NodeConfirmation: nodeConfirmation(p.Confirmations[i]),
		})
	}
	out.NodeConfirmation = payoutConfirmation(p)
	return out
}

// payoutConfirmation returns what the Bitcoin node knows about a payout as a whole.
func payoutConfirmation(p funds.Payout) *pb.NodeConfirmation {
	isReorganized := func(c wallet.Confirmation) bool { return c.Verdict == wallet.NodeReorganized }
	confirmation, isUniform := p.Confirmation()
	if isUniform && (len(p.Parts) == 1 || !isReorganized(confirmation)) {
		return nodeConfirmation(confirmation)
	}
	if slices.ContainsFunc(p.Confirmations, func(c wallet.Confirmation) bool { return c.Verdict.IsMined() }) {
		const text = "your Bitcoin node has confirmed a transaction that decides some of its rows"
		return &pb.NodeConfirmation{State: pb.NodeConfirmation_STATE_MIXED, Summary: text, Description: text}
	}
	if slices.ContainsFunc(p.Confirmations, isReorganized) {
		// Each part says what happened since.
		return nodeConfirmation(wallet.Confirmation{Verdict: wallet.NodeReorganized})
	}

	// No part is decided, so any doubt about one of them applies to the payout.
	var whole wallet.Confirmation
	for _, c := range p.Confirmations {
		if whole.Verdict == "" || (whole.Verdict == wallet.NodeUnconfirmed && c.Verdict != "") {
			whole = c
		}
	}
	return nodeConfirmation(whole)
}

// nodeConfirmation returns nil if the Bitcoin node has nothing to add to the log's record.
func nodeConfirmation(c wallet.Confirmation) *pb.NodeConfirmation {
	if c.Verdict == "" {
		return nil
	}

	out := &pb.NodeConfirmation{
		State:       rpc.EnumOf[pb.NodeConfirmation_State]("STATE_", string(c.Verdict)),
		Conclusive:  c.IsConclusive(),
		Summary:     c.Summary(),
		Description: c.Description(),
	}
	if c.Verdict.IsMined() {
		out.Txid = c.TxID.String()
		out.Height = int32(c.Height)
		out.ConfirmationCount = int32(c.Confirmations)
	}
	return out
}

func payoutState(s treasury.State) pb.Payout_State {
	return rpc.EnumOf[pb.Payout_State]("STATE_", s.String())
}

func cancellation(c wallet.Cancellation) pb.Cancellation {
	return rpc.EnumOf[pb.Cancellation]("CANCELLATION_", string(c))
}

// nodeAnswer converts the Bitcoin node's response to a broadcast. It returns nil if there hasn't been one.
func nodeAnswer(b wallet.Broadcast) *pb.NodeAnswer {
	// Inputs are reported missing if an earlier attempt is in a block that the federation hasn't processed yet. That
	// doesn't require any action, so it only shows up in the payment's wait.
	if r, ok := errors.AsType[*chain.RejectedError](b.Refusal); ok && r.Kind == chain.RejectMissingInputs {
		b.Sent = b.Accepted
		b.Refusal = nil
	}
	if stringOrEmpty(b.Sent) == "" {
		return nil
	}
	return &pb.NodeAnswer{
		Txid:         b.Sent.String(),
		Refusal:      rpc.ErrorText(b.Refusal),
		AcceptedTxid: stringOrEmpty(b.Accepted),
	}
}

func (s *Service) GetPayment(ctx context.Context, request *pb.GetPaymentRequest) (*pb.Payment, error) {
	id, err := rpc.NumberID(rpc.PaymentCollection, request.GetName(), 64)
	if err != nil {
		return nil, err
	}
	r, err := s.roster(ctx)
	if err != nil {
		return nil, err
	}
	p, err := s.funds.Wallet().Payment(ctx, wallet.PaymentID(id))
	if err != nil {
		return nil, err
	}

	out := r.payment(p)
	if p.Tx != nil {
		var raw bytes.Buffer
		if err := p.Tx.Serialize(&raw); err != nil {
			return nil, fmt.Errorf("%w: %w", rpc.ErrInternal, err)
		}
		out.Transaction = raw.Bytes()
	}
	return out, nil
}

func (s *Service) ListPayments(
	ctx context.Context, request *pb.ListPaymentsRequest,
) (*pb.ListPaymentsResponse, error) {
	p, err := rpc.NewPage[*pb.Payment](request, rpc.NoScope, "account", "state")
	if err != nil {
		return nil, err
	}
	from, err := p.Position()
	if err != nil {
		return nil, err
	}
	r, err := s.roster(ctx)
	if err != nil {
		return nil, err
	}
	payments, err := s.funds.Wallet().Payments(ctx)
	if err != nil {
		return nil, err
	}

	for _, payment := range payments {
		id := uint64(payment.ID)
		if id < from || (request.GetPurposeOnly() && payment.Purpose == "") {
			continue
		}
		if !p.Add(rpc.PositionCursor(id), r.payment(payment)) {
			break
		}
	}
	return &pb.ListPaymentsResponse{Payments: p.Items, NextPageToken: p.Next}, nil
}

func (r roster) payment(p funds.Payment) *pb.Payment {
	out := &pb.Payment{
		Name:    paymentName(p.ID),
		Account: p.Account,
		State:   rpc.EnumOf[pb.Payment_State]("STATE_", p.State.String()),
		Attempts: xslices.Map(p.Attempts, func(a wallet.Attempt) *pb.Payment_Attempt {
			return &pb.Payment_Attempt{
				Txid:        a.TxID.String(),
				FeeSat:      int64(a.Fee()),
				Weight:      int32(a.Weight()),
				StartHeight: int32(a.Since),
			}
		}),
		Height:       int32(p.Height),
		Signed:       p.Signed,
		NodeAnswer:   nodeAnswer(p.Broadcast),
		Wait:         r.Wait(p.Wait),
		Purpose:      p.Purpose,
		Cancellation: cancellation(p.Cancellation()),

		NodeConfirmation: nodeConfirmation(p.Confirmation),
	}
	if p.State == wallet.Confirmed {
		out.ConfirmedTxid = p.Mined().TxID.String()
	}
	if p.State == wallet.Pending && !p.Confirmation.Verdict.IsMined() {
		out.NextBumpHeight = int32(p.NextBump)
	}
	return out
}
