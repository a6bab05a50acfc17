package member

import (
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/protocols/membership"
)

// checkSlash returns an error if c slashes a member for downtime, but it's too late to deduct the penalty. The log
// treats such a proposal like any other removal, so the operator would be told that it had worked (spec bonds-5).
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
	if !nodes[i].Departing && !lc.ext.IsRefundDue(p.Remove) {
		return nil
	}
	return fmt.Errorf("%s was not slashed for downtime, and can now only be removed without that penalty: %w",
		nodes[i].Card.Name, membership.ErrDeparting)
}
