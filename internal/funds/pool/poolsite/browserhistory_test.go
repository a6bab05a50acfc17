package poolsite_test

import (
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/testutil/browser"
	"github.com/frostfed/frostfed/internal/testutil/pooltest"
	"github.com/frostfed/frostfed/pool"
)

const (
	annsAmount    = "Your balance at block 1,234 0.01761000 BTC "
	annsBalance   = annsAmount + verified
	noHistory     = "Couldn’t find a payment history on this server"
	brokenHistory = "Couldn’t load the payment history"
	oldHistory    = "This history is 5 hours old The next payday may be out of date"
	paydayTitle   = "Pool’s next payday (may not include you) "
	withheld      = "it may have left the federation"
	unknownMiner  = "This server has no record of a credit or payment for this address"
)

// respond sets the response to every request for a miner's history.
func (s *site) respond(status int, body string) {
	s.history.Store(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body) // the page hangs up on a body that's too large
	}))
}

const scheduled = `{"state": "scheduled", "height": 1270, "summary": "block 1270 or later (about 5 hours)"}`

func historyJSON(activity ...string) string { return historyAt(time.Now().Unix(), activity...) }

// historyAt returns a history whose last block has the given timestamp.
func historyAt(blockTime int64, activity ...string) string {
	return fmt.Sprintf(`{"status": "ok", "startHeight": 0, "creditsStartHeight": 0, "inFlightSat": "0", "height": 1240,
		"freshness": "current", "nodeHeight": 1241, "time": %d, "nextPayday": %s, "activity": [%s]}`,
		blockTime, scheduled, strings.Join(activity, ","))
}

func txidAt(height int) string { return fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, height))) }

// itemJSON returns an item of activity. fields must be empty or start with a comma.
func itemJSON(kind string, height int, fields string) string {
	return fmt.Sprintf(`{"kind": %q, "txid": %q, "height": %d, "time": %d%s}`,
		kind, txidAt(height), height, 1798887879+600*(height-1200), fields)
}

const amountField = `, "amountSat": "52000"`

func paymentJSON(height int) string { return itemJSON("payday", height, amountField) }

// textOf returns the visible text of the first element that matches a selector.
func (s *site) textOf(selector string) string {
	text := browser.Eval[string](s.Browser, fmt.Sprintf(`document.querySelector(%q).innerText`, selector))
	return strings.Join(strings.Fields(text), " ")
}

// The pool guide's picture of the page is the top 700 pixels of this test's miner-activity-phone.png (see -shots).
func TestAPhonesFirstScreenAnswersTheMinersQuestions(t *testing.T) {
	s := newSite(t)
	activity := []string{
		itemJSON("credit", 1230, `, "amountSat": "212100", "provisional": true`),
		itemJSON("credit", 1221, `, "amountSat": "200200", "provisional": true`),
		itemJSON("payday", 1214, `, "amountSat": "398410"`),
		itemJSON("coinbase", 1209, `, "amountSat": "2500000"`),
		itemJSON("orphaned", 1203, amountField),
	}
	activity = append(activity, slices.Repeat([]string{paymentJSON(1200)}, 3000-len(activity))...)
	held := `{"state": "held", "summary": "on hold", "explanation": "a spending limit is holding back the balances"}`
	tests := []struct {
		name         string
		entries      []pool.Entry
		payday, want string
	}{
		{"miner-activity", s.entries[:3], scheduled, "Block 1,270 or later"},
		{"miner-held-and-undecided", s.entries, held, "On hold"},
	}
	for _, test := range tests {
		s.Publish(test.entries...)
		s.respond(http.StatusOK, strings.Replace(historyJSON(activity...), scheduled, test.payday, 1))

		s.visit(ann + ".rig1")

		s.AwaitText(annsBalance, "Reported by the server, not verified "+paydayTitle+test.want, "+0.00212100 BTC")
		s.CheckLayout(test.name) // ends at a phone's width
		const secondRowEnd = `document.querySelectorAll('.payments li')[1].getBoundingClientRect().bottom + scrollY`
		if got := browser.Eval[float64](s.Browser, secondRowEnd); got > 700 {
			t.Errorf("%s: the second row of activity ends at %v pixels, want at most 700", test.name, got)
		}
	}

	if got := browser.Eval[string](s.Browser, `performance.getEntriesByType('resource')
		.map(r => r.name.split('/history/')[1] ?? '').join('')`); got != ann {
		t.Errorf("the page asked for the history of %q, want %q without the worker's name", got, ann)
	}
	link := browser.Eval[string](s.Browser, `document.querySelector('a[download]').getAttribute('href')`)
	if want := "history/" + ann + "?format=csv"; link != want {
		t.Errorf("the CSV link is %s, want %s", link, want)
	}

	s.Click("Show older activity")
	if got := browser.Eval[int](s.Browser, `document.querySelectorAll('.payments li').length`); got != 105 {
		t.Errorf("the page shows %d rows after a click, want 105", got)
	}
}

func TestThePageDescribesEachKindOfActivity(t *testing.T) {
	s := newSite(t)
	txid := " " + txidAt(1200)
	const removed = " A reorganization removed this block, so it pays nothing."
	tests := []struct{ kind, fields, want string }{
		{"credit", amountField, "Block reward +0.00052000 BTC Block 1,200"},
		{"credit", amountField + `, "provisional": true`, "Block reward +0.00052000 BTC Block 1,200 · provisional"},
		{
			"credit", `, "unknown": "undecided"`,
			"Block reward Unknown Block 1,200 The members haven’t divided this reward yet, or have to divide it again.",
		},
		{"credit", `, "unknown": "missing"`, "Block reward Unknown Block 1,200 This server doesn’t have the record."},
		{"coinbase", amountField, "Paid in the coinbase 0.00052000 BTC Block 1,200" + txid},
		{
			"coinbase", `, "unknown": "missing"`,
			"Possible payment Unknown Block 1,200 This server doesn’t have the record.",
		},
		{"payday", amountField, "Paid, after fees 0.00052000 BTC Block 1,200" + txid},
		{"payday", amountField + `, "feeSat": "900"`, "Paid, after fees 0.00052000 BTC Block 1,200" + txid},
		{"fallback", amountField, "Fallback payout 0.00052000 BTC Block 1,200" + txid},
		{"orphaned", amountField, "Orphaned block Lost 0.00052000 BTC Block 1,200" + removed},
		{"orphaned", "", "Orphaned block Block 1,200" + removed},
		{"orphaned", `, "unknown": "missing"`, "Orphaned block Block 1,200" + removed},
	}
	var kinds []string
	for _, test := range tests {
		kinds = append(kinds, test.kind)
		undated := strings.Replace(itemJSON(test.kind, 1200, test.fields), "1798887879", "0", 1)
		s.respond(http.StatusOK, historyJSON(undated))

		s.visit(ann)

		s.AwaitText("Download CSV")
		if got := s.textOf(".payments li"); got != test.want {
			t.Errorf("%s%s is shown as %q, want %q", test.kind, test.fields, got, test.want)
		}
	}
	wantAll(t, pb.MinerActivity_Kind_name, kinds)
}

func TestThePageRepeatsANextPaydayThatItDoesNotKnow(t *testing.T) {
	s := newSite(t)
	const payday = `{"state": "new", "summary": "<b>soon", "explanation": "any reason"}`
	s.respond(http.StatusOK, strings.Replace(historyJSON(), scheduled, payday, 1))

	s.visit(ben)

	s.AwaitText(paydayTitle+"<b>soon Any reason.", "below the usual payout threshold")
}

func TestThePageSaysWhatTheHistoryCovers(t *testing.T) {
	s := newSite(t)
	with := func(from, to string) string { return strings.Replace(historyJSON(), from, to, 1) }
	asUnknown := func(history string) string { return strings.Replace(history, "ok", "unknown_miner", 1) }
	hoursAgo := func(n int64) int64 { return time.Now().Unix() - n*3600 - 60 }
	undecided := itemJSON("credit", 1200, `, "unknown": "undecided"`)
	stranger := pooltest.Miner("stranger")
	const (
		noActivity = "No activity in this server’s records"
		predates   = "predates the latest activity"
		gap        = "may be missing."
		inDoubt    = "Some credits may never be paid"
	)
	tests := []struct {
		name, miner string
		status      int
		body, want  string
	}{
		{"paid", stranger, http.StatusOK, historyJSON(paymentJSON(1200)), "Jan 2027"},
		{"in flight", ann, http.StatusOK, with(`"0"`, `"999000000"`), "In flight 9.99000000 BTC"},
		{"unknown", stranger, http.StatusOK, asUnknown(historyJSON()), unknownMiner},
		{"unknown with an undecided reward", stranger, http.StatusOK, asUnknown(historyJSON(undecided)), unknownMiner},
		{
			"credit erased by a canceled payday", stranger, http.StatusOK,
			asUnknown(historyWith(`"canceled": true`, undecided)), "unless the payday confirms before its cancellation",
		},
		{"unknown but in the statement", ann, http.StatusOK, asUnknown(historyJSON()), noActivity},
		{"paid in the statement's block", ann, http.StatusOK, historyJSON(paymentJSON(1234)), "Block 1,234"},
		{"paid after the statement", ann, http.StatusOK, historyJSON(paymentJSON(1235)), predates},
		{"credited after it", ann, http.StatusOK, historyJSON(itemJSON("credit", 1235, amountField)), predates},
		{"orphaned after it", ann, http.StatusOK, historyJSON(itemJSON("orphaned", 1235, amountField)), annsBalance},
		{
			"missing payments", ann, http.StatusOK, with(`"startHeight": 0`, `"startHeight": 900`),
			"Payments from the federation before block 900 " + gap,
		},
		{
			"missing credits", ann, http.StatusOK, with(`StartHeight": 0`, `StartHeight": 800`),
			"Block rewards and coinbase payments before block 800 " + gap,
		},
		{
			"unrecognized spend", ann, http.StatusOK, with(`"ok"`, `"ok", "unrecognizedSpendHeight": 1210`),
			inDoubt + " An unrecognized transaction spent pool funds in block 1,210,",
		},
		{"watchtower", stranger, http.StatusNotFound, "404 page not found", noHistory},
		{"starting", stranger, http.StatusServiceUnavailable, `{"status": "no_history"}`, withheld},
		{"overloaded", stranger, http.StatusServiceUnavailable, "try later", brokenHistory},
		{"a slow block", ann, http.StatusOK, historyAt(hoursAgo(3)), "As of block 1,240, mined"},
		{"old", ann, http.StatusOK, historyAt(hoursAgo(5)), "(about 5 hours) " + oldHistory},
		{"no block yet", ann, http.StatusOK, historyAt(0), "As of block 1,240."},
		{"malformed address", "typo", http.StatusOK, historyJSON(), "That isn’t a valid address"},
	}
	messages := []string{unknownMiner, noHistory, brokenHistory, withheld, oldHistory, predates, inDoubt, "0 " + gap}
	for _, test := range tests {
		t.Log(test.name)
		s.respond(test.status, test.body)
		s.visit(test.miner)
		s.AwaitText(test.want)
		for _, other := range messages {
			if !strings.Contains(test.want, other) {
				s.WantNoText(other)
			}
		}
	}

	// The address may be right and still never be credited, so the page must neither blame it nor promise anything.
	s.MinCredit = 100
	s.Publish(s.entries[:3]...)
	s.respond(http.StatusOK, asUnknown(historyAt(hoursAgo(5))))
	s.visit(stranger)
	s.AwaitText(unknownMiner, "only cover blocks that paid this federation", "than 0.00000100 BTC", oldHistory)
	s.WantNoText("you mine to", "you’ll be credited")
	s.CheckLayout("miner-no-records")
}

func TestThePageRetriesTheHistoryWithBackoff(t *testing.T) {
	s := newSite(t)
	s.visit(ann)
	s.AwaitText(noHistory)
	browser.Eval[bool](s.Browser, `(window.delays = [], window.setTimeout = (f, ms) => (delays.push(ms), f()), true)`)
	var requests atomic.Int32
	s.history.Store(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		switch n := requests.Add(1); {
		case n <= 3:
			http.Error(w, "", http.StatusBadGateway)
		case n <= 7:
			http.Error(w, `{"status": "no_history"}`, http.StatusServiceUnavailable)
		default:
			fmt.Fprint(w, historyJSON())
		}
	}))

	s.Click("Check")

	s.AwaitText(paydayTitle)
	want := []int{2000, 4000, 8000, 16000, 32000, 60000, 60000}
	if got := browser.Eval[[]int](s.Browser, "delays"); !slices.Equal(got, want) {
		t.Errorf("the page waited %v ms between requests, want %v", got, want)
	}
}

func TestABadHistoryDoesNotAffectTheVerifiedBalance(t *testing.T) {
	s := newSite(t)
	good := paymentJSON(1200)
	bad := func(from, to string) string { return strings.Replace(good, from, to, 1) }
	bodies := map[string]string{
		"HTML":               "<h1>Welcome</h1>",
		"null":               "null",
		"unknown status":     strings.Replace(historyJSON(), "ok", "absent", 1),
		"no list":            strings.Replace(historyJSON(), "[]", `"none"`, 1),
		"negative in flight": strings.Replace(historyJSON(), `"0"`, `"-1"`, 1),
		"no date":            strings.Replace(historyJSON(), "height", "other", 1),
		"too large":          historyJSON(good) + strings.Repeat(" ", 1<<20),
		"too many items":     historyJSON(strings.Repeat(good+",", 3000) + good),
		"no next payday":     strings.Replace(historyJSON(), scheduled, "null", 1),
		"no summary":         strings.Replace(historyJSON(), "summary", "other", 1),
		"unknown kind":       historyJSON(bad("payday", "gift")),
		"no amount":          historyJSON(good, itemJSON("credit", 1200, "")),
		"unknown reason":     historyJSON(good, itemJSON("credit", 1200, `, "unknown": "other"`)),
		"null item":          historyJSON("null", good, good),
		"markup as txid":     historyJSON(good, bad(txidAt(1200), "<b>"+txidAt(1200)[3:]), good),
		"too much money":     historyJSON(good, good, bad("52000", "2100000000000001")),
		"fractional height":  historyJSON(bad(": 1200", ": 1.5")),
		"impossible time":    historyJSON(bad("1798887879", "1e18")),
	}
	for name, body := range bodies {
		t.Log(name)
		s.respond(http.StatusOK, body)
		s.visit(ann)
		s.AwaitText(annsAmount+doubted, brokenHistory)
		s.WantNoText("0.00052000", "A check failed")
	}

	// Browsers open six connections to a server, so more checks than that would hang if the old requests stayed open.
	s.history.Store(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	s.visit(ann)
	browser.Eval[bool](s.Browser, `(AbortSignal.timeout = () => new AbortController().signal, true)`)
	for range 8 {
		s.AwaitText(annsAmount + doubted)
		s.Click("Check")
	}
	s.AwaitText(annsAmount+doubted, "not verified Loading…")

	browser.Eval[bool](s.Browser, `(AbortSignal.timeout = ms => ms < 60000 ? AbortSignal.abort() : undefined, true)`)
	s.Click("Check")
	s.AwaitText(annsAmount+doubted, brokenHistory)
	s.CheckLayout("miner-no-history")
}
