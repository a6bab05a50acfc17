package doctor

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/base/xslices"
)

const (
	seedNode   = "seed node" // check name
	otherSeeds = "ask its operator, or change seeds or public_network in config.toml"
	askSeed    = "if this lasts more than a few minutes, ask its operator, or change seeds in config.toml"
)

// ratePeering reports on each seed node, on the public network if this member uses it, and on its relay reservations.
func ratePeering(p *pb.Peering) []Check {
	var checks []Check
	for _, seed := range p.GetSeeds() {
		checks = append(checks, rateSeed(p, seed).about(seed.Address))
	}

	if p.GetPublicNetwork() {
		const name = "public network"
		seen := fmt.Sprintf("this member knows %d DHT servers", p.DhtServerCount)
		if p.DhtServerCount == 0 {
			checks = append(checks, warning(name, seen, "check the seed nodes, and that outgoing connections work"))
		} else {
			checks = append(checks, ok(name, "%s", seen))
		}
	}
	return append(checks, rateRelays(p)...)
}

func rateSeed(p *pb.Peering, seed *pb.Seed) Check {
	switch {
	case seed.Connected && seed.Problem != "":
		return warning(seedNode, "connected, but "+seed.Problem, otherSeeds)
	case seed.Problem != "":
		return warning(seedNode, "not responding: "+seed.Problem, otherSeeds)
	case !seed.Connected:
		return skipped(seedNode, "the first dial is still in progress")
	case slices.Contains(p.FailedRelays, seed.PeerId):
		return warning(seedNode, "connected, but a test connection through its relay failed", askSeed)
	case seed.RelayOnly && !slices.Contains(p.Relays, seed.PeerId):
		const seen = "connected, but it doesn't serve the public DHT and hasn't granted a relay reservation"
		return warning(seedNode, seen, askSeed)
	case seed.RelayOnly:
		return ok(seedNode, "connected, and only used as a relay")
	}
	return ok(seedNode, "connected")
}

// rateRelays reports whether this member's reservations work. Outside the public network, a member may not need any, so
// it's left to rateDependence to say whether there are enough.
func rateRelays(p *pb.Peering) []Check {
	const name = "relays"
	passed, failed := len(p.GetRelays()), len(p.GetFailedRelays())
	needsRelays := p.GetPublicNetwork() && !p.GetDialable()
	if passed+failed == 0 && !needsRelays {
		return nil
	}

	seen := fmt.Sprintf("%d of %d reservations passed a test connection", passed, passed+failed)
	if passed+failed == 0 {
		seen = "this member has no reservations"
	}
	if needsRelays && passed == 1 {
		seen += ", but this member should have at least two that work"
	}
	if passed == 0 || (needsRelays && passed < 2) {
		return []Check{warning(name, seen, "if this lasts more than a few minutes, "+moreRelays(p))}
	}
	return []Check{ok(name, "%s", seen)}
}

// A quorumView describes this member's current routes to the rest of the committee. Machines are identified the same
// way as members: "members/" followed by the peer ID.
type quorumView struct {
	status  *pb.Status
	reached []*pb.Member // other members that are responding
}

func newQuorumView(s *pb.Status, all []*pb.Member) quorumView {
	v := quorumView{status: s}
	for _, m := range all {
		isInCommittee := slices.ContainsFunc(s.Committee.GetMembers(), func(r *pb.MemberRef) bool {
			return r.Name == m.Name
		})
		if isInCommittee && isResponding(m) {
			v.reached = append(v.reached, m)
		}
	}
	return v
}

// isResponding reports whether another member is responding, either directly or through forwarders.
func isResponding(m *pb.Member) bool {
	return m.Reachability == pb.Member_REACHABILITY_DIRECT || m.Reachability == pb.Member_REACHABILITY_FORWARDED
}

// dependencies returns the single points of failure on the route to m: its forwarders, plus its relay if there's only
// one. isStranded reports that the route needs a relay but has none left, so the current connection works but couldn't
// be reestablished after a restart.
func (v quorumView) dependencies(m *pb.Member) (machines []string, isStranded bool) {
	if m.Reachability == pb.Member_REACHABILITY_FORWARDED {
		machines = xslices.Map(m.Forwarders, (*pb.MemberRef).GetName)
		for _, first := range v.reached { // the route also depends on the connection to its first forwarder
			if len(machines) > 0 && first.Name == machines[0] && first.Reachability == pb.Member_REACHABILITY_DIRECT {
				more, isStranded := v.dependencies(first)
				return append(machines, more...), isStranded
			}
		}
		return machines, false
	}

	if !m.Connection.GetNeedsRelay() {
		return nil, false
	}
	// Either side can dial the other through the other's relays.
	relays := slices.Concat(m.Connection.Relays, v.status.Peering.GetRelays())
	relays = slices.Compact(slices.Sorted(slices.Values(relays)))
	if len(relays) == 1 {
		return []string{"members/" + relays[0]}, false
	}
	return nil, len(relays) == 0
}

// rateDependence reports each machine whose loss would leave this member with fewer than t reachable members, based on
// the current routes and relay reservations. It assumes that members restart, because a hole-punched connection only
// outlives its relay until the next restart.
func (v quorumView) rateDependence() []Check {
	const name = "dependence"

	// margin is the number of members we can afford to lose. This member counts toward the quorum.
	margin := len(v.reached) + 1 - int(v.status.Committee.GetThreshold())
	if margin < 0 {
		return nil // checkHealth reports a missing quorum
	}

	var stranded []string
	dependents := make(map[string][]string) // names of the members that depend on each machine
	for _, m := range v.reached {
		machines, isStranded := v.dependencies(m)
		if isStranded {
			stranded = append(stranded, m.DisplayName)
			continue
		}
		for _, machine := range slices.Compact(slices.Sorted(slices.Values(machines))) {
			dependents[machine] = append(dependents[machine], m.DisplayName)
		}
	}

	margin -= len(stranded)
	if margin < 0 {
		seen := "no relays are left, so after a restart this node won't be able to reach " + summarizeNames(stranded)
		return []Check{warning(name, seen, moreRelays(v.status.Peering))}
	}

	var checks []Check
	for _, machine := range slices.Sorted(maps.Keys(dependents)) {
		subject, isMember := v.describe(machine)
		lost := len(dependents[machine])
		action := moreRelays(v.status.Peering)
		if isMember {
			lost++ // the machine's own vote
			action = "have one more member open its port and set announce, or " + action
		}
		if lost > margin {
			// We only know the route in use, and a forwarded member may have others.
			seen := "the quorum may depend on this machine, which is used to reach " +
				summarizeNames(dependents[machine])
			checks = append(checks, warning(name, seen, action).about(subject))
		}
	}

	if len(checks) == 0 {
		return []Check{ok(name, "the quorum doesn't depend on any single seed node, relay or forwarding member")}
	}
	return checks
}

// moreRelays returns advice on how to add relays.
func moreRelays(p *pb.Peering) string {
	if p.GetPublicNetwork() {
		return "give all members another seed node that is an IPFS node or runs 'frostfed relay'"
	}
	return "give all members another seed node running 'frostfed relay', or set public_network in config.toml"
}

// describe returns a name for machine that an operator would recognize, and whether it's a responding member.
func (v quorumView) describe(machine string) (subject string, isMember bool) {
	if m := xslices.Find(v.reached, func(m *pb.Member) bool { return m.Name == machine }); m != nil {
		return "member " + m.DisplayName, true
	}
	id := strings.TrimPrefix(machine, "members/")
	seeds := v.status.Peering.GetSeeds()
	if seed := xslices.Find(seeds, func(s *pb.Seed) bool { return s.PeerId == id }); seed != nil {
		return "seed node " + seed.Address, false
	}
	return "relay " + id, false
}

// summarizeNames sorts names and lists the first few, followed by a count of the rest.
func summarizeNames(names []string) string {
	const most = 8
	slices.Sort(names)
	if len(names) <= most {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
}
