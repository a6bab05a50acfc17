package access

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"
	"pgregory.net/rapid"

	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/api/v1/frostfedv1connect"
	_ "github.com/frostfed/frostfed/internal/testutil/fixed"
	"github.com/frostfed/frostfed/internal/testutil/level"
)

// TestCredentialsMatchTheModel runs random sequences of token and session operations, restarts and disk failures.
func TestCredentialsMatchTheModel(t *testing.T) {
	level.FewCases(t)
	names := rapid.SampledFrom([]string{"shop", "shop2", "Shop"})
	accessLevels := rapid.SampledFrom([]pb.AccessLevel{read, propose, approve, admin})
	keys := rapid.SampledFrom([][]string{nil, {"keys/ca"}})
	lifetimes := rapid.SampledFrom([]time.Duration{24 * time.Hour, time.Hour, time.Second})
	margins := rapid.SampledFrom([]time.Duration{0, time.Nanosecond})

	rapid.Check(t, func(rt *rapid.T) {
		inBubble(t, rt, func(t *testing.T) {
			m := newModel(t, rt.Fatalf)
			pick := func() *issuedSecret {
				age := rapid.IntRange(1, len(m.secrets)).Draw(rt, "age")
				return m.secrets[len(m.secrets)-age]
			}
			create := func() {
				m.create(names.Draw(rt, "name"), accessLevels.Draw(rt, "access"), lifetimes.Draw(rt, "lifetime"),
					keys.Draw(rt, "keys")...)
			}
			revoke := func() { m.revoke(pick().name) }
			wait := func() { m.waitUntil(pick().expires.Add(-margins.Draw(rt, "margin"))) }
			openSession := func() *issuedSecret {
				if len(m.current) >= maxSessions {
					rt.Skip("too many sessions for the model")
				}
				return m.openSession(accessLevels.Draw(rt, "access"))
			}

			create()
			rt.Repeat(map[string]func(*rapid.T){
				"create":                  func(*rapid.T) { create() },
				"create on a broken disk": func(*rapid.T) { m.withBrokenDisk(create) },
				"revoke":                  func(*rapid.T) { revoke() },
				"revoke on a broken disk": func(*rapid.T) { m.withBrokenDisk(revoke) },
				"open a session":          func(*rapid.T) { openSession() },
				"log in":                  func(*rapid.T) { m.redeem(openSession()) },
				"redeem":                  func(*rapid.T) { m.redeem(pick()) },
				"use":                     func(*rapid.T) { m.use(pick()) },
				"wait for expiry":         func(*rapid.T) { wait() },
				"restart":                 func(*rapid.T) { m.restart() },
				"":                        func(*rapid.T) { m.check() },
			})
			m.tryAllSecrets()
		})
	})
}

// inBubble runs f in a synctest bubble. rapid ends a case by panicking, so a panic is passed on to the caller.
func inBubble(t *testing.T, rt *rapid.T, f func(*testing.T)) {
	var panicked any
	synctest.Test(t, func(t *testing.T) {
		defer func() { panicked = recover() }()
		f(t)
	})

	// rapid compares stack traces while shrinking, so a failure must not panic on the same line as a discarded case.
	if _, isCrash := panicked.(runtime.Error); isCrash || rt.Failed() {
		rt.Fatalf("%v", panicked)
	}
	if panicked != nil {
		panic(panicked)
	}
}

// An issuedSecret is the model's record of a token, a session's one-time secret or a session's bearer token.
type issuedSecret struct {
	name, text string
	access     pb.AccessLevel
	hasKeys    bool
	expires    time.Time

	isSession, isOneTime, isRevoked, isLoggedOut bool

	isFromDisk bool // the server has restarted since it was issued

	isRevocationUnsaved bool // it was revoked on a broken disk, so a restart brings it back

	// calls has a channel for each running call, which receives the response when the call ends.
	calls []chan string
}

func (s *issuedSecret) state() pb.Token_State {
	switch {
	case s.isRevoked:
		return pb.Token_STATE_REVOKED
	case s.isLoggedOut:
		return pb.Token_STATE_LOGGED_OUT
	case time.Until(s.expires) <= 0:
		return pb.Token_STATE_EXPIRED
	case s.isOneTime:
		return pb.Token_STATE_PENDING
	}
	return pb.Token_STATE_VALID
}

// A model applies each operation to a real server and to its own records, and fails if they disagree. It must run in
// a synctest bubble. It doesn't cover the limits on the number of tokens and sessions.
type model struct {
	t      *testing.T
	fatalf func(format string, args ...any)

	server       adminService
	dir          string
	isDiskBroken bool
	isLogSlow    bool   // whether the member fails to take back approvals in time
	lastRevoked  string // the last credential whose approvals the server took back

	// approving has a channel for each credential with an approval on its way to the member. Closing it delivers that.
	approving map[string]chan struct{}

	secrets []*issuedSecret          // every secret ever issued, oldest first
	current map[string]*issuedSecret // the secrets that the server should still know, by name
}

func newModel(t *testing.T, fatalf func(string, ...any)) *model {
	m := &model{t: t, fatalf: fatalf, dir: t.TempDir(), current: make(map[string]*issuedSecret)}
	m.start()
	t.Cleanup(m.stop)
	return m
}

// start opens a server on which every admitted call runs until its context ends, like a stream.
func (m *model) start() {
	m.server = adminService{New(Config{Dir: m.dir})}
	m.approving = make(map[string]chan struct{})
	m.must(m.server.open(Handlers{
		API: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			<-r.Context().Done()
			fmt.Fprint(w, "interrupted")
		}),
		Ready: func(context.Context) (bool, error) { return true, nil },
		Revoke: func(_ context.Context, credential string) error {
			m.lastRevoked = credential
			if m.isLogSlow {
				return errors.New("the log is slow")
			}
			return nil
		},
		LeftOpen: func(context.Context, string) *pb.LeftOpen { return new(pb.LeftOpen) },
	}))
}

func (m *model) stop() {
	for _, release := range m.approving {
		close(release)
	}
	m.must(m.server.Close())
	synctest.Wait()
}

func (m *model) restart() {
	m.stop()
	m.start()

	maps.DeleteFunc(m.current, func(_ string, s *issuedSecret) bool { return s.isSession })
	for _, s := range m.secrets {
		s.calls = nil
		s.isFromDisk = true
		s.isRevoked = s.isRevoked && !s.isRevocationUnsaved
		s.isRevocationUnsaved = false
	}
}

// withBrokenDisk runs an operation while the token file can't be written.
func (m *model) withBrokenDisk(operation func()) {
	m.must(os.Rename(m.dir, m.dir+".away"))
	m.isDiskBroken = true
	defer func() { // rapid may abandon the operation while shrinking
		m.isDiskBroken = false
		m.must(os.Rename(m.dir+".away", m.dir))
	}()
	operation()
}

func (m *model) waitUntil(when time.Time) {
	time.Sleep(time.Until(when)) //nolint:forbidigo // only advances the bubble's virtual clock
}

func (m *model) record(s *issuedSecret, lifetime time.Duration) *issuedSecret {
	s.expires = time.Now().Add(lifetime)
	m.secrets = append(m.secrets, s)
	m.current[s.name] = s
	return s
}

// create returns the new token, or nil if the server correctly refused to create it.
func (m *model) create(name string, access pb.AccessLevel, lifetime time.Duration, keys ...string) *issuedSecret {
	request := &pb.CreateTokenRequest{Name: name, AccessLevel: access, SigningKeys: keys, Ttl: durationpb.New(lifetime)}
	response, err := m.server.CreateToken(m.t.Context(), request)

	if old := m.current[name]; old != nil && old.state() == pb.Token_STATE_VALID {
		m.wantReason("creating "+name, err, pb.ErrorInfo_REASON_NAME_TAKEN)
		return nil
	}
	if m.isDiskBroken {
		m.wantReason("creating "+name, err, pb.ErrorInfo_REASON_INTERNAL)
		return nil
	}
	m.must(err)
	m.noteSaved()
	return m.record(&issuedSecret{name: name, text: response.Secret, access: access, hasKeys: len(keys) > 0}, lifetime)
}

func (m *model) openSession(access pb.AccessLevel) *issuedSecret {
	name, text := m.server.tokens.openSession(access)
	s := &issuedSecret{name: name, text: text, access: access, isSession: true, isOneTime: true}
	return m.record(s, 5*time.Minute)
}

// redeem presents any secret as a session's one-time secret.
func (m *model) redeem(s *issuedSecret) {
	_, text, err := m.server.tokens.redeem(s.text)

	if m.current[s.name] != s || s.state() != pb.Token_STATE_PENDING {
		m.wantReason("trading "+m.label(s), err, badToken)
		return
	}
	m.must(err)
	m.record(&issuedSecret{name: s.name, text: text, access: s.access, isSession: true}, 12*time.Hour)
}

func (m *model) logOut(s *issuedSecret) {
	_, err := m.server.EndSession(m.callerContext(s), new(pb.EndSessionRequest))
	if !s.isSession {
		m.wantReason("logging out "+m.label(s), err, pb.ErrorInfo_REASON_REJECTED)
		return
	}
	m.must(err)
	s.isLoggedOut = true
}

// callerContext returns the context of a call that was authenticated with s, even if s has ended since.
func (m *model) callerContext(s *issuedSecret) context.Context {
	g, _ := m.server.tokens.lookUp(s.text) // returns a grant that has ended along with the error
	return context.WithValue(m.t.Context(), callerKey{}, caller{g, new(http.Request)})
}

// beginApproval passes a call through the guard, and holds it just before it reaches the member.
func (m *model) beginApproval(s *issuedSecret, request connect.AnyRequest) {
	release := make(chan struct{})
	var isAdmitted atomic.Bool
	call := m.server.Interceptor().WrapUnary(func(context.Context, connect.AnyRequest) (connect.AnyResponse, error) {
		isAdmitted.Store(true)
		<-release
		return connect.NewResponse(new(pb.Proposal)), nil
	})
	go call(m.callerContext(s), request)
	synctest.Wait()

	m.approving[s.name] = release
	if got, want := isAdmitted.Load(), s.state() == pb.Token_STATE_VALID; got != want {
		m.fatalf("an approval with %s was admitted = %t, want %t", m.label(s), got, want)
	}
	if !isAdmitted.Load() {
		m.deliverApproval(s.name)
	}
}

func (m *model) deliverApproval(name string) {
	close(m.approving[name])
	delete(m.approving, name)
	synctest.Wait()
}

func (m *model) revoke(name string) {
	m.lastRevoked = ""
	result := make(chan error, 1)
	go func() { result <- errorOf(m.server.RevokeToken(m.t.Context(), &pb.RevokeTokenRequest{Name: name})) }()
	synctest.Wait()
	if m.approving[name] != nil {
		if m.lastRevoked != "" {
			m.fatalf("the revocation took back the credential's approvals while another was still on its way")
		}
		m.deliverApproval(name)
	}
	err := <-result

	s := m.current[name]
	switch {
	case s != nil && m.isDiskBroken && !s.isSession:
		m.wantReason("revoking "+name, err, pb.ErrorInfo_REASON_OUTCOME_UNKNOWN)
		s.isRevocationUnsaved = s.isRevocationUnsaved || !s.isRevoked
		if !strings.Contains(err.Error(), "would work again after a restart") {
			m.fatalf("revoking on a broken disk: %v, want a warning about a restart", err)
		}
	case m.isLogSlow:
		m.wantReason("revoking with a slow log", err, pb.ErrorInfo_REASON_OUTCOME_UNKNOWN)
	case s == nil:
		m.wantReason("revoking a forgotten session", err, pb.ErrorInfo_REASON_NOT_FOUND)
	default:
		m.must(err)
	}
	if s != nil {
		s.isRevoked = true
	}
	if s != nil && !s.isSession && !m.isDiskBroken {
		m.noteSaved()
	}
	if m.lastRevoked != name {
		m.fatalf("the revocation didn't take back the credential's approvals")
	}
}

// noteSaved records that the token file was written, along with every earlier revocation.
func (m *model) noteSaved() {
	for _, s := range m.secrets {
		s.isRevocationUnsaved = false
	}
}

// refusal returns the error expected for a secret that is presented as a bearer token, or "" if it should work.
func (m *model) refusal(s *issuedSecret) string {
	switch {
	case s.isOneTime || m.current[s.name] != s:
		return errUnknown.text
	case s.state() == pb.Token_STATE_REVOKED:
		return errRevoked.text
	case s.state() == pb.Token_STATE_LOGGED_OUT:
		return errLoggedOut.text
	case s.state() == pb.Token_STATE_EXPIRED:
		return errExpired.text
	}
	return ""
}

// use presents any secret as a bearer token, making one call per access level. Admitted calls keep running.
func (m *model) use(s *issuedSecret) {
	calls := []struct {
		procedure string
		isAllowed bool
	}{
		{frostfedv1connect.MemberServiceStreamEventsProcedure, true},
		{frostfedv1connect.MemberServiceCancelSigningRequestProcedure, s.access >= propose},
		{frostfedv1connect.MemberServicePauseProcedure, s.access >= approve && !s.hasKeys},
		{frostfedv1connect.MemberServiceLeaveProcedure, s.access >= admin && !s.hasKeys},
	}
	for _, call := range calls {
		want := m.refusal(s)
		if want == "" && !call.isAllowed {
			want = "permission_denied"
		}

		response := m.call(s, call.procedure)
		m.wantResponse(call.procedure+" with "+m.label(s), response, want)
		if want == "" {
			s.calls = append(s.calls, response)
		}
	}
}

func (m *model) call(s *issuedSecret, procedure string) chan string {
	r := httptest.NewRequestWithContext(m.server.ctx, http.MethodPost, "http://localhost"+procedure, nil)
	r.Header.Set("Authorization", "Bearer "+s.text)
	handler := m.server.authenticate(m.server.tokenAuthenticator())

	response := make(chan string, 1)
	go func() {
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, r)
		response <- w.Body.String()
	}()
	return response
}

// check compares the token list and the running calls with the model. It doesn't present any secrets, so that a
// credential can stay unused until after it's revoked.
func (m *model) check() {
	list := m.server.tokens.list()
	if len(list) != len(m.current) {
		m.fatalf("the server lists %d credentials, want %d", len(list), len(m.current))
	}
	for _, token := range list {
		s := m.current[token.Name]
		if s == nil {
			m.fatalf("the server lists a credential that it should have forgotten")
		} else if token.State != s.state() {
			m.fatalf("%s is listed as %v, want %v", m.label(s), token.State, s.state())
		}
	}

	for _, s := range m.secrets {
		var want string
		if s.state() != pb.Token_STATE_VALID {
			want = "interrupted"
		}
		for _, response := range s.calls {
			m.wantResponse("an earlier call with "+m.label(s), response, want)
		}
		if want != "" {
			s.calls = nil
		}
	}
}

// tryAllSecrets presents every secret issued so far, both as a bearer token and as a one-time secret.
func (m *model) tryAllSecrets() {
	m.check()
	for _, s := range m.secrets {
		m.use(s)
		m.redeem(s)
	}
	m.check()
}

// label identifies a secret in a failure. Session names are random, and rapid only shrinks a failure if its message
// is reproducible.
func (m *model) label(s *issuedSecret) string {
	return fmt.Sprint("secret ", slices.Index(m.secrets, s)+1)
}

// wantResponse checks that a call's response contains want or, if want is empty, that the call is still running.
func (m *model) wantResponse(what string, response chan string, want string) {
	synctest.Wait()
	select {
	case got := <-response:
		if want == "" {
			m.fatalf("%s returned %s, want it to keep running", what, got)
		}
		if !strings.Contains(got, want) {
			m.fatalf("%s returned %s, want %q", what, got, want)
		}
	default:
		if want != "" {
			m.fatalf("%s is still running, want %q", what, want)
		}
	}
}

func (m *model) wantReason(what string, err error, want pb.ErrorInfo_Reason) {
	if got := client.ErrorInfo(toStatus(err)).GetReason(); got != want {
		m.fatalf("%s: error %v with %v, want %v", what, err, got, want)
	}
}

func (m *model) must(err error) {
	if err != nil {
		m.fatalf("unexpected error: %v", err)
	}
}
