package api

import (
	"cmp"
	"context"
	"fmt"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/modules/bonds"
	"github.com/frostfed/frostfed/modules/chain"
	"github.com/frostfed/frostfed/modules/hub"
	"github.com/frostfed/frostfed/modules/keys"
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

func (s *service) StreamEvents(
	ctx context.Context, request *pb.StreamEventsRequest, stream *connect.ServerStream[pb.Event],
) error {
	return toStatus(ctx, s.streamEvents(ctx, request, stream.Send))
}

// streamEvents returns why the stream has ended, which is never nil.
func (s *service) streamEvents(ctx context.Context, request *pb.StreamEventsRequest, send func(*pb.Event) error) error {
	f, err := parseFilter(request.GetFilter(), new(pb.Event).ProtoReflect().Descriptor(), "type", "resource")
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	events := s.node.Subscribe(ctx)

	started := newEvent(pb.Event_TYPE_STARTED, "", "the stream has begun")
	started.EventTime = timestamppb.Now()
	if err := cmp.Or(s.node.Err(), send(started)); err != nil {
		return err
	}
	for event := range events {
		var batch []*pb.Event
		if event.Lost > 0 {
			batch = append(batch, newEvent(pb.Event_TYPE_MISSED, "", "the reader was too slow"))
		}
		if e := eventOf(event.Value); e != nil && (e.Type == pb.Event_TYPE_MISSED || f.matches(e)) {
			batch = append(batch, e)
		}
		for _, e := range batch {
			e.EventTime = timestamppb.New(event.Time)
			if err := send(e); err != nil {
				return err
			}
		}
	}
	return cmp.Or(s.node.Err(), ctx.Err())
}

// eventOf converts an event of the daemon. It returns nil for the events that the API does not show.
func eventOf(event module.Event) *pb.Event {
	switch e := event.(type) {
	case replica.Gap:
		return newEvent(pb.Event_TYPE_MISSED, "", "a snapshot has replaced the entries %d to %d", e.From, e.To-1)
	case replica.Opened:
		return newEvent(pb.Event_TYPE_PROPOSAL_OPENED, proposalName(e.ID), "a proposal to module %s is open", e.Module)
	case replica.Ended:
		state := proposalState(e.Outcome, e.Err != nil)
		return newEvent(pb.Event_TYPE_PROPOSAL_ENDED, proposalName(e.ID), "the proposal has ended in %v", state)
	case membership.Admitted:
		return memberEvent(pb.Event_TYPE_APPLICANT_ADMITTED, e.Card, "was admitted")
	case membership.Dropped:
		return memberEvent(pb.Event_TYPE_APPLICANT_DROPPED, e.Card, "was dropped: "+e.Cause.String())
	case membership.Joined:
		return memberEvent(pb.Event_TYPE_MEMBER_JOINED, e.Card, "has become a member")
	case membership.Departing:
		return memberEvent(pb.Event_TYPE_MEMBER_DEPARTING, e.Card, "departs: "+e.Cause.String())
	case membership.DepartureWaiting:
		text := "departs when four members would remain: " + e.Cause.String()
		return memberEvent(pb.Event_TYPE_MEMBER_DEPARTING, e.Card, text)
	case membership.Departed:
		return memberEvent(pb.Event_TYPE_MEMBER_DEPARTED, e.Card, "has departed")
	case membership.Overdue:
		return memberEvent(pb.Event_TYPE_MEMBER_OVERDUE, e.Card, "is overdue: "+e.Reason.String())
	case protocols.Fault:
		return newEvent(pb.Event_TYPE_MEMBER_FAULTY, memberName(e.Culprit), "the peer has violated a rule: %s", e.Kind)
	case replica.Switched:
		return newEvent(pb.Event_TYPE_COMMITTEE_CHANGED, "", "committee %d has taken over", e.Committee.Number)
	case replica.Upgraded:
		return newEvent(pb.Event_TYPE_MODULE_UPGRADED, "", "version %d of module %s is in force", e.Version, e.Name)
	case keys.KeyUsable:
		return newEvent(pb.Event_TYPE_KEY_USABLE, keyCollection+e.Key.Name, "the key is usable")
	case keys.KeyRetired:
		return newEvent(pb.Event_TYPE_KEY_RETIRED, keyCollection+e.Key.Name, "the key was retired")
	case signer.Finished:
		name, state := signingCollection+e.Status.ID.String(), signingState(e.Status.State)
		return newEvent(pb.Event_TYPE_SIGNING_REQUEST_ENDED, name, "the signing request has ended in %v", state)
	case evidence.Verdict:
		return newEvent(pb.Event_TYPE_EVIDENCE_SAVED, evidenceCollection+e.ID.String(), "a node %s", e.Summary)
	case replica.Released:
		return newEvent(pb.Event_TYPE_RELEASED, "", "this member has departed and may be switched off")
	case replica.Failed:
		return newEvent(pb.Event_TYPE_PROBLEM, "", "cannot submit to the log: %v", e.Err)
	case agree.Older:
		return newEvent(pb.Event_TYPE_PROBLEM, "", "a peer holds a vote that this member has no record of")
	case agree.Forked:
		return newEvent(pb.Event_TYPE_PROBLEM, "", "the log has forked, so more than f members are faulty")
	}
	return moneyEventOf(event)
}

// moneyEventOf is eventOf for the modules for money.
func moneyEventOf(event module.Event) *pb.Event {
	switch e := event.(type) {
	case chain.Extended:
		return newEvent(pb.Event_TYPE_BLOCKS_READ, "", "the tip is block %d, %v", e.Height, e.Hash)
	case chain.Rewound:
		return newEvent(pb.Event_TYPE_CHAIN_REORGANISED, "", "the blocks %d to %d are gone", e.Height+1, e.From)
	case chain.ImportEnded:
		result := "is spent, or does not pay that address"
		if e.Found {
			result = "is tracked"
		}
		return newEvent(pb.Event_TYPE_IMPORT_ENDED, proposalName(e.Request), "%v %s", e.OutPoint, result)
	case chain.OutputsIgnored:
		const format = "block %d has %d ignored payments of together %v"
		return newEvent(pb.Event_TYPE_OUTPUTS_IGNORED, "", format, e.Height, e.Count, e.Total)
	case wallet.Booked:
		return newEvent(pb.Event_TYPE_LEDGER_CHANGED, "", "%s has booked %s", e.Entry.Account, e.Entry.ID)
	case wallet.Unbooked:
		return newEvent(pb.Event_TYPE_LEDGER_CHANGED, "", "%s has reversed %s", e.Entry.Account, e.Entry.ID)
	case wallet.AttemptAdded:
		name := paymentName(e.Payment.ID)
		return newEvent(pb.Event_TYPE_PAYMENT_CHANGED, name, "the newest transaction is %v", e.Payment.Newest().TxID)
	case wallet.StateChanged:
		return newEvent(pb.Event_TYPE_PAYMENT_CHANGED, paymentName(e.Payment.ID), "the payment is %v", e.Payment.State)
	case wallet.PauseChanged:
		if !e.Paused {
			return newEvent(pb.Event_TYPE_PAUSE_CHANGED, memberName(e.Member), "the member has ended its pause")
		}
		return newEvent(pb.Event_TYPE_PAUSE_CHANGED, memberName(e.Member), "the member has paused: %s", e.Reason)
	case wallet.UnknownSpendSeen:
		return newEvent(pb.Event_TYPE_UNKNOWN_SPEND, "", "the unknown transaction %v has spent coins", e.Spend.TxID)
	case wallet.Resumed:
		return newEvent(pb.Event_TYPE_SPENDING_RESUMED, "", "the operators have resumed spending")
	case treasury.Reserved:
		return newEvent(pb.Event_TYPE_ADDRESS_RESERVED, addressName(e.Address.Index), "%s is reserved", e.Address.Text)
	case treasury.PayoutChanged:
		name := payoutCollection + e.Payout.Reference
		return newEvent(pb.Event_TYPE_PAYOUT_CHANGED, name, "the payout is in %v", payoutState(e.Payout.State))
	case bonds.TransitionBuilt:
		return newEvent(pb.Event_TYPE_BONDS_CHANGED, paymentName(e.Payment), "the transition %v was built", e.TxID)
	case bonds.TransitionConfirmed:
		return newEvent(pb.Event_TYPE_BONDS_CHANGED, "", "the transition %v is in block %d", e.TxID, e.Height)
	case bonds.TransitionUnconfirmed:
		return newEvent(pb.Event_TYPE_BONDS_CHANGED, "", "the transition %v has left its block", e.TxID)
	case bonds.Exited:
		return newEvent(pb.Event_TYPE_BONDS_CHANGED, "", "%s has taken its bond in %v", e.Bond.Name, e.TxID)
	case hub.TableDecided:
		return newEvent(pb.Event_TYPE_REWARD_DECIDED, rewardName(e.Reward), "the reward has %d owners", e.Accounts)
	case hub.AddressCertified:
		return newEvent(pb.Event_TYPE_POOL_CHANGED, "", "blocks should now pay %s", e.Address)
	case hub.Assigned:
		return newEvent(pb.Event_TYPE_POOL_CHANGED, minerCollection+printable(e.Name), "the assignment has changed")
	case hub.Published:
		return newEvent(pb.Event_TYPE_POOL_CHANGED, "", "this member has published a statement")
	case hub.WillExecuted:
		return newEvent(pb.Event_TYPE_WILL_EXECUTED, "", "the transaction %v executes the will of %v", e.TxID, e.UTXO)
	}
	return nil
}

func newEvent(typ pb.Event_Type, resource, format string, args ...any) *pb.Event {
	return &pb.Event{Type: typ, Resource: resource, Description: printable(fmt.Sprintf(format, args...))}
}

func memberEvent(typ pb.Event_Type, card *membership.Card, text string) *pb.Event {
	return newEvent(typ, memberName(card.NodeID()), "%s %s", card.Name, text)
}
