package diagnosis

import (
	"fmt"
	"slices"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/frostfed/frostfed/protocols/module"
)

// Argument returns the command-line argument that identifies a node: its name, or its peer ID if the name is ambiguous.
func Argument(names map[module.MemberID]string, id module.MemberID) string {
	for other, name := range names {
		if name == names[id] && other != id {
			return peer.ID(id).String()
		}
	}
	return names[id]
}

// argument returns the [Argument] for the first of the nodes, or a placeholder if there aren't any. A command only
// takes one node, and the advice moves on to the next once the operators have dealt with it.
func (r report) argument(nodes []module.MemberID) string {
	if len(nodes) == 0 {
		return "NAME"
	}
	return Argument(r.Directory.Names, nodes[0])
}

// replaceCommand returns the quoted command that gives the seat of one of the members to another node
// (spec membership-9), or that removes the member if no node can join yet.
func (r report) replaceCommand(members []module.MemberID) string {
	for _, n := range r.Notices {
		id := n.Member.NodeID()
		if (n.Successor != nil || n.Irreplaceable) && slices.Contains(members, id) {
			return "'frostfed member remove " + Argument(r.Directory.Names, id) + " --weaken'"
		}
	}

	isUnseated := func(id module.MemberID) bool { return !slices.Contains(r.Directory.Staying, id) }
	seated := slices.DeleteFunc(slices.Clone(members), isUnseated)
	return "'frostfed member admit CARD --replace " + r.argument(seated) + "'"
}

// orReview returns advice, which says to replace the members, unless there's already a vote on replacing each of them.
func (r report) orReview(advice string, members []module.MemberID) string {
	hasNoVote := func(id module.MemberID) bool { return r.Replacements[id] == 0 }
	if len(members) == 0 || slices.ContainsFunc(members, hasNoVote) {
		return advice
	}
	const format = "the operators must decide on the proposed replacement; see 'frostfed proposal show %d'"
	return fmt.Sprintf(format, r.Replacements[members[0]])
}
