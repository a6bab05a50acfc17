package membership

import (
	"encoding/binary"
	"fmt"
	"maps"

	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// A ceremony needs every node of the next committee, so calling a spare that is offline or far behind would stall the
// change. A spare therefore sends each member a regular report for as long as it could do a member's work, and members
// vote to call a spare, that is, to give it a seat, only if it has reported recently.

// FaultBadReport is the kind of fault of a node that sends this module a message which is not a spare's report.
const FaultBadReport = "bad_spare_report"

const (
	// A spare reports at each reportInterval that it is ready, and a member believes that for reportLifetime (M12).
	reportInterval protocols.Time = 20_000
	reportLifetime                = 3 * reportInterval

	// A report is the number of entries that the spare has applied, in reportSize bytes. It may be maxLag entries
	// behind the member, because a busy log grows while the report travels.
	reportSize = 8
	maxLag     = 64
)

// A Condition describes this node, as far as that decides whether a spare is ready (M12).
type Condition struct {
	Entries     uint64 // how many entries of the log it has applied
	Lag         uint64 // how many further entries the members are known to have
	IsRestored  bool   // whether it would abstain from the agreement after a restore (A11)
	LacksBlocks bool   // whether it needs a Bitcoin node, and that node is unusable or behind the state
}

// readiness holds the times of the spares' reports. It is never stored.
type readiness struct {
	// sendAt holds each reachable peer, and when it is due a report if this node is a spare. Handle adds and deletes
	// the peers, and sendReports moves the times.
	sendAt map[module.MemberID]protocols.Time

	// validUntil holds when the last report of each spare expires. Handle writes it, and expireReports prunes it.
	validUntil map[module.MemberID]protocols.Time
}

func newReadiness() readiness {
	return readiness{
		sendAt:     make(map[module.MemberID]protocols.Time),
		validUntil: make(map[module.MemberID]protocols.Time),
	}
}

// Handle notes the reports of spares, and which peers are reachable.
func (r *Reactor) Handle(local module.Local, input module.Input) module.Effects {
	var out module.Effects
	switch input := input.(type) {
	case module.PeerUp:
		r.readiness.sendAt[input.Peer] = local.Now()
	case module.PeerDown:
		delete(r.readiness.sendAt, input.Peer)
		delete(r.readiness.validUntil, input.Peer)
	case module.Message:
		r.receiveReport(local.Now(), input, &out)
	}
	return out
}

func (r *Reactor) receiveReport(now protocols.Time, report module.Message, out *module.Effects) {
	if len(report.Body) != reportSize {
		out.Blame(report.From, FaultBadReport, fmt.Sprintf("the report has %d bytes", len(report.Body)))
		return
	}
	if r.state.spares().find(report.From) == nil {
		return // The sender may not know of its call yet.
	}

	own := r.condition().Entries
	reported := binary.BigEndian.Uint64(report.Body)
	if reported >= own || own-reported <= maxLag {
		r.readiness.validUntil[report.From] = now + reportLifetime
	}
}

// expireReports forgets the reports that have expired, and returns when the next one will.
func (r *Reactor) expireReports(now protocols.Time) protocols.Time {
	maps.DeleteFunc(r.readiness.validUntil, func(_ module.MemberID, until protocols.Time) bool { return until <= now })

	deadline := protocols.Never
	for _, until := range r.readiness.validUntil {
		deadline = min(deadline, until)
	}
	return deadline
}

// sendReports sends the reports that are due if this node is a spare, and returns when it must be called again.
func (r *Reactor) sendReports(local module.Local, out *module.Effects) protocols.Time {
	if r.state.spares().find(local.Self()) == nil {
		return protocols.Never
	}
	now := local.Now()
	if _, isUnfit := r.notReadyWait(local.Self()); isUnfit {
		return now + reportInterval
	}

	deadline := protocols.Never
	for _, member := range local.Committee().Members {
		sendAt, isReachable := r.readiness.sendAt[member]
		if !isReachable {
			continue
		}
		if now >= sendAt {
			report := binary.BigEndian.AppendUint64(nil, r.condition().Entries)
			out.Send = append(out.Send, protocols.Envelope{To: member, Body: report})
			sendAt = now + reportInterval
			r.readiness.sendAt[member] = sendAt
		}
		deadline = min(deadline, sendAt)
	}
	return deadline
}

// notReadyWait explains why this node, a spare, could not do a member's work. It returns false if it could.
func (r *Reactor) notReadyWait(self module.MemberID) (module.Wait, bool) {
	wait := module.Wait{Reason: WaitSpare, Members: []module.MemberID{self}}
	condition := r.condition()
	switch {
	case r.state.isObsoleteSpare(self):
		wait.Until = "this spare is switched off, because none is called after the closing of the federation"
	case condition.IsRestored:
		wait.Reason = WaitSpareRestored
		wait.Until = "the operators remove this restored spare, and admit a new identity"
	case condition.Lag > maxLag:
		wait.Until = "this spare has caught up with the log"
	case condition.LacksBlocks:
		wait.Until = "this spare's Bitcoin node has synced"
	case r.isPaused():
		wait.Until = "this spare's operator ends its pause"
	default:
		return module.Wait{}, false
	}
	return wait, true
}

// lacksReport reports whether this node knows that a spare does not report. Only members get the reports of others,
// so any other node goes by whether it reaches the spare.
func (r *Reactor) lacksReport(local module.Local, spare module.MemberID) bool {
	if spare == local.Self() {
		_, isUnfit := r.notReadyWait(spare)
		return isUnfit
	}
	if !local.Committee().Has(local.Self()) {
		_, isReachable := r.readiness.sendAt[spare]
		return !isReachable
	}
	return r.readiness.validUntil[spare] <= local.Now()
}

// PassedOver returns the spares that are not ready, as far as this node knows (M12).
func (r *Reactor) PassedOver(local module.Local) []module.MemberID {
	return r.state.spares().filter(func(n *Node) bool {
		return r.lacksReport(local, n.ID) || !r.state.mayEnter(n.ID)
	}).ids()
}

// readinessWaits returns a wait if spares do not report. WaitGate covers the spares that have no bond.
func (r *Reactor) readinessWaits(local module.Local) []module.Wait {
	missing := r.state.spares().filter(func(n *Node) bool { return r.lacksReport(local, n.ID) })
	if missing.find(local.Self()) != nil {
		wait, _ := r.notReadyWait(local.Self()) // lacksReport has just found this node unfit.
		return []module.Wait{wait}
	}

	missing = missing.filter(func(n *Node) bool { return !r.state.isObsoleteSpare(n.ID) })
	if len(missing) == 0 || !local.Committee().Has(local.Self()) {
		return nil
	}
	return []module.Wait{{Reason: WaitSpare, Until: "these spares report that they are ready", Members: missing.ids()}}
}
