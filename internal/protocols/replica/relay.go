package replica

import (
	"slices"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols/module"
)

// A relay gets guests' direct operations into the log. A guest signs one operation at a time and sends it to all
// members, which include it in their next commands.
type relay struct {
	// waiting holds each peer's newest operation, oldest first, until a command has carried it. New operations go to
	// the back, so a guest that keeps sending can't crowd out the others. The operations aren't verified.
	waiting []relayedOp

	// sent is the operation that this node sent as a guest of the current committee, until it appears in the log.
	sent *relayedOp
}

// A relayedOp is a guest's signed direct operation.
type relayedOp struct {
	guest  module.MemberID
	direct Op // what the guest would put in a command if it were a member
	relay  Op // the OpRelay that wraps it

	// slot is the number of entries that the guest had applied when it sent the operation. An identical operation in
	// one of those entries is an earlier submission.
	slot uint64
}

func newRelayed(g guestOp, slot uint64) relayedOp {
	direct := Op{OpDirect, string(g.payload)}
	return relayedOp{guest: g.guest, direct: direct, relay: newOp(OpRelay, g.layout), slot: slot}
}

func (ro *relayedOp) message() message {
	return message{kind: msgRelay, number: ro.slot, body: []byte(ro.relay.Body)}
}

// receive handles a msgRelay. It returns false if the message is malformed.
func (rl *relay) receive(from module.MemberID, m message) bool {
	var g guestOp
	if !codec.Read(m.body, g.layout) || g.guest != from {
		return false
	}
	rl.waiting = slices.DeleteFunc(rl.waiting, func(ro relayedOp) bool { return ro.guest == from })
	rl.waiting = append(rl.waiting, newRelayed(g, m.number))
	return true
}

// dropBefore drops operations that were signed before a committee's first slot, and therefore for an earlier committee.
// We don't drop an operation when its guest becomes unreachable, because the guest might not notice the outage and
// wouldn't resend it.
func (rl *relay) dropBefore(firstSlot uint64) {
	rl.waiting = slices.DeleteFunc(rl.waiting, func(ro relayedOp) bool { return ro.slot < firstSlot })
}

// ops returns the waiting operations that are valid in s. The rest stay queued, since their guests may be ahead of us
// in the log.
func (rl *relay) ops(s *state) []Op {
	var ops []Op
	for _, ro := range rl.waiting {
		if ro.slot > s.slot {
			continue
		}
		if _, err := s.parseRelay([]byte(ro.relay.Body)); err == nil {
			ops = append(ops, ro.relay)
		}
	}
	return ops
}

// markApplied handles an OpRelay that was executed by the entry at slot. If it carried this node's own direct
// operation, markApplied returns that operation.
func (rl *relay) markApplied(op Op, slot uint64) (direct Op, isOwn bool) {
	rl.waiting = slices.DeleteFunc(rl.waiting, func(ro relayedOp) bool { return ro.relay == op && ro.slot <= slot })
	if rl.sent == nil || rl.sent.relay != op {
		return Op{}, false
	}
	direct = rl.sent.direct
	rl.sent = nil
	return direct, true
}
