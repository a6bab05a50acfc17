package replica

import (
	"maps"
	"slices"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// A node that's behind or outside the committee doesn't learn entries through consensus. Instead, its peers announce
// which entries they have, and it requests the missing ones and verifies their certificates. If the peers have already
// pruned those entries, it needs a snapshot; see download.go.

// minFetchTimeout is the lower bound for fetchTimeout. A response can be as large as a megabyte, and low latency
// doesn't imply high bandwidth.
const minFetchTimeout = 4 * second

// fetchRoundTrips is fetchTimeout in round trips, on networks slow enough for that to exceed minFetchTimeout.
const fetchRoundTrips = 8

// fetchTimeout returns how long to wait for a response before asking another peer.
func (r *Replica) fetchTimeout() protocols.Time {
	pace := r.cfg.Estimate.Pace(r.cfg.Self, r.committeeChain.newest().Members)
	return max(fetchRoundTrips*pace.Bound, minFetchTimeout)
}

// Lag returns a lower bound on how many entries this node's state is behind, based on what f+1 members announced.
func (r *Replica) Lag() uint64 {
	committee := r.committeeChain.newest()
	lengths := make([]uint64, len(committee.Members))
	for i, id := range committee.Members {
		if p := r.peers[id]; p != nil {
			lengths[i] = p.length
		}
	}
	slices.Sort(lengths)

	// Take the (f+1)-th highest claim, which faulty members can't inflate on their own.
	announced := lengths[len(lengths)-1-committee.MaxFaulty()]
	return max(announced, r.state.slot) - r.state.slot
}

// A fetch spreads requests across the peers that may have the data we need (spec replica-9). It keeps requests
// outstanding with f+1 members, so at least one of them is honest and a slow peer only delays its own request. Any
// number of non-members may be faulty, so they get a separate rotation. The zero value is ready to use.
type fetch struct {
	// memberTurn and otherTurn are round-robin positions among members and non-members.
	memberTurn, otherTurn int

	expires map[module.MemberID]protocols.Time // when each peer's outstanding request times out
}

// due returns the peers to ask now, so that requests are outstanding with f+1 committee members and the same number of
// other peers. It also returns when the next of those requests will time out.
func (f *fetch) due(
	now protocols.Time, sources []module.MemberID, committee module.Committee, timeout func() protocols.Time,
) ([]module.MemberID, protocols.Time) {
	if f.expires == nil {
		f.expires = make(map[module.MemberID]protocols.Time)
	}
	maps.DeleteFunc(f.expires, func(id module.MemberID, at protocols.Time) bool {
		return at <= now || !slices.Contains(sources, id)
	})

	var members, others []module.MemberID
	for _, id := range sources {
		if committee.Has(id) {
			members = append(members, id)
		} else {
			others = append(others, id)
		}
	}
	count := committee.MaxFaulty() + 1
	ask := f.choose(members, &f.memberTurn, count)
	ask = append(ask, f.choose(others, &f.otherTurn, count)...)
	for _, id := range ask {
		f.expires[id] = now + timeout()
	}

	deadline := protocols.Never
	for _, at := range f.expires {
		deadline = min(deadline, at)
	}
	return ask, deadline
}

// choose returns the next peers to ask, so that count peers in group have an outstanding request.
func (f *fetch) choose(group []module.MemberID, turn *int, count int) []module.MemberID {
	needed := min(count, len(group)) - xslices.Count(group, f.isOutstanding)
	var ask []module.MemberID
	for len(ask) < needed {
		id := group[*turn%len(group)]
		*turn++
		if !f.isOutstanding(id) {
			ask = append(ask, id)
		}
	}
	return ask
}

func (f *fetch) isOutstanding(id module.MemberID) bool {
	_, ok := f.expires[id]
	return ok
}

// done records that a peer no longer has an outstanding request.
func (f *fetch) done(id module.MemberID) { delete(f.expires, id) }

// A follower fetches missing entries and decided observations (spec replica-9).
type follower struct {
	history  *history
	peers    peerTable
	timeout  func() protocols.Time      // Replica.fetchTimeout
	isSource func(module.MemberID) bool // Replica.isSource

	entryFetch, blobFetch fetch

	// missing lists the observations decided by the first unapplied entry that we don't have yet (spec replica-5).
	missing []decision
}

// want records the next entry's decisions and reports whether we have all of their blobs.
func (f *follower) want(decisions []decision) bool {
	missing := slices.DeleteFunc(slices.Clone(decisions), func(d decision) bool {
		return f.history.blobs.content.has(d.observation)
	})
	if len(missing) != len(f.missing) {
		f.blobFetch = fetch{} // Start over with the voters.
	}
	f.missing = missing
	return len(missing) == 0
}

// receive stores any of a peer's blobs that we were missing.
func (f *follower) receive(blobs blobSet, out *Effects) {
	for _, d := range f.missing {
		if blobs.has(d.observation) {
			f.history.keepObservation(d.observation, blobs[d.observation], out)
		}
	}
}

// ahead returns the sources that claim to have the next entry.
func (f *follower) ahead() []module.MemberID {
	next := f.history.length()
	return f.peers.reachable(func(id module.MemberID) bool {
		return f.isSource(id) && f.peers[id].first <= next && next < f.peers[id].length
	})
}

// requestEntries asks peers for the next entries. It returns when it must be called again.
func (f *follower) requestEntries(now protocols.Time, committee module.Committee, out *Effects) protocols.Time {
	ask, deadline := f.entryFetch.due(now, f.ahead(), committee, f.timeout)
	message{kind: msgEntryRequest, number: f.history.length()}.send(out, ask...)
	return deadline
}

// requestBlobs asks peers for the missing observations. It returns when it must be called again. Voters are asked
// first, but other peers are asked too, since everyone who voted in an old entry may have left the federation.
func (f *follower) requestBlobs(now protocols.Time, committee module.Committee, out *Effects) protocols.Time {
	hasVoted := func(id module.MemberID) bool { return slices.Contains(f.missing[0].voters, id) }
	sources := f.peers.reachable(anyPeer)
	slices.SortStableFunc(sources, func(a, b module.MemberID) int {
		return xslices.TrueFirst(hasVoted(a), hasVoted(b))
	})

	ask, deadline := f.blobFetch.due(now, sources, committee, f.timeout)
	hashes := xslices.Map(f.missing, func(d decision) module.Hash { return d.observation })
	blobRequest(hashes).send(out, ask...)
	return deadline
}

// catchUp sends any requests that are due. It returns when it must be called again.
func (r *Replica) catchUp(now protocols.Time, out *Effects) protocols.Time {
	if r.stopErr != nil || r.hasMissedRelease() {
		return protocols.Never
	}

	committee := r.committeeChain.newest()
	deadline := r.downloader.request(now, r.state.slot, out)
	switch {
	case len(r.follower.missing) > 0:
		deadline = min(deadline, r.follower.requestBlobs(now, committee, out))
	case r.UpToDate():
		deadline = min(deadline, r.follower.requestEntries(now, committee, out))
	}
	return deadline
}

// forgetRequests treats all outstanding requests to a peer as lost, so that catchUp replaces them without waiting for a
// timeout.
func (r *Replica) forgetRequests(now protocols.Time, id module.MemberID) {
	r.follower.entryFetch.done(id)
	r.follower.blobFetch.done(id)
	r.downloader.offerFetch.done(id)
	if dl := r.downloader.downloads[id]; dl != nil {
		dl.askAt = now
	}
}

// handleEntries commits entries that continue the log and have a valid certificate. It stops after a closing entry,
// because the next committee isn't known until that entry has been applied. It returns false if the message is
// malformed.
func (r *Replica) handleEntries(now protocols.Time, from module.MemberID, m message, out *Effects) bool {
	var proofs byteList
	if !codec.Read(m.body, proofs.layout) {
		return false
	}
	if m.number > r.history.length() || r.stopErr != nil || !r.isSource(from) {
		return true
	}

	known := min(r.history.length()-m.number, uint64(len(proofs)))
	for _, proof := range proofs[known:] {
		if n := len(r.unapplied); n > 0 && r.unapplied[n-1].isClosing() {
			break
		}
		slot := r.history.length()
		entry := r.committeeChain.certified(slot, proof)
		if entry == nil {
			r.blameCertificate(from, "entry", out)
			return true
		}

		r.commit(entry, proof, out)
		if r.seat != nil {
			r.handleConsensus(r.seat.consensus.Learn(now, slot, proof), out)
		}
	}

	if m.number < r.history.length() {
		r.follower.entryFetch.done(from)
	}
	return true
}

// handleBlobs accepts any blobs that we're waiting for. It returns false if the message is malformed.
func (r *Replica) handleBlobs(now protocols.Time, from module.MemberID, m message, out *Effects) bool {
	var list byteList
	if !codec.Read(m.body, list.layout) {
		return false
	}

	blobs := make(blobSet)
	for _, blob := range list {
		blobs.add(blob)
	}
	r.follower.receive(blobs, out)
	r.downloader.receive(now, from, blobs)
	return true
}
