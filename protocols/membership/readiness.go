package membership

import (
	"encoding/binary"
	"fmt"
	"maps"

	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// A key ceremony needs every node in the next committee, so promoting a spare that's offline or far behind would stall
// the change. To avoid that, a spare sends periodic readiness reports to every member as long as it's able to take
// over, and members only vote to promote spares that have reported recently.

// FaultBadReport is the fault kind for sending this module anything other than a readiness report.
const FaultBadReport = "bad_spare_report"

const (
	// A ready spare reports every reportInterval, and each report is valid for reportLifetime (spec membership-11).
	reportInterval protocols.Time = 20_000
	reportLifetime                = 3 * reportInterval

	// A report is the number of entries the spare has applied, encoded in reportSize bytes. It may be up to maxLag
	// entries behind the recipient, because a busy log keeps growing while the report is in flight.
	reportSize = 8
	maxLag     = 64
)

// A Condition is the part of this node's status that determines whether a spare is ready (spec membership-11).
type Condition struct {
	Entries     uint64 // number of log entries applied
	Lag         uint64 // number of additional entries the members are known to have
	IsRestored  bool   // would abstain from consensus because it was restored (spec consensus-11)
	LacksBlocks bool   // needs a Bitcoin node, which is unusable or behind the replicated state
}

// readiness tracks the timing of readiness reports. It's never persisted.
type readiness struct {
	// sendAt has an entry for each reachable peer. If this node is a spare, the value is when to send that peer the
	// next report. Handle adds and removes peers, and sendReports advances the times.
	sendAt map[module.MemberID]protocols.Time

	// validUntil maps each spare to the expiry of its latest report. Handle writes it and expireReports prunes it.
	validUntil map[module.MemberID]protocols.Time
}

func newReadiness() readiness {
	return readiness{
		sendAt:     make(map[module.MemberID]protocols.Time),
		validUntil: make(map[module.MemberID]protocols.Time),
	}
}

// Handle records readiness reports and changes in peer reachability.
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
		out.Blame(report.From, FaultBadReport, fmt.Sprintf("readiness report has invalid length %d", len(report.Body)))
		return
	}
	if r.state.spares().find(report.From) == nil {
		return // the sender may not know yet that it was promoted
	}

	own := r.condition().Entries
	reported := binary.BigEndian.Uint64(report.Body)
	if reported >= own || own-reported <= maxLag {
		r.readiness.validUntil[report.From] = now + reportLifetime
	}
}

// expireReports discards expired reports and returns the next expiry time.
func (r *Reactor) expireReports(now protocols.Time) protocols.Time {
	maps.DeleteFunc(r.readiness.validUntil, func(_ module.MemberID, until protocols.Time) bool { return until <= now })

	deadline := protocols.Never
	for _, until := range r.readiness.validUntil {
		deadline = min(deadline, until)
	}
	return deadline
}

// sendReports sends any reports that are due if this node is a spare. It returns when to call it next.
func (r *Reactor) sendReports(local module.Local, out *module.Effects) protocols.Time {
	if r.state.spares().find(local.Self()) == nil {
		return protocols.Never
	}
	now := local.Now()
	if _, isNotReady := r.notReadyWait(local.Self()); isNotReady {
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

// notReadyWait explains why this node, a spare, isn't ready to become a member. It returns false if it's ready.
func (r *Reactor) notReadyWait(self module.MemberID) (module.Wait, bool) {
	wait := module.Wait{Reason: WaitSpare, Members: []module.MemberID{self}}
	condition := r.condition()
	switch {
	case r.state.isObsoleteSpare(self):
		wait.Until = "this spare is shut down, since spares aren't promoted once the federation is closing"
	case condition.IsRestored:
		wait.Reason = WaitSpareRestored
		wait.Until = "the operators remove this restored spare and admit a new identity"
	case condition.Lag > maxLag:
		wait.Until = "this spare has caught up with the log"
	case condition.LacksBlocks:
		wait.Until = "this spare's Bitcoin node has synced"
	case r.isPaused():
		wait.Until = "this spare's operator resumes it"
	default:
		return module.Wait{}, false
	}
	return wait, true
}

// isMissingReport reports whether this node knows that a spare isn't sending reports. Reports only go to members, so
// other nodes go by whether the spare is reachable.
func (r *Reactor) isMissingReport(local module.Local, spare module.MemberID) bool {
	if spare == local.Self() {
		_, isNotReady := r.notReadyWait(spare)
		return isNotReady
	}
	if !local.Committee().Has(local.Self()) {
		_, isReachable := r.readiness.sendAt[spare]
		return !isReachable
	}
	return r.readiness.validUntil[spare] <= local.Now()
}

// UnreadySpares returns the spares that aren't ready, as far as this node knows (spec membership-11).
func (r *Reactor) UnreadySpares(local module.Local) []module.MemberID {
	return r.state.spares().filter(func(n *Node) bool {
		return r.isMissingReport(local, n.ID) || !r.state.mayEnter(n.ID)
	}).ids()
}

// readinessWaits returns a wait reason if any spares aren't reporting. Spares without a bond are covered by WaitGate.
func (r *Reactor) readinessWaits(local module.Local) []module.Wait {
	missing := r.state.spares().filter(func(n *Node) bool { return r.isMissingReport(local, n.ID) })
	if missing.find(local.Self()) != nil {
		wait, _ := r.notReadyWait(local.Self()) // isMissingReport just found that we aren't ready
		return []module.Wait{wait}
	}

	missing = missing.filter(func(n *Node) bool { return !r.state.isObsoleteSpare(n.ID) })
	if len(missing) == 0 || !local.Committee().Has(local.Self()) {
		return nil
	}
	return []module.Wait{{Reason: WaitSpare, Until: "these spares report that they are ready", Members: missing.ids()}}
}
