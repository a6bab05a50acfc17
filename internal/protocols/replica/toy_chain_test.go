package replica

import (
	"errors"
	"maps"
	"slices"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols/module"
)

// This file contains a toy module with observations: each member votes for the blocks that its own node reports.

// Errors for direct operations and proposals that the module refuses.
var (
	errChainMalformed = errors.New("chain: malformed operation or proposal")
	errWrongTip       = errors.New("chain: proposal does not start at the current tip")
)

// A toyBlock is what the federation needs to know about a block.
type toyBlock struct {
	Hash     module.Hash
	Received uint64 // satoshis that the block pays to the federation
}

func (b *toyBlock) layout(c *codec.Codec) {
	c.Fixed(b.Hash[:])
	codec.Int(c, 8, &b.Received)
}

// An update is the module's only observation. It either disconnects or connects blocks. Naming the tip makes it apply
// to exactly one state, so that leftover votes cannot repeat a rewind after the chain has grown again.
type update struct {
	tip        module.Hash // the tip before the update
	disconnect int         // number of blocks to remove; positive if and only if connect is empty
	connect    []toyBlock  // blocks to append, oldest first
}

func (u *update) layout(c *codec.Codec) {
	c.Fixed(u.tip[:])
	codec.Int(c, 2, &u.disconnect)
	codec.List(c, 1, &u.connect, func(b *toyBlock) { b.layout(c) })
	c.Check((u.disconnect > 0) != (len(u.connect) > 0))
}

// An estimate is the module's only direct operation: the fee rate that a member's node suggests, in satoshis per 1,000
// vbytes.
type estimate uint64

func (e *estimate) layout(c *codec.Codec) { codec.Int(c, 8, e) }

// tipChanged is the event for a decided block or rewind.
type tipChanged struct{ Height int }

// toyChain is the replicated view of the chain. It implements [module.Module] and [module.HandoverObserver].
type toyChain struct {
	// blocks is indexed by height. The first element is the genesis block, which is never disconnected.
	blocks []toyBlock

	// estimates holds the latest estimate of each member that has sent one.
	estimates map[module.MemberID]estimate

	// feeRate is the lower median of the estimates when the tip last changed. It isn't updated with each direct
	// operation, because one member could then invalidate every vote that depends on it.
	feeRate estimate
}

// newToyChain returns a chain that has only a genesis block with the zero hash.
func newToyChain() *toyChain {
	return &toyChain{blocks: []toyBlock{{}}, estimates: make(map[module.MemberID]estimate)}
}

// Height returns the height of the tip.
func (m *toyChain) Height() int { return len(m.blocks) - 1 }

// Tip returns the hash of the newest block.
func (m *toyChain) Tip() module.Hash { return m.blocks[m.Height()].Hash }

// FeeRate returns the agreed fee rate in satoshis per 1,000 vbytes, or 0 if fewer than t members had sent an estimate.
func (m *toyChain) FeeRate() uint64 { return uint64(m.feeRate) }

// Received returns the satoshis that all blocks have paid to the federation. A rewind can decrease it.
func (m *toyChain) Received() uint64 {
	var sum uint64
	for _, b := range m.blocks {
		sum += b.Received
	}
	return sum
}

// Name returns "chain".
func (m *toyChain) Name() string { return "chain" }

// Apply records a member's fee estimate.
func (m *toyChain) Apply(_ module.Env, from module.MemberID, directOp []byte) error {
	var e estimate
	if !codec.Read(directOp, e.layout) {
		return errChainMalformed
	}
	m.estimates[from] = e
	return nil
}

// Check returns errChainMalformed or errWrongTip if a proposal cannot be applied to the current tip.
func (m *toyChain) Check(_ module.View, p module.Motion) error {
	_, err := m.parse(p)
	return err
}

// Decide moves the tip and updates the fee rate.
func (m *toyChain) Decide(env module.Env, p module.Motion) error {
	u, err := m.parse(p)
	if err != nil {
		return err
	}
	m.blocks = append(m.blocks[:len(m.blocks)-u.disconnect], u.connect...)
	if len(m.estimates) >= env.Committee().Threshold() {
		sorted := slices.Sorted(maps.Values(m.estimates))
		m.feeRate = sorted[(len(sorted)-1)/2]
	}
	env.Emit(tipChanged{Height: m.Height()})
	return nil
}

// parse decodes a proposal and checks it against the state.
func (m *toyChain) parse(p module.Motion) (update, error) {
	var u update
	if p.Kind != module.Observation || !codec.Read(p.Body, u.layout) || u.disconnect > m.Height() {
		return update{}, errChainMalformed
	}
	if u.tip != m.Tip() {
		return update{}, errWrongTip
	}
	return u, nil
}

// OnHandover drops the estimates of departed members.
func (m *toyChain) OnHandover(env module.Env) {
	maps.DeleteFunc(m.estimates, func(id module.MemberID, _ estimate) bool { return !env.Committee().Has(id) })
}

// EndEntry does nothing.
func (m *toyChain) EndEntry(module.Env) {}

// Snapshot returns the blocks, the fee rate and the estimates.
func (m *toyChain) Snapshot() []byte { return codec.Write(m.layout) }

// Restore replaces the state by a snapshot.
func (m *toyChain) Restore(snapshot []byte) error {
	restored := toyChain{estimates: make(map[module.MemberID]estimate)}
	if err := codec.Parse(snapshot, restored.layout); err != nil {
		return err
	}
	*m = restored
	return nil
}

func (m *toyChain) layout(c *codec.Codec) {
	codec.List(c, 4, &m.blocks, func(b *toyBlock) { b.layout(c) })
	m.feeRate.layout(c)
	ids := slices.Sorted(maps.Keys(m.estimates))
	codec.List(c, 1, &ids, func(id *module.MemberID) {
		codec.Bytes(c, 1, id)
		e := m.estimates[*id]
		e.layout(c)
		if c.Reading() {
			m.estimates[*id] = e
		}
	})
}

// batchSize is the number of blocks that a federation that has fallen behind connects with one decision. It is fixed,
// so that members whose nodes are at different heights still vote for the same observation.
const batchSize = 64

// A chainNode is one member's own view of the blockchain. Its methods must not block.
type chainNode interface {
	// Block returns the block at a height of the best chain, or false if the chain is shorter.
	Block(height int) (toyBlock, bool)

	// FeeEstimate returns a fee rate in satoshis per 1,000 vbytes.
	FeeEstimate() uint64
}

// chainReactor votes for what a member's node shows. It implements [module.Reactor].
type chainReactor struct {
	module.Passive

	state *toyChain
	self  module.MemberID
	node  chainNode
}

// newChainReactor returns the reactor of member self.
func newChainReactor(state *toyChain, self module.MemberID, node chainNode) *chainReactor {
	return &chainReactor{state: state, self: self, node: node}
}

// Desired returns the node's fee estimate if it has changed, and the updates that lead toward the node's best chain.
func (r *chainReactor) Desired(module.Local) (directOps, observations [][]byte) {
	current := estimate(r.node.FeeEstimate())
	if current != r.state.estimates[r.self] {
		directOps = append(directOps, codec.Write(current.layout))
	}
	return directOps, r.updates()
}

// Review returns errChainMalformed, because the module has no proposals.
func (r *chainReactor) Review(module.Local, module.Motion) error { return errChainMalformed }

// updates returns the encoded observations that the node supports.
func (r *chainReactor) updates() [][]byte {
	height := r.state.Height()
	if _, ok := r.node.Block(height); !ok {
		return nil // The node is behind, which is no reason to rewind.
	}
	fork := r.forkHeight()
	if fork < height {
		return [][]byte{r.encode(update{disconnect: height - fork})}
	}

	var next []toyBlock
	for len(next) < batchSize {
		block, ok := r.node.Block(height + 1 + len(next))
		if !ok {
			break
		}
		next = append(next, block)
	}
	// If both observations reach the threshold in one entry, only the first takes effect. So the batch must come first.
	var observations [][]byte
	if len(next) == batchSize {
		observations = append(observations, r.encode(update{connect: next}))
	}
	if len(next) > 0 {
		observations = append(observations, r.encode(update{connect: next[:1]}))
	}
	return observations
}

// forkHeight returns the height of the last block that the state and the node have in common.
func (r *chainReactor) forkHeight() int {
	for height := r.state.Height(); height > 0; height-- {
		if block, ok := r.node.Block(height); ok && block == r.state.blocks[height] {
			return height
		}
	}
	return 0
}

// encode returns u as an observation for the current tip.
func (r *chainReactor) encode(u update) []byte {
	u.tip = r.state.Tip()
	return codec.Write(u.layout)
}
