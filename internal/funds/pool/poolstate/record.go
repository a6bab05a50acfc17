package poolstate

import (
	"slices"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/protocols/module"
)

// A record specifies which miners own a pool output, assuming that the output exists. Only the chain module tracks
// whether it does, so reorgs don't change records (spec pool-17). A record is created when the state first learns of
// the output's transaction: from a block, from a payment attempt, or from a fallback payout whose first transaction has
// confirmed.
type record struct {
	outPoint wire.OutPoint
	value    bitcoin.Sat
	key      bitcoin.PublicKey // treasury key
	script   []byte
	state    pool.State

	// table is the ID of the balance table, whose amounts add up to value. It's noTable if and only if state is
	// pool.Undecided.
	table module.Hash

	// replaced lists the output's earlier tables, which a correction or cancellation replaced. A fallback payout signed
	// for one of them stays valid while the output is unspent, and recognizeFallback needs the table to identify it.
	replaced []module.Hash

	// isLate is true if the output was already old enough for renewal when its table was decided. A fallback payout's
	// relative timelock starts when the output confirms, so one signed that late could unlock before a renewal
	// confirms. Members renew the output instead of signing one (spec pool-14).
	isLate bool

	// reward is the coinbase output that this output descends from through zero or more renewals, and fees lists the
	// fee for each renewal. Both are zero for the outputs of fan-outs and fallback payouts.
	reward wire.OutPoint
	fees   []bitcoin.Sat

	// parent is an outpoint spent by this output's transaction, or zero for a coinbase. As long as the parent has a
	// record, it has no final spend. This transaction could still confirm, so its record is kept too.
	parent wire.OutPoint

	// keepUntil is set when a reorg removes the output. It's the height up to which another reorg could restore it.
	keepUntil bitcoin.Height

	// payday is the proposal whose fan-out created the output or the carry that it renews, or 0.
	payday module.ProposalID

	// fallbackSpends lists the transactions that spend this output as part of a fallback payout whose first transaction
	// has appeared in a block.
	fallbackSpends []fallbackSpend
}

// A fallbackSpend is a single transaction in a fallback payout.
type fallbackSpend struct {
	txid chainhash.Hash
	fee  bitcoin.Sat
}

func (r *record) layout(c *codec.Codec) {
	for _, op := range []*wire.OutPoint{&r.outPoint, &r.reward, &r.parent} {
		bitcoin.LayoutOutPoint(c, op)
	}
	codec.Int(c, 8, &r.value)
	c.Fixed(r.key[:], r.table[:])
	codec.Bytes(c, 1, &r.script)
	codec.Int(c, 1, &r.state)
	layoutHashes(c, &r.replaced)
	c.Bool(&r.isLate)
	codec.List(c, 4, &r.fees, func(fee *bitcoin.Sat) { codec.Int(c, 8, fee) })
	codec.Int(c, 4, &r.keepUntil)
	codec.Int(c, 8, &r.payday)
	codec.List(c, 4, &r.fallbackSpends, func(s *fallbackSpend) {
		c.Fixed(s.txid[:])
		codec.Int(c, 8, &s.fee)
	})
}

// withTable converts r to a pool.UTXO with the given balances.
func (r record) withTable(table pool.BalanceTable) pool.UTXO {
	return pool.UTXO{OutPoint: r.outPoint, Value: r.value, Script: r.script, Balances: table}
}

// record returns an output's record. For an unknown output it returns the zero record, which has no state, table or
// reward.
func (m *Module) record(op wire.OutPoint) (record, bool) { return m.records.Get(keyOf(op)) }

func (m *Module) putRecord(r record) {
	m.records.Set(keyOf(r.outPoint), r)
	m.changed = true
}

// unspent returns the output at op if it's confirmed and has no confirmed spend.
func (m *Module) unspent(op wire.OutPoint) (chainstate.Output, bool) {
	output, ok := m.chain.Output(op)
	return output, ok && !output.IsSpent()
}

// addOutputs creates records for the pool's outputs in a fan-out or fallback transaction. template supplies the fields
// they have in common.
func (m *Module) addOutputs(tx *pool.Transaction, template record) {
	txid := tx.Tx.TxHash()
	for i, out := range tx.Outputs {
		r := template
		switch out.Kind {
		case pool.OutputPayee, pool.OutputAnchor:
			continue
		case pool.OutputBatch:
			r.state = pool.Batch
		case pool.OutputCarry, pool.OutputRenewed, pool.OutputBranch:
			r.state = pool.Carry
		}

		r.outPoint = wire.OutPoint{Hash: txid, Index: uint32(i)}
		if _, known := m.record(r.outPoint); !known {
			r.value = bitcoin.Sat(tx.Tx.TxOut[i].Value)
			r.script = tx.Tx.TxOut[i].PkScript
			r.table = m.tables.put(out.Owners)
			m.putRecord(r)
		}
	}
}

// isNeeded reports whether an output exists, could still come to exist, or is an input of an open payment.
func (m *Module) isNeeded(r record) bool {
	_, isTracked := m.chain.Output(r.outPoint)
	_, hasParent := m.record(r.parent)
	_, isReserved := m.wallet.ReservedBy(r.outPoint)
	return isTracked || hasParent || isReserved || m.chain.MaxHeight() < r.keepUntil
}

// collectGarbage deletes records, rewards, paydays and tables that are no longer needed (spec pool-17).
func (m *Module) collectGarbage() {
	var tables []module.Hash
	paydays := map[module.ProposalID]bool{m.openProposal: true}
	for key, r := range m.records.All() {
		if !m.isNeeded(r) {
			m.records.Delete(key)
			m.removeFromReward(r)
			continue
		}
		tables = append(tables, r.table)
		tables = append(tables, r.replaced...)
		paydays[r.payday] = true
	}

	for key, p := range m.paydays.All() {
		if _, isOpen := m.wallet.Payment(p.payment); isOpen || paydays[p.proposal] {
			tables = append(tables, p.payees)
		} else {
			m.paydays.Delete(key)
		}
	}

	for _, w := range m.rewards.All() {
		tables = append(tables, w.table, w.canceled, w.upload.table)
	}
	m.tables.retain(tables)
}

// removeFromReward removes a deleted record from its reward, and deletes the reward if that was its last record.
func (m *Module) removeFromReward(r record) {
	w, ok := m.reward(r.reward)
	if !ok {
		return
	}

	w.outputs = slices.DeleteFunc(slices.Clone(w.outputs), func(op wire.OutPoint) bool { return op == r.outPoint })
	if len(w.outputs) == 0 {
		m.rewards.Delete(keyOf(w.outPoint))
	} else {
		m.putReward(w)
	}
}
