package member

import (
	"fmt"
	"log/slog"
	"strings"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/modules/bonds"
	"github.com/frostfed/frostfed/modules/chain"
	"github.com/frostfed/frostfed/modules/hub"
	"github.com/frostfed/frostfed/modules/keys"
	"github.com/frostfed/frostfed/modules/pause"
	"github.com/frostfed/frostfed/modules/signer"
	"github.com/frostfed/frostfed/modules/treasury"
	"github.com/frostfed/frostfed/modules/wallet"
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

// at returns a function that makes notices of a level.
func at(level slog.Level) func(typ pb.Event_Type, subject any, format string, args ...any) Notice {
	return func(typ pb.Event_Type, subject any, format string, args ...any) Notice {
		return Notice{Type: typ, Level: level, Subject: subject, Text: fmt.Sprintf(format, args...)}
	}
}

var detail, info, warning, alarm = at(slog.LevelDebug), at(slog.LevelInfo), at(slog.LevelWarn), at(slog.LevelError)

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
	case signer.Finished:
		return detail(pb.Event_TYPE_SIGNING_REQUEST_ENDED, e.Status,
			"signing request %v is %v", e.Status.ID, e.Status.State)
	}
	if n := memberNotice(event); n.Text != "" {
		return n
	}
	return moneyNotice(event, name)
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

func moneyNotice(event module.Event, name func(module.MemberID) string) Notice {
	switch e := event.(type) {
	case chain.Extended:
		return detail(pb.Event_TYPE_BLOCKS_READ, nil, "the tip is block %d, %v", e.Height, e.Hash)
	case chain.Rewound:
		return warning(pb.Event_TYPE_CHAIN_REORGANISED, nil,
			"a reorganisation has removed the blocks %d to %d", e.Height+1, e.From)
	case chain.ImportEnded:
		if !e.Found {
			return info(pb.Event_TYPE_IMPORT_ENDED, e.Proposal, "%v is spent, or does not pay that address", e.OutPoint)
		}
		return info(pb.Event_TYPE_IMPORT_ENDED, e.Proposal, "%v has been imported", e.OutPoint)
	case chain.OutputsIgnored:
		return warning(pb.Event_TYPE_OUTPUTS_IGNORED, nil,
			"ignored %d small payments, %v in total, in block %d during a flood", e.Count, e.Total, e.Height)
	case wallet.Booked:
		return detail(pb.Event_TYPE_LEDGER_CHANGED, nil,
			"the account %s has the new ledger entry %s", e.Entry.Account, e.Entry.ID)
	case wallet.Unbooked:
		return detail(pb.Event_TYPE_LEDGER_CHANGED, nil, "the account %s has reversed the ledger entry %s",
			e.Entry.Account, e.Entry.ID)
	case wallet.AttemptAdded:
		p := e.Payment
		return info(pb.Event_TYPE_PAYMENT_CHANGED, p.ID,
			"payment %d of %s has the new transaction %v, with a fee of %v",
			p.ID, p.Owner, p.Newest().TxID, p.Newest().Fee())
	case wallet.StateChanged:
		return info(pb.Event_TYPE_PAYMENT_CHANGED, e.Payment.ID, "payment %d is %v", e.Payment.ID, e.Payment.State)
	case pause.Changed:
		if !e.Paused {
			return info(pb.Event_TYPE_PAUSE_CHANGED, e.Member, "%s has ended its pause", name(e.Member))
		}
		return warning(pb.Event_TYPE_PAUSE_CHANGED, e.Member, "%s", pause.Describe(name(e.Member), e.Reason))
	case wallet.UnknownSpendSeen:
		return alarm(pb.Event_TYPE_UNKNOWN_SPEND, nil,
			"the unknown transaction %v has spent UTXOs, so all members pause", e.Spend.TxID)
	case chain.RetiredKeyPaid:
		return alarm(pb.Event_TYPE_RETIRED_KEY_USED, nil,
			"retired keys have received %v, including %v for the account %s; give the payer a current address",
			e.Total, e.Largest.OutPoint, e.Largest.Owner)
	case wallet.RetiredKeySpent:
		return alarm(pb.Event_TYPE_RETIRED_KEY_USED, nil,
			"the unknown transaction %v has spent from a retired key; the ledger shows the loss", e.Spend.TxID)
	case wallet.Resumed:
		return info(pb.Event_TYPE_SPENDING_RESUMED, nil, "the operators have resumed spending")
	case treasury.Reserved:
		return detail(pb.Event_TYPE_ADDRESS_RESERVED, e.Address, "%s is reserved", e.Address.Text)
	case treasury.PayoutChanged:
		return detail(pb.Event_TYPE_PAYOUT_CHANGED, e.Payout, "the payout %q is %v", e.Payout.ID, e.Payout.State)
	case bonds.TransitionBuilt:
		return detail(pb.Event_TYPE_BONDS_CHANGED, e.Payment, "the bond transition %v was built", e.TxID)
	case bonds.TransitionConfirmed:
		return info(pb.Event_TYPE_BONDS_CHANGED, nil, "the bond transition %v is in block %d", e.TxID, e.Height)
	case bonds.TransitionUnconfirmed:
		return warning(pb.Event_TYPE_BONDS_CHANGED, nil, "a reorganisation has removed the bond transition %v", e.TxID)
	case bonds.Exited:
		return warning(pb.Event_TYPE_BONDS_CHANGED, nil,
			"%s has withdrawn its bond in the transaction %v", e.Bond.Name, e.TxID)
	case hub.TableDecided:
		return info(pb.Event_TYPE_REWARD_DECIDED, e.Reward,
			"the reward %v is divided among %d miners", e.Reward, e.Accounts)
	case hub.TableMissing:
		reason := "this member " + e.Problem.String()
		if e.Err != nil {
			reason = e.Err.Error()
		}
		return warning(pb.Event_TYPE_POOL_CHANGED, nil,
			"cannot divide the reward of block %d: %s; see 'frostfed pool rewards %d'", e.Height, reason, e.Height)
	case hub.AddressCertified:
		return info(pb.Event_TYPE_POOL_CHANGED, nil, "the pool's blocks should now pay %s", e.Address)
	case hub.Published:
		return detail(pb.Event_TYPE_POOL_CHANGED, nil, "this member has published a statement")
	case hub.WillExecuted:
		return warning(pb.Event_TYPE_WILL_EXECUTED, nil,
			"the transaction %v executes the last will of %v", e.TxID, e.UTXO)
	}
	return Notice{}
}
