package poolstate

import (
	"slices"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/protocols/module"
)

// A UTXO is an unspent output belonging to the pool.
type UTXO struct {
	OutPoint wire.OutPoint
	Value    bitcoin.Sat
	Script   []byte
	Height   bitcoin.Height
	State    pool.State

	// Reward is the coinbase output that an undecided or provisional UTXO descends from, for use with
	// [Reactor.Correct]. It differs from OutPoint after a renewal, and is zero once the owners are final.
	Reward wire.OutPoint

	// Payment is the open payment that spends the UTXO, or 0.
	Payment wallet.PaymentID
}

// UTXOs returns all of the pool's UTXOs, sorted by outpoint.
func (m *Module) UTXOs() []UTXO {
	var list []UTXO
	for _, l := range m.listing() {
		if l.height == 0 {
			continue // unconfirmed
		}

		payment, _ := m.wallet.ReservedBy(l.outPoint) // The ID is 0 if there isn't one.
		if l.state == pool.Carry {
			l.reward = noOutPoint
		}
		list = append(list, UTXO{
			OutPoint: l.outPoint,
			Value:    l.value,
			Script:   slices.Clone(l.script),
			Height:   l.height,
			State:    l.state,
			Reward:   l.reward,
			Payment:  payment.ID,
		})
	}
	return list
}

// BalanceTable returns a copy of a pool output's balance table. It's empty if the output is undecided or unknown.
func (m *Module) BalanceTable(op wire.OutPoint) pool.BalanceTable {
	r, _ := m.record(op) // An unknown output yields the empty table.
	return m.tables.get(r.table)
}

// A Reward is a coinbase output whose balance table can still be decided, replaced or removed.
type Reward struct {
	// OutPoint, Value and Height describe the coinbase output, even if a renewal has since spent it.
	OutPoint wire.OutPoint
	Value    bitcoin.Sat
	Height   bitcoin.Height

	// Block is the block containing the coinbase, or zero for an imported reward.
	Block chainhash.Hash

	// Revision is the number of tables decided so far. BalanceTable identifies the latest one, and is zero while the
	// reward is undecided.
	Revision     int
	BalanceTable module.Hash

	// Reports contains the members' reports on the next table.
	Reports []Report
}

// Rewards returns the rewards whose tables can still change, sorted by outpoint.
func (m *Module) Rewards() []Reward {
	var list []Reward
	for _, w := range m.rewards.All() {
		if !m.isOpen(w) {
			continue
		}
		list = append(list, Reward{
			OutPoint:     w.outPoint,
			Value:        w.value,
			Height:       w.height,
			Block:        w.block,
			Revision:     w.revision,
			BalanceTable: w.table,
			Reports:      slices.Clone(w.reports),
		})
	}
	return list
}

// A Payday summarizes a proposed or approved payday.
type Payday struct {
	Proposal module.ProposalID

	// Height is the height at which the payday was proposed.
	Height bitcoin.Height
	Inputs []wire.OutPoint

	// Payees is the number of accounts being paid. Amount is the sum of their balances, including all fees.
	Payees int
	Amount bitcoin.Sat
}

func (p payday) export() Payday {
	return Payday{
		Proposal: p.proposal,
		Height:   p.height,
		Inputs:   slices.Clone(p.inputs),
		Payees:   p.count,
		Amount:   p.amount,
	}
}

// ProposedPayday returns the payday awaiting votes, if any.
func (m *Module) ProposedPayday() (Payday, bool) {
	p, ok := m.payday(m.openProposal)
	return p.export(), ok
}

// NeedsApproval reports whether paydays wait for the operators, because an earlier one was refused or canceled.
func (m *Module) NeedsApproval() bool { return m.needsApproval }

// Payees returns a copy of the payees of the proposed payday or a recent one, with their balances before fees.
func (m *Module) Payees(proposal module.ProposalID) pool.BalanceTable {
	p, _ := m.payday(proposal) // An unknown payday yields the empty table.
	return m.tables.get(p.payees)
}
