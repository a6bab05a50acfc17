package member

import (
	"cmp"
	"context"
	"slices"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/member/archive"
	"github.com/frostfed/frostfed/internal/protocols/channels"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// Members groups the operations that list or change the federation's membership.
type Members struct{ m *Member }

// Members returns the membership operations.
func (m *Member) Members() Members { return Members{m} }

// Admit votes to admit the node described by card and waits for the decision. If replaces isn't empty, the new member
// will replace the member with that name.
func (ms Members) Admit(ctx context.Context, committee uint32, card *membership.Card, replaces string) error {
	proposal, err := query(ctx, ms.m, func(lc LoopContext) ([]byte, error) {
		serial := lc.Core.Membership.SpareSerial(card.NodeID())
		if replaces == "" {
			return membership.AdmitProposal(committee, card, "", serial), nil
		}
		replaced, err := lc.nodeNamed(replaces)
		if err != nil {
			return nil, err
		}
		return membership.AdmitProposal(committee, card, replaced.ID, serial), nil
	})
	if err != nil {
		return err
	}
	return ms.m.Proposals().Decide(ctx, membership.Name, proposal)
}

// Remove approves removing a member or pending member and waits for the decision. If slash is true, the member pays the
// downtime penalty.
func (ms Members) Remove(ctx context.Context, committee uint32, name string, slash bool) error {
	proposal, err := query(ctx, ms.m, func(lc LoopContext) ([]byte, error) {
		n, err := lc.nodeNamed(name)
		if err != nil {
			return nil, err
		}
		if slash {
			return membership.RemoveAndSlashProposal(committee, n.ID, lc.Core.Membership.Remaining(n.ID)), nil
		}
		return membership.RemoveProposal(committee, n.ID, lc.Core.Membership.Remaining(n.ID)), nil
	})
	if err != nil {
		return err
	}
	return ms.m.Proposals().Decide(ctx, membership.Name, proposal)
}

// Rotate approves a reconfiguration that ends the given committee and waits for the decision.
func (ms Members) Rotate(ctx context.Context, committee uint32) error {
	return ms.m.Proposals().Decide(ctx, membership.Name, membership.RotateProposal(committee))
}

// Nodes lists the nodes in the state and this member's links to them.
type Nodes struct {
	Directory                       Directory
	Members, PendingMembers, Former []membership.Node
	Links                           []channels.Status
	UnreadySpares                   []module.MemberID // spares that aren't ready (spec membership-11)
	Outages                         map[module.MemberID]Outage
}

// Nodes returns the members, the pending members and the nodes that left recently.
func (ms Members) Nodes(ctx context.Context) (Nodes, error) {
	return query(ctx, ms.m, func(lc LoopContext) (Nodes, error) {
		outages := make(map[module.MemberID]Outage)
		for _, id := range lc.Core.Replica.Committee().Members {
			outages[id] = lc.ext.Outage(lc, id)
		}
		return Nodes{
			Directory:      lc.directory(),
			Members:        lc.Core.Membership.Members(),
			PendingMembers: lc.Core.Membership.PendingMembers(),
			Former:         lc.Core.Membership.Former(),
			Links:          lc.Core.Peers.Status(),
			UnreadySpares:  lc.unreadySpares(),
			Outages:        outages,
		}, nil
	})
}

// A PastCommittee is a committee along with its members' names.
type PastCommittee struct {
	archive.Committee
	Threshold int
}

// Committees returns every committee up to the state's current one, oldest first.
func (ms Members) Committees(ctx context.Context) ([]PastCommittee, error) {
	return query(ctx, ms.m, func(lc LoopContext) ([]PastCommittee, error) {
		if !lc.Core.IsTrusted() {
			return nil, ErrUnverified
		}

		// The state doesn't keep former members' cards, so get their names from the charter and the archive.
		names := make(map[module.MemberID]string)
		for _, card := range lc.loop.cfg.Core.Charter.Founders {
			names[card.NodeID()] = card.Name
		}

		current := lc.Core.Replica.Committee().Number
		committees := slices.Clone(lc.Core.Replica.Committees())
		committees = slices.DeleteFunc(committees, func(c module.Committee) bool { return c.Number > current })
		return xslices.Map(committees, func(c module.Committee) PastCommittee {
			seen, _ := lc.loop.archive.Committee(c.Number)
			for _, n := range seen.Members {
				names[n.ID] = n.Name
			}
			seen.Number = c.Number
			seen.Members = xslices.Map(c.Members, func(id module.MemberID) archive.Node {
				return archive.Node{ID: id, Name: cmp.Or(names[id], lc.Name(id))}
			})
			return PastCommittee{Committee: seen, Threshold: c.Threshold()}
		}), nil
	})
}
