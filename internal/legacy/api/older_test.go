package api

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"

	v1 "github.com/frostfed/frostfed/api/v1"
)

// exchange is a call of an older client and what it was answered, or blocks that were mined between two calls.
type exchange struct {
	Mine    int             `json:"mine,omitempty"`
	Method  string          `json:"method,omitempty"`
	Request json.RawMessage `json:"request,omitempty"`
	Status  int             `json:"status,omitempty"`
	Answer  any             `json:"answer,omitempty"` // of an error only the code
}

// TestOlderClient has a payout service of the first version with a public API call this one. testdata/payouts.json has what
// both said then.
func TestOlderClient(t *testing.T) {
	text, err := os.ReadFile("testdata/payouts.json")
	if err != nil {
		t.Fatal(err)
	}
	var exchanges []exchange
	if err := json.Unmarshal(text, &exchanges); err != nil {
		t.Fatal(err)
	}
	m := newMember(t, nil)
	m.newKey("main")
	m.fund("main")
	events := m.watch()
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", m.socket)
	}}}
	r := reader{t: t, now: make(map[string]string)}
	for _, e := range exchanges {
		if e.Mine > 0 {
			events(func(e *v1.StreamEventsResponse) bool { return e.GetSubmitted() != nil })
			m.mine(e.Mine)
			continue
		}
		request := string(e.Request)
		for old, now := range r.now {
			request = strings.ReplaceAll(request, old, now)
		}
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://frostfed/frostfed.v1.MemberService/"+e.Method, strings.NewReader(request))
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Content-Type", "application/json")
		resp, err := client.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(resp.Body)
		resp.Body.Close()
		var answer any
		if err == nil {
			err = json.Unmarshal(body, &answer)
		}
		if err != nil || resp.StatusCode != e.Status {
			t.Fatalf("%s %s: %s, was %d: %v: %s", e.Method, request, resp.Status, e.Status, err, body)
		}
		r.read(e.Method, e.Answer, answer)
	}
}

// reader reads answers as the older client does.
type reader struct {
	t   *testing.T
	now map[string]string // IDs, addresses and the like, by those that the older client saw
}

var (
	words  = regexp.MustCompile(`^[A-Za-z_ ]+$`)
	unique = regexp.MustCompile(`^[0-9a-z]{32,}$`)
)

// read sees that all that the client knows is there and of the same kind. Names of states and the like are what they were.
func (r *reader) read(where string, old, now any) {
	r.t.Helper()
	if got, want := fmt.Sprintf("%T", now), fmt.Sprintf("%T", old); got != want {
		r.t.Errorf("%s is %v, and was %v", where, now, old)
		return
	}
	switch old := old.(type) {
	case map[string]any:
		for name, value := range old {
			r.read(where+"."+name, value, now.(map[string]any)[name])
		}
	case []any:
		if len(now.([]any)) < len(old) {
			r.t.Errorf("%s has fewer elements than it had: %v", where, now)
			return
		}
		for i, value := range old {
			r.read(fmt.Sprintf("%s[%d]", where, i), value, now.([]any)[i])
		}
	case string:
		if now := now.(string); unique.MatchString(old) {
			r.now[old] = now
		} else if words.MatchString(old) && now != old {
			r.t.Errorf("%s is %q, and was %q", where, now, old)
		}
	}
}
