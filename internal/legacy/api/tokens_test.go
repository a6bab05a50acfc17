package api

import (
	"testing"
	"time"

	"connectrpc.com/connect"

	"github.com/frostfed/frostfed/api/client"
	v1 "github.com/frostfed/frostfed/api/v1"
)

// TestTradeSession gets a page in as its browser does: over TCP, with nothing but the secret,
// which works once.
func TestTradeSession(t *testing.T) {
	m := newMember(t, nil)
	secret := ok[v1.NewSessionResponse](t)(m.client.NewSession(t.Context(), ask(&v1.NewSessionRequest{}))).Secret
	url := m.remote()
	page := dial(t, client.Target{Address: url})
	trade := ask(&v1.TradeSessionRequest{Secret: secret})
	got := ok[v1.TradeSessionResponse](t)(page.TradeSession(t.Context(), trade))
	if left := time.Until(time.Unix(got.Expires, 0)); got.Token == "" || got.Token == secret || left > sessionTime || left < sessionTime-time.Minute {
		t.Errorf("session %v", got)
	}
	_, err := page.TradeSession(t.Context(), trade)
	wantDenied(t, err, connect.CodeUnauthenticated, "secret")
	ok[v1.StopResponse](t)(dial(t, client.Target{Address: url, Token: got.Token}).Stop(t.Context(), ask(&v1.StopRequest{}))) // it has all rights
	<-m.stopped
}

func TestSessionsEnd(t *testing.T) {
	now := time.Now()
	s := tokens{now: func() time.Time { return now }}
	_, early := s.open(rights{})
	now = now.Add(secretTime)
	if _, _, err := s.trade(early); err != errSecret {
		t.Errorf("a secret after a minute: %v", err)
	}
	_, first := s.open(rights{})
	for range maxSessions {
		s.open(rights{})
	}
	if _, _, err := s.trade(first); err != errSecret || len(s.secrets) != maxSessions {
		t.Errorf("%d secrets, %v", len(s.secrets), err)
	}
}

func wantDenied(t *testing.T, err error, code connect.Code, reason string) {
	t.Helper()
	d := detail[*v1.Denial](err)
	if connect.CodeOf(err) != code || d == nil || (*d).Reason != reason || Hint(err) == "" {
		t.Errorf("got %v, %v, hint %q; want %v because of %q", err, d, Hint(err), code, reason)
	}
}
