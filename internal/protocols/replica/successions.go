package replica

import (
	"slices"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols/module"
)

// A node that has missed several membership changes may have no peers left: if it was removed, the members no longer
// connect to it, and it doesn't know the members that joined later. The methods in this file let its driver fetch
// closing entries from any node, without needing a member-to-member link.

// Committees returns the founders and every committee appointed by a verified closing entry, indexed by number. The
// last one can be ahead of [Replica.Committee]. The caller must not modify the result.
func (r *Replica) Committees() []module.Committee { return slices.Clip(r.committeeChain.committees) }

// Successions returns the closing entries that asker may read, starting at committee number from, up to a total of
// maxSize bytes. It returns nil if there are none.
func (r *Replica) Successions(asker module.MemberID, from uint32, maxSize int) []byte {
	readLimit := r.readLimit(asker)
	end := r.committeeChain.at(readLimit).Number
	if readLimit == r.committeeChain.releaseLength(asker) {
		// A departed member also gets the closing entry of the first committee without it; see IsReleased.
		end = min(r.committeeChain.at(readLimit-1).Number+1, r.committeeChain.newest().Number)
	}

	var o offer
	size := len(codec.Write(o.layout))
	for _, s := range r.committeeChain.successions[min(from, end):end] {
		size += len(codec.Write(s.layout))
		if size > maxSize {
			break
		}
		o.successions = append(o.successions, s)
	}
	if len(o.successions) == 0 {
		return nil
	}
	return codec.Write(o.layout)
}

// LearnSuccessions extends [Replica.Committees] with the output of any node's Successions method. It stops at the first
// entry that wasn't certified by the newest committee.
//
// It does nothing until the committee chain has reached [Config].Recent. Otherwise, former members could cut this node
// off from the genuine log without help from any current member (spec replica-11).
func (r *Replica) LearnSuccessions(data []byte) Effects {
	var out Effects
	var o offer
	if r.committeeChain.newest().Number < r.cfg.Recent.Number || !codec.Read(data, o.layout) {
		return out
	}

	for _, s := range o.successions {
		if !r.committeeChain.continues(s) {
			break
		}
		r.committeeChain.add(s, &out)
	}
	return out
}

// IsReleased reports whether this node has departed and can shut down (spec membership-7). That's the case after
// [Released]. It's also the case if this node has the closing entry of the first committee without it, since that entry
// carries a certificate from that committee.
func (r *Replica) IsReleased() bool {
	for number, committee := range slices.Backward(r.committeeChain.committees) {
		if committee.Has(r.cfg.Self) {
			nextHasClosed := number+1 < len(r.committeeChain.successions)
			return r.isReleased || (nextHasClosed && r.HasServed())
		}
	}
	return false
}
