package wiring

import (
	"maps"
	"math/bits"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/recovery"
)

// RecoveryRevision implements [core.Extension].
func (b *Bitcoin) RecoveryRevision() uint64 {
	// Each usable key adds at least 1, because the file changes when it supersedes the previous key.
	var usable uint64
	for _, extents := range b.Chain.KeyExtents() {
		usable += 1 + doublings(extents)
	}

	// The first key doesn't supersede anything. Count it in advance so the file doesn't change when it becomes usable.
	shared := doublings(b.Chain.SharedExtents())
	revision := shared + max(usable, 1+shared)
	if b.Bonds != nil {
		revision += b.Bonds.Revision()
	}
	return revision
}

// AddToRecovery implements [core.Extension].
//
// Each key lists its own reserved addresses, so that one busy key doesn't slow down the scan of all the others. A
// raised gap limit and imports count for every key, even older ones: they suggest that an external wallet hands out
// addresses, and it may have done so for any key.
func (b *Bitcoin) AddToRecovery(f *recovery.File) {
	usable := maps.Collect(b.Chain.KeyExtents())
	current, _ := b.Chain.CurrentKey() // only used if there's a usable key
	for i, key := range f.Keys {
		if !key.Treasury {
			continue
		}

		extents, isUsable := usable[bitcoin.PublicKey(key.Public)]
		if !isUsable {
			extents = b.Chain.SharedExtents()
		}
		f.Keys[i].Branches = roundedBranches(extents)
		f.Keys[i].Superseded = isUsable && bitcoin.PublicKey(key.Public) != current.PublicKey()
	}

	if b.Bonds != nil {
		f.Bonds = &recovery.Bonds{Terms: b.Bonds.Params().Terms, Holders: b.Bonds.Holders(), States: b.Bonds.States()}
	}
}

// roundedBranches returns ranges that cover extents. Their sizes are rounded up to powers of two so that new addresses
// rarely make the recovery file stale.
func roundedBranches(extents [bitcoin.Branches]uint32) []recovery.Branch {
	var branches []recovery.Branch
	for number, count := range extents {
		if count > 0 {
			rounded := uint32(1) << bits.Len32(count-1)
			branches = append(branches, recovery.Branch{Number: bitcoin.Branch(number), Count: rounded})
		}
	}
	return branches
}

// doublings returns a number that increases whenever one of the ranges from roundedBranches grows.
func doublings(extents [bitcoin.Branches]uint32) uint64 {
	var sum uint64
	for _, count := range extents {
		if count > 0 {
			sum += 1 + uint64(bits.Len32(count-1))
		}
	}
	return sum
}
