package replica

import (
	"slices"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// largeMessage is the size in bytes above which a replica avoids resending the same content (spec replica-6, replica-8,
// replica-9).
const largeMessage = 16 << 10

// A message is sent from one replica to another.
type message struct {
	kind   messageKind
	number uint64 // meaning depends on kind; 0 if unused
	body   []byte
}

func (m *message) layout(c *codec.Codec) {
	codec.Int(c, 1, &m.kind)
	codec.Number(c, &m.number)
	c.Rest(&m.body)
}

func (m message) equals(other message) bool {
	return m.kind == other.kind && m.number == other.number && slices.Equal(m.body, other.body)
}

// send adds a copy of the message to out for each recipient.
func (m message) send(out *Effects, to ...module.MemberID) {
	if len(to) == 0 {
		return
	}
	body := codec.Write(m.layout)
	for _, id := range to {
		out.Send = append(out.Send, protocols.Envelope{To: id, Protocol: protocols.Log, Body: body})
	}
}

// A messageKind is the first byte of a message. The values are part of the wire format.
type messageKind uint8

// Messages within a committee. Their number field is the committee number.
const (
	msgConsensus messageKind = 1  // body: a message from package consensus
	msgCommand   messageKind = 2  // body: Command
	msgJoined    messageKind = 3  // the sender has started consensus and dropped earlier messages (spec membership-6)
	msgHold      messageKind = 12 // body: holdNotice
)

// TakesPart reports whether data is a command or a consensus message. A stopped node doesn't send either
// (spec replica-10), although it still announces and serves its entries to peers.
func TakesPart(data []byte) bool {
	return len(data) > 0 && (messageKind(data[0]) == msgConsensus || messageKind(data[0]) == msgCommand)
}

// Messages between any two nodes.
const (
	msgRelay           messageKind = 4  // number: the sender's next slot; body: its guestOp
	msgExtent          messageKind = 5  // body: extent of the sender's history
	msgEntryRequest    messageKind = 6  // number: first slot that the sender is missing
	msgEntries         messageKind = 7  // number: a slot; body: byteList of proofs starting at that slot
	msgBlobRequest     messageKind = 8  // body: hashList
	msgBlobs           messageKind = 9  // body: byteList with some of the requested blobs
	msgSnapshotRequest messageKind = 10 // number: newest committee known to the sender
	msgSnapshot        messageKind = 11 // number: same as in the request; body: offer
)

// An extent is the range of entries that a node has: slots first through length-1.
type extent struct{ first, length uint64 }

func (e *extent) layout(c *codec.Codec) {
	codec.Number(c, &e.first)
	codec.Number(c, &e.length)
}

// maxListed is the maximum number of items in a hashList or byteList.
const maxListed = 1024

type hashList []module.Hash

func (l *hashList) layout(c *codec.Codec) {
	hashesLayout(c, 2, (*[]module.Hash)(l))
	c.Check(len(*l) <= maxListed)
}

// blobRequest returns a request for as many of the hashes as will fit.
func blobRequest(hashes hashList) message {
	hashes = hashes[:min(len(hashes), maxListed)]
	return message{kind: msgBlobRequest, body: codec.Write(hashes.layout)}
}

type byteList [][]byte

func (l *byteList) layout(c *codec.Codec) {
	codec.List(c, 2, (*[][]byte)(l), func(item *[]byte) {
		codec.Bytes(c, 3, item)
		c.Check(len(*item) <= maxBlobSize)
	})
	c.Check(len(*l) <= maxListed)
}

// An offer identifies a node's newest snapshot and proves it to a node that only knows an earlier committee.
type offer struct {
	successions []succession // starting from the committee in the request

	// proof is the entry at slot, which follows the snapshot. It's empty if the sender doesn't have a snapshot, or if
	// the successions didn't all fit in the message.
	slot  uint64
	proof []byte
}

func (o *offer) layout(c *codec.Codec) {
	codec.List(c, 2, &o.successions, func(s *succession) { s.layout(c) })
	codec.Int(c, 8, &o.slot)
	codec.Bytes(c, 3, &o.proof)
}

// A peer holds what a replica knows about another node, which may be outside the committee.
type peer struct {
	isUp   bool             // whether the driver reported it as reachable
	extent                  // last claimed extent of its history
	budget protocols.Bucket // limits how much it can download from us

	// answered is the peer's last request that got a large response. The server ignores duplicates of it until
	// repeatAt, as long as the response may still be in flight. PeerUp resets repeatAt.
	answered message
	repeatAt protocols.Time

	// announcedLength is the length in the last extent that the server built for this peer.
	announcedLength uint64

	// hasNoOffer is true if the peer has pruned everything we're allowed to read and has no further closing entries for
	// us (spec replica-12). Without this, a removed node would keep asking forever. It's reset by the peer's next
	// extent.
	hasNoOffer bool
}

// A peerTable holds all known nodes. The driver bounds its size by choosing which nodes to connect to.
type peerTable map[module.MemberID]*peer

// get returns the peer with the given ID, adding it to the table if it's new.
func (t peerTable) get(id module.MemberID) *peer {
	if t[id] == nil {
		t[id] = &peer{budget: protocols.Bucket{Rate: serveRate, Burst: serveBurst}}
	}
	return t[id]
}

// reachable returns the peers that are up and match a condition, in ascending order.
func (t peerTable) reachable(matches func(module.MemberID) bool) []module.MemberID {
	var ids []module.MemberID
	for id, p := range t {
		if p.isUp && matches(id) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids) // Sort after filtering, since this runs on every Tick and usually nothing matches.
	return ids
}

// mayOffer reports whether it's worth asking a known peer for a snapshot.
func (t peerTable) mayOffer(id module.MemberID) bool { return !t[id].hasNoOffer }

func anyPeer(module.MemberID) bool { return true }
