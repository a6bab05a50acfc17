package poolsite_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/pool/history"
	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
	"github.com/frostfed/frostfed/internal/testutil/browser"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/pooltest"
	"github.com/frostfed/frostfed/pool"
)

const (
	verified = "Verified in this browser"
	doubted  = "Signed at block 1,234, but may be out of date"
)

// wantAll fails the test unless seen has every value of one of the API's enums, as the history spells it.
func wantAll(t *testing.T, enum map[int32]string, seen []string) {
	t.Helper()
	for number, name := range enum {
		_, word, _ := strings.Cut(strings.ToLower(name), "_")
		if number != 0 && !slices.Contains(seen, word) {
			t.Errorf("no case shows %s on the page", name)
		}
	}
}

// follow is like visit, but much faster, because it only changes the fragment of a page that's already open.
func (s *site) follow(miner string) {
	const script = `(history.replaceState(null, '', %q), dispatchEvent(new Event('hashchange')))`
	browser.Eval[bool](s.Browser, fmt.Sprintf(script, s.link+"&miner="+miner))
}

// historyWith returns a history with more fields.
func historyWith(fields string, activity ...string) string {
	return strings.Replace(historyJSON(activity...), `"ok"`, `"ok", `+fields, 1)
}

// The CLI prints the same summary and explanation as the member's verdict has.
func TestThePageHasWordsForEveryNextPayday(t *testing.T) {
	type schedule = poolstate.Schedule
	s := newSite(t)
	tests := []struct {
		schedule   schedule
		local      history.Local
		want, tone string
	}{
		{want: "Not scheduled"},
		{schedule: schedule{Next: 200}, want: "Block 200 or later"},
		{schedule: schedule{Next: 200, IsLimited: true}, want: "Block 200 or later"},
		{schedule: schedule{Next: 200, IsReserved: true}, want: "Block 200 or later"},
		{schedule: schedule{IsTooSmall: true}, want: "Not scheduled"},
		{schedule: schedule{Next: 100, IsProposed: true}, want: "Due now"},
		{schedule: schedule{IsPaying: true}, want: "In progress"},
		{schedule: schedule{Next: 100, IsProposed: true, NeedsApproval: true}, want: "On hold", tone: "warn"},
		{schedule: schedule{Next: 200, IsBlocked: true}, want: "On hold", tone: "warn"},
		{schedule: schedule{IsTheftSuspected: true}, want: "On hold", tone: "warn"},
		{schedule: schedule{HasUndecided: true}, want: "On hold", tone: "warn"},
		{schedule: schedule{Next: 50, OverdueAt: 90}, want: "Overdue", tone: "bad"},
		{local: history.Local{IsPaused: true}, want: "On hold", tone: "warn"},
		{local: history.Local{NodeHeight: 110}, want: "Unknown", tone: "warn"},
	}
	var states, reasons []string
	s.Open(s.link)
	for _, test := range tests {
		view := history.View{Overview: poolstate.Overview{Height: 100, Schedule: test.schedule}, Local: test.local}
		payday := view.NextPayday(time.Now())
		states = append(states, string(payday.State))
		reasons = append(reasons, string(payday.Reason))
		s.respond(http.StatusOK, strings.Replace(historyJSON(), scheduled, string(must.Get(json.Marshal(payday))), 1))

		s.follow(ann)

		s.AwaitText(paydayTitle + test.want)
		if got := s.textOf(".payday"); !strings.Contains(strings.ToLower(got), strings.ToLower(payday.Explanation)) {
			t.Errorf("%+v is shown as %q, want its explanation", payday, got)
		}
		tone := browser.Eval[string](s.Browser, `document.querySelector('.payday .when').classList[1] ?? ''`)
		if tone != test.tone {
			t.Errorf("%+v has the tone %q, want %q", payday, tone, test.tone)
		}
	}
	wantAll(t, pb.NextPayday_State_name, states)
	wantAll(t, pb.NextPayday_Reason_name, reasons)
}

func TestThePageHasWordsForEveryStateOfThePool(t *testing.T) {
	const (
		closed   = "According to the server, the pool is closed Stop mining to it. The payout threshold is now lower"
		canceled = "According to the server, a payday was canceled Some or all of its rewards"
		paidUp   = "no unpaid balance"
	)
	s := newSite(t)
	tests := []struct {
		name, miner string
		state       pool.State
		amount      bitcoin.Sat
		history     string
		want        []string
	}{
		{"provisional", ann, pool.Provisional, 31_000, historyJSON(), []string{"at most 10 sat/vB. A reward can’t"}},
		{"credited", ann, pool.Carry, 31_000, historyJSON(), []string{"at most 10 sat/vB"}},
		{"paying", ann, pool.Batch, 31_000, historyJSON(), []string{"This balance is set aside for a payment"}},
		{"undecided", ann, pool.Undecided, 31_000, historyJSON(), []string{"Nothing is assigned to this address"}},
		{"small", ann, pool.Carry, 3099, historyJSON(), []string{"3100 BTC at 1 sat/vB, so paydays will normally"}},
		{"paid", ben, pool.Carry, 31_000, historyWith(`"feesSat": "77"`), []string{paidUp, "0.00000077 BTC in trans"}},
		{"held-back", ann, pool.Carry, 230, historyJSON(paymentJSON(1200)), []string{"can hold back a few satoshis"}},
		{"closed", ann, pool.Carry, 3099, historyWith(`"closed": true`), []string{closed, "at most 9 sat/vB"}},
		{"closed-least", ann, pool.Carry, 441, historyWith(`"closed": true`), []string{closed, "at most 1 sat/vB"}},
		{"closed-dust", ann, pool.Carry, 440, historyWith(`"closed": true`), []string{closed, "paydays will skip it"}},
		{"closed-start", "", pool.Carry, 31_000, historyWith(`"closed": true`), []string{closed, "Totals for all"}},
		{"canceled", ann, pool.Undecided, 40e8, historyWith(`"canceled": true`), []string{canceled, "40.00000000 BTC"}},
	}
	s.Open(s.link)
	seen := make(map[pool.State]bool)
	for _, test := range tests {
		t.Log(test.name)
		seen[test.state] = true
		s.Publish(s.Add(s.UTXO(map[string]bitcoin.Sat{ann: test.amount}), test.state))
		s.respond(http.StatusOK, test.history)

		s.follow(test.miner)

		s.AwaitText(test.want...)
		for _, other := range []string{closed, canceled, paidUp} {
			if !slices.Contains(test.want, other) {
				s.WantNoText(other)
			}
		}
		if test.name == "closed" || test.name == "canceled" {
			s.CheckLayout("miner-" + test.name)
		}
	}
	for state := pool.Undecided; !strings.HasPrefix(state.String(), "state "); state++ {
		if !seen[state] {
			t.Errorf("no case shows a UTXO that's %v", state)
		}
	}
}

func TestAStaleBalanceHasNoTick(t *testing.T) {
	s := newSite(t)
	run := func(script string) { browser.Eval[bool](s.Browser, "("+script+", true)") }
	recheck := func() { s.Click("Check") }
	leaveOpen := func() { run(`document.dispatchEvent(new Event('visibilitychange'))`) }
	withFreshness := func(word string) string { return strings.Replace(historyJSON(), "current", word, 1) }
	var first []byte
	tests := []struct {
		name          string
		change, learn func()
		want          string
	}{
		{"left-open", func() { s.Publish(s.entries[:2]...) }, leaveOpen, "The pool’s statement has changed"},
		{"cut-off", func() { s.remove(pool.LatestName) }, leaveOpen, "Couldn’t check for a newer statement"},
		{"rolled-back", func() {
			must.Do(t, s.Dir.Put(pool.File{Name: pool.LatestName, Data: first}))
		}, recheck, "Your link refers to a newer statement"},
		{"old", func() {
			s.Time = time.Now().Add(-49 * time.Hour)
			s.Publish(s.entries[:3]...)
		}, recheck, "This statement is 2 days old"},
		{"overtaken", func() { s.respond(http.StatusOK, historyJSON(paymentJSON(1235))) }, leaveOpen, "predates"},
		{"stuck", func() { s.respond(http.StatusOK, historyAt(time.Now().Unix()-5*3600)) }, leaveOpen, oldHistory},
		{"halted", func() { s.respond(http.StatusOK, withFreshness("behind")) }, leaveOpen, "may have halted"},
		{"unsigned", func() { s.respond(http.StatusOK, withFreshness("pending")) }, leaveOpen, "statement is due"},
		{"static", func() {
			s.respond(http.StatusNotFound, "")
			s.health.Store("")
		}, recheck, noHistory},
		{"no-member", func() {
			s.respond(http.StatusNotFound, "")
			s.health.Store(`{"problems": [], "freshness": "", "nodeHeight": 1250}`)
		}, recheck, "out of date. Bitcoin is at block 1,250"},
		{"departed", func() {
			s.respond(http.StatusServiceUnavailable, `{"status": "no_history"}`)
		}, recheck, withheld},
		{"watchtower", func() {
			s.respond(http.StatusNotFound, "")
			s.intercept.Store(interceptor(func(w http.ResponseWriter, r *http.Request) bool {
				if r.URL.Path == "/health" {
					http.Error(w, `{"problems": ["<b>no mirror answers"]}`, http.StatusServiceUnavailable)
				}
				return r.URL.Path == "/health"
			}))
		}, recheck, "This watchtower reports a problem <b>no mirror answers."},
	}
	s.Open(s.link)
	first = must.Get(s.Dir.Fetch(pool.LatestName, 100))
	for _, test := range tests {
		t.Log(test.name)
		s.Time = time.Now()
		s.Publish(s.entries[:3]...)
		s.respond(http.StatusOK, historyJSON())
		s.follow(ann)
		s.AwaitText(annsBalance, paydayTitle)

		test.change()
		test.learn()

		s.AwaitText(test.want, doubted)
		s.WantNoText(verified)
		if test.name == "halted" {
			s.AwaitText(paydayTitle + "Unknown")
		}
		if test.name == "left-open" || test.name == "watchtower" {
			s.CheckLayout("miner-" + test.name)
		}
	}
}

func TestAnAbandonedBalancePointsToItsFallbackPayouts(t *testing.T) {
	const mayBePaid = "Check your wallet, because"
	s := newSite(t)
	s.health.Store(`{"problems": [], "nodeHeight": 1523}`)

	s.visit(ann)

	s.AwaitText(annsAmount+doubted, "fallback payouts can start paying you at block 1,", mayBePaid)
	s.AwaitText("stop mining to this pool: rewards after block 1,234 have no fallback payout")
	s.WantNoText("meets the payout threshold")
}

func TestADamagedLinkIsNotTheMirrorsFault(t *testing.T) {
	s := newSite(t)
	for _, punctuation := range []string{".", ").", "%3E"} {
		s.Open(s.link + punctuation)
		s.AwaitText("Totals for all miners", verified)
	}

	s.Open(s.link[:len(s.link)-1])

	s.AwaitText("Your link is damaged")
	s.WantNoText("Don’t trust")
}

func TestALargeBalanceFitsAPhoneAtDoubleSize(t *testing.T) {
	s := newSite(t)
	s.Publish(s.Add(s.UTXO(map[string]bitcoin.Sat{ann: 1234e8}), pool.Carry))
	s.respond(http.StatusOK, historyJSON(paymentJSON(1200)))
	s.visit(ann)
	s.AwaitText("1,234.00000000 BTC " + verified)
	s.CheckLayout("miner-large") // ends at a phone's width

	const overflow = `(document.body.style.zoom = 2, document.documentElement.scrollWidth - innerWidth)`
	if got := browser.Eval[int](s.Browser, overflow); got > 0 {
		t.Errorf("the page is %d pixels too wide", got)
	}
}

func TestTheKeyboardLeadsOutOfEveryError(t *testing.T) {
	s := newSite(t)
	retry := func() {
		s.Press(browser.Tab)
		if got := s.Focus(); got != "Check again" {
			t.Fatalf("the focus is on %q, want the button to check again", got)
		}
		s.Press(browser.Enter)
		s.AwaitText(annsBalance)
	}

	s.remove(pool.LatestName)
	s.visit(ann)
	s.AwaitText("Couldn’t run any checks")
	s.Publish(s.entries...)
	retry()

	// Older members and static servers let the browser keep a damaged file.
	s.Publish(s.entries...)
	s.intercept.Store(interceptor(func(w http.ResponseWriter, r *http.Request) bool {
		isStatement := strings.HasPrefix(r.URL.Path, "/statements/")
		if isStatement {
			w.Header().Set("Cache-Control", "public, max-age=31536000, immutable")
			fmt.Fprint(w, "damaged")
		}
		return isStatement
	}))
	s.visit(ann)
	s.AwaitText("Don’t trust this mirror")
	s.intercept.Store(interceptor(nil))
	retry()

	s.visit("")
	s.AwaitText("Check your balance")
	uri := "BITCOIN:" + strings.ToUpper(ann) + "?amount=1&label=" + pooltest.Miner("other")
	browser.Eval[bool](s.Browser, fmt.Sprintf(`(miner.value = %q, miner.focus(), true)`, uri))
	s.Press(browser.Enter)
	s.AwaitText(annsBalance)
}

func TestTheLastPaymentIsAlwaysShownInFull(t *testing.T) {
	s := newSite(t)
	rewards := slices.Repeat([]string{itemJSON("credit", 1230, amountField)}, 5)
	s.respond(http.StatusOK, historyWith(`"feesSat": "310"`, append(rewards, paymentJSON(1214), paymentJSON(1200))...))

	s.visit(ann)

	s.AwaitText("Last federation payment 0.00052000 BTC", txidAt(1214))
	s.CheckLayout("miner-last-payment") // ends at a phone's width
	if browser.Eval[bool](s.Browser, `(e => e.scrollWidth > e.clientWidth)(document.querySelector('.txid'))`) {
		t.Error("the txid is cut off")
	}
	s.Click("Show older activity")
	s.AwaitText(txidAt(1214), txidAt(1200))
	s.WantNoText("Last federation payment", "Show older")
}

// A link decides the page's path as well as the miner, and a proxy may serve the page under any spelling of its path.
func TestALinkCannotPutShellSyntaxInTheSuggestedCommand(t *testing.T) {
	s := newSite(t)
	origin, fragment, _ := strings.Cut(s.link, "/#")
	tests := []struct{ path, miner, want string }{
		{path: "/my-pool_1", miner: ann, want: ann + " --mirror " + origin + "/my-pool_1/ --federation"},
		{path: "/pool", miner: ann + ".$(ran)", want: "MINER --mirror " + origin + "/pool/ --federation"},
		{path: "/;ran;", miner: ann, want: ann + " --mirror URL --federation"},
		{path: "/$(ran)", miner: ann, want: ann + " --mirror URL --federation"},
	}
	for _, test := range tests {
		s.intercept.Store(interceptor(func(_ http.ResponseWriter, r *http.Request) bool {
			r.URL.Path = strings.TrimPrefix(r.URL.Path, test.path)
			return false
		}))

		s.Open(origin + test.path + "/#" + fragment + "&miner=" + test.miner)
		s.AwaitText(annsBalance)
		openProofs(s.Browser)

		if got := s.textOf(".command"); !strings.Contains(got, test.want) {
			t.Errorf("under %s, the command is %q, want it to contain %q", test.path, got, test.want)
		}
	}
}
