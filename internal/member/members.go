package member

import (
	"context"

	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/replica"
)

// Admit votes to admit the node that a card describes, and waits for the decision. If replaces is not empty, the
// applicant takes the place of the member with that name.
func (m *Member) Admit(ctx context.Context, committee uint32, card *membership.Card, replaces string) error {
	proposal, err := query(ctx, m, func(t Turn) ([]byte, error) {
		serial := t.Membership.SpareSerial(card.NodeID())
		if replaces == "" {
			return membership.AdmitProposal(committee, card, "", serial), nil
		}
		replaced, err := t.nodeNamed(replaces)
		return membership.AdmitProposal(committee, card, replaced.ID, serial), err
	})
	if err != nil {
		return err
	}
	return m.Decide(ctx, membership.Name, proposal)
}

// Remove approves the removal of a member or an applicant, and waits for the decision. If fine is true, the member
// pays the fine for silence.
func (m *Member) Remove(ctx context.Context, committee uint32, name string, fine bool) error {
	proposal, err := query(ctx, m, func(t Turn) ([]byte, error) {
		n, err := t.nodeNamed(name)
		if fine {
			return membership.RemoveProposalWithFine(committee, n.ID, t.Membership.Remaining(n.ID)), err
		}
		return membership.RemoveProposal(committee, n.ID, t.Membership.Remaining(n.ID)), err
	})
	if err != nil {
		return err
	}
	return m.Decide(ctx, membership.Name, proposal)
}

// Rotate approves a reconfiguration that ends the given committee, and waits for the decision.
func (m *Member) Rotate(ctx context.Context, committee uint32) error {
	return m.Decide(ctx, membership.Name, membership.RotateProposal(committee))
}

// Leave announces that this member or applicant leaves, and returns once the announcement is committed.
func (m *Member) Leave(ctx context.Context) error {
	a := &act{start: func(t Turn) (replica.Ticket, error) {
		statement, err := t.Membership.LeaveStatement(m.self)
		if err != nil {
			return 0, ErrNotMember
		}
		return t.Replica.Submit(t.Now, membership.Name, statement)
	}}
	return m.perform(ctx, a, a.step)
}
