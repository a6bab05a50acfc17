package chainstate

import (
	"cmp"
	"slices"

	"github.com/btcsuite/btcd/chainhash/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/protocols/module"
)

// prepareRewind checks that the blocks above fork can be disconnected (spec chain-11).
func (m *Module) prepareRewind(fork bitcoin.Height) (action, error) {
	if fork < m.headers[0].height || fork >= m.tip().height {
		return nil, ErrMalformed
	}
	return func(env module.Env) { m.rewind(env, fork) }, nil
}

func (m *Module) rewind(env module.Env, fork bitcoin.Height) {
	from := m.tip().height
	txs := m.txsAbove(fork)
	m.changeFilter()
	for m.tip().height > fork {
		tip := m.tip()
		block := &Block{Height: tip.height, Hash: tip.hash, Time: tip.time, Txs: txs[tip.height]}
		m.disconnect(block)
		for _, observer := range slices.Backward(m.observers) {
			observer.Disconnected(env, block)
		}
	}
	env.Emit(Rewound{From: from, Height: fork, Hash: m.tip().hash})
}

// txsAbove returns the transactions in each block above fork. It reconstructs them from the tracked outputs, so the
// state doesn't need undo records.
func (m *Module) txsAbove(fork bitcoin.Height) map[bitcoin.Height][]Tx {
	type place struct {
		height bitcoin.Height
		id     chainhash.Hash
	}
	type placedTx struct {
		Tx
		height   bitcoin.Height
		position uint32
	}

	var all []*placedTx
	byPlace := make(map[place]*placedTx)
	find := func(p place, position uint32) *placedTx {
		if byPlace[p] == nil {
			byPlace[p] = &placedTx{Tx: Tx{ID: p.id}, height: p.height}
			all = append(all, byPlace[p])
		}
		tx := byPlace[p]
		tx.position = max(tx.position, position) // imported outputs don't record their position
		return tx
	}

	for _, r := range m.outputs.All() {
		if r.SpentAt > fork {
			tx := find(place{r.SpentAt, r.SpentBy}, r.spendPosition)
			tx.Spends = append(tx.Spends, r.Output)
		}
		if r.Height > fork {
			tx := find(place{r.Height, r.OutPoint.Hash}, r.createPosition)
			tx.Coinbase = r.Coinbase
			tx.Creates = append(tx.Creates, r.unspent().Output)
		}
	}

	slices.SortStableFunc(all, func(a, b *placedTx) int { return cmp.Compare(a.position, b.position) })
	txs := make(map[bitcoin.Height][]Tx)
	for _, tx := range all {
		txs[tx.height] = append(txs[tx.height], tx.Tx)
	}
	return txs
}

func (r record) unspent() record {
	r.SpentBy = chainhash.Hash{}
	r.SpentAt = 0
	r.spendPosition = 0
	return r
}

// disconnect removes block, which must be the tip.
func (m *Module) disconnect(block *Block) {
	for _, tx := range block.Txs {
		for _, output := range tx.Spends {
			key := outputKey(output.OutPoint)
			if r, ok := m.outputs.Get(key); ok {
				m.putOutput(key, r.unspent())
			}
		}
		for _, output := range tx.Creates {
			m.dropOutput(outputKey(output.OutPoint))
		}
	}

	delete(m.spent, block.Height)
	m.headers = m.headers[:len(m.headers)-1]
	m.revision++
}
