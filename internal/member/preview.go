package member

import (
	"context"
	"time"

	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// A Preview is the preview of a change of members (M8), with what only this member knows.
type Preview struct {
	membership.Preview

	// Err says why the change cannot be decided now. If it is not nil, all other fields are zero.
	Err error

	Absent     []module.MemberID // the members that do not answer this member
	Silence    time.Duration     // of the member that is removed or replaced; see membership.Reactor.Silence
	FinePoints uint16            // the fine of a removal, in basis points of the bond
	HasBonds   bool
}

// Preview returns the preview of a change of members, and nil for any other change. The error is that of the module's
// Check, so it matches [module.ErrDecided] if there is nothing left to approve.
func (m *Member) Preview(ctx context.Context, c Change) (*Preview, error) {
	return query(ctx, m, func(t turn) (*Preview, error) {
		if !t.Replica.Committee().Has(t.self) && !t.isDecided(c) {
			return nil, ErrNotMember
		}
		if err := t.Replica.Check(c.Module, c.Body); err != nil || c.Module != membership.Name {
			return nil, err
		}
		p := t.preview(0, c.Body)
		return p, p.Err
	})
}

// PreviewLeave returns the preview of [Member.Leave].
func (m *Member) PreviewLeave(ctx context.Context) (*Preview, error) {
	return query(ctx, m, func(t turn) (*Preview, error) {
		if _, ok := t.activeNode(t.self); !ok {
			return nil, ErrNotMember
		}
		return &Preview{Preview: t.Membership.PreviewLeave(t.self), Absent: t.absent()}, nil
	})
}

// preview returns the preview of a proposal to the membership module. id is 0 unless the proposal is open.
func (v view) preview(id module.ProposalID, proposal []byte) *Preview {
	change, err := v.Membership.Preview(module.Motion{Kind: module.Proposal, ID: id, Body: proposal})
	if err != nil {
		return &Preview{Err: err}
	}
	p := &Preview{Preview: change, Absent: v.absent()}
	p.HasBonds = v.Bitcoin != nil && v.Bitcoin.Bonds != nil
	p.Silence = time.Duration(v.MembershipReactor.Silence(change.Remove)) * time.Millisecond
	if change.Fine { // the module accepts a fine only with bonds
		p.FinePoints = v.Bitcoin.Bonds.Params().Fines.Silence
	}
	return p
}
