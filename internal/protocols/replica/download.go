package replica

import (
	"maps"
	"slices"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// These durations are multiples of the fetch timeout.
const (
	// snapshotDelay is how long we keep trying to fetch the next entry after a peer offers a later snapshot.
	snapshotDelay = 3

	// downloadStallLimit is how long a download can go without a new blob before we try another peer.
	downloadStallLimit = 8
)

// A downloader fetches a snapshot when peers have pruned the entries that this node needs (spec replica-9).
//
// Every entry certifies some snapshot, so a faulty peer could offer a genuine snapshot that no node actually has. For
// that reason, we download each snapshot from the peer that offered it. Up to f+1 downloads run at a time, and the
// first to complete is used.
type downloader struct {
	history        *history
	committeeChain *committeeChain
	peers          peerTable
	timeout        func() protocols.Time      // Replica.fetchTimeout
	isSource       func(module.MemberID) bool // Replica.isSource

	blame func(from module.MemberID, detail string, out *Effects) // Replica.blameCertificate

	// These fields are for joining nodes; see joining.go.
	isJoiningNode func() bool                         // Replica.isJoiningNode
	recent        module.Committee                    // Config.Recent
	claimed       map[module.MemberID]*committeeChain // the chain as extended by each peer's offers; not persisted

	offerFetch fetch
	downloads  map[module.MemberID]*download // keyed by serving peer; each is for a later slot than the state's

	// certified is the length of the log that the offers have proved, by the ID of the certifying committee. It
	// outlasts the downloads, since a peer can prove an entry and then withhold the snapshot.
	certified map[module.Hash]uint64
}

// A download is a snapshot being fetched from one peer.
type download struct {
	from  module.MemberID
	slot  uint64
	proof []byte      // certified entry for slot
	root  module.Hash // that entry's PrevState

	committeeChain *committeeChain // chain that proof was verified against

	blobs   blobSet       // blobs received so far
	missing []module.Hash // blobs missing from the first incomplete level; empty when there's nothing left to fetch

	stuckSlot uint64         // the state's slot when the offer arrived
	startAt   protocols.Time // earliest time to request or install the snapshot

	asked    module.Hash    // first blob in the last request
	askAt    protocols.Time // when to send the next request
	giveUpAt protocols.Time // when to abandon the download; extended by each new blob
}

// add copies missing blobs from source, level by level, and reports whether it found any.
func (d *download) add(source blobSet) bool {
	before := len(d.blobs)
	for len(d.missing) > 0 {
		for _, hash := range d.missing {
			if source.has(hash) {
				d.blobs[hash] = source[hash]
			}
		}
		d.missing = d.blobs.missing(d.missing)
		if len(d.missing) > 0 {
			break
		}

		// This level is complete, so it tells us which blobs make up the next one. On error, missing is empty and the
		// download ends. state.restore will then hit the same error and report it.
		_, d.missing, _ = readSnapshot(d.root, d.blobs)
	}
	return len(d.blobs) > before
}

// sources returns the peers that can only get us past slot by sending a snapshot.
func (d *downloader) sources(slot uint64) []module.MemberID {
	if d.isJoiningNode() {
		return d.peers.reachable(anyPeer)
	}
	return d.peers.reachable(func(id module.MemberID) bool { return d.peers[id].first > slot })
}

// request sends any requests that are due, given the node's next slot. It returns when it must be called again.
//
// Installing a snapshot means missing the events of the skipped entries, so faulty peers must not be able to force it
// on us. Unless f+1 members have pruned the slot, a download waits for snapshotDelay and is canceled if the entry
// arrives in the meantime. The delay starts when the offer arrives, since that's our first proof that the slot has been
// decided.
func (d *downloader) request(now protocols.Time, slot uint64, out *Effects) protocols.Time {
	sources := d.sources(slot)
	committee := d.committeeChain.newest()
	isPruned := xslices.Count(sources, committee.Has) > committee.MaxFaulty()
	if d.isJoiningNode() {
		// A joining node doesn't accept entries from past committees, so there's no point waiting for them
		// (spec replica-11).
		committee = d.recent
		isPruned = true
	}

	maps.DeleteFunc(d.downloads, func(id module.MemberID, dl *download) bool {
		isObsolete := dl.slot <= slot || (!isPruned && dl.stuckSlot != slot)
		return isObsolete || now >= dl.giveUpAt || !slices.Contains(sources, id)
	})

	// Treat the request for an offer as outstanding during that peer's download and for one timeout afterward. This
	// stops us from repeatedly fetching a snapshot we can't use.
	for id := range d.downloads {
		d.offerFetch.expires[id] = now + d.timeout()
	}
	sources = slices.DeleteFunc(sources, func(id module.MemberID) bool {
		return (!d.isJoiningNode() && !d.isSource(id)) || !d.peers.mayOffer(id)
	})
	ask, deadline := d.offerFetch.due(now, sources, committee, d.timeout)
	for _, id := range ask {
		message{kind: msgSnapshotRequest, number: uint64(d.committeeChainOf(id).newest().Number)}.send(out, id)
	}

	for _, id := range slices.Sorted(maps.Keys(d.downloads)) {
		dl := d.downloads[id]
		if isPruned {
			dl.startAt = min(dl.startAt, now)
		}
		if now < dl.startAt || len(dl.missing) == 0 {
			deadline = min(deadline, max(now, dl.startAt))
			continue
		}
		if now >= dl.askAt {
			blobRequest(dl.missing).send(out, id)
			dl.asked = dl.missing[0]
			dl.askAt = now + d.timeout()
		}
		deadline = min(deadline, dl.askAt)
	}
	return deadline
}

// handleOffer handles an offer that we requested. It extends the committee chain, and starts downloading the snapshot
// if it's later than slot. It returns false if the message is malformed.
func (d *downloader) handleOffer(now protocols.Time, from module.MemberID, m message, slot uint64, out *Effects) bool {
	var o offer
	if !codec.Read(m.body, o.layout) {
		return false
	}

	chain := d.committeeChainOf(from)
	known := uint64(len(chain.successions))
	if !d.offerFetch.isOutstanding(from) || d.downloads[from] != nil || m.number > known {
		return true
	}

	p := d.peers[from]
	hasPrunedAll := p.first > 0 && p.first == p.length
	p.hasNoOffer = hasPrunedAll && len(o.successions) == 0

	// The chain may have grown since we sent the request, so we may already know the first few successions.
	overlap := min(known-m.number, uint64(len(o.successions)))
	if !d.extendCommitteeChain(chain, from, o.successions[overlap:], out) {
		return true
	}

	if len(o.proof) == 0 && m.number < uint64(len(chain.successions)) {
		d.offerFetch.done(from) // The successions didn't all fit, so ask for the rest immediately.
	}
	if len(o.proof) == 0 || o.slot <= slot {
		return true
	}
	if d.isJoiningNode() && chain.at(o.slot).Number < d.recent.Number {
		return true // Members of a past committee could have forged this snapshot (spec replica-11).
	}
	entry := chain.certified(o.slot, o.proof)
	if entry == nil {
		d.blame(from, "snapshot", out)
		return true
	}

	committee := chain.at(o.slot).ID
	d.certified[committee] = max(d.certified[committee], o.slot+1)

	dl := &download{
		from:           from,
		slot:           o.slot,
		proof:          o.proof,
		root:           entry.PrevState,
		committeeChain: chain,
		blobs:          make(blobSet),
		missing:        []module.Hash{entry.PrevState},
		stuckSlot:      slot,
		startAt:        now + snapshotDelay*d.timeout(),
		giveUpAt:       now + downloadStallLimit*d.timeout(),
	}
	dl.add(d.history.blobs.content)
	d.downloads[from] = dl
	return true
}

// extendCommitteeChain verifies a peer's successions and adds them to chain. It stops and returns false at the first
// one that it can't accept.
func (d *downloader) extendCommitteeChain(
	chain *committeeChain, from module.MemberID, successions []succession, out *Effects,
) bool {
	for _, s := range successions {
		if !chain.continues(s) {
			d.blame(from, "closing entry", out)
			return false
		}
		if !d.isJoiningNode() {
			chain.add(s, out)
			continue
		}

		contradictsInvitation := chain.newest().Number+1 == d.recent.Number && chain.successor(s).ID != d.recent.ID
		if contradictsInvitation {
			return false // The invitation could be the one that's false, so don't blame the peer.
		}
		chain.append(s) // A joining node doesn't persist s until the peer's snapshot confirms it; see adopt.
	}
	return true
}

// receive passes a peer's blobs to every download, since honest peers usually offer the same snapshot.
func (d *downloader) receive(now protocols.Time, from module.MemberID, blobs blobSet) {
	for id, dl := range d.downloads {
		isNew := dl.add(blobs)
		if isNew {
			dl.add(d.history.blobs.content)
			dl.giveUpAt = now + downloadStallLimit*d.timeout()
		}
		// The response counts as progress even if another peer delivered the same blobs first. Otherwise, that faster
		// peer could make every request in this download wait for a timeout.
		if id == from && (isNew || blobs.has(dl.asked)) {
			dl.askAt = now
		}
	}
}

// takeComplete removes and returns a download that has started and has all its blobs, or nil if there isn't one.
func (d *downloader) takeComplete(now protocols.Time) *download {
	for _, id := range slices.Sorted(maps.Keys(d.downloads)) {
		if dl := d.downloads[id]; len(dl.missing) == 0 && now >= dl.startAt {
			delete(d.downloads, id)
			return dl
		}
	}
	return nil
}
