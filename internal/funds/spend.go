package funds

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
