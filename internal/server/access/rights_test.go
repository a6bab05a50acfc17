package access

import (
	"bytes"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	rpc "github.com/frostfed/frostfed/api/v1/frostfedv1connect"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/modules/signer"
)

// methods returns all methods of the API by their procedures.
func methods() map[string]protoreflect.MethodDescriptor {
	all := make(map[string]protoreflect.MethodDescriptor)
	for _, service := range []protoreflect.ServiceDescriptor{
		pb.File_frostfed_v1_service_proto.Services().ByName("MemberService"),
		pb.File_frostfed_v1_service_proto.Services().ByName("FundsService"),
		pb.File_frostfed_v1_admin_proto.Services().ByName("AdminService"),
	} {
		for i := range service.Methods().Len() {
			m := service.Methods().Get(i)
			all[fmt.Sprintf("/%s/%s", service.FullName(), m.Name())] = m
		}
	}
	return all
}

func TestEveryMethodHasARowAndReadersChangeNothing(t *testing.T) {
	for procedure, m := range methods() {
		need, isListed := needs[procedure]
		level := m.Options().(*descriptorpb.MethodOptions).GetIdempotencyLevel()
		switch {
		case !isListed:
			t.Errorf("%s has no row in the table of rights", procedure)
		case need == read && level != descriptorpb.MethodOptions_NO_SIDE_EFFECTS && m.Name() != "CheckHealth":
			t.Errorf("%s has side effects, but needs only the right read", procedure)
		}
	}
	if got := needOf("/frostfed.v1.MemberService/Future"); got != admin {
		t.Errorf("a method without a row needs %v, want %v", got, admin)
	}
}

func TestEachRightReachesExactlyItsMethods(t *testing.T) {
	f := start(t)
	for right := anybody; right <= admin; right++ {
		token := ""
		if right != anybody {
			token = "Bearer " + f.token(rightName(right), right)
		}
		for procedure := range methods() {
			code, body := f.post(f.apiURL+procedure, `{}`, "Authorization", token)
			isRefused := code == http.StatusForbidden || strings.Contains(body, errNoToken.text)
			if want := right < needOf(procedure); isRefused != want {
				t.Errorf("%v calls %s: %d %s; want refused = %v", right, procedure, code, body, want)
			}
		}
	}
}

// This list is independent of the table, so that a careless row cannot give away the member's vote.
func TestProposeReachesNoMethodThatVotes(t *testing.T) {
	allowed := " CreateProposal WithdrawProposal CreateSigningRequest CancelSigningRequest CreateReceivingAddress " +
		"CheckPayout "
	for procedure, m := range methods() {
		if needOf(procedure) == propose && !strings.Contains(allowed, " "+string(m.Name())+" ") {
			t.Errorf("the right propose reaches %s; check that it casts no vote, and add it here", procedure)
		}
	}
}

func TestOverridesAndSigningKeysNeedTheirOwnRights(t *testing.T) {
	f := start(t)
	override := &pb.ApproveRequest{Name: "proposals/1", OverridePolicy: true}
	err := errorOf(f.remote(f.token("approver", approve)).Approve(t.Context(), override))
	wantRefusal(t, "override_policy with approve", err, rightMissing, "override_policy needs the right admin")
	err = errorOf(f.remote(f.token("root", admin)).Approve(t.Context(), override))
	wantOK(t, "override_policy with admin", err)

	releases := f.remote(f.token("releases", propose, "keys/releases"))
	sign := func(key string) error {
		request := &pb.CreateSigningRequestRequest{SigningRequest: &pb.SigningRequest{Key: key}}
		return errorOf(releases.CreateSigningRequest(t.Context(), request))
	}
	wantRefusal(t, "another key", sign("keys/bridge"), rightMissing, `"keys/bridge"`)
	if err := sign("keys/releases"); connect.CodeOf(err) != connect.CodeUnimplemented {
		t.Errorf("the token's own key: %v, want that the call reaches the member", err)
	}
}

func TestATokenLowersTheRightOfTheSocket(t *testing.T) {
	f := start(t)
	vote := func(c *client.Remote) error { return errorOf(c.Approve(t.Context(), new(pb.ApproveRequest))) }
	wantOK(t, "a vote on the operator's socket", vote(f.operator))
	socket := f.cfg.path(client.SocketName)
	lowered := f.dial(client.Target{Address: socket, Token: f.token("shop", propose)})
	wantRefusal(t, "a token on the operator's socket", vote(lowered), rightMissing, "approve")
	wrong := f.dial(client.Target{Address: socket, Token: "wrong"})
	wantRefusal(t, "a wrong token on the operator's socket", status(t, wrong), badToken, "unknown")
}

func TestOtherSitesAndNamesAreRefused(t *testing.T) {
	f := start(t, func(c *Config) { c.Hosts, c.Metrics = []string{"member.example.org"}, "127.0.0.1:0" })
	token := "Bearer " + f.token("reader", read)
	for _, c := range []struct {
		header, value string
		want          int
	}{
		{"Host", "localhost:1", http.StatusOK},
		{"Host", "[::1]:1", http.StatusOK},
		{"Host", "Member.Example.org", http.StatusOK},
		{"Host", "evil.example.org", http.StatusForbidden},
		{"Host", "localhost.evil.example.org", http.StatusForbidden},
		{"Origin", f.apiURL, http.StatusOK},
		{"Origin", "https://evil.example.org", http.StatusForbidden},
		{"Sec-Fetch-Site", "cross-site", http.StatusForbidden},
	} {
		url := f.apiURL + rpc.MemberServiceGetStatusProcedure
		if got, body := f.post(url, `{}`, "Authorization", token, c.header, c.value); got != c.want {
			t.Errorf("%s: %s got %d %s, want %d", c.header, c.value, got, body, c.want)
		}
	}
	if got, _ := f.post(f.metricsURL, "", "Host", "evil.example.org"); got != http.StatusForbidden {
		t.Errorf("metrics on loopback under another name: %d, want 403", got)
	}
	if err := checkSocketHost("127.0.0.1"); err == nil {
		t.Error("a socket serves an IP address as Host, want a refusal: a port may be forwarded to the socket")
	}
}

func TestLargestRequestsFitAndLargerRequestsAreRefused(t *testing.T) {
	f := start(t)
	token := f.token("shop", propose)
	order := func(o *pb.Order) *pb.CreateProposalRequest {
		change := &pb.Proposal_CreatePayout_{CreatePayout: &pb.Proposal_CreatePayout{Order: o}}
		return &pb.CreateProposalRequest{Proposal: &pb.Proposal{Change: change}}
	}
	repeat := func(n int, p *pb.Payee) (o *pb.Order) {
		for o = new(pb.Order); len(o.Payees) < n; {
			o.Payees = append(o.Payees, p)
		}
		return o
	}
	for name, option := range map[string]connect.ClientOption{
		"JSON": connect.WithProtoJSON(), "protobuf": connect.WithClientOptions(), "gRPC-Web": connect.WithGRPCWeb(),
	} {
		c := f.remote(token, option)
		payee := &pb.Payee{Address: strings.Repeat("a", 90), AmountSat: 21e14}
		psbt := &pb.SigningRequest_Psbt_{Psbt: &pb.SigningRequest_Psbt{Psbt: make([]byte, signer.MaxOpenBytes)}}
		signing := &pb.CreateSigningRequestRequest{SigningRequest: &pb.SigningRequest{Payload: psbt}}
		list := &pb.ParsePayoutListRequest{Text: strings.Repeat(payee.Address+",1000,label\n", bitcoin.MaxPayees)}
		for _, err := range []error{
			errorOf(c.ParsePayoutList(t.Context(), list)),
			errorOf(c.CreateProposal(t.Context(), order(repeat(bitcoin.MaxPayees, payee)))),
			errorOf(c.CreateSigningRequest(t.Context(), signing)),
		} {
			if connect.CodeOf(err) != connect.CodeUnimplemented {
				t.Errorf("a largest request in %s: %v, want that it reaches the member", name, err)
			}
		}
		const limit = pb.ErrorInfo_REASON_LIMIT_REACHED
		err := errorOf(c.CreateProposal(t.Context(), order(repeat(70_000, new(pb.Payee)))))
		wantRefusal(t, "many empty payees in "+name, err, limit, "values")
		err = errorOf(c.CreateProposal(t.Context(), order(&pb.Order{Context: make([]byte, orderBody)})))
		wantRefusal(t, "a body above the limit in "+name, err, limit, "")
	}
	err := errorOf(f.remote(token, connect.WithSendGzip()).CreateProposal(t.Context(), order(nil)))
	wantRefusal(t, "a compressed request", err, pb.ErrorInfo_REASON_INVALID_ARGUMENT, "compressed")

	secret := `{"secret": "` + strings.Repeat("a", anonymousBody) + `"}`
	if got, body := f.post(f.apiURL+rpc.AdminServiceTradeSessionProcedure, secret); got != http.StatusTooManyRequests {
		t.Errorf("a long secret without a token: %d %s, want 429", got, body)
	}
}

func TestReadersShareOneHealthCheck(t *testing.T) {
	f := start(t)
	reader := f.remote(f.token("reader", read))
	const calls = 30
	for range calls {
		if health, err := reader.CheckHealth(t.Context(), new(pb.CheckHealthRequest)); !health.GetHealthy() {
			t.Fatalf("CheckHealth = %v, %v; want healthy", health, err)
		}
	}
	if got := f.fake.logTests.Load(); got > calls/5 { // a slow machine can outlast testInterval
		t.Errorf("%d calls made %d entries in the log, want one in %v", calls, got, testInterval)
	}
}

func TestASharedHealthCheckDoesNotHideALaterFault(t *testing.T) {
	f := start(t)
	reader := f.remote(f.token("reader", read))
	for _, want := range []bool{true, false} {
		f.fake.isStalled.Store(!want)
		if health, err := reader.CheckHealth(t.Context(), new(pb.CheckHealthRequest)); health.GetHealthy() != want {
			t.Errorf("CheckHealth = %v, %v; want healthy to be %v", health, err, want)
		}
	}
}

func FuzzCountValues(f *testing.F) {
	f.Add(bytes.Repeat([]byte{0x0a, 0x00}, 9))
	f.Fuzz(func(t *testing.T, body []byte) {
		for _, kind := range []string{"application/proto", "application/grpc", "application/json"} {
			if n := countValues(rpc.MemberServiceCreateProposalProcedure, kind, body); n < 0 || n > len(body) {
				t.Errorf("%d bytes of %s count as %d values", len(body), kind, n)
			}
		}
	})
}
