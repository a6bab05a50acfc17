package server

import (
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/internal/member/archive"
	"github.com/frostfed/frostfed/internal/protocols/channels"
	"github.com/frostfed/frostfed/internal/server/diagnosis"
	"github.com/frostfed/frostfed/internal/server/rpc"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

func (s *service) GetMember(ctx context.Context, request *pb.GetMemberRequest) (*pb.Member, error) {
	id, err := rpc.MemberID(request.GetName())
	if err != nil {
		return nil, err
	}
	members, err := s.members(ctx)
	if err != nil {
		return nil, err
	}
	if m := xslices.Find(members, func(m *pb.Member) bool { return m.Name == rpc.MemberName(id) }); m != nil {
		return m, nil
	}
	return nil, fmt.Errorf("%s: %w", request.GetName(), rpc.ErrNotFound)
}

func (s *service) ListMembers(ctx context.Context, request *pb.ListMembersRequest) (*pb.ListMembersResponse, error) {
	p, err := rpc.NewPage[*pb.Member](request, rpc.NoScope, "display_name", "role", "reachability")
	if err != nil {
		return nil, err
	}
	members, err := s.members(ctx)
	if err != nil {
		return nil, err
	}
	p.AddByName(members, (*pb.Member).GetName)
	return &pb.ListMembersResponse{Members: p.Items, NextPageToken: p.Next}, nil
}

func (s *service) members(ctx context.Context) ([]*pb.Member, error) {
	all, err := s.member.Members().Nodes(ctx)
	if err != nil {
		return nil, err
	}
	connections := s.connections()

	var members []*pb.Member
	add := func(role pb.Role, nodes []membership.Node) {
		for _, n := range nodes {
			m := s.memberMessage(s.newConverter(all.Directory), all.Links, role, n)
			m.Connection = connections[n.ID]
			m.SpareNotReady = slices.Contains(all.UnreadySpares, n.ID)
			m.BitcoinNodeOutage = rpc.EnumOf[pb.Member_Outage]("OUTAGE_", string(all.Outages[n.ID]))
			members = append(members, m)
		}
	}

	add(pb.Role_ROLE_MEMBER, all.Members)
	add(pb.Role_ROLE_PENDING, all.PendingMembers)
	add(pb.Role_ROLE_DEPARTED, all.Former)
	return members, nil
}

var connectionPaths = map[p2p.Path]pb.Connection_Path{
	p2p.PathDirect:  pb.Connection_PATH_DIRECT,
	p2p.PathPunched: pb.Connection_PATH_HOLE_PUNCHED,
	p2p.PathRelayed: pb.Connection_PATH_RELAYED,
}

func (s *service) connections() map[module.MemberID]*pb.Connection {
	all := make(map[module.MemberID]*pb.Connection)
	for _, info := range s.member.Host.Peers() {
		c := &pb.Connection{Path: connectionPaths[info.Path], Address: info.Addr, LastError: info.LastError}
		c.NeedsRelay = info.NeedsRelay
		c.Relays = xslices.Map(info.Relays, peerText)
		if !info.LastSeen.IsZero() {
			c.LastSeenTime = timestamppb.New(info.LastSeen)
		}
		all[info.ID] = c
	}
	return all
}

func (s *service) memberMessage(conv converter, links []channels.Status, role pb.Role, n membership.Node) *pb.Member {
	m := &pb.Member{
		Name:        rpc.MemberName(n.ID),
		DisplayName: n.Card.Name,
		Role:        role,
		Card:        n.Card.String(),
		Replaces:    conv.Ref(n.Replaces),
		Spare:       n.Spare,
	}
	if role == pb.Role_ROLE_MEMBER && n.Departing {
		m.Role = pb.Role_ROLE_LEAVING
	}
	for _, cause := range n.Causes {
		m.Causes = append(m.Causes, rpc.EnumOf[pb.Member_Cause]("CAUSE_", cause.Reason.String()))
	}
	m.Causes = slices.Compact(m.Causes) // a cause is repeated for each offense

	var link channels.Status
	if i := slices.IndexFunc(links, func(link channels.Status) bool { return link.Peer == n.ID }); i >= 0 {
		link = links[i]
	}
	m.Forwarders = xslices.Map(link.Via, conv.Ref)
	if link.RTT > 0 {
		m.RoundTrip = durationpb.New(time.Duration(link.RTT) * time.Millisecond)
	}
	switch {
	case n.ID == s.self():
		m.Reachability = pb.Member_REACHABILITY_SELF
	case link.Silent:
		m.Reachability = pb.Member_REACHABILITY_SILENT
	default:
		m.Reachability = rpc.EnumOf[pb.Member_Reachability]("REACHABILITY_", link.Path.String())
	}
	return m
}

func (s *service) GetInvitation(ctx context.Context, _ *pb.GetInvitationRequest) (*pb.Invitation, error) {
	invitation, err := s.member.Members().Invite(ctx)
	if err != nil {
		return nil, err
	}
	return &pb.Invitation{Text: invitation.String(), Committee: int64(invitation.Number)}, nil
}

func (s *service) Leave(ctx context.Context, request *pb.LeaveRequest) (*pb.LeaveResponse, error) {
	if err := s.checkSelf(request.GetName()); err != nil {
		return nil, err
	}

	if request.GetPreviewOnly() {
		p, err := s.member.Members().PreviewLeave(ctx)
		if err != nil {
			return nil, err
		}
		conv, err := s.readConverter(ctx)
		if err != nil {
			return nil, err
		}
		return &pb.LeaveResponse{Preview: conv.membersPreview(p)}, nil
	}

	if err := s.member.Members().Leave(ctx); err != nil {
		return nil, err
	}
	status, err := s.GetStatus(ctx, nil)
	return &pb.LeaveResponse{Departure: status.GetDeparture()}, err
}

// newDeparture returns nil unless the node is leaving.
func newDeparture(report member.Report) *pb.Departure {
	if report.Departure == member.NotLeaving {
		return nil
	}
	d := diagnosis.Departure(report)
	return &pb.Departure{MayStop: report.Departure == member.MayStop, Summary: d.Cause, Advice: d.Steps}
}

func (s *service) ForceVoting(
	ctx context.Context, request *pb.ForceVotingRequest,
) (*pb.ForceVotingResponse, error) {
	if err := s.checkSelf(request.GetName()); err != nil {
		return nil, err
	}
	err := s.member.ForceVoting(ctx)
	return new(pb.ForceVotingResponse), err
}

func (s *service) checkSelf(name string) error {
	if self := rpc.MemberName(s.self()); name != self {
		return rpc.Invalid("name must be this member's own name, %s", self)
	}
	return nil
}

func (s *service) ListCommittees(
	ctx context.Context, request *pb.ListCommitteesRequest,
) (*pb.ListCommitteesResponse, error) {
	p, err := rpc.NewPage[*pb.Committee](request, rpc.NoScope, "threshold")
	if err != nil {
		return nil, err
	}
	from, err := p.Position()
	if err != nil {
		return nil, err
	}
	committees, err := s.member.Members().Committees(ctx)
	if err != nil {
		return nil, err
	}

	var previous []archive.Node
	for _, c := range committees {
		item := &pb.Committee{
			Number:          int64(c.Number),
			Threshold:       int32(c.Threshold),
			Members:         xslices.Map(c.Members, rpc.ArchivedRef),
			JoinedMembers:   refsWithout(c.Members, previous),
			DepartedMembers: refsWithout(previous, c.Members),
			StartTime:       rpc.Timestamp(c.Start),
		}
		previous = c.Members
		if uint64(c.Number) < from {
			continue
		}
		if !p.Add(rpc.PositionCursor(uint64(c.Number)), item) {
			break
		}
	}
	return &pb.ListCommitteesResponse{Committees: p.Items, NextPageToken: p.Next}, nil
}

// refsWithout returns references to the nodes that aren't in excluded.
func refsWithout(nodes, excluded []archive.Node) []*pb.MemberRef {
	var refs []*pb.MemberRef
	for _, n := range nodes {
		if !slices.ContainsFunc(excluded, func(e archive.Node) bool { return e.ID == n.ID }) {
			refs = append(refs, rpc.ArchivedRef(n))
		}
	}
	return refs
}
