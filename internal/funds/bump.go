package funds

import (
	"context"
	"fmt"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
)

// Bump votes to raise each of a payout's unconfirmed payments to a fee rate, oldest first, and waits for the decisions.
// It skips those that already pay as much, and returns [wallet.ErrUnknownPayment] if the payout is still queued.
func (ps Payouts) Bump(ctx context.Context, id string, rate bitcoin.SatPerKWU) error {
	p, err := ps.Payout(ctx, id)
	if err != nil {
		return err
	}
	if rate <= 0 || rate > bitcoin.MaxFeeRate {
		return fmt.Errorf("%w: %v is out of range", wallet.ErrRate, rate)
	}
	if p.State == treasury.Queued {
		return fmt.Errorf("%w: payout %q has no transaction yet", wallet.ErrUnknownPayment, id)
	}

	for _, part := range p.Parts {
		if err := ps.f.bumpPayment(ctx, part.Payment, rate); err != nil {
			return err
		}
	}
	return nil
}

// bumpPayment returns nil once a payment has confirmed or pays the rate, even without this member's vote.
func (f *Funds) bumpPayment(ctx context.Context, id wallet.PaymentID, rate bitcoin.SatPerKWU) error {
	isDone := func(lc loopContext) (bool, error) {
		p, isOpen := lc.Bitcoin.Wallet.Payment(id)
		return !isOpen || !p.State.IsUnconfirmed() || p.Newest().Fee() >= rate.Fee(p.Newest().Weight()), nil
	}
	if done, err := queryFunds(ctx, f, isDone); done || err != nil {
		return err
	}

	voteErr := f.member.Proposals().Decide(ctx, wallet.Name, wallet.BumpProposal(id, rate))
	if done, err := queryFunds(ctx, f, isDone); done && err == nil {
		return nil
	}
	return voteErr
}
