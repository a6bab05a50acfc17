package treasury

import (
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
)

// Anyone with the descriptor can derive a receiving address and have it paid before a member reserves it. Such an early
// deposit must never be attributed to the reservation, or a customer would be credited with someone else's funds (spec
// treasury-9). We can't skip paid addresses instead, because dust could then exhaust the watched range.
//
// Comparing heights identifies early deposits until a reorg moves them to a later block, so we also remember the early
// deposits that a reorg has removed.

// A displacedDeposit is an early deposit that a reorg removed from its block.
type displacedDeposit struct {
	// confirmedAt is the height at which the deposit confirmed again, or 0 while it's unconfirmed.
	confirmedAt bitcoin.Height
}

func (d *displacedDeposit) layout(c *codec.Codec) { codec.Int(c, 4, &d.confirmedAt) }

var _ wallet.DepositLabeler = owner{}

func (o owner) DepositLabel(output chainstate.Output) string {
	if address, ok := o.m.attribute(output); ok {
		return address.Label
	}
	return ""
}

func paysReceivingBranch(output chainstate.Output) bool {
	return output.Owner == Name && output.Path.Branch == bitcoin.Receive
}

// attribute returns the reserved address that an output pays. It returns false if there is none, or if the output
// predates the reservation.
func (m *Module) attribute(output chainstate.Output) (Address, bool) {
	numbers := m.byKey[output.Key]
	if !paysReceivingBranch(output) || output.Path.Index >= uint32(len(numbers)) {
		return Address{}, false
	}

	address, _ := m.Address(numbers[output.Path.Index]) // Reserved addresses are never deleted.
	_, isDisplaced := m.displaced.Get(output.OutPoint.String())
	if isDisplaced || output.Height <= address.reservedAt {
		return Address{}, false
	}
	return address, true
}

// rewindAttribution handles a disconnected block, without changing the attribution of any output recorded so far.
func (m *Module) rewindAttribution(b *chainstate.Block) {
	// Pruning here rather than after every block keeps a dust flood from slowing down ordinary blocks.
	for key, deposit := range m.displaced.All() {
		if deposit.confirmedAt != 0 && deposit.confirmedAt+chainstate.FinalDepth <= m.chain.MaxHeight() {
			m.displaced.Delete(key)
		}
	}

	for _, tx := range b.Txs {
		for _, output := range tx.Creates {
			if _, ok := m.attribute(output); !ok && paysReceivingBranch(output) {
				m.displaced.Set(output.OutPoint.String(), displacedDeposit{})
			}
		}
	}

	// The block that replaces b is newer than all existing reservations, and may contain their customers' payments.
	for number := m.addresses.Len() - 1; number >= 0; number-- {
		key := numberKey(uint64(number))
		address, _ := m.addresses.Get(key) // Addresses are numbered without gaps.
		if address.reservedAt < b.Height {
			break
		}
		address.reservedAt = b.Height - 1
		m.addresses.Set(key, address)
	}
}

// noteReconfirmed records the new height of a displaced deposit, so it can be pruned once it's final.
func (m *Module) noteReconfirmed(output chainstate.Output) {
	key := output.OutPoint.String()
	if _, ok := m.displaced.Get(key); ok {
		m.displaced.Set(key, displacedDeposit{confirmedAt: output.Height})
	}
}
