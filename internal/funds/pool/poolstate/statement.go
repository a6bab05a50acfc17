package poolstate

import (
	"slices"

	"github.com/btcsuite/btcd/chainhash/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/protocols/module"
)

const (
	tagListing = "frostfed/v1/pool/listing"

	blocksPerDay  = 144
	secondsPerDay = 24 * 60 * 60
)

// A header contains the fields of the pool's statement that can't be derived from the listed outputs. It's part of the
// replicated state so that all members sign the same statement (spec pool-18).
type header struct {
	number uint64
	height bitcoin.Height
	block  chainhash.Hash
	time   int64

	theftWarning bool

	// digest covers the signer and the entries as of when the header was set.
	digest module.Hash
}

func (h *header) layout(c *codec.Codec) {
	codec.Int(c, 8, &h.number)
	codec.Int(c, 4, &h.height)
	codec.Int(c, 8, &h.time)
	c.Bool(&h.theftWarning)
	c.Fixed(h.block[:], h.digest[:])
}

// A listedOutput is an output listed in the pool's statement. Its height is 0 while it's unconfirmed.
type listedOutput struct {
	record
	height bitcoin.Height
}

// listing returns the pool's UTXOs and the outputs of every attempt of its unconfirmed payments, sorted by outpoint.
func (m *Module) listing() []listedOutput {
	isExpected := make(map[chainhash.Hash]bool)
	for _, p := range m.wallet.Unconfirmed(Name) {
		for _, a := range p.Attempts {
			isExpected[a.TxID] = true
		}
	}

	var list []listedOutput
	for _, r := range m.records.All() {
		if utxo, exists := m.unspent(r.outPoint); exists {
			list = append(list, listedOutput{record: r, height: utxo.Height})
		} else if isExpected[r.outPoint.Hash] && r.parent != noOutPoint {
			list = append(list, listedOutput{record: r})
		}
	}
	slices.SortFunc(list, func(a, b listedOutput) int { return bitcoin.CompareOutPoints(a.outPoint, b.outPoint) })
	return list
}

// suspectsTheft reports whether the statement must carry the theft warning (spec wallet-10).
func (m *Module) suspectsTheft() bool { return m.wallet.AddressWarning() != "" }

// updateHeader starts a new statement if the entries, signer or theft warning have changed, or if the current
// statement's block is a day old or was removed by a reorg.
func (m *Module) updateHeader() {
	digest := module.Sum(tagListing, codec.Write(func(c *codec.Codec) {
		signer := m.numCertified()
		codec.Int(c, 4, &signer)
		for _, l := range m.listing() {
			bitcoin.LayoutOutPoint(c, &l.outPoint)
			codec.Int(c, 4, &l.height)
			codec.Int(c, 1, &l.state)
			c.Fixed(l.table[:])
			c.Bool(&l.isLate)
		}
	}))

	h := m.header
	tip, block := m.chain.Tip()
	// Header fails both for blocks too deep to be reorganized and for heights above the tip. Only the latter means that
	// the block was removed, and the depth tells us which it is.
	hash, _, isRecent := m.chain.Header(h.height)
	isRemoved := hash != h.block && (isRecent || m.chain.Depth(h.height) < chainstate.FinalDepth)

	// Readers measure a statement's age in blocks or by its timestamp, and stop relying on it after two days. Neither
	// slow blocks nor rare paydays may let a healthy pool's statement get that old.
	_, time, _ := m.chain.Header(tip) // The tip's header is always available.
	maxBlocks := bitcoin.Height(min(m.params.PaydayEvery, blocksPerDay))
	isDayOld := tip >= h.height+maxBlocks || time >= h.time+secondsPerDay

	theftWarning := m.suspectsTheft()
	if digest != h.digest || theftWarning != h.theftWarning || isRemoved || isDayOld {
		m.header = header{
			number:       h.number + 1,
			height:       tip,
			block:        block,
			time:         time,
			theftWarning: theftWarning,
			digest:       digest,
		}
	}
}
