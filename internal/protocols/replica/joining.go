package replica

import (
	"slices"

	"github.com/frostfed/frostfed/protocols/module"
)

// A node must be able to join unattended, so a single faulty peer must not be able to mislead or block it
// (spec replica-11). A joining node skips the entries of past committees, since their members could forge them.
// Instead, it starts from a snapshot certified by the committee in its invitation (Config.Recent) or a successor, which
// is genuine no matter who sends it. The closing entries that accompany the snapshot may be false, though, so the node
// keeps each peer's entries separately, in memory, until that peer's snapshot confirms them.
//
// A restored member can't take this approach. The recent committee may need its vote to certify anything, and if it was
// removed in the meantime, it won't be sent a snapshot (spec replica-12).

// isJoiningNode reports whether this node is joining and still waiting for its first snapshot, as described above.
func (r *Replica) isJoiningNode() bool {
	return !r.isTrusted && !r.isRestored && !r.cfg.Recent.Has(r.cfg.Self)
}

// committeeChainOf returns the committee chain that a peer's offers extend.
func (d *downloader) committeeChainOf(id module.MemberID) *committeeChain {
	if !d.isJoiningNode() {
		return d.committeeChain
	}
	if d.claimed[id] == nil {
		d.claimed[id] = &committeeChain{
			verify:      d.committeeChain.verify,
			committees:  slices.Clone(d.committeeChain.committees),
			successions: slices.Clone(d.committeeChain.successions),
		}
	}
	return d.claimed[id]
}

// adopt persists the closing entries that came with a complete snapshot. Only a joining node won't have them yet.
func (d *downloader) adopt(dl *download, out *Effects) {
	for _, s := range dl.committeeChain.successions {
		if d.committeeChain.continues(s) {
			d.committeeChain.add(s, out)
		}
	}
	clear(d.claimed)
}
