package dashboard

import (
	"fmt"
	"testing"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/testutil/browser"
	"github.com/frostfed/frostfed/internal/testutil/level"
)

// firstRefreshBytes opens the dashboard and returns the uncompressed size of the API's responses in its first refresh.
// That's the largest, because it also loads the recent activity.
func (p page) firstRefreshBytes() int {
	p.t.Helper()
	const calls = `performance.getEntriesByType('resource').filter(call => call.name.includes('/frostfed.v1.'))`
	p.logIn("alice", pb.AccessLevel_ACCESS_LEVEL_READ)
	p.await(calls + `.filter(call => call.name.endsWith('/GetStatus')).length > 1`)
	return browser.Eval[int](p.Browser, `(calls => {
		const second = calls.filter(call => call.name.endsWith('/GetStatus'))[1];
		return calls.slice(0, calls.indexOf(second)).reduce((sum, call) => sum + call.decodedBodySize, 0);
	})(`+calls+`)`)
}

func TestRefreshDoesNotGrowWithOpenPayouts(t *testing.T) {
	const enough = 60 // to fill every list that the page loads
	count := level.Pick(enough+20, enough+20, 1000)
	p := newPageOf(t, []string{"alice", "bob"}, frostfedtest.WithBitcoin())
	queue := func(from, to int) { // The treasury is empty, so they stay open.
		p.Open("about:blank")
		for i := from; i < to; i++ {
			invoice := payout(t, fmt.Sprint("invoice-", i), 50_000+int64(i))
			p.propose("alice", invoice)
			p.propose("bob", invoice)
		}
		p.cluster.Settle()
	}

	queue(0, enough)
	few := p.firstRefreshBytes()
	queue(enough, count)
	many := p.firstRefreshBytes()

	t.Logf("a refresh is %d bytes with %d open payouts, and %d bytes with %d", few, enough, many, count)
	if limit := min(200_000, few+5000); many > limit {
		t.Errorf("with %d open payouts, a refresh is %d bytes, want at most %d", count, many, limit)
	}
}
