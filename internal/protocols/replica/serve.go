package replica

import (
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

const (
	// serveRate limits responses to each peer, in bytes per second. Requests are much smaller than responses, so
	// without a limit a faulty peer could saturate this node's link.
	serveRate  = 2 << 20
	serveBurst = 16 << 20

	// answerSize is the size in bytes at which we stop adding items to a response.
	answerSize = 256 << 10

	// repeatAfter is the longest we'll assume that a large response is still in flight.
	repeatAfter = 30 * second
)

// A server answers requests from peers that are behind (spec replica-9). It keeps working after a halt.
type server struct {
	history        *history
	committeeChain *committeeChain
	peers          peerTable
	readLimit      func(module.MemberID) uint64 // Replica.readLimit
	estimate       protocols.Estimator          // may be nil

	announced uint64 // history length at the last announcement, or 0 if the state has changed since
}

// handle answers a request if the peer is within its budget. It returns false if the request is malformed.
func (s *server) handle(now protocols.Time, from module.MemberID, m message, out *Effects) bool {
	p := s.peers.get(from)
	if p.budget.Left(now) <= 0 {
		return true
	}
	// On a slow link, a request can time out before the response arrives. Each duplicate response would delay the next
	// one, causing even more duplicates.
	isDuplicate := now < p.repeatAt && m.equals(p.answered)
	if isDuplicate && s.estimate != nil && s.estimate(from).Owes {
		return true
	}

	var answer message
	switch m.kind {
	case msgEntryRequest:
		answer = s.entries(from, m.number)
	case msgSnapshotRequest:
		answer = s.offer(from, m.number)
	default: // msgBlobRequest
		var hashes hashList
		if !codec.Read(m.body, hashes.layout) {
			return false
		}
		answer = s.blobs(from, hashes)
	}

	p.budget.Spend(now, int64(len(answer.body)))
	if len(answer.body) > largeMessage {
		p.answered = m
		p.repeatAt = now + repeatAfter
	}
	answer.send(out, from)
	return true
}

// length returns the length of the log as far as a peer is allowed to see it (spec replica-12).
func (s *server) length(to module.MemberID) uint64 { return min(s.history.length(), s.readLimit(to)) }

// extent returns a message announcing which entries a peer can fetch. It's also our response to a request that we can't
// serve, since the requested data may have been pruned.
func (s *server) extent(to module.MemberID) message {
	length := s.length(to)
	s.peers.get(to).announcedLength = length
	e := extent{first: min(s.history.first, length), length: length}
	return message{kind: msgExtent, body: codec.Write(e.layout)}
}

// entries answers a request for the entries starting at slot.
func (s *server) entries(to module.MemberID, slot uint64) message {
	first := s.history.first
	length := s.length(to)
	if slot < first || slot >= length {
		return s.extent(to)
	}
	proofs := truncateToAnswer(s.history.proofs[slot-first : length-first])
	return message{kind: msgEntries, number: slot, body: codec.Write(proofs.layout)}
}

// blobs answers a request for blobs. It doesn't need an access check, because a peer only learns hashes from entries
// and snapshots that it's allowed to read. A removed node can still request a hash that it knows or guesses, until the
// next handover drops it from the roster.
func (s *server) blobs(to module.MemberID, hashes hashList) message {
	var found byteList
	for _, hash := range hashes {
		if blob, ok := s.history.blobs.content[hash]; ok {
			found = append(found, blob)
		}
	}
	if len(found) == 0 {
		return s.extent(to)
	}
	found = truncateToAnswer(found)
	return message{kind: msgBlobs, body: codec.Write(found.layout)}
}

// truncateToAnswer returns as many of the leading items as belong in one response.
func truncateToAnswer(items byteList) byteList {
	size := 0
	for i, item := range items {
		if size >= answerSize || i == maxListed {
			return items[:i]
		}
		size += len(item)
	}
	return items
}

// offer returns the successions since the given committee. If they all fit, it includes the newest snapshot.
func (s *server) offer(to module.MemberID, committee uint64) message {
	readLimit := s.readLimit(to)
	rest := s.committeeChain.successions[:s.committeeChain.at(readLimit).Number]
	rest = rest[min(committee, uint64(len(rest))):]

	var o offer
	size := 0
	for len(rest) > 0 && size < answerSize {
		o.successions = append(o.successions, rest[0])
		size += len(codec.Write(rest[0].layout))
		rest = rest[1:]
	}

	for _, cp := range s.history.checkpoints {
		if len(rest) == 0 && cp.slot < readLimit {
			o.slot = cp.slot
			o.proof = s.history.proof(cp.slot)
		}
	}
	return message{kind: msgSnapshot, number: committee, body: codec.Write(o.layout)}
}

// announce tells peers that the history has grown, except for those that will find out through consensus.
func (s *server) announce(learnsFromConsensus func(module.MemberID) bool, out *Effects) {
	if s.announced == s.history.length() {
		return
	}

	s.announced = s.history.length()
	for _, id := range s.peers.reachable(anyPeer) {
		if learnsFromConsensus(id) {
			continue
		}
		// The log stops growing for a removed node, so skip it once it has been told where its log ends
		// (spec replica-12).
		if s.peers[id].announcedLength != s.readLimit(id) {
			s.extent(id).send(out, id)
		}
	}
}
