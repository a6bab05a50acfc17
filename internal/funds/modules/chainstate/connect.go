package chainstate

import (
	"bytes"
	"slices"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols/module"
)

// prepareBlocks decodes the next blocks (spec chain-2).
func (m *Module) prepareBlocks(encoded []byte) (action, error) {
	var blocks []filteredBlock
	ok := codec.Read(encoded, func(c *codec.Codec) {
		codec.Items(c, &blocks, func(b *filteredBlock) { b.layout(c) })
	})
	if !ok || len(blocks) == 0 || len(blocks) > maxBatch {
		return nil, ErrMalformed
	}
	return func(env module.Env) { m.extend(env, blocks) }, nil
}

// A partialBlock collects the decided parts of a filtered block that's too large for one observation. It's zero if no
// such block is in progress.
type partialBlock struct {
	hash  chainhash.Hash
	parts []module.Hash // blobs of maxPayload bytes each
}

func (p *partialBlock) layout(c *codec.Codec) {
	c.Fixed(p.hash[:])
	layoutHashes(c, &p.parts)
}

// partsOf returns the decided parts of a block.
func (p *partialBlock) partsOf(block chainhash.Hash) []module.Hash {
	if p.hash != block {
		return nil
	}
	return p.parts
}

// preparePart checks the next part of a large block (spec chain-9). The first part of a competing block replaces any
// parts collected so far.
func (m *Module) preparePart(view module.View, o observation) (action, error) {
	parts := m.partial.partsOf(o.block)
	if o.part != len(parts) {
		return nil, ErrStale
	}

	if !o.isLast {
		return func(env module.Env) {
			blob := env.PutBlob(bytes.Clone(o.blocks))
			m.partial = partialBlock{hash: o.block, parts: append(parts, blob)}
		}, nil
	}

	var encoded []byte
	for _, part := range parts {
		encoded = append(encoded, view.Blob(part)...)
	}
	return m.prepareBlocks(append(encoded, o.blocks...))
}

// extend connects blocks. It stops after any block that changes the filter, because the later ones may be missing
// transactions that the new filter matches.
func (m *Module) extend(env module.Env, blocks []filteredBlock) {
	m.prune()
	m.partial = partialBlock{}
	m.setFees(env.Committee())

	filterVersion := m.filter
	for i := range blocks {
		block := m.connect(env, &blocks[i])
		m.reportRetired(env, block)
		for _, observer := range m.observers {
			observer.Connected(env, block)
		}
		if m.filter != filterVersion {
			break
		}
	}
	env.Emit(Extended{Height: m.tip().height, Hash: m.tip().hash})
}

// prune drops outputs whose spends are final. It runs before new blocks are connected, so other modules can still read
// an output throughout the entry in which its spend becomes final.
func (m *Module) prune() {
	for height, keys := range m.spent {
		if height <= m.headers[0].height {
			for _, key := range keys {
				m.dropOutput(key)
			}
			delete(m.spent, height)
		}
	}
}

// connect appends a block to the chain and updates the tracked outputs.
func (m *Module) connect(env module.Env, filtered *filteredBlock) *Block {
	block := &Block{Height: m.tip().height + 1, Hash: filtered.hash, Time: filtered.time}
	m.headers = append(m.headers, header{height: block.Height, hash: block.Hash, time: block.Time})
	if len(m.headers) > FinalDepth {
		m.headers = slices.Delete(m.headers, 0, 1)
	}
	m.maxHeight = max(m.maxHeight, block.Height)
	m.revision++

	ignored := OutputsIgnored{Height: block.Height}
	for _, ftx := range filtered.txs {
		tx := Tx{ID: ftx.id, Coinbase: ftx.position == 0, Spends: m.spend(ftx)}
		for _, o := range ftx.creates {
			outPoint := wire.OutPoint{Hash: tx.ID, Index: o.index}
			if m.isTooSmall(tx, outPoint, o.value) {
				ignored.Count++
				ignored.Total += o.value
				continue
			}

			output := Output{
				OutPoint: outPoint,
				Value:    o.value,
				Watch:    filtered.watches[o.watch],
				Height:   block.Height,
				Coinbase: tx.Coinbase,
			}
			if m.track(record{Output: output, createPosition: ftx.position}) {
				tx.Creates = append(tx.Creates, output)
			}
		}

		m.divert(&tx)
		if len(tx.Spends)+len(tx.Creates) > 0 {
			block.Txs = append(block.Txs, tx)
		}
	}

	if ignored.Count > 0 {
		// Members filtered the later blocks as if these outputs were tracked, so they included their spends. A member
		// starting from the new state wouldn't, and its votes would differ. Make everyone filter again.
		m.changeFilter()
		env.Emit(ignored)
	}
	return block
}

// isTooSmall reports whether an output of tx is below the current minimum value and isn't exempt. The minimum limits
// the size of the state if someone floods the federation with small payments (spec chain-8).
func (m *Module) isTooSmall(tx Tx, outPoint wire.OutPoint, value bitcoin.Sat) bool {
	if value >= m.MinValue() {
		return false
	}
	return m.isExempt == nil || !m.isExempt(tx, outPoint)
}

// track adds an output unless it's already tracked, and reports whether it did.
func (m *Module) track(r record) (isNew bool) {
	key := outputKey(r.OutPoint)
	if _, ok := m.outputs.Get(key); ok {
		return false
	}
	m.putOutput(key, r)
	return true
}

// spend marks the tracked outputs that tx spends as spent in the tip block, and returns them.
func (m *Module) spend(tx filteredTx) []Output {
	var spends []Output
	for _, op := range tx.spends {
		key := outputKey(op)
		r, ok := m.outputs.Get(key)
		if !ok || r.IsSpent() {
			continue // the input spends an output from the same block that was too small to track
		}

		r.SpentBy = tx.id
		r.SpentAt = m.tip().height
		r.spendPosition = tx.position
		m.putOutput(key, r)
		m.spent[r.SpentAt] = append(m.spent[r.SpentAt], key)
		spends = append(spends, r.Output)
	}
	return spends
}
