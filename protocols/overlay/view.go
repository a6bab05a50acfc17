package overlay

import (
	"slices"

	"github.com/frostfed/frostfed/protocols"
)

// Stats counts the frames that a Machine has handled since it started.
type Stats struct {
	Routed, Floods  uint64 // frames that this member originated, by kind
	Forwarded       uint64 // frames forwarded for other members
	Delivered       uint64 // frames addressed to this member
	Sent, SentBytes uint64 // frames and bytes sent to neighbours
	Repeated        uint64 // frames seen before
	OverBudget      uint64 // frames dropped because neighbour or source had no budget left
	Dropped         uint64 // frames dropped from a full queue
	OtherContext    uint64 // frames of another epoch or roster
	Checked         uint64 // frames whose signature was checked
	BadSignatures   uint64 // frames their source did not sign
}

// Add adds the counters of o to s.
func (s *Stats) Add(o Stats) {
	s.Routed += o.Routed
	s.Floods += o.Floods
	s.Forwarded += o.Forwarded
	s.Delivered += o.Delivered
	s.Sent += o.Sent
	s.SentBytes += o.SentBytes
	s.Repeated += o.Repeated
	s.OverBudget += o.OverBudget
	s.Dropped += o.Dropped
	s.OtherContext += o.OtherContext
	s.Checked += o.Checked
	s.BadSignatures += o.BadSignatures
}

// Stats returns the machine's counters.
func (m *Machine) Stats() Stats { return m.stats }

// Route describes how frames reach one member.
type Route struct {
	Hops     []protocols.NodeID // the forwarders on the best route, in order; nil if no route is known
	Disjoint int                // number of disjoint routes in use; 0 means that frames are flooded
	// Tried lists the forwarders of all attempts to send the last body. If no route is known, it also lists this
	// member's neighbours.
	Tried []protocols.NodeID
}

// Route describes the routes to a member. It returns false if id is not another member of the roster.
func (m *Machine) Route(id protocols.NodeID) (Route, bool) {
	at, ok := m.index[id]
	if !ok || at == m.self {
		return Route{}, false
	}
	p := m.routesTo(at)
	r := Route{Disjoint: len(p.routes)}
	name := func(i uint16) protocols.NodeID { return m.members[i].ID }
	if best := p.best(); best >= 0 {
		route := p.routes[best]
		r.Hops = protocols.Map(route[1:len(route)-1], name)
	}
	tried := p.tried
	if r.Disjoint == 0 {
		tried = append(slices.Clone(tried), m.upExcept(at)...) // none of these neighbours has a route
	}
	r.Tried = protocols.Map(tried, name)
	slices.Sort(r.Tried)
	r.Tried = slices.Compact(r.Tried)
	return r, true
}
