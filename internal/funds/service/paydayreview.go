package service

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/internal/server/rpc"
	"github.com/frostfed/frostfed/pool"
)

// maxPaydayRows is the number of payees in a payday's review. A payday can have 20,000.
const maxPaydayRows = 200

// addPaydayDetails lists an open payday's largest payees, and warns if it follows a refused or canceled payday or
// makes a disputed table final.
func (s *Service) addPaydayDetails(ctx context.Context, r rpc.Reviewer) error {
	status, err := s.funds.Pool().Status(ctx)
	if err != nil || status.ProposedPayday == nil || rpc.ProposalName(status.ProposedPayday.Proposal) != r.Name {
		return err // If it's nil, the proposal has just ended.
	}
	if status.NeedsApproval {
		r.Warn("An earlier payday was refused or canceled. This one may pay the same balances or different ones, so " +
			"check its payees and amounts.")
	}

	rewards, err := s.funds.Pool().Rewards(ctx)
	if err != nil {
		return err
	}
	for _, reward := range rewards {
		if len(reward.Reports) > 0 && slices.Contains(status.ProposedRewards, reward.OutPoint) {
			r.Warn(fmt.Sprintf("An operator disputes the balance table for block %d, which this payday would make "+
				"final. See 'frostfed pool rewards %v'.", reward.Height, reward.OutPoint))
		}
	}

	id := status.ProposedPayday.Proposal
	payees, err := s.funds.Pool().PaydayPayees(ctx, id)
	if err != nil {
		return err
	}
	if len(payees) > maxPaydayRows {
		r.Detail("payees", "the largest %d are listed; for all, run 'frostfed pool rewards --payday %d'",
			maxPaydayRows, id)
	}
	slices.SortStableFunc(payees, func(a, b pool.Account) int { return cmp.Compare(b.Amount, a.Amount) })
	r.Review.Columns = []string{"Miner", "BTC"}
	for _, payee := range payees[:min(len(payees), maxPaydayRows)] {
		r.Row(payee.ID.Text(s.network), payee.Amount.BTC())
	}
	return nil
}
