package member

import (
	"bytes"
	"cmp"
	"fmt"

	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/membership"
)

// maxSubmissions is the maximum number of submissions in a report.
const maxSubmissions = 100

// A Submission is one of this member's pending operations (spec replica-6). Any API token can read it, so it never
// describes a signing request; see [replica.Replica.Pending].
type Submission struct {
	// Description is one line, parts of which may have been chosen by other members.
	Description string

	// PayoutID is set if the submission creates or cancels a payout, or refers to a proposal that does.
	PayoutID string

	Time protocols.UnixMilli
}

// submissions returns the oldest pending operations other than probes, and how many more there are. Unless the log is
// stalled, it leaves out those that are still within their normal time.
func (lc LoopContext) submissions(isStalled bool) (listed []Submission, omitted int) {
	if since := lc.loop.decidedAt; since != 0 && (isStalled || lc.Now-since >= probeTimeout) {
		const text = "record a pause, rejection, revocation or limit that an old disk could still undo"
		date := lc.Local(replica.Name).Date() - int64(lc.Now-since)
		listed = append(listed, Submission{Description: text, Time: date})
	}

	// Describing a large payout list means decoding it, so keep the results for the next report.
	described := make(map[replica.Ticket]Submission)
	for _, call := range lc.Core.Replica.Pending() {
		age := lc.Now - call.Time
		isProbe := call.Module == membership.Name && bytes.Equal(call.Body, membership.ProbeOp())
		if isProbe || (age < probeTimeout && !isStalled) {
			continue
		}
		if len(listed) == maxSubmissions {
			omitted++
			continue
		}

		s, ok := lc.loop.described[call.Ticket]
		if !ok {
			s = lc.DescribeCall(call)
			s.Time = lc.Local(replica.Name).Date() - int64(age)
		}
		described[call.Ticket] = s
		listed = append(listed, s)
	}

	lc.loop.described = described
	return listed, omitted
}

// callVerbs describes the calls that refer to an open proposal.
var callVerbs = map[replica.OpKind]string{
	replica.OpCosponsor: "approve",
	replica.OpYes:       "approve",
	replica.OpNo:        "reject",
	replica.OpWithdraw:  "withdraw",
}

// DescribeCall describes a pending operation. It doesn't set the time.
func (lc LoopContext) DescribeCall(call replica.Call) Submission {
	change := Change{Module: call.Module, Body: call.Body}
	if call.Kind == replica.OpDirect {
		if call.Module == membership.Name { // the only one besides a probe
			return Submission{Description: "leave the federation"}
		}
		text := cmp.Or(lc.ext.DescribeDirectOp(change), "an operation for module "+call.Module)
		return Submission{Description: text}
	}

	var proposal replica.Proposal
	proposal.Module = call.Module
	proposal.Body = call.Body
	content := cmp.Or(lc.Core.Replica.Describe(proposal), "a change to module "+call.Module)

	s := Submission{PayoutID: lc.ext.PayoutID(change)}
	switch {
	case call.Kind != replica.OpOpen:
		s.Description = fmt.Sprintf("%s proposal %d: %s", callVerbs[call.Kind], call.Proposal, content)
	case call.Support != 0:
		s.Description = "propose and approve: " + content
	default:
		s.Description = "propose: " + content
	}
	return s
}
