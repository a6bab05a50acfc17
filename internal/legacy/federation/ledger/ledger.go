package ledger

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/protocols"
)

const (
	// Window is the number of blocks that a ledger remembers, and can undo one by one. The deepest reorganisation of
	// mainnet had 53.
	Window = 200
	// maxFollowed bounds the outputs of one transaction that are kept because of what it
	// spends. The largest transition has a thread, a bond and a refund for each of 128
	// members, and a sweep. Anybody else can make thousands.
	maxFollowed = 2*protocols.MaxMembers + 2
	// maxInputs bounds what is remembered of one transaction: 144 KiB, more inputs than a
	// standard transaction can have.
	maxInputs = 4096
	// maxScript is the length of the longest script that matters, that of a taproot output.
	// Others can make scripts as long as a block.
	maxScript = 34
)

// ErrOrder reports a block that does not follow the tip, or is not the tip.
var ErrOrder = errors.New("a block does not connect to the tip")

// BlockID names a block of the chain.
type BlockID struct {
	Height bitcoin.Height
	Hash   chainhash.Hash
}

// Output is an output in the chain up to some block.
type Output struct {
	bitcoin.Coin          // Height is that of the block that made it; Path belongs to Key
	Script       []byte   // that it pays to; nil if it is longer than that of a taproot output
	Key          [32]byte // that can spend it; zero: none of the federation
	Coinbase     bool     // known only of outputs that this ledger saw being made
	SpentBy      chainhash.Hash
	SpentAt      bitcoin.Height // of the block that spends it; 0: unspent
}

// Own reports whether a key of the federation can spend the output.
func (o *Output) Own() bool { return o.Key != [32]byte{} }

// Spent reports whether a block spends the output.
func (o *Output) Spent() bool { return o.SpentAt != 0 }

// entry is an output in the table. Its Key and Path are empty: the owner is asked for them.
type entry struct {
	Output                 // Height is 0 while the chain does not hold it
	known   bool           // the blocks that were read, or an answer, tell all about it
	watched bool           // Watch asked for it
	changed bitcoin.Height // tip when it was noted, made or spent
}

// origin is the transaction that made outputs in the table.
type origin struct {
	height bitcoin.Height // of its block; 0: a reorganisation undid it
	lost   bitcoin.Height // of the block that makes it impossible; 0: there is none
	inputs []wire.OutPoint
}

// Ledger is the table. It is not safe for concurrent use.
type Ledger struct {
	owner func(*wire.TxOut) (key [32]byte, path bitcoin.Path, ours bool)
	needs func(o wire.OutPoint, script []byte) bool

	blocks  []BlockID // consecutive, oldest first, at most Window
	outputs map[wire.OutPoint]*entry
	origins map[chainhash.Hash]*origin
	asked   question
}

// New returns a ledger that has seen no block. owner returns the key that can spend an
// output. needs reports whether the caller needs an output in the table that the ledger
// would not take up, or would forget. Both follow from the caller's state alone.
func New(owner func(*wire.TxOut) (key [32]byte, path bitcoin.Path, ours bool), needs func(o wire.OutPoint, script []byte) bool) *Ledger {
	return &Ledger{owner: owner, needs: needs, outputs: make(map[wire.OutPoint]*entry), origins: make(map[chainhash.Hash]*origin)}
}

// Blocks returns the remembered blocks, oldest first.
func (l *Ledger) Blocks() []BlockID { return slices.Clone(l.blocks) }

// Follows returns ErrOrder if a block cannot be connected.
func (l *Ledger) Follows(height bitcoin.Height, block *wire.MsgBlock) error {
	if tip, ok := l.Tip(); ok && (height != tip.Height+1 || block.Header.PrevBlock != tip.Hash) {
		return fmt.Errorf("%w: %d after %d", ErrOrder, height, tip.Height)
	}
	return nil
}

// Connect applies a block that Follows.
func (l *Ledger) Connect(height bitcoin.Height, block *wire.MsgBlock) []protocols.Record {
	id := BlockID{height, block.BlockHash()}
	l.blocks = append(l.blocks, id)
	records := []protocols.Record{{Key: blockKey(height), Value: id.Hash.CloneBytes()}}
	if len(l.blocks) > Window {
		records = append(records, protocols.Record{Key: blockKey(l.blocks[0].Height)})
		l.blocks = slices.Delete(l.blocks, 0, 1)
	}
	for i, tx := range block.Transactions {
		txid, coinbase, kept := tx.TxHash(), i == 0, 0
		for _, in := range tx.TxIn {
			e := l.outputs[in.PreviousOutPoint]
			if e == nil || coinbase {
				continue
			}
			if e.watched || !l.owns(e) {
				kept = maxFollowed
			}
			e.SpentBy, e.SpentAt, e.changed = txid, height, height
			records = append(records, e.record())
		}
		made := false
		for vout, o := range tx.TxOut {
			op := wire.OutPoint{Hash: txid, Index: uint32(vout)}
			e := l.outputs[op]
			if _, _, ours := l.owner(o); e == nil && !ours && vout >= kept && !l.needs(op, o.PkScript) {
				continue
			}
			e = &entry{Output: Output{Coin: bitcoin.Coin{OutPoint: op, Amount: bitcoin.Sat(o.Value), Height: height}, Script: clip(o.PkScript), Coinbase: coinbase},
				known: true, watched: e != nil && e.watched, changed: height}
			l.outputs[op], made = e, true
			records = append(records, e.record())
		}
		if made && !coinbase { // which spends nothing that others can spend
			t := &origin{height: height}
			for _, in := range tx.TxIn[:min(len(tx.TxIn), maxInputs)] {
				t.inputs = append(t.inputs, in.PreviousOutPoint)
			}
			l.origins[txid] = t
			records = append(records, t.record(txid))
		}
	}
	return slices.Concat(records, l.condemn(height, block), l.prune(height))
}

// condemn notes which undone transactions a block makes impossible: those of which it
// spends an input otherwise, and those that spend what such a one made.
func (l *Ledger) condemn(height bitcoin.Height, block *wire.MsgBlock) (records []protocols.Record) {
	undone := make(map[chainhash.Hash]*origin)
	for id, t := range l.origins {
		if t.height == 0 && t.lost == 0 {
			undone[id] = t
		}
	}
	if len(undone) == 0 {
		return nil
	}
	spent := make(map[wire.OutPoint]bool)
	for _, tx := range block.Transactions {
		for _, in := range tx.TxIn {
			spent[in.PreviousOutPoint] = true
		}
	}
	for more := true; more; {
		more = false
		for id, t := range undone {
			if slices.ContainsFunc(t.inputs, func(o wire.OutPoint) bool { return spent[o] || l.lostAt(o.Hash) != 0 }) {
				t.lost, more = height, true
				records = append(records, t.record(id))
				delete(undone, id)
			}
		}
	}
	return sorted(records)
}

func (l *Ledger) lostAt(txid chainhash.Hash) bitcoin.Height {
	if t := l.origins[txid]; t != nil {
		return t.lost
	}
	return 0
}

// prune deletes what neither the caller nor a reorganisation can still need.
func (l *Ledger) prune(tip bitcoin.Height) (records []protocols.Record) {
	used := make(map[chainhash.Hash]bool)
	for op, e := range l.outputs {
		unspent := e.Height != 0 && e.SpentAt == 0
		if e.watched || tip <= e.changed+Window || unspent && l.owns(e) || l.needs(op, e.Script) {
			used[op.Hash] = true
			continue
		}
		delete(l.outputs, op)
		records = append(records, protocols.Record{Key: outputKey(op)})
	}
	for id, t := range l.origins {
		if !used[id] || t.height != 0 && tip > t.height+Window {
			delete(l.origins, id)
			records = append(records, protocols.Record{Key: originKey(id)})
		}
	}
	return sorted(records)
}

// Disconnect undoes all blocks from a height on.
func (l *Ledger) Disconnect(from bitcoin.Height) (records []protocols.Record) {
	for len(l.blocks) > 0 && l.blocks[len(l.blocks)-1].Height >= from {
		records = append(records, protocols.Record{Key: blockKey(l.blocks[len(l.blocks)-1].Height)})
		l.blocks = l.blocks[:len(l.blocks)-1]
	}
	undo := func(heights ...*bitcoin.Height) (undone bool) {
		for _, h := range heights {
			if *h != 0 && *h >= from {
				*h, undone = 0, true
			}
		}
		return undone
	}
	for _, e := range l.outputs {
		if undo(&e.Height, &e.SpentAt) {
			records = append(records, e.record())
		}
	}
	for id, t := range l.origins {
		if undo(&t.height, &t.lost) {
			records = append(records, t.record(id))
		}
	}
	return sorted(records)
}

// Forget drops the chain, after a reorganisation below the remembered blocks. Coins are
// found again when the blocks since their keys are read again; Ask names the others.
func (l *Ledger) Forget() []protocols.Record {
	records := l.Disconnect(0)
	for op, e := range l.outputs {
		if !l.owns(e) {
			fresh := &entry{watched: e.watched}
			fresh.OutPoint = op
			l.outputs[op] = fresh
			records = append(records, fresh.record())
		}
	}
	return sorted(records)
}

func (l *Ledger) owns(e *entry) bool {
	_, _, ours := l.owner(wire.NewTxOut(int64(e.Amount), e.Script))
	return ours
}

// clip returns a copy of a script, or nil if it is too long to matter.
func clip(script []byte) []byte {
	if len(script) > maxScript {
		return nil
	}
	return append([]byte(nil), script...)
}

// sorted puts records in an order that does not depend on that of maps. Of two with one
// key the later stays the later.
func sorted(records []protocols.Record) []protocols.Record {
	slices.SortStableFunc(records, func(a, b protocols.Record) int { return strings.Compare(a.Key, b.Key) })
	return records
}
