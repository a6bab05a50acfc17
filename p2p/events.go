package p2p

import (
	"context"
	"time"

	"github.com/frostfed/frostfed/protocols"
)

// An Event is a Frame, PeerUp, PeerDown, PeerRelayed, PeerClock, PeerFault or IdentityInUse. The events of one member
// are delivered in order. Different members are served round-robin.
type Event interface{ event() }

// Frame is a body received from a member. Body belongs to the receiver.
type Frame struct {
	From     protocols.NodeID
	Protocol protocols.Protocol
	Body     []byte
}

// PeerUp reports that a member is connected and accepts this node as a member.
type PeerUp struct{ ID protocols.NodeID }

// PeerDown reports that the last connection to a member has closed, or that the member no longer accepts this node.
type PeerDown struct{ ID protocols.NodeID }

// PeerRelayed reports whether the connection to a member passes through a relay. It follows each PeerUp, and is
// repeated when that changes.
type PeerRelayed struct {
	ID      protocols.NodeID
	Relayed bool
}

// PeerClock reports what a member claims that its wall clock shows. It follows each PeerUp, and is repeated when that
// clock has jumped or drifted.
type PeerClock struct {
	ID   protocols.NodeID
	Date int64     // in Unix milliseconds, from 0 to 2^48-1
	At   time.Time // when the member read its clock, within five seconds, on this process's monotonic clock
}

// PeerFault reports that a member violated the protocol. A stream that carried malformed bytes has been reset.
type PeerFault struct{ Fault protocols.Fault }

// IdentityInUse reports that the member Witness sees a second running process with this node's identity key, which
// means that a copy of the data directory is in use elsewhere. The report is not proof, because Witness may be faulty.
type IdentityInUse struct{ Witness protocols.NodeID }

func (Frame) event()         {}
func (PeerUp) event()        {}
func (PeerDown) event()      {}
func (PeerRelayed) event()   {}
func (PeerClock) event()     {}
func (PeerFault) event()     {}
func (IdentityInUse) event() {}

// Kinds of PeerFault.
const (
	FaultFrameSize = "frame_size" // a length prefix of zero or above MaxFrame
	FaultGossip    = "gossip"     // a malformed gossip item
	FaultHeartbeat = "heartbeat"  // a malformed heartbeat response
	FaultCloned    = "cloned"     // two processes use the member's identity at once
)

// post puts an event into the member's inbox, waiting while it is full. It
// returns false when the host is closing, or the peer is no longer a member.
func (h *Host) post(ctx context.Context, l *link, e Event) bool {
	select {
	case l.inbox <- e:
	case <-ctx.Done():
		return false
	case <-l.gone:
		return false
	}

	select {
	case h.wake <- struct{}{}:
	default: // the dispatcher is already due to scan the inboxes and will see the event
	}
	return true
}

// dispatch delivers events to the reader of Events, one event per member in each round. A member that floods fills only
// its own inbox, and delays each event of another member by at most one event.
func (h *Host) dispatch(ctx context.Context) {
	for {
		idle := true
		for _, l := range h.members() {
			select {
			case e := <-l.inbox:
				idle = false
				select {
				case h.events <- e:
				case <-ctx.Done():
					return
				}
			default:
			}
		}
		if !idle {
			continue
		}

		select {
		case <-h.wake:
		case <-ctx.Done():
			return
		}
	}
}
