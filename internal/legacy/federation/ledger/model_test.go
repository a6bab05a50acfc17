//go:build legacy

package ledger

import (
	"bytes"
	"maps"
	"reflect"
	"slices"
	"testing"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"
	"pgregory.net/rapid"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/protocols"
	_ "github.com/frostfed/frostfed/test/fixed"
)

// script returns one that pays key number key of the federation, or somebody else if
// that is 0.
func script(key, index byte) []byte {
	return append([]byte{0x51, 0x20, key, index}, make([]byte, maxScript-4)...)
}

func owner(o *wire.TxOut) (key [32]byte, path bitcoin.Path, ours bool) {
	if len(o.PkScript) != maxScript || o.PkScript[2] == 0 || o.Value == 0 {
		return key, path, false
	}
	key[0], path.Index = o.PkScript[2], uint32(o.PkScript[3])
	return key, path, true
}

// disk keeps records as a store does.
type disk map[string][]byte

func (d disk) commit(records []protocols.Record) {
	for _, r := range records {
		if d[r.Key] = r.Value; r.Value == nil {
			delete(d, r.Key)
		}
	}
}

func (d disk) load(t rapid.TB, l *Ledger) *Ledger {
	for _, key := range slices.Sorted(maps.Keys(d)) {
		if err := l.Load(protocols.Record{Key: key, Value: bytes.Clone(d[key])}); err != nil {
			t.Fatalf("record %q: %v", key, err)
		}
	}
	return l
}

// gone is a transaction that a reorganisation undid.
type gone struct {
	tx     *wire.MsgTx
	height bitcoin.Height // at which it was last
	noted  bool           // it was no older than a ledger remembers what transactions spent
}

// answer is what a driver found some time ago.
type answer struct {
	at      BlockID
	outputs []Output
}

// model holds the chain as a list of blocks, and folds it from the beginning at every
// question.
type model struct {
	*rapid.T
	ledger  *Ledger
	disk    disk
	blocks  []*wire.MsgBlock // by height; there is none at 0
	high    bitcoin.Height   // the highest tip there was
	undone  map[chainhash.Hash]gone
	needed  map[wire.OutPoint]bool
	watched []wire.OutPoint
	answers []answer
	nonce   uint32
	txids   map[*wire.MsgTx]chainhash.Hash // each is computed once
}

func (m *model) txid(tx *wire.MsgTx) chainhash.Hash {
	if _, known := m.txids[tx]; !known {
		m.txids[tx] = tx.TxHash()
	}
	return m.txids[tx]
}

func (m *model) fresh() *Ledger {
	return New(owner, func(o wire.OutPoint, _ []byte) bool { return m.needed[o] })
}

func (m *model) tip() bitcoin.Height { return bitcoin.Height(len(m.blocks) - 1) }

// fold returns all outputs of the chain up to a height.
func (m *model) fold(height bitcoin.Height) map[wire.OutPoint]Output {
	all := make(map[wire.OutPoint]Output)
	for h := bitcoin.Height(1); h <= height; h++ {
		for i, tx := range m.blocks[h].Transactions {
			txid := m.txid(tx)
			for _, in := range tx.TxIn {
				if o, ok := all[in.PreviousOutPoint]; ok {
					o.SpentAt, o.SpentBy = h, txid
					all[o.OutPoint] = o
				}
			}
			for vout, out := range tx.TxOut {
				o := Output{Script: out.PkScript, Coinbase: i == 0}
				o.OutPoint, o.Amount, o.Height = wire.OutPoint{Hash: txid, Index: uint32(vout)}, bitcoin.Sat(out.Value), h
				o.Key, o.Path, _ = owner(out)
				all[o.OutPoint] = o
			}
		}
	}
	return all
}

// sortedCoins returns the unspent outputs that keep selects, in canonical order.
func sortedCoins(all map[wire.OutPoint]Output, keep func(Output) bool) (out []Output) {
	for _, o := range all {
		if !o.Spent() && keep(o) {
			out = append(out, o)
		}
	}
	slices.SortFunc(out, func(a, b Output) int { return bitcoin.CompareOutPoints(a.OutPoint, b.OutPoint) })
	return out
}

// connect mines a block with transactions and gives it to the ledger. Its reward goes to a
// key; none if that is negative.
func (m *model) connect(pays int, txs ...*wire.MsgTx) {
	m.nonce++
	coinbase := wire.NewMsgTx(2)
	coinbase.LockTime = m.nonce
	coinbase.AddTxIn(&wire.TxIn{PreviousOutPoint: wire.OutPoint{Index: wire.MaxPrevOutIndex}})
	if pays >= 0 {
		coinbase.AddTxOut(wire.NewTxOut(50, script(byte(pays), byte(m.nonce))))
	}
	block := &wire.MsgBlock{Header: wire.BlockHeader{Nonce: m.nonce}, Transactions: append([]*wire.MsgTx{coinbase}, txs...)}
	if len(m.blocks) > 1 {
		block.Header.PrevBlock = m.blocks[m.tip()].BlockHash()
	}
	for _, tx := range txs {
		delete(m.undone, m.txid(tx))
	}
	m.blocks = append(m.blocks, block)
	m.high = max(m.high, m.tip())
	m.feed(m.tip())
}

func (m *model) feed(height bitcoin.Height) {
	if err := m.ledger.Follows(height, m.blocks[height]); err != nil {
		m.Fatal(err)
	}
	m.disk.commit(m.ledger.Connect(height, m.blocks[height]))
}

// mine makes a block of payments, each to a key of the federation: new ones, which may
// spend what an undone one spent, and undone ones.
func (m *model) mine(*rapid.T) {
	free := sortedCoins(m.fold(m.tip()), func(Output) bool { return true })
	var txs []*wire.MsgTx
	take := func(tx *wire.MsgTx) {
		for _, in := range tx.TxIn {
			free = slices.DeleteFunc(free, func(o Output) bool { return o.OutPoint == in.PreviousOutPoint })
		}
		txs = append(txs, tx)
	}
	for range rapid.IntRange(0, 3).Draw(m.T, "payments") {
		if len(free) == 0 {
			break
		}
		m.nonce++
		tx := wire.NewMsgTx(2)
		tx.LockTime = m.nonce
		tx.AddTxIn(&wire.TxIn{PreviousOutPoint: rapid.SampledFrom(free).Draw(m.T, "spends").OutPoint})
		tx.AddTxOut(wire.NewTxOut(int64(m.nonce), script(1, byte(m.nonce))))
		tx.AddTxOut(wire.NewTxOut(int64(m.nonce), script(0, byte(m.nonce))))
		take(tx)
		for vout, o := range tx.TxOut { // the next one may spend it in the same block
			next := Output{}
			next.OutPoint, next.Amount = wire.OutPoint{Hash: m.txid(tx), Index: uint32(vout)}, bitcoin.Sat(o.Value)
			free = append(free, next)
		}
	}
	for _, id := range slices.SortedFunc(maps.Keys(m.undone), func(a, b chainhash.Hash) int { return bytes.Compare(a[:], b[:]) }) {
		tx := m.undone[id].tx
		possible := !slices.ContainsFunc(tx.TxIn, func(in *wire.TxIn) bool {
			return !slices.ContainsFunc(free, func(o Output) bool { return o.OutPoint == in.PreviousOutPoint })
		})
		if possible && rapid.Bool().Draw(m.T, "again") {
			take(tx)
		}
	}
	m.connect(rapid.IntRange(0, 2).Draw(m.T, "reward"), txs...)
}

func (m *model) bury(*rapid.T) {
	for range rapid.IntRange(1, Window+20).Draw(m.T, "blocks") {
		m.connect(-1)
	}
}

func (m *model) reorganise(*rapid.T) {
	depth := rapid.OneOf(rapid.IntRange(1, 5), rapid.IntRange(1, Window-1)).Draw(m.T, "depth")
	from := max(m.tip()+1, bitcoin.Height(depth)+1) - bitcoin.Height(depth)
	for h := from; h <= m.tip(); h++ {
		for _, tx := range m.blocks[h].Transactions[1:] {
			m.undone[m.txid(tx)] = gone{tx, h, h+Window >= m.high}
		}
	}
	m.disk.commit(m.ledger.Disconnect(from))
	m.blocks = m.blocks[:from]
	if len(m.ledger.Blocks()) == 0 && m.tip() > 0 {
		m.forget(nil) // as drivers do when a reorganisation took all that are remembered
	}
}

// forget reads the chain again from its beginning.
func (m *model) forget(*rapid.T) {
	m.disk.commit(m.ledger.Forget())
	if _, ok := m.ledger.Tip(); ok {
		m.Fatal("the chain is not forgotten")
	}
	for h := bitcoin.Height(1); h <= m.tip(); h++ {
		m.feed(h)
	}
}

// promise makes the caller need a coin for ever.
func (m *model) promise(*rapid.T) {
	if coins := sortedCoins(m.fold(m.tip()), func(o Output) bool { return o.Own() }); len(coins) > 0 {
		m.needed[rapid.SampledFrom(coins).Draw(m.T, "coin").OutPoint] = true
	}
}

func (m *model) watch(*rapid.T) {
	if all := sortedCoins(m.fold(m.tip()), func(Output) bool { return true }); len(all) > 0 {
		op := rapid.SampledFrom(all).Draw(m.T, "output").OutPoint
		m.watched = append(m.watched, op)
		m.ledger.Watch(op)
	}
}

func (m *model) unwatch(*rapid.T) {
	m.watched = nil
	m.ledger.Unwatch()
}

// ask has a driver look for what is not known. Its answer comes later.
func (m *model) ask(*rapid.T) {
	ops := m.ledger.Ask()
	if m.ledger.Ask() != nil {
		m.Fatal("asked twice at one tip")
	}
	if len(ops) == 0 {
		return
	}
	tip, _ := m.ledger.Tip()
	a, all := answer{at: tip.BlockID}, m.fold(m.tip())
	for _, op := range ops {
		o := all[op] // empty if it is not there
		o.OutPoint, o.Key, o.Path, o.Coinbase = op, [32]byte{}, bitcoin.Path{}, false
		a.outputs = append(a.outputs, o)
	}
	m.answers = append(m.answers, a)
}

func (m *model) hear(*rapid.T) {
	for _, a := range m.answers {
		m.disk.commit(m.ledger.Found(a.at, a.outputs))
	}
	m.answers = nil
}

// check restarts the ledger from its records, which must give the same one, and compares
// what it says with the chain.
func (m *model) check(*rapid.T) {
	before := m.ledger
	m.ledger = m.disk.load(m, m.fresh())
	m.ledger.Watch(m.watched...)
	if !slices.Equal(m.ledger.blocks, before.blocks) || !reflect.DeepEqual(m.ledger.origins, before.origins) {
		m.Fatal("records give other blocks or origins")
	}
	for op, e := range before.outputs {
		if e.known && !reflect.DeepEqual(m.ledger.outputs[op], e) {
			m.Fatalf("records give %+v for %+v", m.ledger.outputs[op], e)
		}
	}
	if m.tip() == 0 {
		return
	}
	blocks := m.ledger.Blocks()
	if len(blocks) == 0 {
		return // a reorganisation took all that are remembered
	}
	for _, b := range []BlockID{blocks[0], rapid.SampledFrom(blocks).Draw(m.T, "view"), {Height: m.tip()}} {
		v, ok := m.ledger.At(b.Height)
		if !ok {
			m.Fatalf("no view at %d of %d", b.Height, m.tip())
		}
		m.compare(v)
	}
}

func (m *model) compare(v View) {
	all, later, unknown := m.fold(v.Height), m.fold(m.tip()), m.ledger.Unknown()
	if v.Hash != m.blocks[v.Height].BlockHash() || !v.Has(v.Hash) || v.Height < m.tip() && v.Has(m.blocks[m.tip()].BlockHash()) {
		m.Fatalf("the view at %d is of another chain", v.Height)
	}
	if got, want := v.Coins(), sortedCoins(all, func(o Output) bool { return o.Own() }); !reflect.DeepEqual(got, want) {
		m.Fatalf("coins at %d of %d: %v, want %v", v.Height, m.tip(), got, want)
	}
	for op, want := range all {
		got, ok := v.Output(op)
		end := later[op].SpentAt
		remembered := want.Own() && (end == 0 || end+Window >= m.high) || m.needed[op] || slices.Contains(m.watched, op) && !slices.Contains(unknown, op)
		if !ok && remembered {
			m.Fatalf("at %d of %d nothing is known of %+v", v.Height, m.tip(), want)
		}
		if got.Coinbase = want.Coinbase; ok && !reflect.DeepEqual(got, want) {
			m.Fatalf("at %d of %d: %+v, want %+v", v.Height, m.tip(), got, want)
		}
	}
	for _, o := range v.Outputs() {
		if _, ok := all[o.OutPoint]; !ok {
			m.Fatalf("%v is not in the chain up to %d", o.OutPoint, v.Height)
		}
	}
	for id := range m.undone {
		if want, sure := m.lost(id, all); sure && v.Lost(wire.OutPoint{Hash: id}) != want {
			m.Fatalf("at %d of %d payment %v is lost at %d, want %d", v.Height, m.tip(), id, v.Lost(wire.OutPoint{Hash: id}), want)
		}
	}
}

// lost returns the first block that makes an undone transaction impossible, and whether a
// ledger must remember all that this rests on.
func (m *model) lost(id chainhash.Hash, all map[wire.OutPoint]Output) (at bitcoin.Height, sure bool) {
	t, undone := m.undone[id]
	if !undone {
		return 0, true
	}
	sure = t.height+Window >= m.high || t.noted && m.needed[wire.OutPoint{Hash: id}]
	for _, in := range t.tx.TxIn {
		before, known := m.lost(in.PreviousOutPoint.Hash, all)
		sure = sure && known
		for _, h := range []bitcoin.Height{all[in.PreviousOutPoint].SpentAt, before} {
			if h != 0 && (at == 0 || h < at) {
				at = h
			}
		}
	}
	return at, sure
}

// A ledger says the same as a fold of the whole chain, whatever happens to that.
func TestLedgerIsAFoldOfTheChain(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := &model{T: t, disk: make(disk), blocks: make([]*wire.MsgBlock, 1),
			undone: make(map[chainhash.Hash]gone), needed: make(map[wire.OutPoint]bool), txids: make(map[*wire.MsgTx]chainhash.Hash)}
		m.ledger = m.fresh()
		t.Repeat(map[string]func(*rapid.T){
			"mine": m.mine, "mine more": m.mine, "bury": m.bury, "reorganise": m.reorganise, "forget": m.forget,
			"promise": m.promise, "watch": m.watch, "unwatch": m.unwatch, "ask": m.ask, "hear": m.hear, "": m.check,
		})
	})
}
