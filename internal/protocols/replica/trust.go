package replica

import (
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/internal/protocols/consensus"
	"github.com/frostfed/frostfed/protocols/module"
)

// Former members keep their identity keys, so any t members of a past committee can mount a long-range attack,
// certifying a false history that branches off while they were in charge. To defend against this, a joining or restored
// node gets a recent, genuine committee from its operator (Config.Recent), and only trusts a state certified by that
// committee or a successor (spec replica-11). The argument rests on three invariants:
//
//  1. Each succession in the committee chain is certified by the preceding committee, and their slots increase. All
//     successions after the recent committee are therefore genuine. The ones leading up to it may be false, and so
//     may their slots.
//  2. The state only changes in two ways: by an entry that contains the state's hash and was certified by the
//     state's own committee, or by a later snapshot that confirms the chain. Either way, the chain assigns the slot
//     to the committee that certified it.
//  3. Trust starts with such a change by the recent committee or a successor, whose honest members only certify the
//     hash of the genuine state. By 1 and 2, an earlier committee can't change the state after that. The state
//     includes a hash of the chain, so the successions leading to a trusted state are genuine too.

// IsTrusted reports whether the state was certified by [Config].Recent or one of its successors. Until then, the node
// follows the log, but doesn't consult reactors, sign commands or accept its operator's calls.
func (r *Replica) IsTrusted() bool { return r.isTrusted }

// updateTrust sets isTrusted once the recent committee or a successor has certified the state. If the recent committee
// is the founders, there's no past committee that could forge a history, so we don't need a certificate.
func (r *Replica) updateTrust() {
	r.isTrusted = r.isTrusted || r.cfg.Recent.Number == 0 || r.isCertifiedSince(r.cfg.Recent)
}

// isSource reports whether this node accepts entries and snapshots from a peer.
//
// A restored node without a trusted state can't recognize a false entry, and gets stuck once it has stored one. It
// therefore only listens to Config.Issuer, which its operator chose. The restriction is lifted once the node has a
// seat, because the recent committee's entries can't be forged, and the issuer could otherwise stall the node by
// withholding them.
func (r *Replica) isSource(id module.MemberID) bool {
	if r.isJoiningNode() {
		// A joining node normally waits for a snapshot. But a former member may have stopped exactly where the recent
		// committee begins. There may not be a snapshot newer than its state, so it continues with entries instead.
		return r.state.committee.ID == r.cfg.Recent.ID
	}
	if r.isTrusted || r.seat != nil {
		return true
	}

	acceptsAnyPeer := r.cfg.Issuer == "" || r.cfg.Issuer == r.cfg.Self
	return acceptsAnyPeer || id == r.cfg.Issuer
}

// isCertifiedSince reports whether the state was certified by committee or one of its successors. It's not enough for
// that to be the state's current committee, because a false history can end with a closing entry that contains the
// genuine ID.
func (r *Replica) isCertifiedSince(committee module.Committee) bool {
	// Use the certificate of the last applied entry. If the history starts at the state's snapshot, use the entry after
	// the snapshot instead.
	slot := r.state.slot
	if slot > r.history.first {
		slot--
	}
	if slot >= r.history.length() {
		return false
	}

	// The number alone proves nothing, because former members can invent another committee with the same number.
	isSameOrSuccessor := r.committeeChain.at(slot).Number >= committee.Number &&
		r.committeeChain.committees[committee.Number].ID == committee.ID
	return isSameOrSuccessor && r.committeeChain.certified(slot, r.history.proof(slot)) != nil
}

// mayTakeSeat reports whether this node may participate in consensus for the state's committee. It may do so in the
// recent committee even without a trusted state, because that committee may need this node to decide its first entry.
func (r *Replica) mayTakeSeat() bool {
	if !r.state.committee.Has(r.cfg.Self) || !r.committeeChainMatchesState() {
		return false
	}
	return r.isTrusted || r.state.committee.ID == r.cfg.Recent.ID
}

// acceptCommitteeChain reports whether the state in a complete download matches its slot and confirms the committee
// chain that its certificate was verified against. Without this check, a past committee could pass itself off as a
// later one or invent its successors. A joining node only persists a chain once it's been confirmed.
func (r *Replica) acceptCommitteeChain(d *download, out *Effects) bool {
	if d.committeeChain.certified(d.slot, d.proof) == nil {
		return false // A closing entry received since the offer assigns the slot to a different committee.
	}

	im, _, _ := readSnapshot(d.root, d.blobs)
	if im == nil {
		return true // The snapshot is malformed. state.restore will hit the same error and report it.
	}
	if im.logState.slot != d.slot || !d.committeeChain.leadsTo(&im.logState) {
		return false
	}

	r.downloader.adopt(d, out)
	return r.committeeChain.leadsTo(&im.logState) // A joining node's own chain may have grown since the offer.
}

// mayBeMisled reports whether the stored committee chain may be false. Only joining nodes wait for confirmation before
// storing a closing entry.
func (r *Replica) mayBeMisled() bool { return !r.isTrusted && !r.isJoiningNode() }

// blameCertificate reports a peer whose certificate doesn't match our committee chain, unless ours may be false.
func (r *Replica) blameCertificate(from module.MemberID, detail string, out *Effects) {
	if !r.mayBeMisled() {
		out.Blame(from, consensus.FaultBadCertificate, detail)
	}
}

// refuseSnapshot handles a download that acceptCommitteeChain rejected. Anything certified by the recent committee or a
// successor is genuine. Such a snapshot proves that our stored chain is false and that no later snapshot will match it
// either.
func (r *Replica) refuseSnapshot(d *download, out *Effects) {
	r.blameCertificate(d.from, "snapshot is for a different committee chain or slot", out)
	if !r.mayBeMisled() {
		return
	}

	isGenuine := r.committeeChain.at(d.slot).Number >= r.cfg.Recent.Number &&
		r.committeeChain.certified(d.slot, d.proof) != nil
	if isGenuine {
		r.stop(ErrDiverged, out)
	}
}

// committeeChainMatchesState reports whether the chain assigns the next slot to the state's committee. Former members
// can make the two disagree by certifying closing entries for two different slots.
func (r *Replica) committeeChainMatchesState() bool {
	return r.committeeChain.at(r.state.slot).ID == r.state.committee.ID
}

// isDecidedByItsCommittee reports whether the next entry was certified by the state's own committee. Every certificate
// is verified on arrival, but we verify it again if the state has since been restored or changed committees.
func (r *Replica) isDecidedByItsCommittee() bool {
	if !r.committeeChainMatchesState() {
		return false
	}
	slot := r.state.slot
	return slot >= r.recheckBelow || r.committeeChain.certified(slot, r.history.proof(slot)) != nil
}

// trustWait returns the wait reason to report while the state isn't trusted.
func (r *Replica) trustWait() module.Wait {
	const format = "a member of committee %d sends its log; if they have all lost their databases, the operators " +
		"must rescue any funds"
	isUnasked := func(id module.MemberID) bool { return id == r.cfg.Self || (!r.isJoiningNode() && !r.isSource(id)) }
	others := slices.DeleteFunc(slices.Clone(r.cfg.Recent.Members), isUnasked)
	return module.Wait{Reason: WaitSnapshot, Until: fmt.Sprintf(format, r.cfg.Recent.Number), Members: others}
}
