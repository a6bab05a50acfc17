package overlay

import (
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols"
)

// Stats counts the frames that a Machine has handled since it started. Tests use it to check the budgets.
type Stats struct {
	Routed, Floods uint64 // frames originated by this member, by kind
	Forwarded      uint64 // frames forwarded for other members
	OverBudget     uint64 // frames dropped because the neighbor or source was over budget
	Checked        uint64 // frames whose signature was checked
	Accepted       uint64 // fresh, correctly signed frames within their source's budget
	BadSignatures  uint64 // frames with an invalid signature
}

// Stats returns the machine's counters.
func (m *Machine) Stats() Stats { return m.stats }

// LinkFrom reports whether a member's link state lists a link to us, and whether that link is marked as Avoided.
func (m *Machine) LinkFrom(id protocols.NodeID) (listed, avoided bool) {
	at, ok := m.index[id]
	if !ok {
		return false, false
	}

	for _, l := range m.sources[at].links {
		if l.to == m.self {
			return true, l.cost == maxCost
		}
	}
	return false, false
}

// Route describes how frames reach one member.
type Route struct {
	Hops     []protocols.NodeID // forwarders on the best route, in order; nil if no route is known
	Disjoint int                // number of disjoint routes in use; 0 if frames are flooded
	Avoided  bool               // whether every route has an Avoided link
}

// Route describes the routes to a member. It returns false if id is this member or isn't in the roster.
func (m *Machine) Route(id protocols.NodeID) (Route, bool) {
	at, ok := m.index[id]
	if !ok || at == m.self {
		return Route{}, false
	}

	p := m.routesTo(at)
	r := Route{Disjoint: p.disjoint}
	if best := p.best(); best != noRoute {
		route := p.routes[best]
		r.Avoided = m.graph().hasCost(route, maxCost)
		r.Hops = xslices.Map(route[1:len(route)-1], func(i uint16) protocols.NodeID { return m.members[i].ID })
	}
	return r, true
}
