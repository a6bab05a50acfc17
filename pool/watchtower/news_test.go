package watchtower_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/pooltest"
	"github.com/frostfed/frostfed/pool/watchtower"
)

type news struct {
	Freshness        string
	Closed, Canceled bool
}

// withHistory serves dir like a member. If history returns "", it has none, like a watchtower.
func withHistory(dir watchtower.Dir, history func() string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if body := history(); body != "" && strings.HasPrefix(r.URL.Path, "/history/bcrt1p") {
			fmt.Fprint(w, body)
			return
		}
		dir.ServeHTTP(w, r)
	})
}

func newsOf(t *testing.T, wt *watchtower.Watchtower) (n news) {
	t.Helper()
	mustSync(t, wt)
	response := httptest.NewRecorder()
	wt.ServeHealth(response, nil)
	must.Do(t, json.Unmarshal(response.Body.Bytes(), &n))
	return n
}

func TestWatchtowerPassesOnWhatHalfOfTheMembersSay(t *testing.T) {
	const (
		current = `{"freshness": "current"}`
		pending = `{"freshness": "pending"}`
		behind  = `{"freshness": "behind"}`
		ended   = `{"freshness": "current", "closed": true, "canceled": true}`
	)
	f := pooltest.New(t)
	f.Publish(addCarry(f))
	tests := []struct {
		histories []string
		want      news
	}{
		{[]string{""}, news{}},
		{[]string{"<html>", `{"closed": true}`}, news{}},
		{[]string{"", "", current}, news{Freshness: "current"}},
		{[]string{current, current, behind}, news{Freshness: "current"}},
		{[]string{current, behind}, news{Freshness: "behind"}},
		{[]string{current, behind, behind}, news{Freshness: "behind"}},
		{[]string{current, pending, behind}, news{Freshness: "pending"}},
		{[]string{`{"freshness": "<b>"}`}, news{Freshness: "pending"}},
		{[]string{current, current, ended}, news{Freshness: "current"}},
		{[]string{current, ended, ended}, news{Freshness: "current", Closed: true, Canceled: true}},
	}
	for _, test := range tests {
		var mirrors []http.Handler
		for _, history := range test.histories {
			mirrors = append(mirrors, withHistory(f.Dir, func() string { return history }))
		}
		wt, _ := newWatchtower(t, f, mirrors...)

		if got := newsOf(t, wt); got != test.want {
			t.Errorf("with the histories %q, got %+v, want %+v", test.histories, got, test.want)
		}
	}
}

func TestWatchtowerOnlyRemembersAClosureOnceTheMembersAreGone(t *testing.T) {
	f := pooltest.New(t)
	f.Publish(addCarry(f))
	var history atomic.Value
	history.Store(`{"freshness": "current", "closed": true}`)
	wt, config := newWatchtower(t, f, withHistory(f.Dir, func() string { return history.Load().(string) }))
	newsOf(t, wt)

	history.Store("")

	want := news{Closed: true}
	if got := newsOf(t, wt); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if got := newsOf(t, must.Get(watchtower.New(config))); got != want {
		t.Errorf("after a restart, got %+v, want %+v", got, want)
	}
}

func TestMemberWithAnOlderStatementCannotVouchForTheLatest(t *testing.T) {
	f := pooltest.New(t)
	f.Publish(addCarry(f))
	old := snapshot(t, f)
	f.Publish(addCarry(f))
	wt, _ := newWatchtower(t, f, f.Dir, withHistory(old.Dir, func() string { return `{"freshness": "current"}` }))
	mustSync(t, wt) // The first polls race, so the older statement may be adopted for a moment.

	if got := newsOf(t, wt); got != (news{}) {
		t.Errorf("got %+v, want no news", got)
	}
}
