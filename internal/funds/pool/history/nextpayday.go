package history

import (
	"fmt"
	"time"

	"github.com/frostfed/frostfed/bitcoin"
)

// maxLag is how many blocks the log can trail the Bitcoin node before we stop predicting from it. Members stop voting
// for spends at the same point (spec chain-6).
const maxLag = 2

// A Timing says whether the next payday is on schedule.
type Timing string

// Timings.
const (
	NotScheduled  Timing = "none"
	Scheduled     Timing = "scheduled"
	Due           Timing = "due"
	Held          Timing = "held" // until operators act
	Overdue       Timing = "overdue"
	UnknownTiming Timing = "unknown"
)

// A Reason is why payments are delayed or reduced.
type Reason string

// Reasons.
const (
	ReasonBehind     Reason = "behind"
	ReasonTheft      Reason = "theft"
	ReasonPaused     Reason = "paused"
	ReasonBlocked    Reason = "blocked"
	ReasonApproval   Reason = "approval"
	ReasonVotes      Reason = "votes"
	ReasonReserved   Reason = "reserved"
	ReasonConfirming Reason = "confirming"
	ReasonLimit      Reason = "limit"
	ReasonFees       Reason = "fees"
	ReasonUndecided  Reason = "undecided"
)

// A NextPayday is this member's verdict on when the pool will next pay its miners (spec pool-22).
type NextPayday struct {
	State  Timing `json:"state"`
	Reason Reason `json:"reason,omitempty"`

	// Height is the earliest height of the payday if it's scheduled, and 0 otherwise.
	Height bitcoin.Height `json:"height,omitempty"`

	// OverdueBlocks is the number of blocks in which the payday has been overdue, or 0.
	OverdueBlocks int `json:"overdueBlocks,omitempty"`

	// Summary and Explanation put the state and the reason into words, so that every client says the same thing.
	Summary     string `json:"summary"`
	Explanation string `json:"explanation,omitempty"`
}

// NextPayday returns the verdict at the given time. Blocks are counted up to the tip of this member's own Bitcoin node,
// so a payday becomes overdue even while the log is halted.
func (v *View) NextPayday(now time.Time) NextPayday {
	if v.HasLeft {
		return NextPayday{
			State:       UnknownTiming,
			Reason:      ReasonBehind,
			Summary:     "unknown",
			Explanation: "this node has left the federation",
		}
	}

	var p NextPayday
	p.Reason, p.Explanation = v.delay(now)
	s := v.Schedule
	height := max(v.Height, v.NodeHeight)

	switch {
	case s.OverdueAt != 0 && height >= s.OverdueAt:
		p.State = Overdue
		p.Summary = "overdue"
		p.OverdueBlocks = int(height-s.OverdueAt) + 1
	case p.Reason == ReasonBehind:
		p.State = UnknownTiming
		p.Summary = "unknown"
	case v.isHeld(p.Reason):
		p.State = Held
		p.Summary = "on hold"
	case s.Next == 0 && s.IsPaying:
		p.State = Due
		p.Summary = "in progress"
	case s.Next == 0:
		p.State = NotScheduled
		p.Summary = "not scheduled"
	case s.IsProposed || s.Next <= height:
		p.State = Due
		p.Summary = "due now"
	default:
		p.State = Scheduled
		p.Height = s.Next
		p.Summary = fmt.Sprintf("block %d or later", s.Next)
		if v.network != bitcoin.Regtest {
			p.Summary += " (" + timeFor(s.Next-height) + ")"
		}
	}

	if p.State == NotScheduled && p.Explanation == "" {
		p.Explanation = "no reward is ready for one yet"
	}
	return p
}

func (v *View) isBehindNode() bool { return v.NodeHeight > v.Height+maxLag }

// isHeld reports whether a reason keeps the next payday from happening until operators act.
func (v *View) isHeld(reason Reason) bool {
	switch reason {
	case ReasonTheft, ReasonPaused, ReasonBlocked:
		return true
	case ReasonApproval:
		return v.Schedule.IsProposed
	case ReasonUndecided:
		return v.Schedule.Next == 0
	default:
		return false
	}
}

// delay returns the most important reason for a delay, if there is one, and a phrase that explains it.
func (v *View) delay(now time.Time) (Reason, string) {
	s := v.Schedule
	switch {
	case v.isBehindNode():
		// The other members may be paying on time, and this one can't tell.
		return ReasonBehind, fmt.Sprintf("this member's records stop at block %d, but Bitcoin is at block %d, so "+
			"either the federation has halted or this member has fallen behind", v.Height, v.NodeHeight)
	case v.IsOld(now) && v.network != bitcoin.Regtest: // Regtest only has blocks on demand.
		return ReasonBehind, fmt.Sprintf("this member's records stop at block %d, over four hours ago", v.Height)
	case s.IsTheftSuspected:
		return ReasonTheft, "the pool's keys may have been stolen, so payments wait until the operators resume them"
	case v.IsPaused:
		return ReasonPaused, "too many members are paused, so payments wait until their operators resume them"
	case s.IsBlocked && s.Next != 0:
		return ReasonBlocked, "the members can't start a payment until their operators fix a problem"
	case v.IsNodeDown:
		return ReasonBehind, "this member's Bitcoin node isn't answering, so its records may be out of date"
	case s.NeedsApproval && s.Next != 0:
		return ReasonApproval, "the operators must approve the payday, because an earlier one was refused or canceled"
	case s.IsLimited:
		return ReasonLimit, "a spending limit is holding back some of the balances"
	case s.IsProposed:
		return ReasonVotes, "the payday is waiting for the members' approval"
	case s.IsReserved:
		return ReasonReserved, "a payday didn't go through, so some of its funds can't be spent for 100 blocks"
	case s.IsPaying:
		return ReasonConfirming, fmt.Sprintf("the last payday hadn't finished as of block %d", v.Height)
	case s.HasUndecided:
		return ReasonUndecided, "a reward can't join a new payday until the members agree on how to divide it"
	case s.IsTooSmall:
		return ReasonFees, "even together, the unpaid balances are too small to be worth a payday's fees"
	default:
		return "", ""
	}
}

// timeFor estimates how long a number of blocks will take, at ten minutes each.
func timeFor(blocks bitcoin.Height) string {
	const perHour, perDay = 6, 144
	switch {
	case blocks < 2*perHour:
		return fmt.Sprintf("about %d minutes", 10*blocks)
	case blocks < 2*perDay:
		return fmt.Sprintf("about %d hours", (blocks+perHour/2)/perHour)
	default:
		return fmt.Sprintf("about %d days", (blocks+perDay/2)/perDay)
	}
}
