package poolstate

import (
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/pool"
)

// A Balance is an account's share of the pool's UTXOs, before any fees that have yet to be paid.
type Balance struct {
	// Provisional is the account's share of rewards whose tables can still be corrected.
	Provisional bitcoin.Sat

	// Credited is the amount that's waiting for a payday and can't be corrected. If it's part of a reward, canceling
	// that reward's payday would make it undecided again.
	Credited bitcoin.Sat

	// InFlight is the amount being paid, from a payday's approval until the transaction to the account confirms. The
	// public files only show the state of each UTXO, so they count it as credited until the fan-out confirms.
	InFlight bitcoin.Sat

	// Undecided is the total value of the UTXOs whose owners haven't been decided. The account could own any part of
	// it, so the balance is only complete if Undecided is 0.
	Undecided bitcoin.Sat
}

func (b *Balance) add(state pool.State, amount bitcoin.Sat) {
	switch state {
	case pool.Undecided:
		b.Undecided += amount
	case pool.Provisional:
		b.Provisional += amount
	case pool.Carry:
		b.Credited += amount
	case pool.Batch:
		b.InFlight += amount
	}
}

// Balances is an immutable snapshot of every account's balance (spec pool-20).
type Balances struct {
	// Total is the sum over all accounts, which equals the value of the pool's UTXOs.
	Total Balance

	// rows contains the balance tables for each state, or chunks of them. They share memory with the module.
	rows map[pool.State][]pool.BalanceTable

	// paydayInputs contains the UTXOs that approved paydays are about to spend.
	paydayInputs map[wire.OutPoint]bool
}

func (b *Balances) add(state pool.State, value bitcoin.Sat, rows ...pool.BalanceTable) {
	b.Total.add(state, value)
	b.rows[state] = append(b.rows[state], rows...)
}

// Of returns an account's balance. Its cost grows with the number of UTXOs, but barely depends on the number of
// accounts.
func (b *Balances) Of(id pool.AccountID) Balance {
	balance := Balance{Undecided: b.Total.Undecided}
	for state, tables := range b.rows {
		for _, table := range tables {
			balance.add(state, table.Find(id).Amount)
		}
	}
	return balance
}

// IsPaydayInput reports whether an approved payday is about to spend a UTXO.
func (b *Balances) IsPaydayInput(op wire.OutPoint) bool { return b.paydayInputs[op] }

// Balances returns the current balances. It doesn't copy the balance tables.
func (m *Module) Balances() *Balances {
	b := &Balances{rows: make(map[pool.State][]pool.BalanceTable), paydayInputs: make(map[wire.OutPoint]bool)}

	// Count the outputs of an unconfirmed fan-out instead of its inputs, which mix the payees with the carry.
	for _, payment := range m.wallet.Unconfirmed(Name) {
		plan, ok := m.remainingPlan(payment)
		if !ok {
			continue
		}
		for _, input := range plan.Inputs {
			b.paydayInputs[input.OutPoint] = true
		}
		for _, payees := range plan.Batches {
			b.add(pool.Batch, payees.Sum(), payees)
		}
		b.add(pool.Carry, plan.Carry.Sum(), plan.Carry)
	}

	for _, r := range m.records.All() {
		if _, exists := m.unspent(r.outPoint); exists && !b.paydayInputs[r.outPoint] {
			b.add(r.state, r.value, m.tables.rowsByChunk(r.table)...)
		}
	}
	return b
}

// remainingPlan returns what an unconfirmed payment will pay from the inputs it still has. It returns false if it has
// none, or if the payment is anything but a fan-out, including a canceled one.
func (m *Module) remainingPlan(payment wallet.Payment) (*pool.Payday, bool) {
	n := noteOf(payment.Newest())
	if n.kind != fanOut {
		return nil, false
	}

	// After a reorg, two paydays can compete for an input, and canceling either one makes its rewards undecided.
	inputs := slices.DeleteFunc(outPointsOf(m.wallet.Remaining(payment.Newest())), func(op wire.OutPoint) bool {
		r, _ := m.record(op)                 // The inputs of an open payment keep their records (see isNeeded).
		newest, _ := m.wallet.ReservedBy(op) // At least this payment reserves it.
		return r.state != pool.Carry || newest.ID != payment.ID
	})

	p, _ := m.payday(n.payday) // A payday is kept while its payment is open.
	plan, err := m.split(p, inputs)
	return plan, err == nil
}
