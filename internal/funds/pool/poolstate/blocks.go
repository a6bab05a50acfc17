package poolstate

import (
	"cmp"
	"errors"
	"slices"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/protocols/module"
)

// maxRewards limits the number of rewards per coinbase. Without it, any miner could add thousands of entries to the
// pool's statement and make the members repeat that many queries after every block.
const maxRewards = 4

// claims selects the outputs of tx that belong to the miners, out of those that pay the pool's addresses (spec pool-1):
//   - the maxRewards largest, if tx is a coinbase
//   - change from the pool's own transactions and fallback payouts, whose owners are already recorded
//
// There's no way to tell which miners any other payment is for, so the chain module assigns it to the treasury.
func (m *Module) claims(tx chainstate.Tx) []wire.OutPoint {
	if len(tx.Spends) == 1 && tx.Spends[0].Owner == Name && !m.isAttempt(tx) {
		r, _ := m.record(tx.Spends[0].OutPoint) // An unknown output has no table, so no fallback payout matches.
		m.recognizeFallback(r, tx.ID)           // This is where a fallback payout's outputs first get records.
	}

	outputs := slices.DeleteFunc(slices.Clone(tx.Creates), func(o chainstate.Output) bool { return o.Owner != Name })
	slices.SortStableFunc(outputs, func(a, b chainstate.Output) int { return cmp.Compare(b.Value, a.Value) })

	var claimed []wire.OutPoint
	for i, output := range outputs {
		_, known := m.record(output.OutPoint)
		isReward := tx.Coinbase && i < maxRewards
		if known || isReward {
			claimed = append(claimed, output.OutPoint)
		}
	}
	return claimed
}

// isAttempt reports whether the federation's wallet built tx, meaning that it's an attempt (RBF version) of the payment
// that reserved its first input.
func (m *Module) isAttempt(tx chainstate.Tx) bool {
	p, _ := m.wallet.ReservedBy(tx.Spends[0].OutPoint) // If there's no such payment, p has no attempts to match.
	return slices.ContainsFunc(p.Attempts, func(a wallet.Attempt) bool { return a.TxID == tx.ID })
}

// An observer adapts the module to chainstate.Observer.
type observer struct{ *Module }

// Connected records the block's rewards.
func (m observer) Connected(_ module.Env, b *chainstate.Block) {
	for _, tx := range b.Txs {
		for _, output := range tx.Creates {
			m.receive(output, b.Hash)
			m.noteAddress(output)
		}
	}
	m.changed = true
}

// Disconnected keeps the records of the block's outputs for as long as another reorg could restore them.
func (m observer) Disconnected(_ module.Env, b *chainstate.Block) {
	for _, tx := range b.Txs {
		for _, output := range tx.Creates {
			if r, known := m.record(output.OutPoint); known {
				r.keepUntil = m.chain.MaxHeight() + chainstate.FinalDepth
				m.putRecord(r)
			}
		}
	}
	m.changed = true
}

// Imported records a missed coinbase output that the operators imported. Pool nodes look up the miners' weights by
// block hash, which an import doesn't include, so only the operators can supply this reward's balance table.
func (m observer) Imported(_ module.Env, output chainstate.Output) {
	m.receive(output, chainhash.Hash{})
}

// Spent is called when a pool UTXO is spent by a transaction the wallet didn't build. It accepts transactions from a
// fallback payout, which anyone can broadcast once the timelock expires. For anything else it returns false, and the
// wallet treats the spend as a possible theft (spec pool-16, wallet-10).
func (m owner) Spent(env module.Env, _ *chainstate.Block, tx chainstate.Tx) (wallet.Explanation, bool) {
	if len(tx.Spends) != 1 {
		return wallet.Explanation{}, false
	}
	op := tx.Spends[0].OutPoint
	r, _ := m.record(op) // An unknown output has no table, so no fallback payout matches.
	spend, ok := m.recognizeFallback(r, tx.ID)
	if !ok {
		return wallet.Explanation{}, false
	}

	env.Emit(FallbackConfirmed{UTXO: op, TxID: tx.ID})
	return wallet.Explanation{Memo: wallet.Memo{Kind: KindFallbackPayout, Reference: op.String()}, Fee: spend.fee}, true
}

// recognizeFallback looks for txid in the fallback payouts that spend r's output, and records the outputs of each one
// that matches. Fallback payouts aren't stored in the state, since nearly all of them become invalid within a day.
// Instead, we recompute them in the rare case that the output is spent by a transaction the wallet didn't build.
//
// If the output's balance table was corrected, each version of the table may have a signed fallback payout. The root
// transaction only splits the UTXO into batch outputs at the pool's own address and doesn't identify any miners.
// Fallback payouts that split it into the same amounts therefore start with the same txid, and the later transactions
// of any of them can confirm. We record all of those as expected spends, but take the batch outputs' owners from the
// newest matching table.
func (m *Module) recognizeFallback(r record, txid chainhash.Hash) (fallbackSpend, bool) {
	if i := slices.IndexFunc(r.fallbackSpends, func(s fallbackSpend) bool { return s.txid == txid }); i >= 0 {
		return r.fallbackSpends[i], true
	}

	var spend fallbackSpend
	recognized := false
	tables := append(slices.Clip(r.replaced), r.table)
	for _, table := range slices.Backward(tables) { // newest first, because an output keeps its first record
		fallback, err := newFallback(r.withTable(m.tables.get(table)), r.state, m.params.Terms, m.version)
		if err != nil {
			continue // The members didn't sign a fallback payout for this table.
		}
		if i, found := fallback.Find(txid); found {
			m.recordFallback(fallback, r.key)
			spend = fallbackSpend{txid: txid, fee: fallback.Txs[i].Fee}
			recognized = true
		}
	}
	return spend, recognized
}

// newFallback builds the fallback payout for a UTXO in the given state. Version 2 only differs where version 1 has
// none, so it still recognizes everything that was signed before the upgrade.
func newFallback(utxo pool.UTXO, state pool.State, terms pool.Terms, version uint32) (*pool.FallbackPayout, error) {
	if state == pool.Batch {
		return pool.NewBatchFallbackPayout(utxo, terms)
	}

	fallback, err := pool.NewFallbackPayout(utxo, terms)
	if errors.Is(err, pool.ErrNoFallbackPayout) && version >= version2 {
		return pool.NewSmallFallbackPayout(utxo, terms)
	}
	return fallback, err
}

// recordFallback creates records for all of a fallback payout's outputs that stay in the pool, and notes which of its
// transactions spend them.
func (m *Module) recordFallback(fallback *pool.FallbackPayout, key bitcoin.PublicKey) {
	isParent := make(map[chainhash.Hash]bool)
	for _, tx := range fallback.Txs {
		isParent[tx.Spends.Hash] = true
	}

	for i, tx := range fallback.Txs {
		// The record exists because fallback.Txs lists parents before children: tx spends either the UTXO the fallback
		// payout was computed for, or an output recorded in an earlier iteration.
		r, _ := m.record(tx.Spends)
		r.fallbackSpends = append(slices.Clip(r.fallbackSpends), fallbackSpend{tx.ID, tx.Fee})
		m.putRecord(r)
		if isParent[tx.ID] || tx.Spends == fallback.Txs[0].Spends { // A small UTXO's fee tiers may have a carry.
			m.addOutputs(fallback.Transaction(i), record{key: key, parent: tx.Spends})
		}
	}
}
