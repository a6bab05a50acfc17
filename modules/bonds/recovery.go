package bonds

import (
	"slices"

	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/protocols"
)

// This file holds what the recovery file needs from this module.

// Revision increases whenever the result of [Module.Holders] or [Module.States] changes.
func (m *Module) Revision() uint64 { return m.revision }

// Holders returns the members, the applicants, and the former members whose refunds are not final.
func (m *Module) Holders() []bond.Holder {
	return protocols.Map(m.accounts, func(a *account) bond.Holder { return a.holder })
}

// States returns the transitions whose state outputs are or can become unspent, oldest first: the last final
// transition, and every attempt at a later transition. The caller must not modify their descriptors.
func (m *Module) States() []bond.State {
	open := protocols.Map(m.openAttempts(), stateOf)
	for r := m.last(); r != nil; r = m.record(int(r.Descriptor.Number) - 1) {
		if !slices.ContainsFunc(open, func(s bond.State) bool { return s.TxID == r.TxID }) {
			return slices.Insert(open, 0, r.State)
		}
	}
	return open
}
