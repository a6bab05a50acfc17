package replica

import (
	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

const (
	// serveRate is how many bytes a node sends to one peer per second in answer to its requests. A request is much
	// smaller than its answer, so without a limit a faulty peer could saturate this node's link.
	serveRate  = 2 << 20
	serveBurst = 16 << 20

	// answerSize is the size in bytes at which a node stops adding items to an answer.
	answerSize = 256 << 10
)

// A server answers the requests of peers that are behind (R9). It needs no state, so it also works after a halt.
type server struct {
	history *history
	lineage *lineage
	peers   peerTable

	announced uint64 // length of the history when peers were last told, or 0 after a switch
}

// handle answers a request if the peer is within its budget. It returns false if the request is malformed.
func (s *server) handle(now protocols.Time, from module.MemberID, m message, out *Effects) bool {
	budget := &s.peers.get(from).budget
	if budget.Left(now) <= 0 {
		return true
	}
	var answer message
	var hashes hashList
	switch {
	case m.kind == msgEntryRequest:
		answer = s.entries(m.number)
	case m.kind == msgSnapshotRequest:
		answer = s.offer(m.number)
	case codec.Read(m.body, hashes.form):
		answer = s.blobs(hashes)
	default:
		return false
	}
	budget.Spend(now, int64(len(answer.body)))
	answer.send(out, from)
	return true
}

// extent returns the message that announces which entries this node keeps. It is also the answer to a request that the
// node cannot serve, because the requested data may have been pruned.
func (s *server) extent() message {
	e := extent{first: s.history.first, length: s.history.length()}
	return message{kind: msgExtent, body: codec.Write(e.form)}
}

func (s *server) entries(slot uint64) message {
	if slot < s.history.first || slot >= s.history.length() {
		return s.extent()
	}
	proofs := fitting(s.history.proofs[slot-s.history.first:])
	return message{kind: msgEntries, number: slot, body: codec.Write(proofs.form)}
}

func (s *server) blobs(hashes hashList) message {
	var found byteList
	for _, hash := range hashes {
		if blob, ok := s.history.blobs.content[hash]; ok {
			found = append(found, blob)
		}
	}
	if len(found) == 0 {
		return s.extent()
	}
	found = fitting(found)
	return message{kind: msgBlobs, body: codec.Write(found.form)}
}

// fitting returns the first items, as many as go into one answer.
func fitting(items byteList) byteList {
	size := 0
	for i, item := range items {
		if size >= answerSize || i == maxListed {
			return items[:i]
		}
		size += len(item)
	}
	return items
}

// offer returns the successions since a committee, and the newest snapshot if all of them fit.
func (s *server) offer(committee uint64) message {
	var o offer
	rest := s.lineage.successions[min(committee, uint64(len(s.lineage.successions))):]
	for size := 0; len(rest) > 0 && size < answerSize; rest = rest[1:] {
		o.successions = append(o.successions, rest[0])
		size += len(codec.Write(rest[0].form))
	}
	if len(rest) == 0 && len(s.history.checkpoints) > 0 {
		o.slot = s.history.newest()
		o.proof = s.history.proof(o.slot)
	}
	return message{kind: msgSnapshot, number: committee, body: codec.Write(o.form)}
}

// announce tells peers that the history has grown, except those that learn it from the agreement.
func (s *server) announce(learnsFromAgreement func(module.MemberID) bool, out *Effects) {
	if s.announced != s.history.length() {
		s.announced = s.history.length()
		s.extent().send(out, s.peers.reachable(func(id module.MemberID) bool { return !learnsFromAgreement(id) })...)
	}
}
