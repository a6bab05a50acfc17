package main

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/protocols"
)

func (a *app) peersCmd() *cobra.Command {
	return &cobra.Command{
		Use:   "peers",
		Short: "Show the members: who is connected, and why one is not",
		Long: `Show the members: who is reached, how, and why one is not. LINK is direct, hole-punched
(direct, although neither end can be dialed), relayed by somebody, over the members
that forward, or away; then TROUBLE names those over whom it was tried. docs/run/network.md
tells what to do about each. Versions and heights
are what the others say of themselves.

JSON: ListMembersResponse of the API.`,
		Example: "  frostfed peers\n  frostfed peers --json | jq '.members[] | select(.up | not) | .member.name'",
		RunE:    asking(a, client.ListMembers, &v1.ListMembersRequest{}, printMembers),
	}
}

func printMembers(w io.Writer, res *v1.ListMembersResponse) {
	table(w, "INDEX NAME LINK ADDRESS RTT SEEN VERSION HEIGHT TROUBLE", protocols.Map(res.Members, func(m *v1.MemberStatus) []string {
		rtt := ""
		if m.RttMs > 0 {
			rtt = fmt.Sprintf("%.1fms", m.RttMs)
		}
		index := ""
		if m.Member.Index != nil {
			index = count(m.Member.GetIndex())
		}
		return []string{index, memberName(m.Member), linkState(m), m.Address, rtt, when(m.LastSeen), m.Version, count(m.ChainHeight), trouble(m)}
	}))
	tableBelow(w, "SEED CONNECTED TROUBLE", protocols.Map(res.Seeds, func(s *v1.Seed) []string {
		name := s.PeerId
		if name == "" { // of DNS, and nobody answers for it
			name = strings.Join(s.Addresses, " ")
		}
		return []string{name, yesNo(s.Connected), s.LastError}
	}))
}

// trouble says why there is no connection, unless it is not missed, and over whom a
// member was looked for in vain.
func trouble(m *v1.MemberStatus) string {
	switch {
	case len(m.Tried) > 0 && m.LastError != "":
		return "not reached over " + memberNames(m.Tried) + "; " + m.LastError
	case len(m.Tried) > 0:
		return "not reached over " + memberNames(m.Tried)
	}
	return m.LastError
}

// linkState is the most important thing about the way to a member.
func linkState(m *v1.MemberStatus) string {
	switch {
	case m.Self:
		return "self"
	case m.Cloned:
		return "cloned" // two processes use one identity: nothing else matters
	case m.Stalled:
		return "stalled"
	case m.Route == "members" && len(m.Hops) > 0:
		return "over " + memberNames(m.Hops)
	case m.Route == "members":
		return "over all" // no route is known: frames are flooded
	case m.Route == "relayed" && m.Relay != nil:
		return "relayed by " + relayName(m.Relay)
	case m.Route != "":
		return m.Route
	case m.Connected:
		return "connecting"
	}
	return "away"
}

// relayName is that of a member, or the end of a stranger's peer ID.
func relayName(m *v1.Member) string {
	if m.Name == "" && len(m.PeerId) > 8 {
		return "…" + m.PeerId[len(m.PeerId)-8:]
	}
	return memberName(m)
}

func (a *app) faultsCmd() *cobra.Command {
	return &cobra.Command{
		Use:   "faults",
		Short: "Count what members did wrong since the daemon started",
		Long: `Count the messages of members that no correct member sends, since the daemon
started. One is a reason to talk to the operator of that member.

JSON: ListFaultsResponse of the API.`,
		Example: "  frostfed faults",
		RunE: asking(a, client.ListFaults, &v1.ListFaultsRequest{}, func(w io.Writer, res *v1.ListFaultsResponse) {
			table(w, "MEMBER KIND COUNT", protocols.Map(res.Faults, func(f *v1.FaultCount) []string {
				return []string{memberName(f.Member), f.Kind, count(f.Count)}
			}))
		}),
	}
}
