package market

import (
	"cmp"
	"maps"
	"slices"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
)

// An entry is a valid transaction. It never changes once it is in a mempool.
type entry struct {
	tx       *wire.MsgTx
	id       chainhash.Hash
	prevouts []*wire.TxOut
	size     int64 // in vB
	fee      bitcoin.Sat
	arrival  int // greater than any unconfirmed parent's
}

// A family is a list of entries without duplicates.
type family []*entry

func (f family) size() int64 {
	var size int64
	for _, e := range f {
		size += e.size
	}
	return size
}

func (f family) fee() bitcoin.Sat {
	var fee bitcoin.Sat
	for _, e := range f {
		fee += e.fee
	}
	return fee
}

// pays reports whether the entries' combined fee rate is at least rate.
func (f family) pays(rate bitcoin.SatPerKWU) bool { return f.fee() >= feeFor(rate, f.size()) }

// with returns the union of f and others. It skips nil entries, so a caller can pass the result of a map lookup.
func (f family) with(others ...*entry) family {
	for _, e := range others {
		if e != nil && !slices.Contains(f, e) {
			f = append(f, e)
		}
	}
	return f
}

// closure returns f plus all entries reachable from it.
func (f family) closure(neighbors func(*entry) family) family {
	f = slices.Clone(f)
	for i := 0; i < len(f); i++ {
		f = f.with(neighbors(f[i])...)
	}
	return f
}

func feeFor(rate bitcoin.SatPerKWU, size int64) bitcoin.Sat {
	return rate.Fee(bitcoin.Weight(4 * size))
}

func byArrival(a, b *entry) int { return cmp.Compare(a.arrival, b.arrival) }

// A mempool is a graph of non-conflicting unconfirmed transactions. It doesn't enforce any policy.
type mempool struct {
	entries  map[chainhash.Hash]*entry
	spenders map[wire.OutPoint]*entry
	arrivals int
}

func newMempool() mempool {
	return mempool{entries: make(map[chainhash.Hash]*entry), spenders: make(map[wire.OutPoint]*entry)}
}

func (p *mempool) clone() mempool {
	return mempool{entries: maps.Clone(p.entries), spenders: maps.Clone(p.spenders), arrivals: p.arrivals}
}

// inOrder returns all entries, parents before their children.
func (p *mempool) inOrder() family { return slices.SortedFunc(maps.Values(p.entries), byArrival) }

// output returns an unconfirmed output as if it had been mined at the given height.
func (p *mempool) output(outpoint wire.OutPoint, height bitcoin.Height) (TXO, bool) {
	e := p.entries[outpoint.Hash]
	if e == nil || int(outpoint.Index) >= len(e.tx.TxOut) {
		return TXO{}, false
	}
	out := e.tx.TxOut[outpoint.Index]
	return TXO{OutPoint: outpoint, Value: bitcoin.Sat(out.Value), Script: out.PkScript, Height: height}, true
}

func (p *mempool) parents(e *entry) family {
	var parents family
	for _, in := range e.tx.TxIn {
		parents = parents.with(p.entries[in.PreviousOutPoint.Hash])
	}
	return parents
}

func (p *mempool) children(e *entry) family {
	var children family
	for i := range e.tx.TxOut {
		children = children.with(p.spenders[wire.OutPoint{Hash: e.id, Index: uint32(i)}])
	}
	return children
}

// conflicts returns the entries that spend any of tx's inputs.
func (p *mempool) conflicts(tx *wire.MsgTx) family {
	var conflicts family
	for _, in := range tx.TxIn {
		conflicts = conflicts.with(p.spenders[in.PreviousOutPoint])
	}
	return conflicts
}

func (p *mempool) withAncestors(f ...*entry) family   { return family(f).closure(p.parents) }
func (p *mempool) withDescendants(f ...*entry) family { return family(f).closure(p.children) }

func (p *mempool) add(e *entry) {
	p.arrivals++
	e.arrival = p.arrivals
	p.entries[e.id] = e
	for _, in := range e.tx.TxIn {
		p.spenders[in.PreviousOutPoint] = e
	}
}

func (p *mempool) remove(f ...*entry) {
	for _, e := range f {
		delete(p.entries, e.id)
		for _, in := range e.tx.TxIn {
			delete(p.spenders, in.PreviousOutPoint)
		}
	}
}

// confirm removes a block's transactions and all entries that conflict with them.
func (p *mempool) confirm(txs []*wire.MsgTx, ids []chainhash.Hash) {
	for i, tx := range txs {
		if e := p.entries[ids[i]]; e != nil {
			p.remove(e)
		}
		p.remove(p.withDescendants(p.conflicts(tx)...)...)
	}
}

// Mempool returns the unconfirmed transactions, oldest first. The caller must not modify them.
func (m *Market) Mempool() []*wire.MsgTx {
	var txs []*wire.MsgTx
	for _, e := range m.pool.inOrder() {
		txs = append(txs, e.tx)
	}
	return txs
}

// InMempool reports whether a transaction is in the mempool.
func (m *Market) InMempool(txid chainhash.Hash) bool { return m.pool.entries[txid] != nil }

// Evict removes a transaction and its descendants from the mempool. It does nothing if the transaction isn't there.
func (m *Market) Evict(txid chainhash.Hash) {
	if e := m.pool.entries[txid]; e != nil {
		m.pool.remove(m.pool.withDescendants(e)...)
	}
}

// fill moves the entries that pay enough, along with their ancestors, into b. room is the remaining block weight.
func (m *Market) fill(b *block, room int64) {
	for hasGrown := true; hasGrown; {
		hasGrown = false
		for _, e := range m.pool.inOrder() {
			group := m.pool.withAncestors(e)
			if !m.InMempool(e.id) || 4*group.size() > room {
				continue
			}
			if !m.prioritized[e.id] && !group.pays(m.fees.Clearing) {
				continue
			}

			slices.SortFunc(group, byArrival)
			for _, member := range group {
				m.connect(b, member.tx, member.id)
			}
			m.pool.remove(group...)
			room -= 4 * group.size()
			hasGrown = true
		}
	}
}

// trim evicts the entries that pay less than the floor, both alone and with their descendants.
func (m *Market) trim() {
	for _, e := range slices.Backward(m.pool.inOrder()) {
		isKept := m.prioritized[e.id] || family{e}.pays(m.fees.Floor) || m.pool.withDescendants(e).pays(m.fees.Floor)
		if !isKept {
			m.Evict(e.id)
		}
	}
}

// resurrect returns a transaction to the mempool after a reorg if it's still valid. Like Bitcoin Core, it skips policy
// checks.
func (m *Market) resurrect(tx *wire.MsgTx) {
	if e, err := m.validate(tx, true); err == nil && len(m.pool.conflicts(tx)) == 0 {
		m.pool.add(e)
	}
}
