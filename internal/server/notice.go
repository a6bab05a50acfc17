package server

import (
	"fmt"
	"slices"
	"strings"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/internal/server/diagnosis"
	"github.com/frostfed/frostfed/protocols/membership"
)

func (conv converter) notices(report member.Report) []*pb.Notice {
	lacksDealers := diagnosis.LacksDealers(report)
	return xslices.Map(report.Notices, func(n membership.Notice) *pb.Notice {
		out := conv.notice(n, report.PendingMembers)
		if lacksDealers {
			out.Text += " Replacing or removing it won't help while too few members can reshare the keys."
			out.Steps = nil
			return out
		}

		// Any member can propose a replacement, so don't recommend approving it.
		if id, isOpen := report.Replacements[n.Member.NodeID()]; isOpen {
			out.Steps = []*pb.Notice_Step{{
				Text:    fmt.Sprintf("Proposal %d would replace it. Review it, or reject it to see other options", id),
				Command: fmt.Sprint("frostfed proposal show ", id),
			}}
		}
		return out
	})
}

// notice describes a failed member and lists the commands that resolve the problem (spec membership-9).
func (conv converter) notice(n membership.Notice, pending []member.Peer) *pb.Notice {
	out := &pb.Notice{Member: conv.Ref(n.Member.NodeID()), Text: n.Member.Name + " " + n.Problem + ".", Due: n.Due}
	if !n.Proved {
		out.Text += " " + warnMayBeAttacked
	}
	out.Text += sparesText(pending)

	name := diagnosis.Argument(conv.Names, n.Member.NodeID())
	t := conv.Committee.Threshold()
	invite := &pb.Notice_Step{
		Text:    "To replace it and keep the threshold, invite a new member you trust",
		Command: "frostfed member invite",
	}
	admit := &pb.Notice_Step{
		Text:    fmt.Sprintf("Then %d operators admit the new member's card", t),
		Command: "frostfed member admit CARD --replace " + name,
	}
	remove := &pb.Notice_Step{
		Text:    fmt.Sprintf("Or %d operators remove it, which weakens the federation", t),
		Command: "frostfed member remove " + name + " --weaken",
	}

	switch {
	case n.Irreplaceable:
		out.Text += " It can't be replaced, because a new member can't pay its deposit until the first key exists."
		remove.Text = fmt.Sprintf("%d operators can remove it, which weakens the federation", t)
	case n.Spare != nil:
		out.Steps = []*pb.Notice_Step{{
			Text:    fmt.Sprintf("To replace it now and keep the threshold, %d operators promote %s", t, n.Spare.Name),
			Command: "frostfed member admit " + n.Spare.String() + " --replace " + name,
		}}
	case n.Successor != nil:
		remove.Text = fmt.Sprintf("%s is already admitted, and takes the seat if %d operators remove %s",
			n.Successor.Name, t, n.Member.Name)
		invite.Text = "Or, to fill the seat with someone else, invite another new member you trust"
		out.Steps = []*pb.Notice_Step{remove, invite, admit}
	default:
		out.Steps = []*pb.Notice_Step{invite, admit}
	}
	if conv.funds.HasBonds() {
		admit.Text += ", and the new member pays its deposit"
	}
	if conv.funds.HasBonds() && !n.Left {
		remove.Text += " (if they all add --slash, it pays the downtime penalty)"
	}

	switch {
	case len(conv.Staying) <= membership.MinMembers:
		// Too few members would remain after a removal.
	case n.RemoveAfter != nil:
		out.Text += " Members are removed one at a time, so decide about " + n.RemoveAfter.Name + " first."
	case n.Successor == nil:
		out.Steps = append(out.Steps, remove)
	}
	return out
}

// sparesText returns the sentences that explain automatic promotion in a notice, or "" if there are no spares.
func sparesText(pending []member.Peer) string {
	if !slices.ContainsFunc(pending, func(p member.Peer) bool { return p.Spare }) {
		return ""
	}

	var ready []string
	for _, p := range pending {
		if p.Spare && !p.SpareNotReady {
			ready = append(ready, p.Card.Name)
		}
	}
	const rule = " A spare automatically replaces a member that's waiting to depart or is unresponsive for " +
		"member_timeout."
	if len(ready) == 0 {
		return rule + " No spare is ready."
	}
	return rule + " Ready spares: " + strings.Join(ready, ", ") + "."
}
