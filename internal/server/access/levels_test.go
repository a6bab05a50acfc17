package access

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/api/v1/frostfedv1connect"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/modules/signer"
)

// methods returns all API methods, keyed by procedure.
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
		need, isListed := accessByMethod[procedure]
		level := m.Options().(*descriptorpb.MethodOptions).GetIdempotencyLevel()
		isHarmless := m.Name() == "CheckHealth" || m.Name() == "EndSession"
		switch {
		case !isListed:
			t.Errorf("%s is missing from the access level table", procedure)
		case need == read && level != descriptorpb.MethodOptions_NO_SIDE_EFFECTS && !isHarmless:
			t.Errorf("%s has side effects, but only requires read access", procedure)
		}
	}
	if got := requiredAccess("/frostfed.v1.MemberService/Future"); got != admin {
		t.Errorf("a method without a row needs %v, want %v", got, admin)
	}
}

// A job is a call, along with the lowest access level that may make it.
type job struct {
	procedure, body string
	need            pb.AccessLevel
	key             string // the key whose signing request the call changes, "*" for the caller's keys, or ""
}

// everyJob lists every method, with every kind of proposal for the methods that take one. It's independent of the
// access level table, so that a careless row can't give away the member's vote. OWNER stands for the caller's name.
func everyJob() []job {
	accessLevels := map[protoreflect.Name]pb.AccessLevel{
		"RedeemSession":          anonymous,
		"CheckHealth":            read,
		"CheckPayout":            propose,
		"CreateReceivingAddress": propose,
		"Pause":                  approve,
		"ListTokens":             admin,
		"CreateToken":            operatorOnly,
		"CreateSession":          operatorOnly,
	}
	changes := new(pb.Proposal).ProtoReflect().Descriptor().Oneofs().ByName("change").Fields()

	var jobs []job
	for procedure, m := range methods() {
		count := len(jobs)
		add := func(need pb.AccessLevel, key, body string) {
			jobs = append(jobs, job{procedure: procedure, body: body, need: need, key: key})
		}

		for i := range changes.Len() {
			kind := string(changes.Get(i).Name())
			yes := admin
			if slices.Contains([]string{"create_payout", "sweep", "payday", "cancel"}, kind) {
				yes = approve
			}
			given := `{"proposal": {"` + kind + `": {}}`
			named := `{"name": "` + kind
			switch m.Name() {
			case "CreateProposal":
				add(propose, "", given+`}`)
			case "Approve":
				add(yes, "", given+`}`)
				add(yes, "", named+` other open"}`)
				add(admin, "", given+`, "override_policy": true}`)
			case "RejectProposal":
				add(approve, "", named+` OWNER open"}`)
			case "WithdrawProposal":
				add(propose, "", named+` OWNER open"}`)
				add(approve, "", named+` OWNER approved"}`)
				add(approve, "", named+` other open"}`)
			}
		}

		switch m.Name() {
		case "Approve":
			add(admin, "", `{"name": "unreadable other open"}`)
			add(approve, "", `{"name": "unreadable other ended"}`)
			add(admin, "", `{"name": "admit_member other open", "proposal": {"cancel": {}}}`)
			add(admin, "", `{"proposal": {"admit_member": {}, "state": "STATE_APPROVED"}}`)
		case "CreateSigningRequest":
			add(propose, "keys/ca", `{"signing_request": {"key": "keys/ca"}}`)
			add(approve, "keys/ca", `{"signing_request": {"key": "keys/ca"}, "approve": true}`)
		case "CancelSigningRequest":
			add(propose, "keys/ca", `{"name": "OWNER open"}`)
			add(approve, "keys/ca", `{"name": "OWNER approved"}`)
			add(approve, "keys/ca", `{"name": "other open"}`)
			add(approve, "keys/ca", `{"name": "OWNER2 open"}`)
			add(approve, "keys/ca", `{"name": "other/token/OWNER open"}`)
		case "AnswerSigningRequest":
			add(admin, "keys/ca", `{"name": "r", "override_policy": true}`)
			add(approve, "keys/ca", `{"name": "r"}`)
		case "StreamSigningRequests":
			add(approve, "*", `{}`)
		}

		// EndSession would end the credential for all later jobs. TestLogOut calls it at every access level.
		if len(jobs) > count || m.Name() == "EndSession" {
			continue
		}

		// This method's required access level doesn't depend on the request.
		level := m.Options().(*descriptorpb.MethodOptions).GetIdempotencyLevel()
		need, isListed := accessLevels[m.Name()]
		switch {
		case isListed:
			add(need, "", `{}`)
		case level == descriptorpb.MethodOptions_NO_SIDE_EFFECTS:
			add(read, "", `{}`)
		default:
			add(admin, "", `{}`)
		}
	}
	return jobs
}

func TestEachCredentialDoesExactlyItsJob(t *testing.T) {
	t.Parallel()
	type credential struct {
		name, secret string
		access       pb.AccessLevel
		key          string
	}
	f := start(t)

	credentials := []credential{{name: "nobody"}, {name: "operator", access: operatorOnly}}
	for access := read; access <= admin; access++ {
		for i, key := range []string{"", "keys/ca", "keys/shop"} {
			name := fmt.Sprint(accessName(access), i)
			secret := f.token(name, access, strings.Fields(key)...)
			credentials = append(credentials, credential{name: name, secret: secret, access: access, key: key})
		}
		session, secret, err := f.tokens.redeem(f.session(access).Secret)
		wantOK(t, "opening the dashboard", err)
		credentials = append(credentials, credential{name: session.GetName(), secret: secret, access: access})
	}

	jobs := everyJob()
	t.Logf("%d credentials and %d jobs", len(credentials), len(jobs))
	for _, c := range credentials {
		handler := f.authenticate(f.tokenAuthenticator())
		if c.access == operatorOnly {
			handler = f.authenticate(f.operatorAuthenticator())
		}
		for _, j := range jobs {
			var want string // the reason for the refusal
			switch {
			case c.access == anonymous && j.need > anonymous:
				want = errNoToken.text
			case c.access < operatorOnly && j.need == operatorOnly:
				want = errIssue.text
			case c.access < requiredAccess(j.procedure) && c.access < j.need:
				want = "requires " + accessName(requiredAccess(j.procedure)) + " access"
			case c.key != "" && j.key == "" && j.need > read:
				want = "only be used for signing requests"
			case c.key != "" && j.key != "" && j.key != "*" && j.key != c.key:
				want = "the token cannot use"
			case c.access < j.need:
				want = "requires " + accessName(j.need) + " access"
			}

			r := jsonRequest(t, j.procedure, c.secret, strings.ReplaceAll(j.body, "OWNER", c.name))
			w := httptest.NewRecorder()
			handler.ServeHTTP(w, r)

			isRefused := w.Code == http.StatusForbidden || (w.Code == http.StatusUnauthorized && j.need > anonymous)
			if isRefused != (want != "") || !strings.Contains(w.Body.String(), want) {
				t.Errorf("%s called %v: %d %s; want the refusal %q", c.name, j, w.Code, w.Body, want)
			}
		}
	}
}

// The member uses Credential to take back a revoked token's approvals, and OnlyProposes to keep a token from canceling
// a request that the operator approved.
func TestHandlersLearnWhoIsCalling(t *testing.T) {
	type identity struct {
		credential   string
		onlyProposes bool
	}
	identify := func(ctx context.Context) identity { return identity{Credential(ctx), OnlyProposes(ctx)} }
	f := start(t)
	session, sessionToken, err := f.tokens.redeem(f.session(admin).Secret)
	wantOK(t, "opening a session", err)

	cases := []struct {
		token string
		want  identity
	}{
		{"", identity{}},
		{f.token("shop", propose), identity{"shop", true}},
		{f.token("voter", approve), identity{"voter", false}},
		{sessionToken, identity{session.GetName(), false}},
	}
	for _, c := range cases {
		var got []identity
		record := func(_ http.ResponseWriter, r *http.Request) { got = append(got, identify(r.Context())) }
		s := &Server{tokens: f.tokens, services: http.HandlerFunc(record)}
		r := jsonRequest(t, frostfedv1connect.MemberServiceGetStatusProcedure, c.token, `{}`)
		s.authenticate(s.operatorAuthenticator()).ServeHTTP(httptest.NewRecorder(), r)
		if !slices.Equal(got, []identity{c.want}) {
			t.Errorf("the handler saw %+v, want one call from %+v", got, c.want)
		}
	}

	if got := identify(t.Context()); got != (identity{}) {
		t.Errorf("an in-process call has the identity %+v, want none", got)
	}
}

// Request IDs are idempotency keys, and they record ownership. Without the prefix, a token could take another
// caller's ID before that caller uses it.
func TestProposersHaveSeparateRequestIDs(t *testing.T) {
	shop := caller{grant: &grant{Name: "shop", AccessLevel: propose}}
	ids := map[string]string{
		"7":             "token/shop/7",
		"token/shop/7":  "token/shop/7", // a retry with the ID from a response
		"token/shop2/7": "token/shop/token/shop2/7",
	}
	for id, want := range ids {
		requests := []interface{ GetRequestId() string }{
			&pb.CreateProposalRequest{RequestId: id},
			&pb.CreateSigningRequestRequest{RequestId: id},
		}
		for _, request := range requests {
			wantOK(t, "checking the request", guard{}.restrict(t.Context(), shop, request))
			if got := request.GetRequestId(); got != want {
				t.Errorf("%T: request ID %q became %q, want %q", request, id, got, want)
			}
		}
	}

	if first, second := shop.prefixedID(""), shop.prefixedID(""); first == second {
		t.Errorf("two requests without an ID both got %q", first)
	}
}

// The required access level can depend on the proposal or signing request that a call refers to.
func TestCallIsRefusedIfItsSubjectCannotBeLookedUp(t *testing.T) {
	const reason = pb.ErrorInfo_REASON_TIMEOUT
	f, handlers := newFixture(t, Config{Dir: t.TempDir()})
	failing := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_ = errorWriter.Write(w, r, toStatus(refuse(reason, "try again", "the lookup failed")))
	})
	handlers.Member = frostfedv1connect.NewMemberServiceClient(direct{failing}, "http://frostfed")
	wantOK(t, "opening the files", f.open(handlers))

	cases := []struct {
		grant   *grant
		request any
	}{
		{&grant{AccessLevel: approve}, &pb.ApproveRequest{Name: "p"}},
		{&grant{AccessLevel: propose}, &pb.WithdrawProposalRequest{Name: "p"}},
		{&grant{AccessLevel: propose}, &pb.CancelSigningRequestRequest{Name: "r"}},
		{&grant{AccessLevel: admin, SigningKeys: []string{"keys/ca"}}, &pb.AnswerSigningRequestRequest{Name: "r"}},
	}
	for _, c := range cases {
		err := guard{f.Server}.restrict(t.Context(), caller{grant: c.grant}, c.request)
		wantRefusal(t, fmt.Sprintf("%T", c.request), err, reason, "the lookup failed")
	}
}

func TestTokenLowersTheAccessLevelOfTheSocket(t *testing.T) {
	f := start(t)
	vote := func(c *client.Client) error { return errorOf(c.Approve(t.Context(), new(pb.ApproveRequest))) }
	wantOK(t, "a vote on the operator's socket", vote(f.operator))

	socket := f.cfg.path(client.SocketName)
	lowered := f.dial(client.Target{Address: socket, Token: f.token("shop", propose)})
	wantRefusal(t, "a token on the operator's socket", vote(lowered), insufficientAccess, "approve")

	wrong := f.dial(client.Target{Address: socket, Token: "wrong"})
	wantRefusal(t, "a wrong token on the operator's socket", status(t, wrong), badToken, "does not recognize")

	empty := &http.Request{Header: http.Header{"Authorization": {"Bearer"}}}
	wantRefusal(t, "an empty token", toStatus(errorOf(f.bearer(empty))), badToken, "a token is required")
}

func TestOtherSitesAndNamesAreRefused(t *testing.T) {
	f := start(t, func(c *Config) {
		c.Hosts = []string{"member.example.org"}
		c.Metrics = "127.0.0.1:0"
	})
	token := "Bearer " + f.token("reader", read)

	cases := []struct {
		header, value string
		want          int
	}{
		{"Host", "localhost:1", http.StatusOK},
		{"Host", "[::1]:1", http.StatusOK},
		{"Host", "Member.Example.org", http.StatusOK},
		{"Host", "evil.example.org", http.StatusForbidden},
		{"Host", "abc.localhost:1", http.StatusOK},
		{"Host", "evillocalhost", http.StatusForbidden},
		{"Host", "localhost.evil.example.org", http.StatusForbidden},
		{"Origin", f.apiURL, http.StatusOK},
		{"Origin", "https://evil.example.org", http.StatusForbidden},
		{"Sec-Fetch-Site", "cross-site", http.StatusForbidden},
	}
	for _, c := range cases {
		url := f.apiURL + frostfedv1connect.MemberServiceGetStatusProcedure
		if got, body := f.post(url, `{}`, "Authorization", token, c.header, c.value); got != c.want {
			t.Errorf("%s: %s got %d %s, want %d", c.header, c.value, got, body, c.want)
		}
	}

	got, body := f.post(f.metricsURL, "", "Host", "evil.example.org")
	if got != http.StatusForbidden || !strings.Contains(body, "use localhost") {
		t.Errorf("metrics on loopback under another name: %d %s, want 403 and a name that works", got, body)
	}
	if err := checkSocketHost("127.0.0.1"); err == nil {
		t.Error("a socket accepted an IP as Host, want a refusal since a port may be forwarded to it")
	}
}

func TestLargestRequestsFitAndLargerRequestsAreRefused(t *testing.T) {
	t.Parallel()
	f := start(t)
	token := f.token("shop", propose)

	order := func(o *pb.PayoutOrder) *pb.CreateProposalRequest {
		change := &pb.Proposal_CreatePayout_{CreatePayout: &pb.Proposal_CreatePayout{Order: o}}
		return &pb.CreateProposalRequest{Proposal: &pb.Proposal{Change: change}}
	}
	repeat := func(n int, p *pb.Payee) *pb.PayoutOrder {
		return &pb.PayoutOrder{Payees: slices.Repeat([]*pb.Payee{p}, n)}
	}

	encodings := map[string]connect.ClientOption{
		"JSON":     connect.WithProtoJSON(),
		"protobuf": connect.WithClientOptions(),
		"gRPC-Web": connect.WithGRPCWeb(),
	}
	for name, option := range encodings {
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
				t.Errorf("largest request in %s: %v, want it to reach the member", name, err)
			}
		}

		const limit = pb.ErrorInfo_REASON_LIMIT_REACHED
		err := errorOf(c.CreateProposal(t.Context(), order(repeat(70_000, new(pb.Payee)))))
		wantRefusal(t, "many empty payees in "+name, err, limit, "values")
		err = errorOf(c.CreateProposal(t.Context(), order(&pb.PayoutOrder{Context: make([]byte, orderBody)})))
		wantRefusal(t, "a body above the limit in "+name, err, limit, "")
	}

	err := errorOf(f.remote(token, connect.WithSendGzip()).CreateProposal(t.Context(), order(nil)))
	wantRefusal(t, "a compressed request", err, pb.ErrorInfo_REASON_INVALID_ARGUMENT, "compressed")

	secret := `{"secret": "` + strings.Repeat("a", anonymousBody) + `"}`
	redeemURL := f.apiURL + frostfedv1connect.AdminServiceRedeemSessionProcedure
	if got, body := f.post(redeemURL, secret); got != http.StatusTooManyRequests {
		t.Errorf("a long secret without a token: %d %s, want 429", got, body)
	}
}

// Bodies are buffered before access is checked, so a larger budget would let strangers exhaust the node's memory.
func TestUnauthorizedCallsGetNoBodyBudget(t *testing.T) {
	f := start(t)
	revoked := f.token("revoked", admin)
	wantOK(t, "revoking the token", errorOf(f.tokens.revoke("revoked")))

	const upload = frostfedv1connect.FundsServiceCorrectRewardProcedure
	cases := []struct{ name, token, procedure string }{
		{"no token", "", upload},
		{"revoked token", revoked, upload},
		{"insufficient access", f.token("voter", approve), upload},
		{"unknown method", "", "/frostfed.v1.MemberService/Future"},
	}
	for _, c := range cases {
		if got := f.tokenAuthenticator().budget(jsonRequest(t, c.procedure, c.token, "")).MaxBody; got != 0 {
			t.Errorf("%s: the body limit is %d bytes, want 0", c.name, got)
		}
	}
}

// A compressed request could expand far beyond the body limit, and each protocol declares compression differently.
func TestOnlyTheOperatorMayCompressRequests(t *testing.T) {
	f := start(t)
	token := f.token("root", admin)
	cases := []struct {
		token, encoding string
		want            bool
	}{
		{token, "gzip", false},
		{token, "identity", true},
		{"", "gzip", true},
	}
	for _, field := range []string{"Content-Encoding", "Connect-Content-Encoding", "Grpc-Encoding", "query"} {
		for _, c := range cases {
			r := jsonRequest(t, frostfedv1connect.MemberServiceGetStatusProcedure, c.token, "")
			if field == "query" {
				r.URL.RawQuery = "compression=" + c.encoding
			} else {
				r.Header.Set(field, c.encoding)
			}
			if _, err := f.admit(f.operatorAuthenticator(), r); (err == nil) != c.want {
				t.Errorf("%s in %s, token %q: error %v, want admitted = %t", c.encoding, field, c.token, err, c.want)
			}
		}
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
	if got := f.fake.probeCount.Load(); got > calls/5 { // a slow machine can outlast probeInterval
		t.Errorf("%d calls added %d log entries, want one per %v", calls, got, probeInterval)
	}
}

func TestOnlyUnrestrictedAdminsBypassTheSharedHealthCheck(t *testing.T) {
	cases := []struct {
		access     pb.AccessLevel
		keys       []string
		wantProbes int32
	}{
		{approve, nil, 1},
		{admin, []string{"keys/ca"}, 1},
		{admin, nil, 2},
	}
	for _, c := range cases {
		synctest.Test(t, func(t *testing.T) {
			f, handlers := newFixture(t, Config{Dir: t.TempDir()})
			wantOK(t, "opening the files", f.open(handlers))
			_, secret, err := f.tokens.create("monitor", c.access, c.keys, time.Hour)
			wantOK(t, "creating a token", err)

			for range 2 {
				r := jsonRequest(t, frostfedv1connect.MemberServiceCheckHealthProcedure, secret, `{}`)
				f.authenticate(f.tokenAuthenticator()).ServeHTTP(httptest.NewRecorder(), r)
			}

			if got := f.fake.probeCount.Load(); got != c.wantProbes {
				t.Errorf("%v with keys %v: two calls caused %d probes, want %d", c.access, c.keys, got, c.wantProbes)
			}
		})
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
			n := countValues(frostfedv1connect.MemberServiceCreateProposalProcedure, kind, body)
			if n < 0 || n > len(body) {
				t.Errorf("%d bytes of %s count as %d values", len(body), kind, n)
			}
		}
	})
}
