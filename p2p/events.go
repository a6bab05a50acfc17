package p2p

import (
	"context"

	"github.com/frostfed/frostfed/protocols"
)

// An Event is something a member did: Frame, PeerUp, PeerDown, PeerFault, or
// IdentityInUse. Events of one member come in order; members take turns.
type Event interface{ event() }

// Frame is a body received from a member. Body belongs to the receiver.
type Frame struct {
	From     protocols.NodeID
	Protocol protocols.Protocol
	Body     []byte
}

// PeerUp says that a member can be reached and accepts us as a member.
type PeerUp struct{ ID protocols.NodeID }

// PeerDown says that the last connection to a member is gone, or that the member no longer accepts us.
type PeerDown struct{ ID protocols.NodeID }

// PeerFault reports bytes that no correct member sends. The stream they came on
// was reset.
type PeerFault struct{ Fault protocols.Fault }

// IdentityInUse says that member Witness talks to another running process with
// our identity key: a copy of our data directory is in use elsewhere. It is
// suspicion only, since a member may lie.
type IdentityInUse struct{ Witness protocols.NodeID }

func (Frame) event()         {}
func (PeerUp) event()        {}
func (PeerDown) event()      {}
func (PeerFault) event()     {}
func (IdentityInUse) event() {}

// Kinds of PeerFault.
const (
	FaultFrameSize = "frame_size" // a length prefix of zero or above MaxFrame
	FaultGossip    = "gossip"     // bytes that are no addresses
	FaultHeartbeat = "heartbeat"  // bytes that are no heartbeat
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
	default: // a scan is due already and will see the event
	}
	return true
}

// dispatch hands events to the daemon, one of each member per round: a member
// that floods fills its own inbox and waits, the others lose one place at most.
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
