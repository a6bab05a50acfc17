package member

import (
	"github.com/frostfed/frostfed/modules/hub"
	"github.com/frostfed/frostfed/modules/treasury"
)

// isSpend reports whether a proposal is a payout list, a sweep or a payday.
func isSpend(moduleName string, body []byte) bool {
	switch moduleName {
	case treasury.Name:
		r, err := treasury.ParseProposal(body)
		return err == nil && (r.Action == treasury.PayList || r.Action == treasury.Sweep)
	case hub.Name:
		r, err := hub.ParseProposal(body)
		return err == nil && r.Payday != nil
	}
	return false
}

// checkLimits returns the limit of this member that a proposal to the treasury exceeds on its own, or nil.
func (t turn) checkLimits(proposal []byte) error {
	spend, _ := t.Bitcoin.Treasury.Spend(proposal) // it fails only if the module refuses the proposal
	return t.Bitcoin.Approval.Check(spend)
}
