package api

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"
	"golang.org/x/net/http2"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/frostfed/frostfed/api/client"
	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/api/v1/frostfedv1connect"
	"github.com/frostfed/frostfed/internal/httpd"
	"github.com/frostfed/frostfed/internal/policy"
)

// TestNeeds checks that each method requires a right, so that a new method must say who may call it.
func TestNeeds(t *testing.T) {
	methods := v1.File_v1_frostfed_proto.Services().ByName("MemberService").Methods()
	for i := range methods.Len() {
		if name := procedure(methods.Get(i)); needs[name] == 0 {
			t.Errorf("%s is missing in needs", name)
		}
	}
	if len(needs) != methods.Len() {
		t.Errorf("needs has %d methods, the service %d", len(needs), methods.Len())
	}
}

// TestForce wants every request that can override the policy to need the right admin.
func TestForce(t *testing.T) {
	var found int
	methods := v1.File_v1_frostfed_proto.Services().ByName("MemberService").Methods()
	for i := range methods.Len() {
		kind, err := protoregistry.GlobalTypes.FindMessageByName(methods.Get(i).Input().FullName())
		if err != nil {
			t.Fatal(err)
		}
		request := kind.New()
		if !force(request) {
			continue
		}
		found++
		if err := new(service).limit(t.Context(), rights{Read: true, Pay: true, Sign: []string{"main"}}, request.Interface()); err != errForce {
			t.Errorf("%s: %v", methods.Get(i).Name(), err)
		}
	}
	if found != 4 { // AddPayoutList, Pay, SignTransaction, SignMessage
		t.Errorf("%d methods have a field force", found)
	}
}

// force sets the fields of this name, and reports whether there are any.
func force(m protoreflect.Message) (found bool) {
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		if f.Name() == "force" {
			m.Set(f, protoreflect.ValueOfBool(true))
			found = true
		} else if f.Message() != nil && !f.IsList() && !f.IsMap() {
			if part := m.NewField(f); force(part.Message()) {
				m.Set(f, part)
				found = true
			}
		}
	}
	return found
}

func procedure(m protoreflect.MethodDescriptor) string {
	return "/" + string(m.Parent().FullName()) + "/" + string(m.Name())
}

// serve runs a server until the test ends.
func (m *member) serve(serve func(context.Context) error) {
	done := make(chan error)
	go func() { done <- serve(m.t.Context()) }()
	m.t.Cleanup(func() {
		if err := <-done; err != nil {
			m.t.Error(err)
		}
	})
}

// remote serves callers with a token over TCP, and returns the address.
func (m *member) remote(hosts ...string) string {
	m.t.Helper()
	l, api := listenTCP(m.t), m.api
	m.serve(func(ctx context.Context) error { return api.ServeRemote(ctx, l, hosts, nil) })
	return "http://" + l.Addr().String()
}

// page serves the page over TCP, and returns the address.
func (m *member) page(hosts ...string) string {
	m.t.Helper()
	l := listenTCP(m.t)
	m.serve(func(ctx context.Context) error { return m.api.ServePage(ctx, l, hosts, nil) })
	return "http://" + l.Addr().String()
}

func dial(t *testing.T, target client.Target) frostfedv1connect.MemberServiceClient {
	t.Helper()
	c, err := client.Dial(target)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func (m *member) token(name string, r *v1.Rights) string {
	m.t.Helper()
	return ok[v1.NewTokenResponse](m.t)(m.client.NewToken(m.t.Context(), ask(&v1.NewTokenRequest{Name: name, Rights: r}))).Token
}

// TestRights calls every method with each token that lacks the right, the protocols by turns.
func TestRights(t *testing.T) {
	m := newMember(t, nil)
	url := m.remote()
	m.newKey("main")
	allowed := map[string]func(right) bool{
		"":                                      func(need right) bool { return need == rightNone },
		m.token("read", &v1.Rights{Read: true}): func(need right) bool { return need <= rightRead },
		m.token("pay", &v1.Rights{Pay: true}):   func(need right) bool { return need <= rightPay },
		m.token("sign", &v1.Rights{Sign: []string{"main"}}): func(need right) bool { return need <= rightRead || need == rightSign },
	}
	methods := v1.File_v1_frostfed_proto.Services().ByName("MemberService").Methods()
	protocols, calls := []connect.ClientOption{connect.WithProtoJSON(), connect.WithGRPC(), connect.WithGRPCWeb()}, 0
	for i := range methods.Len() {
		method := methods.Get(i)
		name := procedure(method)
		for token, may := range allowed {
			if may(needs[name]) {
				continue // the others are tested by what they do
			}
			want, reason := connect.CodePermissionDenied, "right"
			if token == "" {
				want, reason = connect.CodeUnauthenticated, "missing"
			}
			calls++
			protocol := protocols[calls%len(protocols)]
			client := connect.NewClient[v1.StopRequest, v1.StopResponse](&http.Client{Transport: bearer{h2c(), token}}, url+name, protocol)
			var err error
			if method.IsStreamingServer() {
				var stream *connect.ServerStreamForClient[v1.StopResponse]
				if stream, err = client.CallServerStream(t.Context(), ask(&v1.StopRequest{})); err == nil {
					stream.Receive()
					err = errors.Join(stream.Err(), stream.Close())
				}
			} else {
				_, err = client.CallUnary(t.Context(), ask(&v1.StopRequest{}))
			}
			if d := detail[*v1.Denial](err); connect.CodeOf(err) != want || d == nil || (*d).Reason != reason || Hint(err) == "" {
				t.Errorf("%s over %T: %v, want %v", name, protocol, err, want)
			}
		}
	}
	select {
	case <-m.stopped:
		t.Error("somebody stopped the member")
	default:
	}
}

// bearer sends a token with each request.
type bearer struct {
	http.RoundTripper
	token string
}

func (b bearer) RoundTrip(r *http.Request) (*http.Response, error) {
	if b.token != "" {
		r = r.Clone(r.Context())
		r.Header.Set("Authorization", "Bearer "+b.token)
	}
	return b.RoundTripper.RoundTrip(r)
}

func h2c() http.RoundTripper {
	tr := &http.Transport{DisableKeepAlives: true, Protocols: new(http.Protocols)}
	tr.Protocols.SetUnencryptedHTTP2(true)
	return tr
}

// TestPortions wants each right to suffice for its purpose, and for no more.
func TestPortions(t *testing.T) {
	m := newMember(t, func(c *policy.Config) { c.External = []string{"/bin/sh", "-c", "cat >/dev/null"} })
	ctx, url := t.Context(), m.remote()
	id := m.newKey("main")
	m.newKey("other")
	file := payees(t, "week 1", 2)

	reader := dial(t, client.Target{Address: url, Token: m.token("read", &v1.Rights{Read: true})})
	ok[v1.GetStatusResponse](t)(reader.GetStatus(ctx, ask(&v1.GetStatusRequest{})))

	payer := dial(t, client.Target{Address: url, Token: m.token("pay", &v1.Rights{Pay: true})})
	ok[v1.AddPayoutListResponse](t)(payer.AddPayoutList(ctx, ask(&v1.AddPayoutListRequest{File: file})))
	_, err := payer.Pay(ctx, ask(&v1.PayRequest{List: &v1.PayRequest_File{File: file}, Options: &v1.PaymentOptions{Force: true}}))
	wantDenied(t, err, connect.CodePermissionDenied, "right")

	signer := dial(t, client.Target{Address: url, Token: m.token("sign", &v1.Rights{Sign: []string{"main"}})})
	for _, key := range []string{"main", id, id[:8]} {
		ok[v1.SignMessageResponse](t)(signer.SignMessage(ctx, ask(&v1.SignMessageRequest{Key: key, Message: []byte(key)})))
	}
	_, err = signer.SignMessage(ctx, ask(&v1.SignMessageRequest{Key: "other", Message: []byte("x")}))
	wantDenied(t, err, connect.CodePermissionDenied, "right")
	_, err = signer.SignMessage(ctx, ask(&v1.SignMessageRequest{Key: "main", Message: []byte("x"), Force: true}))
	wantDenied(t, err, connect.CodePermissionDenied, "right")

	// The same tokens narrow what a caller of the operator's socket may do.
	onSocket := dial(t, client.Target{Address: m.socket, Token: m.token("narrow", &v1.Rights{Read: true})})
	ok[v1.GetStatusResponse](t)(onSocket.GetStatus(ctx, ask(&v1.GetStatusRequest{})))
	_, err = onSocket.Leave(ctx, ask(&v1.LeaveRequest{}))
	wantDenied(t, err, connect.CodePermissionDenied, "right")
}

func TestReadSocket(t *testing.T) {
	m := newMember(t, nil)
	path := socketPath(t)
	l, err := Listen(path, 0o660)
	if err != nil {
		t.Fatal(err)
	}
	m.serve(func(ctx context.Context) error { return m.api.ServeReader(ctx, l) })
	reader := client.Socket(path)
	ok[v1.GetStatusResponse](t)(reader.GetStatus(t.Context(), ask(&v1.GetStatusRequest{})))
	_, err = reader.Stop(t.Context(), ask(&v1.StopRequest{}))
	wantDenied(t, err, connect.CodePermissionDenied, "right")
	_, err = dial(t, client.Target{Address: path, Token: m.token("pay", &v1.Rights{Pay: true})}).NewAddress(t.Context(), ask(&v1.NewAddressRequest{}))
	wantDenied(t, err, connect.CodePermissionDenied, "right")
}

// TestTokensEnd wants a reason from tokens that are wrong or over, also after a restart, and
// calls in progress to end with them.
func TestTokensEnd(t *testing.T) {
	m := newMember(t, nil)
	file := filepath.Join(t.TempDir(), "tokens.json")
	m.api.service.tokens.path = file
	url := m.remote()
	status := func(url, token string) error {
		_, err := dial(t, client.Target{Address: url, Token: token}).GetStatus(t.Context(), ask(&v1.GetStatusRequest{}))
		return err
	}
	wantDenied(t, status(url, ""), connect.CodeUnauthenticated, "missing")
	wantDenied(t, status(url, "guessed"), connect.CodeUnauthenticated, "unknown")

	page, old := m.token("page", &v1.Rights{Read: true}), m.token("old", &v1.Rights{Read: true})
	stream, err := dial(t, client.Target{Address: url, Token: page}).StreamEvents(t.Context(), ask(&v1.StreamEventsRequest{}))
	if err != nil || !stream.Receive() {
		t.Fatal(err, stream.Err())
	}
	defer stream.Close()
	ok[v1.RevokeTokenResponse](t)(m.client.RevokeToken(t.Context(), ask(&v1.RevokeTokenRequest{Name: "page"})))
	for stream.Receive() {
	}
	wantDenied(t, stream.Err(), connect.CodeUnauthenticated, "revoked")
	wantDenied(t, status(url, page), connect.CodeUnauthenticated, "revoked")

	body, err := os.ReadFile(file)
	if err != nil || strings.Contains(string(body), page) || strings.Contains(string(body), old) {
		t.Errorf("the file holds a token, or nothing: %v", err)
	}
	if info, err := os.Stat(file); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("mode %v, %v", info.Mode(), err)
	}
	m.deps.Tokens = file
	if m.api, err = New(m.deps); err != nil {
		t.Fatal(err)
	}
	url = m.remote()
	wantDenied(t, status(url, page), connect.CodeUnauthenticated, "revoked")
	if err := status(url, old); err != nil {
		t.Errorf("a token after a restart: %v", err)
	}
	m.api.service.tokens.now = func() time.Time { return time.Now().Add(tokenTime) }
	wantDenied(t, status(url, old), connect.CodeUnauthenticated, "expired")

	if err := os.WriteFile(file, []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := New(m.deps); !errors.Is(err, errTokenFile) {
		t.Errorf("a damaged file: %v", err)
	}
}

func TestNewTokenRefuses(t *testing.T) {
	m := newMember(t, nil)
	m.token("page", &v1.Rights{Read: true})
	for _, c := range []struct {
		request *v1.NewTokenRequest
		code    connect.Code
	}{
		{&v1.NewTokenRequest{Name: "page", Rights: &v1.Rights{Read: true}}, connect.CodeAlreadyExists},
		{&v1.NewTokenRequest{Name: "a b", Rights: &v1.Rights{Read: true}}, connect.CodeInvalidArgument},
		{&v1.NewTokenRequest{Name: "none"}, connect.CodeInvalidArgument},
		{&v1.NewTokenRequest{Name: "all", Rights: &v1.Rights{Admin: true}}, connect.CodeInvalidArgument},
		{&v1.NewTokenRequest{Name: "key", Rights: &v1.Rights{Sign: []string{"nobody's"}}}, connect.CodeNotFound},
		{&v1.NewTokenRequest{Name: "long", Rights: &v1.Rights{Read: true}, ValidSeconds: 1 << 62}, connect.CodeInvalidArgument},
	} {
		if _, err := m.client.NewToken(t.Context(), ask(c.request)); connect.CodeOf(err) != c.code {
			t.Errorf("%v: %v, want %v", c.request, err, c.code)
		}
	}
	list := ok[v1.ListTokensResponse](t)(m.client.ListTokens(t.Context(), ask(&v1.ListTokensRequest{}))).Tokens
	if len(list) != 1 || list[0].Name != "page" || list[0].State != "valid" || !list[0].Rights.Read || list[0].Rights.Pay {
		t.Errorf("tokens %v", list)
	}
}

// TestForeign calls as pages of other sites would, one of them by DNS rebinding.
func TestForeign(t *testing.T) {
	m := newMember(t, nil)
	token := m.token("page", &v1.Rights{Read: true})
	m.foreign(token, m.remote("pool.example"))
	m.foreign(token, m.page("pool.example"))
}

func (m *member) foreign(token, url string) {
	t := m.t
	t.Helper()
	host := strings.TrimPrefix(url, "http://")
	for _, c := range []struct{ host, origin, reason string }{
		{host, "", ""},
		{host, "http://" + host, ""},
		{"Pool.example:80", "https://Pool.example:80", ""},
		{"evil.example", "", "host"},
		{host, "https://evil.example", "origin"},
		{host, "null", "origin"},
	} {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url+frostfedv1connect.MemberServiceGetStatusProcedure, strings.NewReader("{}"))
		if err != nil {
			t.Fatal(err)
		}
		r.Host = c.host
		r.Header = http.Header{"Content-Type": {"application/json"}, "Authorization": {"Bearer " + token}}
		if c.origin != "" {
			r.Header.Set("Origin", c.origin)
		}
		res, err := (&http.Client{Transport: &http.Transport{DisableKeepAlives: true}}).Do(r)
		if err != nil {
			t.Fatal(err)
		}
		var body struct {
			Details []struct{ Debug struct{ Reason, Text string } }
		}
		err = json.NewDecoder(res.Body).Decode(&body)
		res.Body.Close()
		switch {
		case err != nil:
			t.Error(err)
		case c.reason == "":
			if res.StatusCode != http.StatusOK {
				t.Errorf("%v: %v", c, res.Status)
			}
		case res.StatusCode != http.StatusForbidden || len(body.Details) != 2 || body.Details[0].Debug.Reason != c.reason || body.Details[1].Debug.Text == "":
			t.Errorf("%v: %v, %v", c, res.Status, body)
		}
	}
}

// TestTLS wants the certificate that a member makes to be the only one that its clients trust.
func TestTLS(t *testing.T) {
	m := newMember(t, nil)
	dir := t.TempDir()
	cert, key := filepath.Join(dir, "api.crt"), filepath.Join(dir, "api.key")
	if err := SelfSigned(cert, key, []string{"pool.example"}, []net.IP{net.IPv4(127, 0, 0, 1)}); err != nil {
		t.Fatal(err)
	}
	before, _ := os.ReadFile(cert)
	if err := SelfSigned(cert, key, nil, nil); err != nil {
		t.Fatal(err)
	}
	if after, err := os.ReadFile(cert); err != nil || string(after) != string(before) {
		t.Errorf("the certificate changed: %v", err)
	}
	if info, err := os.Stat(key); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the key has mode %v, %v", info.Mode(), err)
	}
	if _, err := LoadTLS(cert, key, []string{"other.example"}); !errors.Is(err, ErrCertificate) {
		t.Errorf("a name that the certificate lacks: %v", err)
	}
	config, err := LoadTLS(cert, key, []string{"pool.example"})
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	m.serve(func(ctx context.Context) error { return m.api.ServeRemote(ctx, l, nil, config) })
	target := client.Target{Address: "https://" + l.Addr().String(), Token: m.token("page", &v1.Rights{Read: true}), CertFile: cert}
	ok[v1.GetStatusResponse](t)(dial(t, target).GetStatus(t.Context(), ask(&v1.GetStatusRequest{})))
	target.CertFile = ""
	if _, err := dial(t, target).GetStatus(t.Context(), ask(&v1.GetStatusRequest{})); err == nil {
		t.Error("a client trusts a certificate that it does not know")
	}
}

// TestStrangerSendsMuch wants a caller without a token to be refused before its request is read,
// and only small requests from one that reads.
func TestStrangerSendsMuch(t *testing.T) {
	m := newMember(t, nil)
	body, sent := io.Pipe() // the server gets a header, and nothing after it
	defer sent.Close()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, m.remote()+frostfedv1connect.MemberServicePayProcedure, body)
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Content-Type", "application/json")
	page := m.token("page", &v1.Rights{Read: true})
	_, err = dial(t, client.Target{Address: m.remote(), Token: page}).GetRequest(t.Context(), ask(&v1.GetRequestRequest{Id: strings.Repeat("a", smallBody)}))
	if connect.CodeOf(err) != connect.CodeResourceExhausted {
		t.Errorf("a large request of a reader: %v", err)
	}
	res, err := h2c().RoundTrip(r)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusUnauthorized {
		t.Error(res.Status)
	}
}

// TestPageTakesLittle wants a connection to the page to carry one request at a time: a stranger may ask for files and
// never read them.
func TestPageTakesLittle(t *testing.T) {
	m := newMember(t, nil)
	cert, key := filepath.Join(t.TempDir(), "crt"), filepath.Join(t.TempDir(), "key")
	if err := SelfSigned(cert, key, nil, nil); err != nil {
		t.Fatal(err)
	}
	config, err := LoadTLS(cert, key, nil)
	if err != nil {
		t.Fatal(err)
	}
	for scheme, config := range map[string]*tls.Config{"http": nil, "https": config} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		m.serve(func(ctx context.Context) error { return m.api.ServePage(ctx, l, nil, config) })
		for name, two := range map[string]bool{"HTTP/1.1": false, "HTTP/2": true} {
			tr := &http.Transport{DisableKeepAlives: true, Protocols: new(http.Protocols), TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
			tr.Protocols.SetHTTP1(!two)
			tr.Protocols.SetHTTP2(two)
			tr.Protocols.SetUnencryptedHTTP2(two)
			r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, scheme+"://"+l.Addr().String()+"/", nil)
			if err != nil {
				t.Fatal(err)
			}
			res, err := tr.RoundTrip(r)
			if err == nil {
				err = res.Body.Close()
			}
			if (err != nil) != two {
				t.Errorf("%s over %s: %v", name, scheme, err)
			}
		}
	}
}

// TestCallsAtOnce wants a connection to carry no more calls than httpd.MaxStreams: those of strangers take memory, too.
func TestCallsAtOnce(t *testing.T) {
	m := newMember(t, nil)
	conn, err := net.Dial("tcp", strings.TrimPrefix(m.remote(), "http://"))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := io.WriteString(conn, http2.ClientPreface); err != nil {
		t.Fatal(err)
	}
	framer := http2.NewFramer(conn, conn)
	if err := framer.WriteSettings(); err != nil {
		t.Fatal(err)
	}
	frame, err := framer.ReadFrame()
	if err != nil {
		t.Fatal(err)
	}
	settings, ok := frame.(*http2.SettingsFrame)
	if !ok {
		t.Fatalf("the server begins with %v", frame)
	}
	if most, _ := settings.Value(http2.SettingMaxConcurrentStreams); most != httpd.MaxStreams {
		t.Errorf("%d calls at once", most)
	}
}

// A program that was made for another version of the API is told so, whatever it speaks.
func TestUnknownMethod(t *testing.T) {
	m := newMember(t, nil)
	for _, protocol := range [][]connect.ClientOption{nil, {connect.WithProtoJSON()}, {connect.WithGRPCWeb()}} {
		client := connect.NewClient[v1.GetStatusRequest, v1.GetStatusResponse](unixClient(m.socket, false), "http://frostfed/frostfed.v1.MemberService/GetWeather", protocol...)
		_, err := client.CallUnary(t.Context(), ask(&v1.GetStatusRequest{}))
		wantCode(t, err, connect.CodeUnimplemented, ExitError)
		if !strings.Contains(Hint(err), "frostfed test: ") {
			t.Errorf("the hint is %q", Hint(err))
		}
	}
}
