package server

import (
	"cmp"
	"context"
	"strings"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/base/visible"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/internal/server/rpc"
)

func (s *service) StreamEvents(
	ctx context.Context, request *pb.StreamEventsRequest, stream *connect.ServerStream[pb.Event],
) error {
	return s.toStatus(ctx, s.streamEvents(ctx, request, stream.Send))
}

// streamEvents sends matching events until the stream ends. It always returns a non-nil error.
func (s *service) streamEvents(ctx context.Context, request *pb.StreamEventsRequest, send func(*pb.Event) error) error {
	f, err := rpc.ParseFilter(request.GetFilter(), new(pb.Event).ProtoReflect().Descriptor(), "type", "resource")
	if err != nil {
		return err
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	events := s.member.Subscribe(ctx)

	started := newEvent(pb.Event_TYPE_STARTED, "", "stream started")
	started.EventTime = timestamppb.Now()
	stopped := s.member.Err()
	sendErr := send(started)
	if err := cmp.Or(stopped, sendErr); err != nil {
		return err
	}

	for event := range events {
		var batch []*pb.Event
		if event.Lost > 0 {
			batch = append(batch, newEvent(pb.Event_TYPE_MISSED, "", "the client fell behind"))
		}
		if e := eventOf(event.Notice); e != nil && (e.Type == pb.Event_TYPE_MISSED || f.Matches(e)) {
			batch = append(batch, e)
		}

		for _, e := range batch {
			e.EventTime = timestamppb.New(event.Time)
			if err := send(e); err != nil {
				return err
			}
		}
	}
	return cmp.Or(s.member.Err(), ctx.Err())
}

// eventOf converts a notice to an event. It returns nil for notices that the API doesn't expose.
func eventOf(n member.Notice) *pb.Event {
	if n.Type == "" {
		return nil
	}
	typ := pb.Event_Type(pb.Event_Type_value["TYPE_"+strings.ToUpper(n.Type)]) // a test checks that every type maps
	return newEvent(typ, resourceName(n.Subject), n.Text)
}

// resourceName returns the resource name of a notice's subject, or "" if there isn't one.
func resourceName(subject member.Subject) string {
	var collection string
	switch subject.Kind { // no default, so that the linter catches missing kinds
	case member.SubjectNone:
		return ""
	case member.SubjectProposal:
		collection = rpc.ProposalCollection
	case member.SubjectMember:
		collection = rpc.MemberCollection
	case member.SubjectKey:
		collection = rpc.KeyCollection
	case member.SubjectSigningRequest:
		collection = rpc.SigningCollection
	case member.SubjectEvidence:
		collection = rpc.EvidenceCollection
	case member.SubjectAddress:
		collection = rpc.AddressCollection
	case member.SubjectPayout:
		collection = rpc.PayoutCollection
	case member.SubjectPayment:
		collection = rpc.PaymentCollection
	case member.SubjectReward:
		collection = rpc.RewardCollection
	}
	return collection + subject.ID
}

func newEvent(typ pb.Event_Type, resource, description string) *pb.Event {
	return &pb.Event{Type: typ, Resource: visible.Printable(resource), Description: visible.Printable(description)}
}
