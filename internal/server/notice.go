package server

import (
	"fmt"

	"github.com/libp2p/go-libp2p/core/peer"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/protocols/membership"
)

// notice words a notice, and adds the commands that resolve it (M9).
func (r roster) notice(n membership.Notice) *pb.Notice {
	out := &pb.Notice{Member: r.ref(n.Member.NodeID()), Text: n.Member.Name + " " + n.Problem + ".", Due: n.Due}
	if !n.Proved {
		out.Text += " " + looksDead
	}
	member, t := r.argument(n.Member), r.committee.Threshold()
	admit := &pb.Notice_Step{
		Text:    fmt.Sprintf("Then %d operators admit the newcomer's card", t),
		Command: "frostfed member admit CARD --replace " + member,
	}
	remove := &pb.Notice_Step{
		Text:    fmt.Sprintf("Or %d operators remove it, which weakens the federation", t),
		Command: "frostfed member remove " + member + " --weaken",
	}
	if r.hasBonds {
		remove.Text += " (if they all add --fine, it pays the fine for silence)"
		admit.Text += ", and the newcomer pays its deposit"
	}
	out.Steps = []*pb.Notice_Step{
		{
			Text:    "To replace it, which keeps the threshold, invite a trusted newcomer",
			Command: "frostfed member invite",
		},
		admit,
	}
	if n.HasSpare {
		out.Steps[0] = &pb.Notice_Step{
			Text:    "To replace it now, which keeps the threshold, look up the card of a spare",
			Command: "frostfed member list --json",
		}
		admit.Text = fmt.Sprintf("Then %d operators call that spare", t)
	}
	if n.Irreplaceable {
		out.Text += " It cannot be replaced, because a newcomer cannot pay its deposit before the first key exists."
		out.Steps, remove.Text = nil, fmt.Sprintf("%d operators can remove it, which weakens the federation", t)
	}
	switch {
	case len(r.staying) <= membership.MinMembers:
	case n.RemoveAfter != nil:
		out.Text += " Members are removed one at a time, so decide about " + n.RemoveAfter.Name + " first."
	default:
		out.Steps = append(out.Steps, remove)
	}
	return out
}

// argument identifies a node in a command. The peer ID stands in for a name that another node has too.
func (r roster) argument(card *membership.Card) string {
	for id, name := range r.names {
		if name == card.Name && id != card.NodeID() {
			return peer.ID(card.NodeID()).String()
		}
	}
	return card.Name
}
