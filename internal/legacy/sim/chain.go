package sim

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/federation/ledger"
)

// chain is a small Bitcoin: one best chain of real blocks, a pool of waiting
// transactions, reorgs. Every transaction is run through the script engine
// against the outputs that exist on the chain. There is no proof of work, and
// coins come from outputs of the first block that anybody can spend.
type chain struct {
	w      *world
	blocks []*wire.MsgBlock // the best chain; the index is the height
	pool   []*wire.MsgTx    // in order of arrival
	forks  uint32           // makes blocks of one height differ
	price  int64            // sat/vB that the next blocks ask for
	faucet []wire.OutPoint  // not spent by any funding yet

	// What follows from blocks.
	coins map[wire.OutPoint]*wire.TxOut // unspent
	made  map[chainhash.Hash]placed     // transactions by ID
	spent map[wire.OutPoint]placed      // who spends an output
}

// placed is a transaction in a block.
type placed struct {
	id     chainhash.Hash
	tx     *wire.MsgTx
	height int
}

const (
	faucetCoins  = 64
	faucetAmount = 50_000_000
	firstBlocks  = 16 // before the federation begins
)

// anyone is a script that needs no signature.
var anyone = []byte{txscript.OP_TRUE}

func newChain(w *world) *chain {
	c := &chain{w: w, price: 1}
	c.rewind(0)
	genesis := coinbase(0, 0)
	for range faucetCoins {
		genesis.AddTxOut(wire.NewTxOut(faucetAmount, anyone))
	}
	c.extend(genesis)
	for i := range faucetCoins {
		c.faucet = append(c.faucet, wire.OutPoint{Hash: genesis.TxHash(), Index: uint32(i + 1)}) // 0 is the coinbase's own
	}
	for len(c.blocks) < firstBlocks {
		c.extend(coinbase(c.height()+1, 0))
	}
	return c
}

func coinbase(height int, fork uint32) *wire.MsgTx {
	tx := wire.NewMsgTx(2)
	script := binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32([]byte{8}, uint32(height)), fork)
	tx.AddTxIn(&wire.TxIn{PreviousOutPoint: wire.OutPoint{Index: 0xffffffff}, SignatureScript: script})
	tx.AddTxOut(wire.NewTxOut(0, nil))
	return tx
}

func (c *chain) height() int { return len(c.blocks) - 1 }

func (c *chain) tip() chainhash.Hash { return c.blocks[c.height()].BlockHash() }

func (c *chain) holds(id ledger.BlockID) bool {
	return int(id.Height) <= c.height() && c.blocks[id.Height].BlockHash() == id.Hash
}

func (c *chain) extend(txs ...*wire.MsgTx) {
	block := &wire.MsgBlock{Header: wire.BlockHeader{Version: 1, Nonce: uint32(len(c.blocks)), MerkleRoot: txs[0].TxHash()}, Transactions: txs}
	if len(c.blocks) > 0 {
		block.Header.PrevBlock = c.tip()
	}
	if c.w.knobs.Epochs {
		commit(block)
	}
	c.blocks = append(c.blocks, block)
	c.index(block, c.height())
}

// rewind leaves the first count blocks.
func (c *chain) rewind(count int) {
	c.blocks = c.blocks[:count:count]
	c.coins, c.made, c.spent = make(map[wire.OutPoint]*wire.TxOut), make(map[chainhash.Hash]placed), make(map[wire.OutPoint]placed)
	for height, b := range c.blocks {
		c.index(b, height)
	}
}

func (c *chain) index(block *wire.MsgBlock, height int) {
	for _, tx := range block.Transactions {
		at := placed{tx.TxHash(), tx, height}
		c.made[at.id] = at
		for _, in := range tx.TxIn {
			c.spent[in.PreviousOutPoint] = at
		}
		apply(c.coins, tx)
	}
}

// unspent is the set of outputs after the best chain, for the caller to change.
func (c *chain) unspent() map[wire.OutPoint]*wire.TxOut { return maps.Clone(c.coins) }

func apply(set map[wire.OutPoint]*wire.TxOut, tx *wire.MsgTx) {
	for _, in := range tx.TxIn {
		delete(set, in.PreviousOutPoint)
	}
	txid := tx.TxHash()
	for i, out := range tx.TxOut {
		set[wire.OutPoint{Hash: txid, Index: uint32(i)}] = out
	}
}

var (
	errMissing = errors.New("it spends what does not exist or is spent")
	errEarly   = errors.New("its time has not come")
	errKnown   = errors.New("the pool or the chain has it")
	errCheap   = errors.New("it pays no more than what it would replace")
)

// check reports whether tx may go into the block at height, after set.
func check(set map[wire.OutPoint]*wire.TxOut, tx *wire.MsgTx, height int) error {
	if int(tx.LockTime) >= height {
		return errEarly
	}
	var prevouts []*wire.TxOut
	for _, in := range tx.TxIn {
		out, ok := set[in.PreviousOutPoint]
		if !ok {
			return fmt.Errorf("%w: %v", errMissing, in.PreviousOutPoint)
		}
		prevouts = append(prevouts, out)
	}
	return bitcoin.Verify(tx, prevouts)
}

// submit offers a transaction to the pool, as any node would. One that conflicts with others has
// to pay more than all that go for it.
func (c *chain) submit(tx *wire.MsgTx) error {
	txid := tx.TxHash()
	if slices.ContainsFunc(c.pool, func(p *wire.MsgTx) bool { return p.TxHash() == txid }) {
		return errKnown
	}
	set := c.unspent()
	if _, known := set[wire.OutPoint{Hash: txid}]; known {
		return errKnown
	}
	var rest []*wire.MsgTx
	var lost int64
	for _, p := range c.pool {
		if fee, complete := feeOf(set, p); complete && !conflict(p, tx) {
			apply(set, p)
			rest = append(rest, p)
		} else {
			lost += fee
		}
	}
	if err := check(set, tx, len(c.blocks)); err != nil {
		return err
	}
	if c.young(tx) {
		return errEarly
	}
	if fee, _ := feeOf(set, tx); len(rest) < len(c.pool) && fee <= lost {
		return errCheap
	}
	c.pool = append(rest, tx)
	return nil
}

// maturity is how many blocks it takes until a coinbase can be spent.
const maturity = 100

// young says that tx spends a coinbase that the next block may not spend yet.
func (c *chain) young(tx *wire.MsgTx) bool {
	return slices.ContainsFunc(tx.TxIn, func(in *wire.TxIn) bool {
		at, known := c.made[in.PreviousOutPoint.Hash]
		return known && at.height > 0 && at.tx == c.blocks[at.height].Transactions[0] && len(c.blocks)-at.height < maturity
	})
}

func conflict(a, b *wire.MsgTx) bool {
	return slices.ContainsFunc(a.TxIn, func(x *wire.TxIn) bool {
		return slices.ContainsFunc(b.TxIn, func(y *wire.TxIn) bool { return x.PreviousOutPoint == y.PreviousOutPoint })
	})
}

// feeOf returns what a transaction pays, and whether all that it spends is there.
func feeOf(set map[wire.OutPoint]*wire.TxOut, tx *wire.MsgTx) (fee int64, complete bool) {
	for _, in := range tx.TxIn {
		out, ok := set[in.PreviousOutPoint]
		if !ok {
			return 0, false
		}
		fee += out.Value
	}
	for _, out := range tx.TxOut {
		fee -= out.Value
	}
	return fee, true
}

// mine adds a block with some of the pool; all of it, if everything is true.
func (c *chain) mine(everything bool) {
	if everything {
		c.price = 1
	} else if c.w.rng.IntN(4) == 0 {
		c.price = 1 + c.w.rng.Int64N(c.w.knobs.Price)
	}
	set := c.unspent()
	c.forks++
	txs := []*wire.MsgTx{coinbase(len(c.blocks), c.forks)}
	var found *reward
	if c.w.mining != nil {
		found = c.w.mining.coinbase(txs[0])
	}
	var rest []*wire.MsgTx
	for _, tx := range c.pool {
		err := check(set, tx, len(c.blocks))
		if err == nil && c.young(tx) {
			err = errEarly // since a reorganisation
		}
		fee, _ := feeOf(set, tx)
		switch {
		case err == nil && (everything || fee >= int64(bitcoin.PerVByte(c.price).Fee(bitcoin.SignedWeight(tx))) && c.w.rng.IntN(4) != 0):
			apply(set, tx)
			txs = append(txs, tx)
		case err == nil || errors.Is(err, errEarly) || c.mayReturn(tx):
			rest = append(rest, tx)
		}
	}
	c.pool = rest
	c.extend(txs...)
	if found != nil {
		c.w.mining.found[c.tip()] = found
	}
	c.w.trace.add(c.w.now, "block %d %s with %d transactions", c.height(), c.tip().String()[56:], len(txs)-1)
	c.w.watch.chain()
}

// mayReturn says that a parent in the pool is missing only for now.
func (c *chain) mayReturn(tx *wire.MsgTx) bool {
	for _, in := range tx.TxIn {
		for _, p := range c.pool {
			if p.TxHash() == in.PreviousOutPoint.Hash {
				return true
			}
		}
	}
	return false
}

// reorg replaces the last blocks by one more of other ones. What was in them
// goes back to the pool, and may be mined again in another order; but with
// thieves the payers take back what they have paid in these blocks or are about
// to, by spending it otherwise.
func (c *chain) reorg(depth int, thieves bool) {
	fork := len(c.blocks) - depth
	if fork < firstBlocks/2 {
		return
	}
	c.w.check.stats.Reorgs++
	var back []*wire.MsgTx
	for _, b := range c.blocks[fork:] {
		back = append(back, b.Transactions[1:]...)
	}
	c.w.trace.add(c.w.now, "reorg of %d blocks, %d transactions go back", depth, len(back))
	c.rewind(fork)
	c.pool = append(back, c.pool...)
	if thieves {
		for i, tx := range c.pool {
			if len(tx.TxIn) == 1 && c.fromFaucet(tx.TxIn[0].PreviousOutPoint) {
				c.pool[i] = stolen(tx)
				c.w.plot.stolen(tx.TxOut[0].PkScript)
			}
		}
	}
	for range depth + 1 {
		c.mine(false)
	}
}

func (c *chain) fromFaucet(o wire.OutPoint) bool {
	return o.Hash == c.blocks[0].Transactions[0].TxHash()
}

// stolen spends what tx spends, and pays nobody.
func stolen(tx *wire.MsgTx) *wire.MsgTx {
	other := wire.NewMsgTx(2)
	other.AddTxIn(tx.TxIn[0])
	other.AddTxOut(wire.NewTxOut(tx.TxOut[0].Value, anyone))
	return other
}

// fund pays an amount to a script, from the faucet.
func (c *chain) fund(script []byte, amount int64) {
	if len(c.faucet) == 0 {
		return
	}
	tx := wire.NewMsgTx(2)
	tx.AddTxIn(&wire.TxIn{PreviousOutPoint: c.faucet[0], Sequence: wire.MaxTxInSequenceNum})
	tx.AddTxOut(wire.NewTxOut(amount, script))
	c.faucet = c.faucet[1:]
	if err := c.submit(tx); err != nil {
		panic(fmt.Sprintf("sim: funding: %v", err))
	}
}

// transactions are all in the best chain and in the pool.
func (c *chain) transactions() (out []*wire.MsgTx) {
	for _, b := range c.blocks {
		out = append(out, b.Transactions...)
	}
	return append(out, c.pool...)
}
