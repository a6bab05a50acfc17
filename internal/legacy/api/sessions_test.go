package api

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	"github.com/frostfed/frostfed/api/client"
	v1 "github.com/frostfed/frostfed/api/v1"
)

// session opens a session with all rights, as a browser does.
func (m *member) session(url string) (name, token string) {
	t := m.t
	opened := ok[v1.NewSessionResponse](t)(m.client.NewSession(t.Context(), ask(&v1.NewSessionRequest{})))
	browser, request := dial(t, client.Target{Address: url}), ask(&v1.TradeSessionRequest{Secret: opened.Secret})
	return opened.Name, ok[v1.TradeSessionResponse](t)(browser.TradeSession(t.Context(), request)).Token
}

func TestSessionCannotMakeCredentials(t *testing.T) {
	m := newMember(t, nil)
	url := m.remote()
	_, token := m.session(url)
	for _, address := range []string{url, m.socket} {
		page := dial(t, client.Target{Address: address, Token: token})
		_, err := page.NewSession(t.Context(), ask(&v1.NewSessionRequest{}))
		wantDenied(t, err, connect.CodePermissionDenied, "right")
		_, err = page.NewToken(t.Context(), ask(&v1.NewTokenRequest{Name: "x", Rights: &v1.Rights{Pay: true}}))
		wantDenied(t, err, connect.CodePermissionDenied, "right")
	}
}

func TestSessionsCanBeListedAndRevoked(t *testing.T) {
	m := newMember(t, nil)
	ctx, url := t.Context(), m.remote()
	name, token := m.session(url)
	pending := ok[v1.NewSessionResponse](t)(m.client.NewSession(ctx, ask(&v1.NewSessionRequest{})))
	wantList := func(want ...string) {
		t.Helper()
		var got []string
		list := ok[v1.ListTokensResponse](t)(m.client.ListTokens(ctx, ask(&v1.ListTokensRequest{})))
		for _, entry := range list.Tokens {
			got = append(got, entry.Name, entry.State)
		}
		if !slices.Equal(got, want) {
			t.Errorf("ListTokens has %q, want %q", got, want)
		}
	}
	wantList(name, "valid", pending.Name, "pending")

	page := dial(t, client.Target{Address: url, Token: token})
	stream, err := page.StreamEvents(ctx, ask(&v1.StreamEventsRequest{}))
	if err != nil || !stream.Receive() {
		t.Fatalf("the stream did not open: %v", err)
	}
	defer func() { _ = stream.Close() }()
	for _, name := range []string{name, name, pending.Name} {
		ok[v1.RevokeTokenResponse](t)(m.client.RevokeToken(ctx, ask(&v1.RevokeTokenRequest{Name: name})))
	}
	wantList(name, "revoked", pending.Name, "revoked")
	for stream.Receive() {
	}
	wantDenied(t, stream.Err(), connect.CodeUnauthenticated, "revoked")
	_, err = page.GetStatus(ctx, ask(&v1.GetStatusRequest{}))
	wantDenied(t, err, connect.CodeUnauthenticated, "revoked")
	_, err = page.TradeSession(ctx, ask(&v1.TradeSessionRequest{Secret: pending.Secret}))
	wantDenied(t, err, connect.CodeUnauthenticated, "secret")
}

func TestCallsEndWhenTheirSessionExpiresOrIsDisplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := tokens{now: time.Now}
		var calls []context.Context
		for range maxSessions + 1 {
			_, secret := all.open(rights{Read: true})
			session, _, err := all.trade(secret)
			if err != nil {
				t.Fatal(err)
			}
			call, end := session.during(t.Context())
			defer end()
			calls = append(calls, call)
		}
		begin := time.Now()
		for i, want := range []struct {
			cause error
			after time.Duration
		}{{errRevoked, 0}, {errExpired, sessionTime}} {
			<-calls[i].Done()
			if got := context.Cause(calls[i]); !errors.Is(got, want.cause) || time.Since(begin) != want.after {
				t.Errorf("call %d ended after %v with %v, want %v and %v",
					i, time.Since(begin), got, want.after, want.cause)
			}
		}
	})
}

func TestLogNamesTheCallerOfEachChange(t *testing.T) {
	m := newMember(t, nil)
	ctx, url := t.Context(), m.remote()
	m.newKey("main")
	token := m.token("payouts", &v1.Rights{Pay: true})
	name, sessionToken := m.session(url)
	payer := dial(t, client.Target{Address: url, Token: token})
	page := dial(t, client.Target{Address: url, Token: sessionToken})

	add := &v1.AddPayoutListRequest{File: payees(t, "week 1", 2)}
	id := ok[v1.AddPayoutListResponse](t)(payer.AddPayoutList(ctx, ask(add))).List.Id
	ok[v1.RemovePayoutListResponse](t)(page.RemovePayoutList(ctx, ask(&v1.RemovePayoutListRequest{ListId: id})))
	add.Options = &v1.PaymentOptions{Force: true}
	_, err := payer.AddPayoutList(ctx, ask(add))
	wantDenied(t, err, connect.CodePermissionDenied, "right")
	ok[v1.GetStatusResponse](t)(payer.GetStatus(ctx, ask(&v1.GetStatusRequest{})))

	log := m.log.String()
	for _, want := range []string{
		`method=NewToken caller="operator socket" result=ok name=payouts`,
		`method=NewSession caller="operator socket" result=ok name=` + name,
		`method=TradeSession caller=` + name + ` result=ok client=127.0.0.1`,
		`method=AddPayoutList caller=payouts result=ok client=127.0.0.1 list_id=` + id,
		`method=RemovePayoutList caller=` + name + ` result=ok client=127.0.0.1 list_id=` + id,
		`method=AddPayoutList caller=payouts result=permission_denied client=127.0.0.1 options_force=true`,
	} {
		if !strings.Contains(log, want) {
			t.Errorf("the log lacks %s; it has\n%s", want, log)
		}
	}
	// Tokens and secrets are texts of rand.Text.
	if found := regexp.MustCompile(`[A-Z2-7]{26}|GetStatus`).FindString(log); found != "" {
		t.Errorf("the log has %s, want no secrets and no calls that only read", found)
	}
}
