package chainstate

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/modules/blobmap"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/protocols/module"
)

// Errors for rejected direct operations and motions.
var (
	ErrMalformed = errors.New("chain: malformed operation or motion")
	ErrStale     = errors.New("chain: observation is out of date")
	ErrUnknown   = errors.New("chain: unknown key or branch")
	ErrLimit     = errors.New("chain: too many imports")
)

// Keys is the subset of *keys.Module that this module uses.
type Keys interface {
	// Keys returns the live keys, oldest first.
	Keys() []keys.Key
}

// Module is the replicated view of the Bitcoin chain. It must come after the keys module in the module list.
type Module struct {
	keys      Keys
	network   bitcoin.Network
	params    Params
	observers []Observer
	isExempt  func(tx Tx, output wire.OutPoint) bool // see ExemptFromMinimum

	restrictions []restriction // see Restrict

	state

	// outputs contains the tracked outputs, keyed by outputKey. Only putOutput and dropOutput modify it.
	outputs *blobmap.Map[record]

	// unspent indexes the unspent entries in outputs, from which it's derived.
	unspent index

	// scripts contains the watches added by WatchScript, keyed by script.
	scripts *blobmap.Map[Watch]

	// spent lists the keys of spent outputs by the height at which they were spent. It's derived from outputs.
	spent map[bitcoin.Height][]string
}

var _ interface {
	module.Module
	module.HandoverObserver
	module.BlobCache
} = (*Module)(nil)

// state is the part of a Module that's stored directly in snapshots.
type state struct {
	// headers contains the latest final block and the blocks above it, oldest first, ending with the tip. The block at
	// Params.Birthday counts as final.
	headers []header

	// maxHeight is the greatest height the tip has ever reached.
	maxHeight bitcoin.Height

	// revision increases whenever the tip, outputs, keys or effective fees change.
	revision uint64

	// filter is the block filter's version. It increases whenever the watched scripts change, or the UTXO set changes
	// in a way that the filtered blocks don't predict. Members then have to filter the pending blocks again.
	filter uint64

	// branches lists the address ranges that each new key starts with, in the order WatchBranch was called.
	branches []branch

	// scriptExtents is, for each branch, one more than the highest address index added by WatchScript. It never
	// decreases.
	scriptExtents [bitcoin.Branches]uint32

	// treasury lists the usable treasury keys, oldest first.
	treasury []*watchedKey

	// retiredPayment is the retired-key payment that the status warns about, or zero. Only reportRetired modifies it.
	retiredPayment retiredKeyPayment

	// partial contains the decided parts of the next block, if it doesn't fit in one observation.
	partial partialBlock

	// imports lists the imports awaiting an answer, oldest first. lastImport is the highest import number so far.
	imports    []pendingImport
	lastImport uint64

	// reports contains the latest report from each committee member that has sent one, sorted by member.
	reports []memberReport

	// fees contains the values that setFees derived from the reports. It's zero until a quorum has reported.
	fees report
}

// A header is the data that the state keeps for a block.
type header struct {
	height bitcoin.Height
	hash   chainhash.Hash
	time   int64 // 0 for the birthday block
}

func (s *state) layout(c *codec.Codec) {
	codec.List(c, 1, &s.headers, func(h *header) {
		codec.Int(c, 4, &h.height)
		c.Fixed(h.hash[:])
		codec.Int(c, 4, &h.time)
	})
	c.Check(len(s.headers) > 0)
	for i, h := range s.headers {
		c.Check(h.height == s.headers[0].height+bitcoin.Height(i))
	}
	codec.Int(c, 4, &s.maxHeight)
	codec.Int(c, 8, &s.revision, &s.filter, &s.lastImport)
	codec.List(c, 1, &s.branches, func(b *branch) { b.layout(c) })
	for i := range s.scriptExtents {
		codec.Number(c, &s.scriptExtents[i])
	}
	codec.List(c, 4, &s.treasury, func(k **watchedKey) { codec.New(c, k).layout(c) })
	s.retiredPayment.layout(c)
	s.partial.layout(c)
	codec.List(c, 4, &s.imports, func(p *pendingImport) { p.layout(c) })
	codec.List(c, 1, &s.reports, func(r *memberReport) { r.layout(c) })
	s.fees.layout(c)
}

// New returns a Module for a federation that hasn't read any blocks yet. network must be valid.
func New(keys Keys, network bitcoin.Network, params Params) *Module {
	params.GapLimit = cmp.Or(params.GapLimit, DefaultGapLimit)
	m := &Module{
		keys:    keys,
		network: network,
		params:  params,
		outputs: blobmap.WithLayout((*record).layout),
		unspent: newIndex(),
		scripts: blobmap.WithLayout((*Watch).layout),
		spent:   make(map[bitcoin.Height][]string),
	}
	m.headers = []header{{height: params.Birthday, hash: params.BirthdayHash}}
	m.maxHeight = params.Birthday
	return m
}

// Name returns "chain".
func (m *Module) Name() string { return Name }

// Network returns the federation's network.
func (m *Module) Network() bitcoin.Network { return m.network }

// Tip returns the latest block in the state.
func (m *Module) Tip() (bitcoin.Height, chainhash.Hash) { return m.tip().height, m.tip().hash }

func (s *state) tip() header { return s.headers[len(s.headers)-1] }

// MaxHeight returns the greatest height the tip has ever reached. Modules use it to measure age, because reorgs don't
// decrease it (spec chain-1).
func (m *Module) MaxHeight() bitcoin.Height { return m.maxHeight }

// Depth returns the number of confirmations for the block at height: 1 for the tip, and 0 above it.
func (m *Module) Depth(height bitcoin.Height) int { return max(0, int(m.tip().height)-int(height)+1) }

// Header returns the hash and timestamp (in Unix seconds) of the block at height. It returns false for heights above
// the tip, and for blocks that have ever been more than FinalDepth deep. The block at Params.Birthday has timestamp 0.
func (m *Module) Header(height bitcoin.Height) (hash chainhash.Hash, time int64, ok bool) {
	if height < m.headers[0].height || height > m.tip().height {
		return chainhash.Hash{}, 0, false
	}
	h := m.headers[height-m.headers[0].height]
	return h.hash, h.time, true
}

// Revision returns a number that increases whenever the tip, outputs, keys or effective fees change. Anything another
// module computes from those stays valid as long as the revision is the same.
func (m *Module) Revision() uint64 { return m.revision }

// Check returns an error if a motion can't take effect now.
func (m *Module) Check(view module.View, p module.Motion) error {
	_, err := m.prepare(view, p)
	return err
}

// Decide connects or disconnects blocks, or starts or finishes an import.
func (m *Module) Decide(env module.Env, p module.Motion) error {
	execute, err := m.prepare(env, p)
	if err != nil {
		return err
	}
	execute(env)
	return nil
}

// An action executes a motion that has already been checked. It can't fail.
type action func(env module.Env)

// prepare checks a motion without changing the state.
func (m *Module) prepare(view module.View, p module.Motion) (action, error) {
	if p.Kind == module.Proposal {
		return m.prepareImport(p)
	}

	var o observation
	if p.Kind != module.Observation || !codec.Read(p.Body, o.layout) {
		return nil, ErrMalformed
	}
	if o.tip != m.tip().hash {
		return nil, ErrStale
	}
	if o.kind != kindImport && o.filter != m.filter { // Import answers don't depend on the filter.
		return nil, ErrStale
	}

	switch o.kind {
	case kindImport:
		return m.prepareImportAnswer(o)
	case kindBlocks:
		return m.prepareBlocks(o.blocks)
	case kindPart:
		return m.preparePart(view, o)
	case kindRewind:
		return m.prepareRewind(o.fork)
	}
	return nil, ErrMalformed
}

// EndEntry starts watching new treasury keys and records which keys are retired.
func (m *Module) EndEntry(module.Env) { m.followKeys() }

// Blobs returns the blobs containing the outputs, the watched scripts and the parts of a large block.
func (m *Module) Blobs() []module.Hash {
	return slices.Concat(m.outputs.Blobs(), m.scripts.Blobs(), m.partial.parts)
}

// Store writes the changed outputs and scripts to blobs.
func (m *Module) Store(env module.Env) {
	m.outputs.Store(env)
	m.scripts.Store(env)
}

// Load reads the outputs and scripts from their blobs.
func (m *Module) Load(view module.View) error {
	if err := errors.Join(m.outputs.Load(view), m.scripts.Load(view)); err != nil {
		return fmt.Errorf("chain: %w", err)
	}

	clear(m.spent)
	m.unspent = newIndex()
	for key, r := range m.outputs.All() {
		if r.IsSpent() {
			m.spent[r.SpentAt] = append(m.spent[r.SpentAt], key)
		} else {
			m.unspent.add(r.Output)
		}
	}
	return nil
}

// A snapshot is the state plus the blob hashes of the two maps.
type snapshot struct {
	state
	outputs, scripts []module.Hash
}

func (s *snapshot) layout(c *codec.Codec) {
	s.state.layout(c)
	layoutHashes(c, &s.outputs)
	layoutHashes(c, &s.scripts)
}

func layoutHashes(c *codec.Codec, hashes *[]module.Hash) {
	codec.List(c, 4, hashes, func(h *module.Hash) { c.Fixed(h[:]) })
}

// Snapshot encodes the state, excluding the contents of its blobs. It takes about 5 kB.
func (m *Module) Snapshot() []byte {
	s := snapshot{state: m.state, outputs: m.outputs.Blobs(), scripts: m.scripts.Blobs()}
	return codec.Write(s.layout)
}

// Restore replaces the state with a snapshot. Load must be called next.
func (m *Module) Restore(raw []byte) error {
	var s snapshot
	if err := codec.Parse(raw, s.layout); err != nil {
		return fmt.Errorf("chain: parse snapshot: %w", err)
	}

	m.state = s.state
	m.outputs.Restore(s.outputs)
	m.scripts.Restore(s.scripts)
	return nil
}
