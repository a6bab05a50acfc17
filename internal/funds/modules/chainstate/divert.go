package chainstate

import (
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
)

// A restriction limits which of the payments to a module's addresses belong to that module.
type restriction struct {
	owner  string
	claims func(tx Tx) []wire.OutPoint
}

// Restrict limits owner to the payments it explicitly claims. Any other payment to its addresses goes to the treasury,
// which owns the receiving branch (spec chain-3). claims is called once for each transaction that pays the module,
// before any observer is notified of the block. All members must call Restrict before the log starts.
func (m *Module) Restrict(owner string, claims func(tx Tx) []wire.OutPoint) {
	m.restrictions = append(m.restrictions, restriction{owner, claims})
}

// divert reassigns the unclaimed outputs of tx to the treasury, both in tx and in the state.
func (m *Module) divert(tx *Tx) {
	for _, rule := range m.restrictions {
		isOwned := func(o Output) bool { return o.Owner == rule.owner }
		if !slices.ContainsFunc(tx.Creates, isOwned) {
			continue
		}

		claimed := rule.claims(*tx)
		for i, output := range tx.Creates {
			if isOwned(output) && !slices.Contains(claimed, output.OutPoint) {
				key := outputKey(output.OutPoint)
				r, _ := m.outputs.Get(key) // tx.Creates lists only tracked outputs.
				m.dropOutput(key)
				r.Owner = findBranch(m.branches, bitcoin.Receive).owner
				m.putOutput(key, r)
				tx.Creates[i] = r.Output
			}
		}
	}
}
