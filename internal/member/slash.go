package member

import (
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/protocols/membership"
)

// checkSlash returns an error if c slashes a member for downtime once it has asked to leave, and is free to stop, or is
// departing. The log would ignore the penalty for the latter, but report that the proposal had worked (spec bonds-5).
func (lc LoopContext) checkSlash(c Change) error {
	p, err := membership.ParseProposal(c.Body)
	if c.Module != membership.Name || err != nil || !p.Slash || !lc.Core.IsTrusted() {
		return nil
	}

	nodes := slices.Concat(lc.Core.Membership.Members(), lc.Core.Membership.Former())
	i := slices.IndexFunc(nodes, func(n membership.Node) bool { return n.ID == p.Remove })
	if i < 0 || slices.Contains(nodes[i].Causes, membership.Cause{Reason: membership.Silent}) {
		return nil
	}
	if _, isActive := lc.activeNode(p.Remove); isActive && !nodes[i].Departing && !nodes[i].AskedToLeave() {
		return nil
	}
	return fmt.Errorf("%s was not slashed for downtime, and can now only be removed without that penalty: %w",
		nodes[i].Card.Name, membership.ErrDeparting)
}
