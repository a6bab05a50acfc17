package daemon

import (
	"context"
	"errors"
	"fmt"
	"reflect"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/modules/treasury"
	"github.com/frostfed/frostfed/modules/wallet"
	"github.com/frostfed/frostfed/protocols"
)

// ErrUnknownPayout means that the members have accepted no payout with a reference.
var ErrUnknownPayout = treasury.ErrUnknown

// A Payout is the status of a list or a PSBT that the members have accepted, with what it waits for.
type Payout struct {
	treasury.Payout
	Waits []Wait

	// List is the payout's list until its state is final. It is nil for a PSBT. The caller must not modify it.
	List *bitcoin.PayoutList

	// Broadcasts holds the answer of this member's node for each of the Parts.
	Broadcasts []wallet.Broadcast
}

// Pay approves a payout list, and returns its status once the members have accepted it. It first waits until this
// member is ready. Members that give the same arguments approve the same request. A list that was accepted before is
// not paid again, and Pay returns its status. See [treasury.Request] for the arguments.
//
// The approval overrides nothing; see [Daemon.ApproveSpend]. A list that exceeds this member's limits fails at once,
// with an error of package approval.
func (d *Daemon) Pay(
	ctx context.Context, list bitcoin.PayoutList, lastHeight bitcoin.Height, forValidators []byte,
) (Payout, error) {
	request, err := treasury.PayoutRequest(list, lastHeight, forValidators)
	if err != nil {
		return Payout{}, err
	}
	return d.PayRequest(ctx, request)
}

// PayPSBT is [Daemon.Pay] for a transaction that was composed elsewhere. An empty reference stands for its txid.
func (d *Daemon) PayPSBT(
	ctx context.Context, reference string, packet *bitcoin.PSBT, forValidators []byte,
) (Payout, error) {
	request, err := treasury.PSBTRequest(reference, packet, forValidators)
	if err != nil {
		return Payout{}, err
	}
	return d.PayRequest(ctx, request)
}

// PayRequest is [Daemon.Pay] for the result of [treasury.PayoutRequest] or [treasury.PSBTRequest].
func (d *Daemon) PayRequest(ctx context.Context, request []byte) (Payout, error) {
	decoded, err := treasury.ParseRequest(request)
	if err != nil {
		return Payout{}, err
	}
	if err := d.readyForMoney(ctx); err != nil {
		return Payout{}, err
	}
	if err := d.spend(ctx, request); err != nil {
		return Payout{}, err
	}
	payout, err := d.Payout(d.ctx, decoded.Reference) // the payout is accepted, even if ctx has ended since
	if err != nil {
		return Payout{}, unknownOutcome(0, err)
	}
	return payout, nil
}

// Payout returns the status of the payout with a reference, or ErrUnknownPayout.
func (d *Daemon) Payout(ctx context.Context, reference string) (Payout, error) {
	return queryMoney(ctx, d, func(t turn) (Payout, error) {
		p, ok := t.Bitcoin.Treasury.Payout(reference)
		if !ok {
			return Payout{}, fmt.Errorf("%w: %q", ErrUnknownPayout, reference)
		}
		return d.payout(t, p), nil
	})
}

// NextPayout returns the status of a payout as soon as it differs from last. If last is the zero value, that is as soon
// as the members have accepted the payout.
func (d *Daemon) NextPayout(ctx context.Context, reference string, last Payout) (Payout, error) {
	var next Payout
	err := d.await(ctx, func(t turn) (bool, error) {
		if err := t.checkMoney(); err != nil {
			return false, err
		}
		p, ok := t.Bitcoin.Treasury.Payout(reference)
		if !ok {
			return false, nil
		}
		next = d.payout(t, p)
		return !reflect.DeepEqual(next, last), nil
	})
	if errors.Is(err, context.DeadlineExceeded) && len(last.Waits) > 0 {
		return last, withWaits(err, last.Waits)
	} else if err != nil {
		return last, d.explain(err)
	}
	return next, nil
}

// Payouts returns the payouts from a number on, oldest first. The first payout has the number 1.
func (d *Daemon) Payouts(ctx context.Context, from uint64, limit int) (Page[Payout], error) {
	return queryMoney(ctx, d, func(t turn) (Page[Payout], error) {
		withWaits := func(p treasury.Payout) Payout { return d.payout(t, p) }
		return pageOf(t.Bitcoin.Treasury.Payouts(from), limit, withWaits), nil
	})
}

func (d *Daemon) payout(t turn, p treasury.Payout) Payout {
	payout := Payout{Payout: p, Broadcasts: make([]wallet.Broadcast, len(p.Parts))}
	if p.State.IsFinal() { // the reference of an expired payout may name a later payout
		return payout
	}
	b := t.Bitcoin
	payout.Waits = protocols.Map(b.TreasuryReactor.PayoutWaits(t.local(treasury.Name), p.Reference), d.nameWait)
	if list, ok := b.Treasury.List(p.Reference); ok && !p.IsPSBT {
		payout.List = &list
	}
	for i, part := range p.Parts {
		if part.State == treasury.Paying {
			status, _ := b.WalletReactor.Status(t.local(wallet.Name), part.Payment)
			payout.Broadcasts[i] = status.Broadcast
		}
	}
	return payout
}

// Drop approves cancelling a payout as far as that is still possible, and waits for the decision. Rows that a
// transaction pays already may be paid all the same, so only the payout's final state tells the result.
func (d *Daemon) Drop(ctx context.Context, reference string) error {
	request, err := treasury.DropRequest(reference)
	if err != nil {
		return err
	}
	return d.approveMoney(ctx, treasury.Name, func(t turn) ([]byte, error) {
		if p, _ := t.Bitcoin.Treasury.Payout(reference); p.Dropped {
			return nil, nil
		}
		return request, nil
	})
}
