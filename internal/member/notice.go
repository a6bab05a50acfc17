package member

import (
	"fmt"
	"log/slog"
	"strings"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/modules/keys"
	"github.com/frostfed/frostfed/modules/pause"
	"github.com/frostfed/frostfed/modules/signer"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/agree"
	"github.com/frostfed/frostfed/protocols/evidence"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
	"github.com/frostfed/frostfed/protocols/replica"
)

// A Notice is an event as the log and the API show it. To show a new event in both, add a case to this file. A
// new Type also needs its value in event.proto.
type Notice struct {
	// Type is the type of the event in the API. It is unspecified if only the log shows the event.
	Type pb.Event_Type

	// Level is that of the line in the log. An error needs the operator.
	Level slog.Level

	// Subject is the resource that the event is about, or nil. Its type identifies the collection: module.ProposalID,
	// module.MemberID, wallet.PaymentID, keys.Key, signer.Status, evidence.Verdict, treasury.Address, treasury.Payout,
	// or wire.OutPoint for a reward.
	Subject any

	// Text is one line for people. Other members may have chosen parts of it.
	Text string
}

// logOnly is the type of a notice that the API does not show.
const logOnly = pb.Event_TYPE_UNSPECIFIED

// logName returns the type as the log spells it, such as "key_usable".
func (n Notice) logName() string {
	if n.Type == logOnly {
		return ""
	}
	return strings.ToLower(strings.TrimPrefix(n.Type.String(), "TYPE_"))
}

// At returns a function that makes notices of a level.
func At(level slog.Level) func(typ pb.Event_Type, subject any, format string, args ...any) Notice {
	return func(typ pb.Event_Type, subject any, format string, args ...any) Notice {
		return Notice{Type: typ, Level: level, Subject: subject, Text: fmt.Sprintf(format, args...)}
	}
}

var detail, info, warning, alarm = At(slog.LevelDebug), At(slog.LevelInfo), At(slog.LevelWarn), At(slog.LevelError)

// noticeOf returns the notice of an event, and the zero value for an internal event.
func noticeOf(event module.Event, name func(module.MemberID) string) Notice {
	switch e := event.(type) {
	case replica.Gap:
		return info(pb.Event_TYPE_MISSED, nil,
			"caught up from a snapshot, which has replaced the entries %d to %d", e.From, e.To-1)
	case replica.Opened:
		return detail(pb.Event_TYPE_PROPOSAL_OPENED, e.ID, "proposal %d to module %s is open", e.ID, e.Module)
	case replica.Ended:
		if e.Err != nil {
			return detail(pb.Event_TYPE_PROPOSAL_ENDED, e.ID, "proposal %d has failed: %v", e.ID, e.Err)
		}
		return detail(pb.Event_TYPE_PROPOSAL_ENDED, e.ID, "proposal %d was %s", e.ID, e.Outcome)
	case replica.Skipped:
		return detail(logOnly, nil, "the log has skipped %d operations of %s: %v", e.Count, name(e.Author), e.Err)
	case replica.Switched:
		c := e.Committee
		return info(pb.Event_TYPE_COMMITTEE_CHANGED, nil, "committee %d has taken over: %d of %s",
			c.Number, c.Threshold(), strings.Join(protocols.Map(c.Members, name), ", "))
	case replica.Upgraded:
		return info(pb.Event_TYPE_MODULE_UPGRADED, nil, "version %d of module %s is in force", e.Version, e.Name)
	case replica.Released:
		return info(pb.Event_TYPE_RELEASED, nil, "this member has departed and may be switched off")
	case replica.Failed:
		return alarm(pb.Event_TYPE_PROBLEM, nil, "cannot submit to the log: %v", e.Err)
	case agree.Older:
		if e.Copied {
			return alarm(pb.Event_TYPE_PROBLEM, nil, "another process has voted as this member, so the member abstains")
		}
		if e.Restored {
			return info(logOnly, nil, "a peer holds a vote from before the restore, so the member abstains for now")
		}
		return warning(pb.Event_TYPE_PROBLEM, nil,
			"the database is older than a vote that a peer holds, so the member abstains")
	case agree.Forked:
		return alarm(pb.Event_TYPE_PROBLEM, nil, "the log has forked, so more than f members are faulty")
	case protocols.Fault:
		return warning(pb.Event_TYPE_MEMBER_FAULTY, e.Culprit, "%s has violated the protocol: %s: %s",
			name(e.Culprit), e.Kind, e.Detail)
	case *evidence.Evidence:
		return alarm(logOnly, nil, "found a proof of cheating; see evidence/ in the data folder")
	case evidence.Verdict:
		return warning(pb.Event_TYPE_EVIDENCE_SAVED, e, "%s %s", name(e.Culprit), e.Summary)
	case keys.CeremonyStarted:
		return info(logOnly, nil, "generating the key %q in ceremony %d", e.Key.Name, e.Number)
	case keys.KeyUsable:
		return info(pb.Event_TYPE_KEY_USABLE, e.Key, "the key %q is usable", e.Key.Name)
	case keys.KeyRetired:
		return info(pb.Event_TYPE_KEY_RETIRED, e.Key, "the key %q was retired", e.Key.Name)
	case pause.Changed:
		if !e.Paused {
			return info(pb.Event_TYPE_PAUSE_CHANGED, e.Member, "%s has ended its pause", name(e.Member))
		}
		return warning(pb.Event_TYPE_PAUSE_CHANGED, e.Member, "%s", pause.Describe(name(e.Member), e.Reason))
	case signer.Finished:
		return detail(pb.Event_TYPE_SIGNING_REQUEST_ENDED, e.Status,
			"signing request %v is %v", e.Status.ID, e.Status.State)
	}
	return memberNotice(event)
}

func memberNotice(event module.Event) Notice {
	switch e := event.(type) {
	case membership.Admitted:
		return info(pb.Event_TYPE_APPLICANT_ADMITTED, e.Card.NodeID(), "%s was admitted", e.Card.Name)
	case membership.Dropped:
		return warning(pb.Event_TYPE_APPLICANT_DROPPED, e.Card.NodeID(), "%s was dropped: %v", e.Card.Name, e.Cause)
	case membership.Joined:
		return info(pb.Event_TYPE_MEMBER_JOINED, e.Card.NodeID(), "%s has become a member", e.Card.Name)
	case membership.Departing:
		return warning(pb.Event_TYPE_MEMBER_DEPARTING, e.Card.NodeID(), "%s is departing: %v", e.Card.Name, e.Cause)
	case membership.DepartureWaiting:
		return alarm(pb.Event_TYPE_MEMBER_DEPARTING, e.Card.NodeID(),
			"%s should depart (%v), but too few members would remain; replace or remove it",
			e.Card.Name, e.Cause)
	case membership.Departed:
		return info(pb.Event_TYPE_MEMBER_DEPARTED, e.Card.NodeID(), "%s has departed", e.Card.Name)
	case membership.Overdue:
		return warning(pb.Event_TYPE_MEMBER_OVERDUE, e.Card.NodeID(), "%s is overdue: %v", e.Card.Name, e.Reason)
	case membership.ProofRefused:
		return alarm(pb.Event_TYPE_MEMBER_FAULTY, e.Sender.NodeID(),
			"%s has submitted a false proof of cheating (%v); consider removing it", e.Sender.Name, e.Err)
	}
	return Notice{}
}
