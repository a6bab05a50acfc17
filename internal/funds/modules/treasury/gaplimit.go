package treasury

import (
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/protocols/module"
)

// An external wallet can derive treasury addresses without reserving them. The state only watches a limited range past
// the reserved addresses (the gap limit) and misses any payments beyond it. The module therefore tracks the highest
// paid address and warns the operators once half of that range is used.

// WaitGapLimit means that an external wallet is handing out addresses and may soon leave the watched range
// (spec treasury-10).
const WaitGapLimit = "gap_limit_low"

// largePayment is the smallest payment that triggers the warning, so that dust can't be used to spam operators.
const largePayment bitcoin.Sat = 100_000

// A paidAddress identifies a receiving address that has been paid. It's kept even if the output is spent or removed by
// a reorg, since the payment still shows how far the external wallet has advanced.
type paidAddress struct {
	key   bitcoin.PublicKey
	index uint32
}

// noteHighestPaid updates state.highestPaid for a new output. It ignores older keys, whose ranges can't grow.
func (m *Module) noteHighestPaid(o chainstate.Output) {
	isLargeDeposit := o.Owner == Name && o.Path.Branch == bitcoin.Receive && o.Value >= largePayment
	if !isLargeDeposit || o.Key != m.conditions().key {
		return
	}
	if o.Key != m.highestPaid.key || o.Path.Index > m.highestPaid.index {
		m.highestPaid = paidAddress{o.Key, o.Path.Index}
	}
}

// gapLimitWaits returns a wait reason while state.highestPaid is in the upper half of the unreserved range, or beyond
// it.
func (m *Module) gapLimitWaits() []module.Wait {
	key := m.conditions().key
	index := m.highestPaid.index
	reserved := uint32(len(m.byKey[key]))
	watched := m.chain.Watched(bitcoin.Receive)
	if m.highestPaid.key != key || watched == 0 || index < (reserved+watched+1)/2 {
		return nil
	}

	const cause = "; address %d was paid, and payments to address %d and above will be missed"
	if distance := index - reserved + 1; distance <= chainstate.MaxGapLimit/2 {
		return []module.Wait{waitUntil(WaitGapLimit, "operators raise the gap limit to %d"+cause,
			min(4*distance, chainstate.MaxGapLimit), index, watched)}
	}
	return []module.Wait{waitUntil(WaitGapLimit, "a rotation creates a new key (no gap limit is large enough)"+cause,
		index, watched)}
}
