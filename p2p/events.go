package p2p

import (
	"context"
	"time"

	"github.com/frostfed/frostfed/protocols"
)

// An Event is a Frame, PeerUp, PeerDown, PeerRelayed, PeerClock, PeerFault or IdentityInUse. Each member's events are
// delivered in order, and members are served round-robin.
type Event interface{ event() }

// Frame is a message received from a member. The receiver owns Body.
type Frame struct {
	From     protocols.NodeID
	Protocol protocols.Protocol
	Body     []byte
}

// PeerUp reports that a member is connected and accepts this node as a member.
type PeerUp struct{ ID protocols.NodeID }

// PeerDown reports that the last connection to a member has closed, or that the member no longer accepts this node.
type PeerDown struct{ ID protocols.NodeID }

// PeerRelayed reports whether the connection to a member goes through a relay. It's sent after each PeerUp, and again
// whenever Relayed changes.
type PeerRelayed struct {
	ID      protocols.NodeID
	Relayed bool
}

// PeerClock reports the wall clock time claimed by a member. It's sent after each PeerUp, and again if the member's
// clock jumps or drifts.
type PeerClock struct {
	ID   protocols.NodeID
	Date protocols.UnixMilli // from 0 to 2^48-1
	At   time.Time           // when the member read its clock (within five seconds), on this process's monotonic clock
}

// PeerFault reports that a member violated the protocol. If the fault was malformed data, the stream has been reset.
type PeerFault struct{ Fault protocols.Fault }

// IdentityInUse reports that the member Witness sees a second process running with this node's identity key, meaning
// that a copy of the data directory is in use elsewhere. This isn't proof, since Witness may be faulty.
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
	FaultCloned    = "cloned"     // two processes are using the member's identity
)

// post adds an event to the member's inbox, blocking while it's full. It returns false if the host is closing or the
// peer is no longer a member.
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

// dispatch delivers events to the Events channel, one per member per round. A flooding member only fills its own inbox,
// and delays each of the other members' events by at most one event.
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
