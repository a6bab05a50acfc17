package e2e

import (
	"fmt"
	"regexp"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/browser"
	"github.com/frostfed/frostfed/internal/testutil/daemons"
	"github.com/frostfed/frostfed/internal/testutil/level"
)

var (
	bumpAdvice = regexp.MustCompile(`bump payment (\d+) to (\d+) sat/vB`)
	loginLink  = regexp.MustCompile(`http\S+#t=\S+`)
)

// TestCancellationWinsBelowOneSatPerVByte checks rules wallet-16 and wallet-20 with real daemons. Their Bitcoin node
// estimates 0.5 sat/vB, but requires 1 sat/vB more for a replacement. The payee of a mistaken payout spends it
// immediately: first at an ordinary fee, and then at a fee that the operators must outbid by following the printed
// advice. They cancel the first one in their dashboards.
func TestCancellationWinsBelowOneSatPerVByte(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	r := newReading(t)
	r.startNode("-minrelaytxfee=0.000001", "-blockmintxfee=0.000001", "-mintxfee=0.000001",
		"-incrementalrelayfee=0.00001", "-unsafesqlitesync")
	for range 12 { // The node learns the market from real transactions.
		for range 4 {
			r.call(new(any), "send", map[string]float64{daemons.Payee("shop"): 0.001}, nil, "unset", 0.5,
				map[string]int{"minconf": 1})
		}
		r.node.Mine(t, 1)
	}
	run := func(operators, command, want string) { r.step("the race", r.named(operators), command, want) }
	run("alice,bob", "frostfed init --name $USER", "")
	run("alice,bob", "frostfed admin card > $USER.card", "")
	run("alice", "frostfed create --name shop --cards *.card; cp ~/.frostfed/charter.toml .", "")
	run("bob", "frostfed create --charter charter.toml", "")
	run("alice,bob", "frostfed run", "")
	run("alice", "frostfed wallet address", "")
	run("alice", "bitcoin-cli sendtoaddress ADDRESS 1", "")
	r.node.Mine(t, 6)

	page := browser.New(t)
	var payee string
	r.call(&payee, "getnewaddress")
	r.write("wrong.csv", fmt.Sprintf("address,btc\n%s,0.9\n", payee))
	for _, c := range []struct {
		id       string
		childFee int
	}{{"ordinary", 220}, {"expensive", 3000}} {
		run("alice,bob", "frostfed payout create wrong.csv --wait --id "+c.id, "…confirms at 0.5 sat/vB")
		r.spendOnwards(payee, 90_000_000-c.childFee)
		wrong := r.awaitMempool("the payout and its child", 2, nil)
		run("alice,bob", "frostfed admin pause --reason incident", "")
		if c.id == "ordinary" {
			r.cancelInDashboards(page)
		} else {
			run("alice,bob", "frostfed payout cancel --wait "+c.id+" 2> $USER.txt || test $? = 7", "")
			run("alice", "frostfed status || true", "…must run 'frostfed payout bump --payment …' immediately")
			said := string(readFile(t, r.dir+"/alice.txt"))
			advice := bumpAdvice.FindStringSubmatch(said)
			t.Log(said)
			if advice == nil {
				t.Fatal("the rejected cancellation did not mention a payment and rate")
			}
			run("alice,bob", "frostfed payout bump --wait --payment "+advice[1]+" --fee-rate "+advice[2], "")
		}
		r.awaitMempool("the cancellation", 1, wrong)
		r.node.Mine(t, 1)
		run("alice", "frostfed payout cancel --wait "+c.id, "In force, but not final")
		run("alice,bob", "frostfed admin resume", "")
	}
	page.AwaitText("ordinary Replaced Original ruled out", "expensive Replaced Original ruled out")
	var received float64
	r.call(&received, "getreceivedbyaddress", payee)
	if received != 0 {
		t.Errorf("the payee received %v BTC, want nothing", received)
	}
}

// cancelInDashboards has alice propose canceling the only payout, and bob approve that.
func (r *reading) cancelInDashboards(page *browser.Browser) {
	r.t.Helper()
	page.Open(dashboardLink(r.operators["alice"].Member))
	page.AwaitText("Cancel…")
	page.Click("Cancel…")
	page.AwaitText("0.90000000 BTC to 1 address", "Propose cancellation")
	page.Click("Propose cancellation")
	page.AwaitText("1 of 2 approvals")

	page.Open(dashboardLink(r.operators["bob"].Member))
	page.AwaitText("Review and approve")
	page.Click("Review and approve")
	page.AwaitText("Approve proposal")
	page.Click("Approve")
	page.AwaitText("Being canceled, but may still be paid")
}

// dashboardLink starts a session on a member and returns its link.
func dashboardLink(m *daemons.Member) string {
	return loginLink.FindString(m.Run("dashboard", "--print"))
}

// spendOnwards spends the unconfirmed output at an address in the node's wallet, and pays an amount in sat.
func (r *reading) spendOnwards(address string, amount int) {
	r.t.Helper()
	var inputs []any
	var raw string
	var signed struct{ Hex string }
	r.call(new(any), "syncwithvalidationinterfacequeue")
	r.call(&inputs, "listunspent", 0, 0, []string{address})
	r.call(&raw, "createrawtransaction", inputs, map[string]float64{daemons.Payee("onwards"): float64(amount) / 1e8})
	var parent struct{ Hex string }
	r.call(&parent, "getrawtransaction", r.awaitMempool("the payout", 1, nil)[0], true)
	r.call(&signed, "signrawtransactionwithwallet", parent.Hex[:8]+raw[8:]) // TRUC requires the parent's version.
	r.call(new(any), "sendrawtransaction", signed.Hex)
}
