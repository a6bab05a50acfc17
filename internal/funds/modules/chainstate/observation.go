package chainstate

import (
	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols/module"
)

// Only tests change these limits.
var (
	// maxBatch is the maximum number of blocks per observation.
	maxBatch = 64

	// maxPayload is the number of bytes available for filtered blocks in an observation, leaving room for the other
	// fields.
	maxPayload = module.MaxBlobSize - 1<<10
)

// maxParts is the maximum number of parts a filtered block can be split into. A block has at most 32,258 outputs that
// pay an address, and each takes less than 400 bytes in a filtered block, even if it needs its own Watch.
const maxParts = 32

type observationKind uint8

const (
	kindBlocks observationKind = iota + 1 // the next blocks (spec chain-2)
	kindPart                              // part of the next block, if it exceeds maxPayload (spec chain-9)
	kindRewind                            // the blocks above fork aren't in the best chain (spec chain-11)
	kindImport                            // the answer to an import (spec chain-4)
)

// An observation is a fact that a member read from its Bitcoin node. Its kind determines which fields are set.
type observation struct {
	kind observationKind

	// tip and filter are the state's tip and the filter version that the observation applies to. Import answers don't
	// depend on the filter.
	tip    chainhash.Hash
	filter uint64

	// blocks is a concatenation of encoded filtered blocks. For kindPart, it's one part of a block.
	blocks []byte

	// For kindPart, block is the block hash, part is the part's index, and isLast is set on the last part.
	block  chainhash.Hash
	part   int
	isLast bool

	// For kindRewind, fork is the height of the last block to keep.
	fork bitcoin.Height

	// number identifies an import. utxo doesn't include a script or spender, and is nil if the node has no such output.
	number uint64
	utxo   *UTXO
}

func (o *observation) layout(c *codec.Codec) {
	codec.Int(c, 1, &o.kind)
	c.Fixed(o.tip[:])

	switch o.kind {
	case kindBlocks:
		codec.Int(c, 8, &o.filter)
		c.Rest(&o.blocks)
	case kindPart:
		codec.Int(c, 8, &o.filter)
		c.Fixed(o.block[:])
		codec.Int(c, 1, &o.part)
		c.Bool(&o.isLast)
		c.Rest(&o.blocks)
		c.Check(o.part < maxParts && len(o.blocks) > 0)
	case kindRewind:
		codec.Int(c, 8, &o.filter)
		codec.Int(c, 4, &o.fork)
	case kindImport:
		codec.Int(c, 8, &o.number)
		if c.More(o.utxo != nil) {
			utxo := codec.New(c, &o.utxo)
			layoutValue(c, &utxo.Value)
			codec.Int(c, 4, &utxo.Height)
			c.Bool(&utxo.Coinbase)
		}
	default:
		c.Check(false)
	}

	c.Check(len(o.blocks) <= maxPayload)
}

func (o observation) encode() []byte { return codec.Write(o.layout) }

// A filteredBlock contains the parts of a block that match the filter. Given the same block and filter version, all
// members compute the same bytes.
type filteredBlock struct {
	hash chainhash.Hash
	time int64

	// watches lists the watched scripts that the block pays, without duplicates. This saves the module from deriving
	// addresses and lets each output refer to its script by a short index.
	watches []Watch

	txs []filteredTx
}

type filteredTx struct {
	id       chainhash.Hash
	position uint32          // index in the block; 0 is the coinbase
	spends   []wire.OutPoint // sorted by outpoint
	creates  []filteredOutput
}

type filteredOutput struct {
	index uint32
	value bitcoin.Sat
	watch uint32 // index into the block's watches
}

func (b *filteredBlock) layout(c *codec.Codec) {
	c.Fixed(b.hash[:])
	codec.Int(c, 4, &b.time)
	codec.List(c, 3, &b.watches, func(w *Watch) { w.layout(c) })
	codec.List(c, 3, &b.txs, func(tx *filteredTx) {
		c.Fixed(tx.id[:])
		codec.Number(c, &tx.position)
		codec.List(c, 3, &tx.spends, func(op *wire.OutPoint) { bitcoin.LayoutOutPoint(c, op) })
		codec.List(c, 3, &tx.creates, func(o *filteredOutput) {
			codec.Number(c, &o.index)
			layoutValue(c, &o.value)
			codec.Number(c, &o.watch)
			c.Check(uint64(o.watch) < uint64(len(b.watches)))
		})
	})
}
