package service

import (
	"strings"

	"github.com/btcsuite/btcd/wire/v2"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/funds"
	"github.com/frostfed/frostfed/internal/funds/modules/bonds"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
	"github.com/frostfed/frostfed/internal/server/rpc"
)

// EncodeChange encodes the change in p as a proposal to a funds module.
func (s *Service) EncodeChange(p *pb.Proposal) (moduleName string, body []byte, err error) {
	switch change := p.GetChange().(type) {
	case *pb.Proposal_CreatePayout_:
		body, err = s.encodeOrder(change.CreatePayout.GetPayoutId(), change.CreatePayout.GetOrder())
		return treasury.Name, body, err

	case *pb.Proposal_Cancel_:
		target := change.Cancel.GetTarget()
		if strings.HasPrefix(target, rpc.PaymentCollection) {
			id, err := rpc.NumberID(rpc.PaymentCollection, target, 64)
			if err != nil {
				return "", nil, err
			}
			return wallet.Name, wallet.CancelProposal(wallet.PaymentID(id)), nil
		}
		id, err := payoutID(target)
		if err != nil {
			return treasury.Name, nil, err
		}
		body, err = treasury.CancelProposal(id)
		return treasury.Name, body, err

	case *pb.Proposal_CancelPayoutId_:
		body, err = treasury.CancelIDProposal(change.CancelPayoutId.GetPayoutId())
		return treasury.Name, body, err

	case *pb.Proposal_CloseFederation_:
		if !s.info.HasBonds {
			return "", nil, funds.ErrNoBonds
		}
		if body, err = bonds.CloseProposal(s.network, change.CloseFederation.GetReserveAddress()); err != nil {
			return "", nil, rpc.Invalid("reserve_address: %v", err)
		}
		return bonds.Name, body, nil

	case *pb.Proposal_RaiseAddressQuota:
		q := change.RaiseAddressQuota // negative values wrap to huge ones, which WatchProposal rejects
		quota := treasury.Quota{GapLimit: uint32(q.GetGapLimit()), Unpaid: uint32(q.GetUnpaid())}
		body, err = treasury.WatchProposal(quota)
		return treasury.Name, body, err

	case *pb.Proposal_ResumeSpending_:
		txid, err := parseTxID(change.ResumeSpending.GetTxid())
		if err != nil {
			return "", nil, err
		}
		return wallet.Name, wallet.ResumeProposal(txid), nil

	case *pb.Proposal_AbandonPayment_:
		id, err := rpc.NumberID(rpc.PaymentCollection, change.AbandonPayment.GetPayment(), 64)
		if err != nil {
			return "", nil, err
		}
		return wallet.Name, wallet.AbandonProposal(wallet.PaymentID(id)), nil

	case *pb.Proposal_BumpFee_:
		id, err := rpc.NumberID(rpc.PaymentCollection, change.BumpFee.GetPayment(), 64)
		if err != nil {
			return "", nil, err
		}
		rate := change.BumpFee.GetFeeRateSatPerKvb()
		if rate <= 0 || rate > perKVB(bitcoin.MaxFeeRate) {
			return "", nil, rpc.Invalid("fee_rate_sat_per_kvb must be between 1 and %d", perKVB(bitcoin.MaxFeeRate))
		}
		return wallet.Name, wallet.BumpProposal(wallet.PaymentID(id), perKWU(rate)), nil

	case *pb.Proposal_ClosePool_:
		return poolstate.Name, poolstate.CloseProposal(), nil

	case *pb.Proposal_ImportOutputs_:
		body, err = encodeImports(change.ImportOutputs.GetOutputs())
		return chainstate.Name, body, err
	}
	return "", nil, rpc.Invalid("sweeps and paydays can only be proposed by the federation itself")
}

func encodeImports(outputs []*pb.Proposal_ImportOutputs_Output) ([]byte, error) {
	if len(outputs) == 0 || len(outputs) > chainstate.MaxImports {
		return nil, rpc.Invalid("an import must have 1 to %d outputs", chainstate.MaxImports)
	}

	imports := make([]chainstate.Import, len(outputs))
	for i, o := range outputs {
		var err error
		if imports[i].OutPoint, err = parseOutPoint(o.GetOutpoint()); err != nil {
			return nil, err
		}
		if imports[i].Key, err = parseTreasuryKey(o.GetTreasuryKey()); err != nil {
			return nil, err
		}
		if o.Branch < 0 || o.Branch > int32(bitcoin.Pool) || o.Index < 0 {
			return nil, rpc.Invalid("outputs[%d]: invalid address path /%d/%d", i, o.Branch, o.Index)
		}
		imports[i].Path = bitcoin.Path{Branch: bitcoin.Branch(o.Branch), Index: uint32(o.Index)}
	}
	return chainstate.ImportProposal(imports), nil
}

// SetChange is the inverse of EncodeChange. It leaves the change unset if the proposal is malformed or isn't for a
// funds module.
func (s *Service) SetChange(p *pb.Proposal, moduleName string, body []byte) {
	switch moduleName {
	case bonds.Name:
		if address, err := bonds.ParseProposal(s.network, body); err == nil {
			closing := &pb.Proposal_CloseFederation{ReserveAddress: address}
			p.Change = &pb.Proposal_CloseFederation_{CloseFederation: closing}
		}
	case treasury.Name:
		if parsed, err := s.parseProposal(p.Name, body); err == nil {
			s.setTreasuryChange(p, parsed)
		}
	case wallet.Name:
		if parsed, err := wallet.ParseProposal(body); err == nil {
			setWalletChange(p, parsed)
		}
	case chainstate.Name:
		if imports, err := chainstate.ParseProposal(body); err == nil {
			change := &pb.Proposal_ImportOutputs{Outputs: xslices.Map(imports, newImport)}
			p.Change = &pb.Proposal_ImportOutputs_{ImportOutputs: change}
		}
	case poolstate.Name:
		parsed, _ := poolstate.ParseProposal(body) // neither field is set for a malformed proposal
		if parsed.Close {
			p.Change = &pb.Proposal_ClosePool_{ClosePool: new(pb.Proposal_ClosePool)}
		}
		if d := parsed.Payday; d != nil {
			p.Change = &pb.Proposal_Payday_{Payday: &pb.Proposal_Payday{
				Height:     clampInt32(d.Height),
				PayeeCount: int32(d.Payees),
				AmountSat:  int64(d.Amount),
			}}
		}
	}
}

func (c addressCodec) setTreasuryChange(p *pb.Proposal, parsed treasury.Proposal) {
	switch parsed.Action {
	case treasury.PayList:
		order := c.order(parsed.List)
		order.Context = parsed.Context
		order.Batch = parsed.Batch
		if order.RestAddress != "" && p.State != pb.Proposal_STATE_APPROVED {
			order.Payees = append(order.Payees, restPayee(order))
		}
		change := &pb.Proposal_CreatePayout{PayoutId: parsed.PayoutID, Order: order}
		p.Change = &pb.Proposal_CreatePayout_{CreatePayout: change}
	case treasury.Cancel:
		change := &pb.Proposal_Cancel{Target: rpc.PayoutCollection + parsed.PayoutID}
		p.Change = &pb.Proposal_Cancel_{Cancel: change}
	case treasury.CancelID:
		p.Change = &pb.Proposal_CancelPayoutId_{CancelPayoutId: &pb.Proposal_CancelPayoutId{PayoutId: parsed.PayoutID}}
	case treasury.Watch:
		p.Change = &pb.Proposal_RaiseAddressQuota{RaiseAddressQuota: newQuota(parsed.Quota)}
	case treasury.Sweep:
		change := &pb.Proposal_Sweep{Outpoints: xslices.Map(parsed.UTXOs, wire.OutPoint.String)}
		p.Change = &pb.Proposal_Sweep_{Sweep: change}
	}
}

func setWalletChange(p *pb.Proposal, parsed wallet.Proposal) {
	switch parsed.Action {
	case wallet.Resume:
		change := &pb.Proposal_ResumeSpending{Txid: parsed.TxID.String()}
		p.Change = &pb.Proposal_ResumeSpending_{ResumeSpending: change}
	case wallet.Abandon:
		change := &pb.Proposal_AbandonPayment{Payment: paymentName(parsed.Payment)}
		p.Change = &pb.Proposal_AbandonPayment_{AbandonPayment: change}
	case wallet.Cancel:
		p.Change = &pb.Proposal_Cancel_{Cancel: &pb.Proposal_Cancel{Target: paymentName(parsed.Payment)}}
	case wallet.Bump:
		change := &pb.Proposal_BumpFee{Payment: paymentName(parsed.Payment), FeeRateSatPerKvb: perKVB(parsed.Rate)}
		p.Change = &pb.Proposal_BumpFee_{BumpFee: change}
	}
}

func newImport(i chainstate.Import) *pb.Proposal_ImportOutputs_Output {
	return &pb.Proposal_ImportOutputs_Output{
		Outpoint:    i.OutPoint.String(),
		TreasuryKey: i.Key[:],
		Branch:      clampInt32(i.Path.Branch),
		Index:       clampInt32(i.Path.Index),
	}
}
