package service

import (
	"slices"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/internal/server/rpc"
	"github.com/frostfed/frostfed/protocols/membership"
)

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
			p.Admit.Name, rpc.Escape(p.Admit.Refund.Address))
	}
	for _, card := range slices.Concat(departing, p.Waiting) {
		add("refund", "%s's bond is returned to %s", card.Name, rpc.Escape(card.Refund.Address))
	}
	if p.Slash { // the membership module only allows slashing with bonds
		add("penalty", "%g%% of the bond, for downtime", float64(s.info.DowntimePenalty)/100)
	}
	return facts
}
