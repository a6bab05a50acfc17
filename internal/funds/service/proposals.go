package service

import (
	"context"
	"fmt"
	"slices"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/internal/server/rpc"
	"github.com/frostfed/frostfed/protocols/membership"
)

// Preview returns the consequences that aren't obvious from a funds change, or nil.
func (*Service) Preview(p *pb.Proposal) *pb.Preview {
	switch p.Change.(type) {
	case *pb.Proposal_ClosePool_:
		return rpc.WarningOnly("Small miners will be paid from now on, even if it costs about 15% of their balances. " +
			"This can't be undone, so stop mining first.")
	case *pb.Proposal_CloseFederation_:
		return rpc.WarningOnly("All bonds will be returned to their owners, and no one can be admitted afterward. " +
			"This can't be undone.")
	case *pb.Proposal_AbandonPayment_:
		return rpc.WarningOnly("The payees will be paid again. If the lost input ever confirms again, they could be " +
			"paid twice.")
	case *pb.Proposal_ResumeSpending_:
		return rpc.WarningOnly("Only resume if the operators signed every unrecognized transaction, or former " +
			"members could have. Anything else, such as a theft from the current key, means that the thief can " +
			"take the rest too. In that case, reject this proposal and immediately follow 'If the keys are stolen' " +
			"in docs/operations/rescue.md.")
	}
	return nil
}

// BondFacts describes the deposit, refunds and penalty that a membership change involves. departing contains the
// members that it removes.
func (s *Service) BondFacts(p *member.Preview, departing []*membership.Card) []*pb.Preview_Fact {
	if !s.info.HasBonds {
		return nil
	}

	var facts []*pb.Preview_Fact
	add := func(label, format string, args ...any) {
		facts = append(facts, rpc.Fact(label, format, args...))
	}

	if p.PromotesSpare {
		add("deposit", "%s is a spare and doesn't pay a second deposit", p.Admit.Name)
	} else if p.Admit != nil {
		add("deposit", "%s pays it after being admitted; its refund address is %s",
			p.Admit.Name, p.Admit.Refund.Address)
	}
	for _, card := range slices.Concat(departing, p.Waiting) {
		add("refund", "%s's bond is returned to %s", card.Name, card.Refund.Address)
	}
	if p.Slash { // the membership module only allows slashing with bonds
		add("penalty", "%g%% of the bond, for downtime", float64(s.info.DowntimePenalty)/100)
	}
	return facts
}

// AddDetails fills in the parts of proposals that depend on the state of the funds modules.
func (s *Service) AddDetails(ctx context.Context, r rpc.Roster, proposals ...*pb.Proposal) error {
	if err := s.addUnpaidFundsWarning(ctx, proposals); err != nil {
		return err
	}
	return s.addPayoutDetails(ctx, roster{r, s.info.Network}, proposals)
}

// addUnpaidFundsWarning adds a warning to the preview of each close proposal if the federation still holds funds other
// than bonds.
func (s *Service) addUnpaidFundsWarning(ctx context.Context, proposals []*pb.Proposal) error {
	previewsClosing := func(p *pb.Proposal) bool { return p.GetCloseFederation() != nil && p.Preview != nil }
	if !slices.ContainsFunc(proposals, previewsClosing) {
		return nil
	}

	unpaid, err := s.funds.Bonds().Unpaid(ctx)
	if err != nil {
		return err
	}
	if unpaid == 0 {
		return nil
	}

	warning := fmt.Sprintf("The treasury and pool (if any) still hold %v. Pay that out first, because members without "+
		"bonds have nothing to lose.", unpaid)
	for _, p := range proposals {
		if previewsClosing(p) {
			p.Preview.Warnings = append(p.Preview.Warnings, warning)
		}
	}
	return nil
}

// addPayoutDetails fills in each open payout proposal's estimate and its conflicts with other open proposals.
func (s *Service) addPayoutDetails(ctx context.Context, r roster, proposals []*pb.Proposal) error {
	isOpenOrder := func(p *pb.Proposal) bool { return p.State == pb.Proposal_STATE_OPEN && p.GetCreatePayout() != nil }
	if !slices.ContainsFunc(proposals, isOpenOrder) {
		return nil
	}

	open, err := s.openOrders(ctx)
	if err != nil {
		return err
	}

	var payouts []*pb.Proposal
	var lists []bitcoin.PayoutList
	for _, p := range proposals {
		rivals := open[p.GetCreatePayout().GetPayoutId()]
		i := slices.IndexFunc(rivals, func(o openOrder) bool { return rpc.ProposalName(o.proposal.ID) == p.Name })
		if i >= 0 {
			p.Conflicts = r.appendConflicts(nil, rivals[i].content, rivals[i].proposal.Body, rivals)
			payouts = append(payouts, p)
			lists = append(lists, rivals[i].content.List)
		}
	}

	// Ignore the error, because proposals must stay readable even when the treasury's state isn't, for example on a
	// node that's still catching up.
	estimates, _ := s.funds.Payouts().Estimates(ctx, lists)
	for i, e := range estimates {
		payouts[i].PayoutEstimate = &pb.PayoutEstimate{FeeSat: int64(e.Fee), MissingSat: int64(e.Missing)}
	}
	return nil
}
