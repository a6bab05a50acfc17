package poolsite_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/frostfed/frostfed/test/e2e/browser"
	"github.com/frostfed/frostfed/test/testutil/pooltest"
)

const (
	annsBalance   = "Your balance at block 1,234 0.01761000 BTC Verified in this browser"
	noHistory     = "Couldn’t find a payment history on this server"
	brokenHistory = "Couldn’t load the payment history"
	oldHistory    = "This history is 5 hours old As of block 1,240, mined"
	withheld      = "it may have left the federation"
	unknownMiner  = "This server has no balance or recent payments for this address"
)

// respond sets the response to every request for a miner's history.
func (s *site) respond(status int, body string) {
	s.history.Store(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body) // the page hangs up on a body that's too large
	}))
}

func historyJSON(payments ...string) string { return historyAt(time.Now().Unix(), payments...) }

// historyAt returns a history whose last block has the given timestamp.
func historyAt(blockTime int64, payments ...string) string {
	return fmt.Sprintf(`{"status": "ok", "startHeight": 0, "inFlightSat": "0", "height": 1240, "time": %d,
		"payments": [%s]}`, blockTime, strings.Join(payments, ","))
}

// paymentJSON returns a payment whose txid is its height in hex.
func paymentJSON(height int) string {
	return fmt.Sprintf(`{"amountSat": "52000", "txid": "%064x", "height": %d, "time": 1798887879, "fallback": false}`,
		height, height)
}

func TestThePageShowsPaymentsAsTheServersWord(t *testing.T) {
	s := newSite(t)
	var payments []string
	for i := range 20 {
		payments = append(payments, paymentJSON(1200-i))
	}
	payments[1] = strings.Replace(payments[1], "false", "true", 1)

	s.respond(http.StatusOK, strings.Replace(historyJSON(payments...), `"0"`, `"999000000"`, 1))
	s.visit(ann + ".rig1")
	s.AwaitText(annsBalance, "Payments Reported by the server, not verified As of block 1,240, mined",
		"In flight 9.99000000 BTC",
		"Paid 0.00052000 BTC", "Jan 2027", fmt.Sprintf("block 1,200 %064x", 1200), "Fallback payout 0.00052000 BTC",
		"15 older payments")
	s.WantNoText("predates", "may be missing")
	s.CheckLayout("miner-payments")
	if got := browser.Eval[string](s.Browser, `performance.getEntriesByType('resource')
		.map(r => r.name.split('/history/')[1] ?? '').join('')`); got != ann {
		t.Errorf("the page asked for the history of %q, want %q without the worker's name", got, ann)
	}

	unknown := strings.Replace(historyJSON(), "ok", "unknown_miner", 1)
	hoursAgo := func(n int64) int64 { return time.Now().Unix() - n*3600 - 60 }
	oldUnknown := strings.Replace(historyAt(hoursAgo(5)), "ok", "unknown_miner", 1)
	stranger := pooltest.Miner("stranger")
	tests := []struct {
		name, miner string
		status      int
		body, want  string
	}{
		{"paid", stranger, http.StatusOK, historyJSON(payments[0]), "Paid 0.00052000 BTC"},
		{"unknown", stranger, http.StatusOK, unknown, unknownMiner},
		{"unknown but in the statement", ann, http.StatusOK, unknown, "No recent payments"},
		{"paid after the statement", ann, http.StatusOK, historyJSON(paymentJSON(1235)), "predates your latest"},
		{"partial", ann, http.StatusOK, strings.Replace(historyJSON(), ": 0", ": 900", 1), "from before block 900"},
		{"watchtower", stranger, http.StatusNotFound, "404 page not found", noHistory},
		{"starting", stranger, http.StatusServiceUnavailable, `{"status": "no_history"}`, withheld},
		{"overloaded", stranger, http.StatusServiceUnavailable, "try later", brokenHistory},
		{"a slow block", ann, http.StatusOK, historyAt(hoursAgo(3)), "No recent payments"},
		{"old", ann, http.StatusOK, historyAt(hoursAgo(5)), oldHistory},
		{"old and unknown", stranger, http.StatusOK, oldUnknown, oldHistory},
		{"no block yet", ann, http.StatusOK, historyAt(0), "As of block 1,240. No recent payments"},
		{"malformed address", "typo", http.StatusOK, historyJSON(), "That isn’t a valid address"},
	}
	for _, test := range tests {
		t.Log(test.name)
		s.respond(test.status, test.body)
		s.visit(test.miner)
		s.AwaitText(test.want)
		for _, other := range []string{unknownMiner, noHistory, brokenHistory, withheld, oldHistory} {
			if other != test.want {
				s.WantNoText(other)
			}
		}
	}

	// A new miner's first reward may be the undecided one, so the page only blames the address if there isn't one.
	s.respond(http.StatusOK, unknown)
	s.visit(stranger)
	s.AwaitText(unknownMiner, "may own part of an undecided reward")
	s.WantNoText("the one you mine to")

	s.Publish(s.entries[:3]...)
	s.visit(stranger)
	s.AwaitText(unknownMiner, "the one you mine to")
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
		"too many payments":  historyJSON(strings.Repeat(good+",", 20) + good),
		"null payment":       historyJSON("null", good, good),
		"markup as txid":     historyJSON(good, bad(`"000`, `"<b>`), good),
		"too much money":     historyJSON(good, good, bad("52000", "2100000000000001")),
		"fractional height":  historyJSON(bad("1200", "1.5")),
		"impossible time":    historyJSON(bad("1798887879", "1e18")),
	}
	for name, body := range bodies {
		t.Log(name)
		s.respond(http.StatusOK, body)
		s.visit(ann)
		s.AwaitText(annsBalance, brokenHistory)
		s.WantNoText("0.00052000", "A check failed")
	}

	// Browsers open six connections to a server, so more checks than that would hang if the old requests stayed open.
	s.history.Store(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	s.visit(ann)
	browser.Eval[bool](s.Browser, `(AbortSignal.timeout = () => new AbortController().signal, true)`)
	for range 8 {
		s.AwaitText(annsBalance)
		s.Click("Check")
	}
	s.AwaitText(annsBalance, "not verified Loading…")

	browser.Eval[bool](s.Browser, `(AbortSignal.timeout = ms => ms < 60000 ? AbortSignal.abort() : undefined, true)`)
	s.Click("Check")
	s.AwaitText(annsBalance, brokenHistory)
	s.CheckLayout("miner-no-history")
}
