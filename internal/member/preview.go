package member

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// A Preview is a membership change preview (spec membership-8), extended with this member's local knowledge.
type Preview struct {
	membership.Preview

	// Err explains why the change can't be decided right now. If it's not nil, all other fields are zero.
	Err error

	Absent        []module.MemberID // members that aren't responding to this one
	Left          []module.MemberID // members that have asked to leave
	Silence       time.Duration     // how long the outgoing member has been silent; see membership.Reactor.Silence
	UnreadySpares []module.MemberID // spares that aren't ready (spec membership-11)

	// HasMajorityKeys is true if any live key has a majority threshold. Exposed lists the application keys that former
	// members could sign with after the change, either alone or with help from up to f members.
	HasMajorityKeys bool
	Exposed         []string
}

// Weakens reports whether voting for the change could weaken the federation. That includes a removal that would leave
// too few members right now, since it becomes valid again once a new member is seated.
func (p *Preview) Weakens() bool {
	return p.Preview.Weakens() || errors.Is(p.Err, membership.ErrTooFew)
}

// Preview returns the preview of a membership change, or nil for any other change. The error comes from the module's
// Check, so it matches [module.ErrDecided] if there's nothing left to approve.
func (m *Member) Preview(ctx context.Context, c Change) (*Preview, error) {
	return query(ctx, m, func(lc LoopContext) (*Preview, error) {
		if !lc.Core.Replica.Committee().Has(lc.Self) && !lc.isDecided(c) {
			return nil, ErrNotMember
		}
		if err := lc.check(c); err != nil {
			return nil, err
		}

		p := lc.preview(c.Module, 0, c.Body)
		if p == nil {
			return nil, nil
		}
		return p, p.Err
	})
}

// PreviewLeave previews the effect of [Members.Leave].
func (ms Members) PreviewLeave(ctx context.Context) (*Preview, error) {
	return query(ctx, ms.m, func(lc LoopContext) (*Preview, error) {
		if _, ok := lc.activeNode(lc.Self); !ok {
			return nil, ErrNotMember
		}
		return lc.newPreview(lc.Core.Membership.PreviewLeave(lc.Self)), nil
	})
}

// preview returns the preview of a proposal, or nil unless it's for the membership module. id is 0 unless the
// proposal is open.
func (lc LoopContext) preview(moduleName string, id module.ProposalID, proposal []byte) *Preview {
	if moduleName != membership.Name {
		return nil
	}

	change, err := lc.Core.Membership.Preview(module.Motion{Kind: module.Proposal, ID: id, Body: proposal})
	if err != nil {
		return &Preview{Err: err}
	}

	p := lc.newPreview(change)
	p.Silence = time.Duration(lc.Core.MembershipReactor.Silence(change.Remove)) * time.Millisecond
	p.UnreadySpares = lc.unreadySpares()
	return p
}

func (v view) newPreview(change membership.Preview) *Preview {
	p := &Preview{Preview: change, Absent: v.absent()}
	for _, n := range v.Core.Membership.Members() {
		if n.AskedToLeave() {
			p.Left = append(p.Left, n.ID)
		}
	}
	p.HasMajorityKeys = slices.ContainsFunc(v.Core.Keys.Keys(), func(key keys.Key) bool { return key.Majority })
	p.Exposed = v.exposedKeys(xslices.Map(change.After, (*membership.Card).NodeID))
	return p
}

// exposedKeys computes Preview.Exposed for a committee with the given members.
func (v view) exposedKeys(members []module.MemberID) []string {
	var names []string
	for _, key := range v.Core.Keys.Keys() {
		if isExposed(key, v.Core.Replica.Committees(), members) {
			names = append(names, key.Name)
		}
	}
	return names
}

// ExposureWarning formats Preview.Exposed as a warning for a committee of n members (spec membership-8). It returns ""
// if there are no exposed keys.
func ExposureWarning(exposed []string, n int) string {
	if len(exposed) == 0 {
		return ""
	}
	return fmt.Sprintf("Old shares stay valid. Former members, alone or with up to %d of the new committee, could "+
		"sign with these application keys: %s. Have the new committee create new keys, then migrate to them.",
		protocols.MaxFaulty(n), strings.Join(exposed, ", "))
}

// isExposed reports whether any committee that held an application key could reach its threshold using only its former
// members plus f of the given members. Old shares stay valid forever.
func isExposed(key keys.Key, committees []module.Committee, members []module.MemberID) bool {
	if key.Kind != keys.Application {
		return false
	}
	return slices.ContainsFunc(committees, func(c module.Committee) bool {
		former := len(c.Members) - xslices.Count(members, c.Has)
		return c.Number >= key.Committee && former+protocols.MaxFaulty(len(members)) >= key.Threshold(len(c.Members))
	})
}
