package overlay

import (
	"slices"

	"github.com/frostfed/frostfed/protocols"
)

// Stats counts what happened since the start.
type Stats struct {
	Routed, Floods  uint64 // frames of our own, by how they left
	Forwarded       uint64 // frames of others
	Delivered       uint64 // frames for us
	Sent, SentBytes uint64 // frames handed to neighbours
	Repeated        uint64 // frames seen before
	OverBudget      uint64 // frames dropped because neighbour or source had no budget left
	Dropped         uint64 // frames that gave way to later ones in their queue
	OtherContext    uint64 // frames of another epoch or roster
	Checked         uint64 // frames whose signature was checked
	BadSignatures   uint64 // frames their source did not sign
}

// Add sums what several machines counted.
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

// Stats reports on the whole machine.
func (m *Machine) Stats() Stats { return m.stats }

// Route describes how frames reach one member.
type Route struct {
	Hops     []protocols.NodeID // members between on the best route, in order; nil if none is known
	Disjoint int                // routes without a common member, up to as many as are used; 0: frames are flooded
	Tried    []protocols.NodeID // members over whom the last frame went, all its attempts; without a route also our neighbours
}

// Route reports on one member; false if it is not in the roster.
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
		tried = append(slices.Clone(tried), m.upBut(at)...) // none of these knows a way
	}
	r.Tried = protocols.Map(tried, name)
	slices.Sort(r.Tried)
	r.Tried = slices.Compact(r.Tried)
	return r, true
}
