package member

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/internal/protocols/replica"
)

// retractRivals takes back this member's approval of any open proposal that a would replace. Otherwise, an operator who
// corrects a payout list would still be voting for the wrong one (spec policy-4).
func (ps Proposals) retractRivals(ctx context.Context, a Approval) error {
	rivals, err := query(ctx, ps.m, func(lc LoopContext) ([]replica.Proposal, error) {
		var approved []replica.Proposal
		for _, p := range lc.Core.Replica.Proposals() {
			if p.ID == a.Proposal {
				a.Change = Change{Module: p.Module, Body: p.Body}
			} else if slices.Contains(p.Cosponsors, lc.Self) || slices.Contains(p.Yes, lc.Self) {
				approved = append(approved, p)
			}
		}
		return lc.ext.Rivals(a.Change, approved), nil
	})
	if err != nil {
		return err
	}

	for _, rival := range rivals {
		// Withdrawing ends the proposal, but only works until another member approves it.
		if rival.Author == ps.m.self && ps.Withdraw(ctx, rival.ID) == nil {
			continue
		}
		if err := ps.Reject(ctx, rival.ID); err != nil && !errors.Is(err, replica.ErrNotOpen) {
			return fmt.Errorf("take back the approval of proposal %d: %w", rival.ID, err)
		}
	}
	return nil
}
