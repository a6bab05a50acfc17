package dashboard

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/funds/pool/poolsite"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/pool/watchtower"
)

// inBackground runs f until the test ends.
func (p page) inBackground(f func(context.Context)) {
	var running sync.WaitGroup
	running.Go(func() { f(p.t.Context()) })
	p.t.Cleanup(running.Wait)
}

// watchtowersPage starts a watchtower that mirrors the miners' page at link, and returns its own page's link.
func (p page) watchtowersPage(link string) string {
	p.t.Helper()
	mirror, fragment, _ := strings.Cut(link, "#")
	config := watchtower.Config{
		Federation: must.Get(p.cluster.Member("alice").Status(p.t.Context())).Federation,
		Mirrors:    []string{mirror},
		Dir:        watchtower.Dir(p.t.TempDir()),
		Backend:    p.cluster.FundsConfig("bob").Chain,
		Interval:   300 * time.Millisecond,
	}
	wt := must.Get(watchtower.New(config))
	p.inBackground(wt.Run)

	site := http.NewServeMux()
	site.Handle("/", poolsite.Handler(config.Dir))
	site.HandleFunc("GET /health", wt.ServeHealth)
	server := httptest.NewServer(site)
	p.t.Cleanup(server.Close)
	return server.URL + "/#" + fragment
}

// awaitOnly reloads a page until, of all the phrases, it shows exactly the wanted ones.
func (p page) awaitOnly(link string, phrases, want []string) {
	p.t.Helper()
	p.Open(link)
	kit.Eventually(p.t, fmt.Sprintf("%s shows only %q", link, want), func(context.Context) error {
		text := p.Text()
		for _, phrase := range slices.Concat(phrases, want) {
			if strings.Contains(text, phrase) == slices.Contains(want, phrase) {
				continue
			}
			if !strings.Contains(text, "Check") || !strings.Contains(text, "…") {
				p.run(`dispatchEvent(new Event('hashchange'))`) // the miners' page only refreshes once a minute
			}
			return fmt.Errorf("%q is wrong in: %s", phrase, text)
		}
		return nil
	})
}

// TestEverySurfaceAgreesOnThePoolsState compares the dashboard, the status that the CLI prints, and the miners' page at
// a member and at a watchtower. No block is mined before the first look at the halt.
func TestEverySurfaceAgreesOnThePoolsState(t *testing.T) {
	const (
		tick     = "Verified in this browser"
		halted   = "The federation may have halted"
		canceled = "a payday was canceled"
		closed   = "the pool is closed Stop mining"
	)
	p, _ := newPoolPage(t)
	p.cluster.Regtest().SetTime(time.Now())
	p.mineReward()
	membersPage, _ := p.minersPage()
	pages := []string{membersPage, p.watchtowersPage(membersPage)}
	others := []string{"carol", "dave"}

	states := []struct {
		name      string
		enter     func()
		isStale   bool
		dashboard string
		miners    []string
	}{
		{name: "running", enter: func() {}, dashboard: "Provisional 50.00000000", miners: []string{tick}},
		{
			name: "halted",
			enter: func() {
				for _, name := range others {
					p.cluster.Stop(name)
				}
			},
			isStale: true, dashboard: "Halted.", miners: []string{halted, "Signed at block 102, but may be out of"},
		},
		{
			name:    "a block later",
			enter:   func() { must.Get(p.cluster.Regtest().MineTxs(nil)) },
			isStale: true, dashboard: "Halted.", miners: []string{halted, "Bitcoin is at block 103"},
		},
		{
			name: "recovered",
			enter: func() {
				for _, name := range others {
					p.cluster.Start(name)
				}
			},
			dashboard: "Up to date", miners: []string{tick},
		},
		{name: "canceled", enter: p.cancelPayday, dashboard: "3 miners Canceled", miners: []string{tick, canceled}},
		{
			name: "closed",
			enter: func() {
				closePool := &pb.Proposal{Change: &pb.Proposal_ClosePool_{ClosePool: new(pb.Proposal_ClosePool)}}
				p.approve(p.propose("bob", closePool), others...)
			},
			dashboard: "Mining pool Closed", miners: []string{tick, canceled, closed},
		},
	}
	for _, state := range states {
		t.Log(state.name)
		state.enter()

		for i, link := range pages {
			p.awaitOnly(link+"&miner="+address(t, 0), []string{tick, halted, canceled, closed}, state.miners)
			if state.name == "a block later" {
				p.CheckLayout(fmt.Sprint("miner-halted-", i))
			}
		}
		p.logIn("alice", pb.AccessLevel_ACCESS_LEVEL_READ)
		p.AwaitText(state.dashboard)
		if got := strings.Contains(p.Text(), "May be out of date"); got != state.isStale {
			t.Errorf("%s: the dashboard says that it may be out of date: %t, want %t", state.name, got, state.isStale)
		}
		status := must.Get(p.cluster.Server("alice").Client().GetStatus(t.Context(), new(pb.GetStatusRequest)))
		if (status.StaleWarning != "") != state.isStale {
			t.Errorf("%s: stale warning = %q, want one: %t", state.name, status.StaleWarning, state.isStale)
		}
	}
}

// cancelPayday mines until the only reward's payday begins, and cancels it.
func (p page) cancelPayday() {
	p.t.Helper()
	p.cluster.Mine(coinbaseMaturity - 2)
	p.cluster.AwaitBroadcast()
	p.logIn("alice", pb.AccessLevel_ACCESS_LEVEL_ADMIN)
	p.AwaitText("3 miners Paying", "Cancel…")
	p.Click("Cancel…")
	p.awaitDialog("50.00000000 BTC to 3 miners")
	p.confirm("Propose cancellation")
	p.AwaitText("Cancel payday 1: ")
	p.approve(p.openProposals()[0].Name, "bob", "carol")
	p.AwaitText("Being canceled")
	p.cluster.AwaitBroadcast()
	p.cluster.Mine(1)
}
