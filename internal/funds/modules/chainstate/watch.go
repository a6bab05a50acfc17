package chainstate

import (
	"bytes"
	"iter"
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/base/xslices"
)

// MaxScriptSize is the maximum size of a watched script in bytes. Every address has a shorter script.
const MaxScriptSize = 64

// A Watch specifies a script whose outputs are tracked, and the module that owns them.
type Watch struct {
	// Script is the scriptPubKey.
	Script []byte

	// Owner is the name of the module that the outputs belong to.
	Owner string

	// Key is the treasury key that can spend the outputs, and Path is the derivation path from it to the script's
	// internal key. Both are zero for a third party's script.
	Key  bitcoin.PublicKey
	Path bitcoin.Path
}

func (w *Watch) layout(c *codec.Codec) {
	codec.Bytes(c, 1, &w.Script)
	codec.Bytes(c, 1, &w.Owner)
	c.Fixed(w.Key[:])
	layoutPath(c, &w.Path)
}

func layoutPath(c *codec.Codec, p *bitcoin.Path) {
	codec.Number(c, &p.Branch)
	codec.Number(c, &p.Index)
}

// A branch is a range of a key's addresses: indexes 0 to count-1 on one derivation branch.
type branch struct {
	number bitcoin.Branch
	owner  string
	count  uint32
}

func (b *branch) layout(c *codec.Codec) {
	codec.Int(c, 1, &b.number)
	codec.Bytes(c, 1, &b.owner)
	codec.Int(c, 4, &b.count)
}

// findBranch returns the branch with the given number, or the zero branch.
func findBranch(branches []branch, number bitcoin.Branch) branch {
	return xslices.Find(branches, func(b branch) bool { return b.number == number })
}

// GapLimit returns the number of unused addresses that a module should watch beyond the last one it gave out. It's set
// in the charter.
func (m *Module) GapLimit() uint32 { return m.params.GapLimit }

// WatchBranch watches the key-path-only addresses at indexes 0 to count-1 on a branch of the current treasury key and
// all future keys. Older keys keep their ranges, and ranges never shrink. A branch belongs to the first owner that
// watches it (spec chain-3).
//
// Only call this method from a constructor, from an [Observer], or as the result of a vote. Members vote on blocks as
// filtered by the watched scripts, so widening a range invalidates their votes for the next block. If a single member
// could trigger a call, it could do so repeatedly and keep any block from being connected. The same applies to
// ExtendBranch, WatchScript and UnwatchScript.
func (m *Module) WatchBranch(owner string, number bitcoin.Branch, count uint32) {
	m.branches = widened(m.branches, branch{number: number, owner: owner, count: count})
	m.ExtendBranch(number, count)
}

// ExtendBranch widens a WatchBranch range for the current key only. Later keys start with the original range, so
// members don't have to derive more addresses for them just because an earlier key gave out a lot.
func (m *Module) ExtendBranch(number bitcoin.Branch, count uint32) {
	b := findBranch(m.branches, number)
	if len(m.treasury) == 0 || b.owner == "" || count <= m.Watched(number) {
		return
	}

	b.count = count
	current := m.treasury[len(m.treasury)-1]
	current.branches = widened(current.branches, b)
	m.changeFilter()
}

// widened returns a copy of branches that covers the range b.
func widened(branches []branch, b branch) []branch {
	branches = slices.Clone(branches)
	i := slices.IndexFunc(branches, func(other branch) bool { return other.number == b.number })
	if i < 0 {
		return append(branches, b)
	}
	branches[i].count = max(branches[i].count, b.count)
	return branches
}

// Watched returns the number of watched addresses on a branch of the current key, or 0 if there's no key.
func (m *Module) Watched(number bitcoin.Branch) uint32 {
	if len(m.treasury) == 0 {
		return 0
	}
	return findBranch(m.treasury[len(m.treasury)-1].branches, number).count
}

// Extents returns a count for each branch. Every key-path-only treasury address that has ever been watched has an index
// below its branch's count. The counts never decrease.
func (m *Module) Extents() [bitcoin.Branches]uint32 {
	extents := m.SharedExtents()
	for _, key := range m.treasury {
		extents = covering(extents, key.branches)
	}
	return extents
}

// SharedExtents is like Extents, but leaves out the ranges that ExtendBranch added for a single key. It covers the
// ranges that a new key starts with.
func (m *Module) SharedExtents() [bitcoin.Branches]uint32 {
	return covering(m.scriptExtents, m.branches)
}

// KeyExtents yields the public key and the extents of each usable treasury key, oldest first. They cover SharedExtents
// and the key's own ranges, and never decrease.
func (m *Module) KeyExtents() iter.Seq2[bitcoin.PublicKey, [bitcoin.Branches]uint32] {
	return func(yield func(bitcoin.PublicKey, [bitcoin.Branches]uint32) bool) {
		shared := m.SharedExtents()
		for _, key := range m.treasury {
			if !yield(key.public, covering(shared, key.branches)) {
				return
			}
		}
	}
}

// covering returns extents, raised as needed to cover branches.
func covering(extents [bitcoin.Branches]uint32, branches []branch) [bitcoin.Branches]uint32 {
	for _, b := range branches {
		if b.number < bitcoin.Branches {
			extents[b.number] = max(extents[b.number], b.count)
		}
	}
	return extents
}

// WatchScript tracks outputs that pay w.Script, starting with the next block. It does nothing if the script is already
// watched or is longer than MaxScriptSize. If the script is also an address on a watched branch, its outputs belong to
// that branch's owner (spec chain-3).
func (m *Module) WatchScript(w Watch) {
	if len(w.Script) > MaxScriptSize {
		return
	}
	if _, isWatched := m.scripts.Get(string(w.Script)); isWatched || m.isOnBranch(w) {
		return
	}

	if script := m.scriptAt(w.Key, w.Path); script != nil && bytes.Equal(script, w.Script) {
		m.scriptExtents[w.Path.Branch] = max(m.scriptExtents[w.Path.Branch], w.Path.Index+1)
	}
	w.Script = bytes.Clone(w.Script)
	m.scripts.Set(string(w.Script), w)
	m.changeFilter()
}

// UnwatchScript undoes WatchScript. Outputs that are already tracked stay tracked, as do their spends. However, if a
// reorg moves one of them to another block, the state will miss it there.
func (m *Module) UnwatchScript(script []byte) {
	if _, isWatched := m.scripts.Get(string(script)); isWatched {
		m.scripts.Delete(string(script))
		m.changeFilter()
	}
}

// isOnBranch reports whether w.Script is the address at w.Path and falls within a watched range.
func (m *Module) isOnBranch(w Watch) bool {
	key := m.watchedKey(w.Key)
	return key != nil && w.Path.Index < findBranch(key.branches, w.Path.Branch).count &&
		bytes.Equal(m.scriptAt(w.Key, w.Path), w.Script)
}

// scriptAt returns the script for a treasury key's address, or nil if there's no such address.
func (m *Module) scriptAt(public bitcoin.PublicKey, path bitcoin.Path) []byte {
	key, ok := m.Key(public)
	if !ok {
		return nil
	}
	derived, err := key.Derive(path)
	if err != nil {
		return nil
	}
	return derived.Script
}

// changeFilter invalidates all blocks that members have filtered but not yet connected.
func (s *state) changeFilter() {
	s.filter++
	s.partial = partialBlock{}
}
