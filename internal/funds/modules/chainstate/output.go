package chainstate

import (
	"encoding/binary"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
)

// An Output is a tracked, confirmed output. It stays in the state until its spend is FinalDepth deep. Callers must not
// modify its script.
type Output struct {
	OutPoint wire.OutPoint
	Value    bitcoin.Sat
	Watch

	// Height is the height of the block that created the output. Coinbase is true for coinbase outputs.
	Height   bitcoin.Height
	Coinbase bool

	// SpentBy is the spending transaction, and SpentAt is the height of its block. Both are zero for a UTXO.
	SpentBy chainhash.Hash
	SpentAt bitcoin.Height
}

// IsSpent reports whether a block in the state spends the output.
func (o Output) IsSpent() bool { return o.SpentAt != 0 }

// A record is the stored form of an output.
type record struct {
	Output

	// createPosition and spendPosition are the positions of the creating and spending transactions in their blocks.
	// They're used to restore transaction order when a block is disconnected. createPosition is 0 for imported outputs.
	createPosition, spendPosition uint32
}

func (r *record) layout(c *codec.Codec) {
	bitcoin.LayoutOutPoint(c, &r.OutPoint)
	layoutValue(c, &r.Value)
	r.Watch.layout(c)
	codec.Number(c, &r.Height)
	c.Bool(&r.Coinbase)
	codec.Number(c, &r.createPosition)
	codec.Number(c, &r.SpentAt)
	if r.IsSpent() {
		c.Fixed(r.SpentBy[:])
		codec.Number(c, &r.spendPosition)
	}
}

func layoutValue(c *codec.Codec, value *bitcoin.Sat) {
	codec.Number(c, value)
	c.Check(value.Valid())
}

// outputKey returns an output's key in Module.outputs. Keys sort in [bitcoin.CompareOutPoints] order.
func outputKey(op wire.OutPoint) string {
	var key [chainhash.HashSize + 4]byte
	copy(key[:], op.Hash[:])
	binary.BigEndian.PutUint32(key[chainhash.HashSize:], op.Index)
	return string(key[:])
}

// Output returns a tracked output, spent or not.
func (m *Module) Output(op wire.OutPoint) (Output, bool) {
	r, ok := m.outputs.Get(outputKey(op))
	return r.Output, ok
}

// putOutput adds or updates the output stored under key.
func (m *Module) putOutput(key string, r record) {
	m.unindex(key)
	m.outputs.Set(key, r)
	if !r.IsSpent() {
		m.unspent.add(r.Output)
	}
}

func (m *Module) dropOutput(key string) {
	m.unindex(key)
	m.outputs.Delete(key)
}

func (m *Module) unindex(key string) {
	if r, ok := m.outputs.Get(key); ok && !r.IsSpent() {
		m.unspent.remove(r.Output)
	}
}

// DustLimit is the dust limit for Taproot outputs. Smaller outputs are always ignored.
const DustLimit bitcoin.Sat = 330

// The minimum value doubles once floodStart outputs are tracked, and again for every floodStep outputs after that.
const (
	floodStart = 50_000
	floodStep  = 10_000
)

// MinValue returns the smallest payment that's currently tracked. It's DustLimit unless the federation is being flooded
// with outputs (spec chain-8).
func (m *Module) MinValue() bitcoin.Sat { return minValue(m.outputs.Len()) }

// ExemptFromMinimum sets a function that selects outputs to track even though they're below MinValue. The function
// receives the transaction with its Spends field set. It must only return true for outputs that result from a decision
// by the members, or outsiders could grow the state without bound. The wallet calls ExemptFromMinimum before the log
// starts.
func (m *Module) ExemptFromMinimum(isExempt func(tx Tx, output wire.OutPoint) bool) {
	m.isExempt = isExempt
}

func minValue(tracked int) bitcoin.Sat {
	if tracked < floodStart {
		return DustLimit
	}
	const maxDoublings = 43 // exceeds bitcoin.MaxMoney
	return DustLimit << min(1+(tracked-floodStart)/floodStep, maxDoublings)
}
