package member

import (
	"context"
	"fmt"

	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
	"github.com/frostfed/frostfed/protocols/replica"
)

// Admit votes to admit the node that a card describes, and waits for the decision. If replaces is not empty, the
// applicant takes the place of the member with that name.
func (d *Member) Admit(ctx context.Context, card *membership.Card, replaces string) error {
	return d.admit(ctx, card, replaces, func(_ turn, replaced module.MemberID) ([]byte, error) {
		return membership.AdmitProposal(card, replaced), nil
	})
}

// admit is Admit with a function that makes the proposal. It is called only while the node has not been admitted.
func (d *Member) admit(
	ctx context.Context, card *membership.Card, replaces string, proposal func(turn, module.MemberID) ([]byte, error),
) error {
	var replaced module.MemberID
	return d.approve(ctx, membership.Name, func(t turn) ([]byte, error) {
		if replaces != "" && replaced == "" {
			n, err := t.nodeNamed(replaces)
			if err != nil {
				return nil, err
			}
			replaced = n.ID
		}
		n, isAdmitted := t.activeNode(card.NodeID())
		switch {
		case !isAdmitted:
			return proposal(t, replaced)
		case n.Departing:
			return nil, fmt.Errorf("%s: %w", n.Card.Name, membership.ErrDeparting)
		case replaced != "" && n.Replaces != replaced && t.isStaying(replaced):
			return nil, fmt.Errorf("%s has been admitted already, and not in place of %s", n.Card.Name, replaces)
		}
		return nil, nil
	})
}

// Remove approves the removal of a member or an applicant, and waits for the decision. If fine is true, the member
// pays the fine for silence.
func (d *Member) Remove(ctx context.Context, name string, fine bool) error {
	var id module.MemberID
	var remaining int // never falls, so that other removals do not widen what the caller has approved
	return d.approve(ctx, membership.Name, func(t turn) ([]byte, error) {
		if id == "" {
			n, err := t.nodeNamed(name)
			if err != nil {
				return nil, err
			}
			id = n.ID
		}
		if !t.isStaying(id) {
			return nil, nil
		}
		remaining = max(remaining, t.Membership.Remaining(id))
		if fine {
			return membership.RemoveProposalWithFine(id, remaining), nil
		}
		return membership.RemoveProposal(id, remaining), nil
	})
}

// Rotate approves a reconfiguration that ends the committee with a number, and waits for the decision.
func (d *Member) Rotate(ctx context.Context, committee uint32) error {
	return d.approve(ctx, membership.Name, func(t turn) ([]byte, error) {
		current := t.Replica.Committee().Number
		_, isChanging := t.Membership.Reconfiguration()
		switch {
		case committee > current:
			return nil, fmt.Errorf("cannot rotate committee %d: this member has only reached %d", committee, current)
		case committee < current || isChanging:
			return nil, nil
		}
		return membership.RotateProposal(), nil
	})
}

// Leave announces that this member or applicant leaves, and returns once the announcement is committed.
func (d *Member) Leave(ctx context.Context) error {
	a := &act{start: func(t turn) (replica.Ticket, error) {
		statement, err := t.Membership.LeaveStatement(d.self)
		if err != nil {
			return 0, ErrNotMember
		}
		return t.Replica.Submit(t.now, membership.Name, statement)
	}}
	return d.perform(ctx, a, a.step)
}
