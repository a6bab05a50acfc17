package hub

import (
	"cmp"
	"slices"

	"github.com/btcsuite/btcd/chainhash/v2"

	"github.com/frostfed/frostfed/modules/chain"
	"github.com/frostfed/frostfed/modules/wallet"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/protocols/module"
)

// maxAutomatic is the number of outputs of one coinbase that members ask their pool nodes about. Without a limit, any
// miner could make them repeat thousands of questions with every block.
const maxAutomatic = 4

// An observer is the module as the chain sees it.
type observer struct{ *Module }

// Connected takes in the payments to the pool. The wallet has seen the block first, so the outputs of attempts and
// wills have their records already.
func (m observer) Connected(_ module.Env, b *chain.Block) {
	for _, tx := range b.Txs {
		outputs := slices.DeleteFunc(slices.Clone(tx.Creates), func(o chain.Output) bool { return o.Owner != Name })
		slices.SortStableFunc(outputs, func(a, b chain.Output) int { return cmp.Compare(b.Value, a.Value) })
		for i, output := range outputs {
			var block chainhash.Hash
			if tx.Coinbase && i < maxAutomatic {
				block = b.Hash
			}
			m.receive(output, block)
		}
	}
	m.changed = true
}

// Disconnected keeps the records of the block's outputs for as long as another reorganisation can bring them back.
func (m observer) Disconnected(_ module.Env, b *chain.Block) {
	for _, tx := range b.Txs {
		for _, output := range tx.Creates {
			if r, known := m.record(output.OutPoint); known {
				r.keepUntil = m.chain.MaxHeight() + chain.FinalDepth
				m.putRecord(r)
			}
		}
	}
	m.changed = true
}

// Imported takes in an earlier payment. Only operators can give it a table.
func (m observer) Imported(_ module.Env, output chain.Output) { m.receive(output, chainhash.Hash{}) }

func (m observer) Forgotten(module.Env, []chain.Output) { m.changed = true }

// Spent recognises the transactions of wills (P16).
func (m owner) Spent(env module.Env, _ *chain.Block, tx chain.Tx) (wallet.Explanation, bool) {
	if len(tx.Spends) != 1 {
		return wallet.Explanation{}, false
	}
	op := tx.Spends[0].OutPoint
	r, _ := m.record(op)
	spend, ok := m.recognise(r, tx.ID)
	if !ok {
		return wallet.Explanation{}, false
	}
	env.Emit(WillExecuted{UTXO: op, TxID: tx.ID})
	return wallet.Explanation{Memo: wallet.Memo{Kind: KindWill, Reference: op.String()}, Fee: spend.fee}, true
}

// recognise finds a transaction among the wills that spend an output. The state stores no wills, because nearly all are
// void within a day. It computes them again in the rare case that somebody else has spent the output.
//
// A trunk does not name the owners, so it can belong to the wills of several tables. The rungs of all these wills can
// then confirm. The pages get the owners of the newest table.
func (m *Module) recognise(r record, txid chainhash.Hash) (spend willSpend, ok bool) {
	if i := slices.IndexFunc(r.willSpends, func(s willSpend) bool { return s.txid == txid }); i >= 0 {
		return r.willSpends[i], true
	}
	for _, table := range slices.Backward(append(slices.Clip(r.replaced), r.table)) {
		will, err := newWill(r.withTable(m.tables.get(table)), r.state, m.params.Terms)
		if err != nil {
			continue
		}
		if i, found := will.Find(txid); found {
			m.recordWill(will, r.key)
			spend, ok = willSpend{txid, will.Txs[i].Fee}, true
		}
	}
	return spend, ok
}

// newWill returns the will of a UTXO in a state.
func newWill(utxo pool.UTXO, state pool.State, terms pool.Terms) (*pool.Will, error) {
	if state == pool.Page {
		return pool.NewPageWill(utxo, terms)
	}
	return pool.NewWill(utxo, terms)
}

// recordWill gives records to all outputs that a will leaves in the pool, and notes which transactions spend them.
func (m *Module) recordWill(will *pool.Will, key [33]byte) {
	isParent := make(map[chainhash.Hash]bool)
	for _, tx := range will.Txs {
		isParent[tx.Spends.Hash] = true
	}
	for i, tx := range will.Txs {
		r, _ := m.record(tx.Spends)
		r.willSpends = append(slices.Clip(r.willSpends), willSpend{tx.ID, tx.Fee})
		m.putRecord(r)
		if isParent[tx.ID] {
			m.addOutputs(will.Transaction(i), record{key: key, parent: tx.Spends})
		}
	}
}
