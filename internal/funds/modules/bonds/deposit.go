package bonds

import (
	"cmp"
	"iter"
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
)

// This file classifies payments to the module's addresses. Each node has its own deposit address, which anyone can pay
// any number of times. The oldest usable output is the node's deposit and becomes its bond. The rest are surplus and
// are returned to the node. Payments to the donation address top up the fee reserve.

// maxSurplus limits how many of a node's unusable deposits are shown and returned at a time, since anyone can pay a
// deposit address.
const maxSurplus = 4

// offerAddresses watches an address under the current treasury key for each node that owes a deposit (spec bonds-1).
func (m *Module) offerAddresses() {
	if key, ok := m.chain.CurrentKey(); ok {
		m.key = key.PublicKey()
	}

	for _, a := range m.accounts {
		if a.key == m.key || !m.owesDeposit(a) {
			continue
		}
		if address, err := m.federation.DepositLock(m.key, a.holder.BondKey).Output(); err == nil {
			watch := chainstate.Watch{Script: address.Script, Owner: Name, Key: m.key, Path: bond.DepositPath}
			m.chain.WatchScript(watch)
			a.addresses = append(a.addresses, address.Script)
			a.key = m.key
		}
	}
}

// depositAddress returns the watched address that a node must pay, or "" if it shouldn't pay right now.
func (m *Module) depositAddress(a *account) string {
	if !m.shouldPayDeposit(a) || a.key != m.key {
		return ""
	}
	address, _ := bitcoin.EncodeAddress(m.federation.Network, a.addresses[len(a.addresses)-1]) // a Taproot script
	return address
}

// scan finds each node's deposit and surplus, and the largest donations.
func (m *Module) scan() {
	payers := make(map[string]*account)
	for _, a := range m.accounts {
		a.deposit = wire.OutPoint{}
		a.surplus = nil
		for _, script := range a.addresses {
			payers[string(script)] = a
		}
	}

	m.donations = nil
	for outputs := range m.chain.ByAddress(Name) {
		m.scanAddress(outputs, payers)
	}
}

// scanAddress examines the UTXOs at one address, largest first. Anyone can pay the address, so it stops as soon as
// smaller UTXOs can no longer matter. payers maps deposit scripts to their accounts.
func (m *Module) scanAddress(outputs iter.Seq[chainstate.Output], payers map[string]*account) {
	tooSmall := 0 // outputs that can only be surplus
	for output := range outputs {
		_, isLive := m.chain.Key(output.Key)
		if !isLive || output.Value < minValue || tooSmall == maxSurplus {
			return
		}

		if a := payers[string(output.Script)]; a != nil {
			m.considerDeposit(a, output)
			if output.Value < m.params.Deposit() {
				tooSmall++
			}
			continue
		}

		if output.Path != bond.DonationPath {
			return
		}
		if !m.considerDonation(output) {
			return
		}
	}
}

// considerDeposit keeps the usable output with the most confirmations as a's deposit. Any others are surplus.
func (m *Module) considerDeposit(a *account, output chainstate.Output) {
	if !m.isUsable(output) || !m.needsBond(a) {
		m.considerSurplus(a, output)
		return
	}

	best, ok := m.chain.Output(a.deposit)
	switch {
	case !ok:
		a.deposit = output.OutPoint
	case output.Height < best.Height:
		a.deposit = output.OutPoint
		m.considerSurplus(a, best)
	default:
		m.considerSurplus(a, output)
	}
}

// isUsable reports whether a deposit can become a bond. It must be large enough and safe from double-spends, either by
// its owner (the timelock can't be close to expiring) or by former members (who may hold a retired key). If a payment
// is already spending the deposit, it stays usable if that payment is a bond transaction, and unusable if it's a
// return.
func (m *Module) isUsable(output chainstate.Output) bool {
	if output.Value < m.params.Deposit() {
		return false
	}
	if p, isReserved := m.wallet.ReservedBy(output.OutPoint); isReserved {
		return m.isBondTx(p)
	}
	return !m.isExpired(output.Height) && !m.chain.IsRetired(output.Key)
}

// considerSurplus keeps the largest outputs that a return may spend.
func (m *Module) considerSurplus(a *account, output chainstate.Output) {
	if p, isReserved := m.wallet.ReservedBy(output.OutPoint); isReserved && m.isBondTx(p) {
		return
	}

	value := func(at wire.OutPoint) bitcoin.Sat {
		output, _ := m.chain.Output(at) // The current scan just read it from the chain state.
		return output.Value
	}
	a.surplus = append(a.surplus, output.OutPoint)
	slices.SortStableFunc(a.surplus, func(x, y wire.OutPoint) int { return cmp.Compare(value(y), value(x)) })
	a.surplus = a.surplus[:min(len(a.surplus), maxSurplus)]
}

// considerDonation keeps the largest donations that are worth their fee. It reports whether a smaller one could still
// matter.
func (m *Module) considerDonation(output chainstate.Output) bool {
	rate := m.chain.FeeRate()
	isFull := len(m.donations) == bond.MaxDonations
	if output.Value <= bitcoin.InputFee(rate) || (isFull && output.Value <= m.donations[bond.MaxDonations-1].Value) {
		return false
	}
	// A bond transaction can't spend an immature or reserved donation. After the closing transaction, though, this list
	// tells Closing which donations have yet to be paid out, so it has to include them.
	if !m.wallet.IsFree(output) && !m.hasEnded() {
		return true
	}

	m.donations = append(m.donations, bond.Donation{OutPoint: output.OutPoint, Value: output.Value, Key: output.Key})
	slices.SortStableFunc(m.donations, func(a, b bond.Donation) int { return cmp.Compare(b.Value, a.Value) })
	m.donations = m.donations[:min(len(m.donations), bond.MaxDonations)]
	return true
}

// isExpired reports whether a deposit that confirmed at height is at least halfway through its relative timelock. The
// second half gives a bond transaction time to confirm before the owner can take the deposit back (spec bonds-1).
func (m *Module) isExpired(height bitcoin.Height) bool {
	return m.age(height) >= int(m.params.DepositDelay/2)
}

// age returns the most confirmations that the block at height has ever had. Reorgs don't reduce it.
func (m *Module) age(height bitcoin.Height) int { return int(m.chain.MaxHeight()) - int(height) + 1 }

// newBond returns the bond that a node's deposit would become, if it's ready now.
func (m *Module) newBond(a *account) (bond.Bond, bool) {
	output, ok := m.chain.Output(a.deposit)
	if !ok || !m.needsBond(a) || m.isExpired(output.Height) {
		return bond.Bond{}, false
	}
	if m.chain.Depth(output.Height) < bond.Confirmations || !m.wallet.IsFree(output) {
		return bond.Bond{}, false
	}

	return bond.Bond{
		Holder:    a.holder,
		Admission: a.admission,
		Value:     output.Value - m.params.EntryFee,
		Deposit:   bond.Deposit{OutPoint: output.OutPoint, Key: output.Key},
	}, true
}
