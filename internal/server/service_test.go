package server_test

import (
	"context"
	"encoding/json"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"
	"connectrpc.com/grpcreflect"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/api/v1/frostfedv1connect"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/rpctest"
)

// TestService runs all tests that need a federation on a shared cluster. All but the last leave four members running.
func TestService(t *testing.T) {
	t.Parallel()
	f := newFederation(t)
	for _, test := range []struct {
		name string
		run  func(*testing.T, federation)
	}{
		{"status shows the federation", testStatus},
		{"the socket is private and serves JSON, gRPC and reflection", testSocket},
		{"keys are generated, show addresses and are retired", testKeys},
		{"votes decide a proposal", testVotes},
		{"a refused proposal changes nothing", testRefusedProposals},
		{"concurrent calls with one request ID open one proposal", testConcurrentCreation},
		{"pages contain each proposal once", testProposalPages},
		{"each kind of payload is signed", testPayloads},
		{"a signing request shows its verdicts and waits", testSigningStates},
		{"evidence is verified", testEvidence},
		{"request IDs and results survive a restart", testRestart},
		{"an outage is unhealthy, and an unknown outcome is resolved", testOutage},
		{"a member joins and leaves", testMembership},
	} {
		if !t.Run(test.name, func(t *testing.T) { test.run(t, f) }) {
			return
		}
	}
}

func testStatus(t *testing.T, f federation) {
	c := f.Client("member1")
	f.CatchUp(t, "member1")
	s := rpctest.Call(t, c.GetStatus, &pb.GetStatusRequest{})
	rpctest.WantValue(t, "this member's name", s.Self.DisplayName, "member1")
	rpctest.WantValue(t, "the role", s.Role, pb.Role_ROLE_MEMBER)
	rpctest.WantValue(t, "caught_up", s.CaughtUp, true)
	rpctest.WantValue(t, "the network", s.Network, "regtest")
	rpctest.WantValue(t, "the threshold", s.Committee.Threshold, 3)
	rpctest.WantValue(t, "the committee", rpctest.DisplayNames(s.Committee.Members), "member1 member2 member3 member4")
	if s.Log.AppliedCount == 0 || s.Log.LastCommandTime == nil {
		t.Errorf("the log = {%v}, want an applied command of this member", s.Log)
	}

	isKeys := func(v *pb.ModuleVersion) bool { return v.Module == "keys" && v.Current == 2 }
	if !slices.ContainsFunc(s.Modules, isKeys) {
		t.Errorf("modules = %v, want version 2 of keys", s.Modules)
	}
	if want := int(pb.Usage_BOUND_OPEN_SIGNING_BYTES); len(s.Usage) != want || s.Usage[0].Used != 4 {
		t.Errorf("usage = %v, want %d bounds and 4 members", s.Usage, want)
	}

	first := rpctest.Call(t, c.ListMembers, &pb.ListMembersRequest{PageSize: 3})
	second := rpctest.Call(t, c.ListMembers, &pb.ListMembersRequest{PageSize: 3, PageToken: first.NextPageToken})
	if len(first.Members) != 3 || len(second.Members) != 1 || second.NextPageToken != "" {
		t.Errorf("pages of members = {%v} and {%v}, want 3 members and the last member", first, second)
	}
	m := rpctest.Call(t, c.GetMember, &pb.GetMemberRequest{Name: s.Self.Name})
	if m.Reachability != pb.Member_REACHABILITY_SELF {
		t.Errorf("GetMember of this member = {%v}, want REACHABILITY_SELF", m)
	}
	rpctest.RefuseInvalid(t, c.GetMember, &pb.GetMemberRequest{Name: "member1"})
	rpctest.RefuseInvalid(t, c.ForceVoting, &pb.ForceVotingRequest{Name: "members/other"})
	rpctest.Call(t, c.Pause, new(pb.PauseRequest))
	rpctest.Until(t, c.ForceVoting, &pb.ForceVotingRequest{Name: s.Self.Name},
		func(*pb.ForceVotingResponse) bool { return true })
	rpctest.Call(t, c.Resume, new(pb.ResumeRequest))
	rpctest.Until(t, c.GetStatus, new(pb.GetStatusRequest), (*pb.Status).GetHealthy)
}

func testSocket(t *testing.T, f federation) {
	dir := f.Config("member2").Dir
	path := filepath.Join(dir, client.SocketName)
	if info, err := os.Stat(path); err != nil || info.Mode() != fs.ModeSocket|0o600 {
		t.Fatalf("Stat of the socket = %v, %v; want mode 0600", info, err)
	}
	if s := rpctest.Call(t, overSocket(t, dir).GetStatus, &pb.GetStatusRequest{}); s.Self.DisplayName != "member2" {
		t.Errorf("member2's socket responded as {%v}", s.Self)
	}

	transport := &http.Transport{Protocols: new(http.Protocols)}
	transport.Protocols.SetUnencryptedHTTP2(true)
	transport.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", path)
	}
	defer transport.CloseIdleConnections()
	h2 := &http.Client{Transport: transport}

	grpc := frostfedv1connect.NewMemberServiceClient(h2, "http://frostfed", connect.WithGRPC())
	rpctest.RefuseNotFound(t, grpc.GetProposal, &pb.GetProposalRequest{Name: "proposals/9999"})

	reflection := grpcreflect.NewClient(h2, "http://frostfed", connect.WithGRPC()).NewStream(rpctest.Context(t))
	services, err := reflection.ListServices()
	must.Succeed(t, "list the services", err)
	files, err := reflection.FileContainingSymbol(frostfedv1connect.MemberServiceName)
	if err != nil || len(files) == 0 || len(services) != 3 ||
		!slices.Contains(services, frostfedv1connect.MemberServiceName) {
		t.Errorf("reflection shows %v in %d files, %v; want all three services", services, len(files), err)
	}
	_, err = reflection.Close()
	must.Succeed(t, "end the reflection", err)

	for body, want := range map[string]int{`{"pageSize": 1}`: http.StatusOK, `{"pagesize": 1}`: http.StatusBadRequest} {
		url := "http://frostfed" + frostfedv1connect.MemberServiceListMembersProcedure
		response, err := h2.Post(url, "application/json", strings.NewReader(body))
		must.Succeed(t, "post JSON", err)
		var answer any
		must.Succeed(t, "decode JSON", json.NewDecoder(response.Body).Decode(&answer))
		must.Succeed(t, "close the response", response.Body.Close())
		if response.StatusCode != want {
			t.Errorf("POST %s = %d %v, want %d", body, response.StatusCode, answer, want)
		}
	}
}

func testRestart(t *testing.T, f federation) {
	c := f.Client("member1")
	proposal := f.openAndWithdraw(t, keyRequest("kept", "restart"))
	signing := hashRequest("")
	signing.RequestId = "restart"
	signed := f.sign(t, signing, pb.SigningRequest_STATE_SIGNED)
	before := rpctest.Call(t, c.ListProposals, &pb.ListProposalsRequest{PageSize: 500})
	events := rpctest.Call(t, overSocket(t, f.Config("member1").Dir).StreamEvents, &pb.StreamEventsRequest{})

	f.Stop("member1")
	rpctest.Refuse(t, c.GetStatus, &pb.GetStatusRequest{}, connect.CodeUnavailable, pb.ErrorInfo_REASON_STOPPED)
	for events.Receive() {
	}
	if reason := client.ErrorInfo(events.Err()).GetReason(); reason != pb.ErrorInfo_REASON_STOPPED {
		t.Errorf("a stopped member's stream ended with %v, want REASON_STOPPED", events.Err())
	}
	f.Start("member1")
	c = f.Client("member1")

	rpctest.WantEqual(t, "the repeated CreateProposal",
		rpctest.Call(t, c.CreateProposal, keyRequest("kept", "restart")), proposal)
	rpctest.WantEqual(t, "the repeated CreateSigningRequest", rpctest.Call(t, c.CreateSigningRequest, signing), signed)
	signing.SigningRequest.Context = []byte("other")
	const reused = pb.ErrorInfo_REASON_REQUEST_ID_REUSED
	rpctest.Refuse(t, c.CreateProposal, keyRequest("other", "restart"), connect.CodeAlreadyExists, reused)
	rpctest.Refuse(t, c.CreateSigningRequest, signing, connect.CodeAlreadyExists, reused)
	f.CatchUp(t, "member1")
	rpctest.WantEqual(t, "the proposals", rpctest.Call(t, c.ListProposals, &pb.ListProposalsRequest{PageSize: 500}),
		before)
}

func testOutage(t *testing.T, f federation) {
	f.Stop("member3")
	f.Stop("member4")
	c := f.Client("member1")
	running := []string{"member1", "member2"}
	_, err := f.Member("member1").Await(rpctest.Context(t), func(s frostfed.Status) bool {
		isUnexpected := func(p frostfed.Peer) bool { return p.Connected != slices.Contains(running, p.Name) }
		return !slices.ContainsFunc(s.Members, isUnexpected)
	})
	must.Succeed(t, "see the outage", err)

	// On a slow machine, the call can time out before the member has started or before its response arrives.
	var info *pb.ErrorInfo
	for limit := 100 * time.Millisecond; info.GetReason() != pb.ErrorInfo_REASON_OUTCOME_UNKNOWN; limit *= 2 {
		ctx, cancel := context.WithTimeout(t.Context(), limit)
		_, err = c.CreateProposal(ctx, keyRequest("once", "outage"))
		cancel()
		info = client.ErrorInfo(err)
		if err == nil || limit > time.Minute {
			t.Fatalf("CreateProposal without a quorum = %v, want an unknown outcome", err)
		}
	}
	if connect.CodeOf(err) != connect.CodeUnknown || info.RequestId != "outage" || !client.OutcomeUnknown(err) {
		t.Errorf("CreateProposal without a quorum = %v with {%v}, want UNKNOWN with the request ID", err, info)
	}

	health := rpctest.Call(t, c.CheckHealth, &pb.CheckHealthRequest{Timeout: durationpb.New(50 * time.Millisecond)})
	quorum := xslices.Find(health.Status.Waits, func(w *pb.Wait) bool { return w.Reason == pb.Wait_REASON_QUORUM })
	rpctest.WantValue(t, "healthy without a quorum", health.Healthy, false)
	rpctest.WantValue(t, "status.healthy without a quorum", health.Status.Healthy, false)
	rpctest.WantValue(t, "the awaited members", rpctest.DisplayNames(quorum.GetMembers()), "member3 member4")
	if !proto.Equal(health.Status.HealthWait, quorum) {
		t.Errorf("health_wait = {%v}, want {%v}", health.Status.HealthWait, quorum)
	}
	if quorum.GetEndingEvent() == "" {
		t.Errorf("the wait for a quorum = {%v}, want the event that ends it", quorum)
	}
	stopped := rpctest.Call(t, c.ListMembers, &pb.ListMembersRequest{Filter: "display_name = member3"}).Members[0]
	if stopped.Reachability < pb.Member_REACHABILITY_SILENT {
		t.Errorf("a stopped member = {%v}, want it silent or unreachable", stopped)
	}

	// member2 still has the command, so the others may decide the proposal while its author is offline.
	f.Stop("member1")
	f.Start("member3")
	f.Start("member4")
	f.CatchUp(t, "member2")
	f.Start("member1")
	c = f.Client("member1")
	f.openAndWithdraw(t, keyRequest("once", "outage"))
	f.CatchUp(t, "member1")
	all := rpctest.Call(t, c.ListProposals, &pb.ListProposalsRequest{PageSize: 500}).Proposals
	isOnce := func(p *pb.Proposal) bool { return p.GetCreateKey().GetKeyId() == "once" }
	if n := xslices.Count(all, isOnce); n != 1 {
		t.Errorf("the repeated call left %d proposals, want 1", n)
	}
}

func testMembership(t *testing.T, f federation) {
	c := f.Client("member1")
	next := rpctest.Stream(t, c, "")
	cfg := f.Config("joiner")
	card, err := frostfed.Init(cfg, "joiner")
	must.Succeed(t, "Init", err)
	invitation := rpctest.Call(t, c.GetInvitation, &pb.GetInvitationRequest{})
	must.Succeed(t, "Join", frostfed.Join(cfg, frostfed.Invitation(invitation.Text)))
	f.Start("joiner")
	joiner := f.Client("joiner")

	health := rpctest.Call(t, joiner.CheckHealth, &pb.CheckHealthRequest{})
	s := health.Status
	if health.Healthy || s.Role != pb.Role_ROLE_OUTSIDER || s.Waits[0].Reason != pb.Wait_REASON_ADMISSION {
		t.Errorf("CheckHealth before the admission = {%v}, want an outsider that waits for it", health)
	}
	rpctest.RefusePrecondition(t, joiner.CreateProposal, keyRequest("x", ""), pb.ErrorInfo_REASON_NOT_MEMBER)
	wantNothingDenied(t, joiner)

	// A membership change must specify its committee, which the preview fills in (spec membership-2).
	previewed := func(p *pb.Proposal) *pb.Proposal {
		rpctest.RefuseInvalid(t, c.Approve, &pb.ApproveRequest{Proposal: p})
		p = rpctest.Call(t, c.CreateProposal, &pb.CreateProposalRequest{Proposal: p, PreviewOnly: true})
		return &pb.Proposal{Change: p.Change}
	}
	remove := &pb.Proposal_RemoveMember{Member: s.Committee.Members[0].Name, RemainingCount: 2}
	removal := &pb.ApproveRequest{
		Proposal: previewed(&pb.Proposal{Change: &pb.Proposal_RemoveMember_{RemoveMember: remove}}),
		Weaken:   true,
	}
	undecided := rpctest.Call(t, c.Approve, removal)
	admit := &pb.Proposal_AdmitMember{Card: string(card)}
	f.decide(t, previewed(&pb.Proposal{Change: &pb.Proposal_AdmitMember_{AdmitMember: admit}}))
	name := next(pb.Event_TYPE_MEMBER_JOINED).Resource
	f.AwaitState(t, undecided, pb.Proposal_STATE_LAPSED)
	rpctest.RefusePrecondition(t, c.Approve, removal, pb.ErrorInfo_REASON_NO_RESULT)
	m := rpctest.Call(t, c.GetMember, &pb.GetMemberRequest{Name: name})
	if m.Role != pb.Role_ROLE_MEMBER || m.Card != string(card) {
		t.Errorf("GetMember after the admission = {%v}, want the new node to be a member", m)
	}

	must.Succeed(t, "Ready", f.Member("joiner").Ready(rpctest.Context(t)))
	rpctest.RefuseInvalid(t, c.Leave, &pb.LeaveRequest{Name: name})
	if left := rpctest.Call(t, joiner.Leave, &pb.LeaveRequest{Name: name}); !left.Departure.GetMayStop() {
		t.Errorf("Leave = {%v}, want the node to be free to stop", left)
	}
	next(pb.Event_TYPE_MEMBER_DEPARTED)
	m = rpctest.Call(t, c.GetMember, &pb.GetMemberRequest{Name: name})
	if m.Role != pb.Role_ROLE_DEPARTED || !slices.Equal(m.Causes, []pb.Member_Cause{pb.Member_CAUSE_LEFT}) {
		t.Errorf("GetMember after Leave = {%v}, want ROLE_DEPARTED with CAUSE_LEFT", m)
	}

	f.Restart("member1")
	c = f.Client("member1")
	history := rpctest.Until(t, c.ListCommittees, new(pb.ListCommitteesRequest),
		func(r *pb.ListCommitteesResponse) bool { return len(r.Committees) == 4 }).Committees
	rpctest.WantValue(t, "the founders", rpctest.DisplayNames(history[0].JoinedMembers),
		"member1 member2 member3 member4")
	rpctest.WantValue(t, "who joined committee 2", rpctest.DisplayNames(history[2].JoinedMembers), "joiner")
	rpctest.WantValue(t, "the threshold of committee 2", history[2].Threshold, 4)
	rpctest.WantValue(t, "who departed before committee 3", rpctest.DisplayNames(history[3].DepartedMembers),
		"joiner")
	if history[3].StartTime == nil {
		t.Errorf("committee 3 = {%v}, want a start time", history[3])
	}
}
