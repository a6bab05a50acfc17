package chainstate

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// An Outage says what's wrong with a member's node. A report between members consists of this one byte.
type Outage byte

// The values are part of the wire format.
const (
	NoOutage     Outage = 0
	NodeBehind   Outage = 1 // the member can't vote for the next block, but may still take part in spends
	NodeUnusable Outage = 2 // the member can do neither (spec chain-6)
)

// FaultBadOutageReport is the fault kind for sending an [OutageService] anything other than an [Outage].
const FaultBadOutageReport = "bad_outage_report"

const (
	// outageDelay is how long an outage must last to be reported. It's normal for a node to get a block a little late.
	outageDelay protocols.Time = 30_000

	// A report is repeated every outageInterval and expires after outageLifetime. The receiver therefore catches up on
	// a report that it had to ignore, and forgets one that the sender couldn't withdraw.
	outageInterval protocols.Time = 20_000
	outageLifetime                = 3 * outageInterval
)

// outage returns what's wrong with the node right now. Being ahead of the state doesn't count, because other members
// can cause that by withholding their votes. They can't put the state ahead of every honest node.
func (r *Reactor) outage() Outage {
	tip := r.state.tip().height
	cannotReadNext := r.node.Height > tip && r.jobErr != nil
	switch {
	case errors.Is(r.node.err, errNotPolled):
		return NoOutage
	case !r.isNodeOnChain():
		return NodeUnusable
	case r.node.Height < tip || cannotReadNext:
		return NodeBehind
	}
	return NoOutage
}

// An OutageService tells this member's peers when its node has an outage, and collects the other members' reports
// (spec chain-13). Reports can't be verified, so they must only be displayed, and never acted on.
type OutageService struct {
	chain *Reactor

	// since is when the node's current outage began, or protocols.Never. reported is what this member is telling its
	// peers, and hasReported is true once that has been anything but NoOutage. Only updateReport writes these.
	since       protocols.Time
	reported    Outage
	hasReported bool

	// sendAt maps each reachable peer to when its next report is due.
	sendAt map[module.MemberID]protocols.Time

	// received holds the latest report from each member that has an outage. Only committee members get an entry, so
	// its size doesn't depend on what anyone sends.
	received map[module.MemberID]outageReport
}

type outageReport struct {
	outage Outage
	expiry protocols.Time
}

// NewOutageService returns a service that reports on the node of chain.
func NewOutageService(chain *Reactor) *OutageService {
	return &OutageService{
		chain:    chain,
		since:    protocols.Never,
		sendAt:   make(map[module.MemberID]protocols.Time),
		received: make(map[module.MemberID]outageReport),
	}
}

// Start does nothing, since the service doesn't persist any records.
func (s *OutageService) Start([]protocols.Record) error { return nil }

// Handle records reports and changes in peer reachability. It never replies to a message.
func (s *OutageService) Handle(local module.Local, input module.Input) module.Effects {
	var out module.Effects
	switch input := input.(type) {
	case module.PeerUp:
		s.sendAt[input.Peer] = local.Now()
		if !input.Intact {
			delete(s.received, input.Peer) // it may have restarted with a working node
		}
	case module.PeerDown:
		delete(s.sendAt, input.Peer)
		delete(s.received, input.Peer)
	case module.Message:
		s.receive(local, input, &out)
	}
	return out
}

func (s *OutageService) receive(local module.Local, message module.Message, out *module.Effects) {
	outage, err := decodeOutage(message.Body)
	if err != nil {
		out.Blame(message.From, FaultBadOutageReport, err.Error())
		return
	}

	// A report from outside the committee isn't a fault, because one of us may not have seen a handover yet.
	if outage == NoOutage || !local.Committee().Has(message.From) {
		delete(s.received, message.From)
		return
	}
	s.received[message.From] = outageReport{outage: outage, expiry: local.Now() + outageLifetime}
}

func (o Outage) encode() []byte { return []byte{byte(o)} }

func decodeOutage(body []byte) (Outage, error) {
	if len(body) != 1 {
		return 0, fmt.Errorf("outage report has invalid length %d", len(body))
	}
	if Outage(body[0]) > NodeUnusable {
		return 0, fmt.Errorf("outage report has unknown kind %d", body[0])
	}
	return Outage(body[0]), nil
}

// Advance sends the reports that are due, and discards those that have expired.
func (s *OutageService) Advance(local module.Local) (out module.Effects, changed bool, deadline protocols.Time) {
	now := local.Now()
	deadline = s.updateReport(local)
	deadline = min(deadline, s.sendReports(now, &out))

	maps.DeleteFunc(s.received, func(_ module.MemberID, r outageReport) bool { return r.expiry <= now })
	for _, r := range s.received {
		deadline = min(deadline, r.expiry)
	}
	return out, false, deadline
}

// updateReport decides what to tell the peers. It returns when that will change if the node stays as it is.
func (s *OutageService) updateReport(local module.Local) protocols.Time {
	now := local.Now()
	outage := s.chain.outage()
	if outage == NoOutage {
		s.since = protocols.Never
	} else {
		s.since = min(s.since, now)
	}

	deadline := protocols.Never
	switch {
	case outage == NoOutage || !local.Committee().Has(local.Self()):
		outage = NoOutage
	case now < s.since+outageDelay:
		outage = NoOutage
		deadline = s.since + outageDelay
	}

	if outage != s.reported {
		s.reported = outage
		s.hasReported = true
		for peer := range s.sendAt {
			s.sendAt[peer] = now
		}
	}
	return deadline
}

// sendReports sends any reports that are due, and returns when to call it next.
func (s *OutageService) sendReports(now protocols.Time, out *module.Effects) protocols.Time {
	if !s.hasReported {
		return protocols.Never
	}

	next := now + outageInterval
	if s.reported == NoOutage {
		next = protocols.Never
	}
	deadline := protocols.Never
	for _, peer := range slices.Sorted(maps.Keys(s.sendAt)) {
		if s.sendAt[peer] <= now {
			out.Send = append(out.Send, protocols.Envelope{To: peer, Body: s.reported.encode()})
			s.sendAt[peer] = next
		}
		deadline = min(deadline, s.sendAt[peer])
	}
	return deadline
}

// Of returns the outage that a committee member is reporting, if any. If this member's own node has stopped working,
// that counts immediately, since its status says so too.
func (s *OutageService) Of(local module.Local, id module.MemberID) Outage {
	switch {
	case !local.Committee().Has(id):
		return NoOutage
	case id != local.Self():
		if report := s.received[id]; local.Now() < report.expiry {
			return report.outage
		}
		return NoOutage
	case s.chain.outage() != NoOutage && !s.chain.isNodeUsable():
		return NodeUnusable
	}
	return s.reported
}
