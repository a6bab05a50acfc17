package poolsite_test

import (
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/browser"
	"github.com/frostfed/frostfed/internal/testutil/noanswer"
	"github.com/frostfed/frostfed/pool"
)

// recheck runs the page's check again without the browser's cache, and returns the text once it has finished,
// before and after expanding the proofs. Requests for the path that's about to hang time out right away.
const recheck = `(async hanging => {
	const plain = window.plainFetch ??= fetch;
	window.fetch = (name, options) => plain(name, { ...options, cache: 'no-store',
		signal: '/' + name === hanging ? AbortSignal.timeout(0) : options.signal });

	const text = () => document.body.innerText.replace(/\s+/g, ' ');
	const isBusy = () => /Checking the pool|Checked \d+ of|Loading…/.test(text());
	dispatchEvent(new Event('hashchange'));
	while (isBusy()) {
		await new Promise(changed => new MutationObserver(changed)
			.observe(document.body, { subtree: true, childList: true, characterData: true }));
	}
	const collapsed = text();
	document.querySelector('.proofs')?.setAttribute('open', '');
	return { collapsed, expanded: text() };
})(%q)`

// TestThePageDrawsNoVerdictFromAFailedDownload fails each of the page's downloads in each way. The page must say that
// it couldn't check, even with the proofs collapsed, and show the usual result when it checks again.
func TestThePageDrawsNoVerdictFromAFailedDownload(t *testing.T) {
	s := newSite(t)
	s.Publish(s.entries[1])
	s.respond(http.StatusOK, historyJSON(paymentJSON(1200)))
	s.visit(ann)
	s.AwaitText("Verified in this browser", "Paid, after fees 0.00052000 BTC")
	type texts struct{ Collapsed, Expanded string }
	check := func(hanging string) texts { return browser.Eval[texts](s.Browser, fmt.Sprintf(recheck, hanging)) }

	// Downloads overlap, so they're identified by their paths instead of their order.
	var mu sync.Mutex
	var paths []string
	s.intercept.Store(interceptor(func(_ http.ResponseWriter, r *http.Request) bool {
		mu.Lock()
		defer mu.Unlock()
		if name := r.URL.Path[1:]; pool.IsPublicName(name) || strings.HasPrefix(name, "history/") {
			paths = append(paths, r.URL.Path)
		}
		return false
	}))
	want := check("")
	mu.Lock()
	downloads := slices.Clone(paths)
	mu.Unlock()
	if len(downloads) != 8 {
		t.Fatalf("the page fetched %q, want latest, a statement, keys, an index, a shard, two parts and the history",
			downloads)
	}

	verdict := regexp.MustCompile(`Don’t trust|check failed|invalid|is missing|doesn’t keep|no unpaid balance|` +
		`No activity|no record|disappear 0\.0*[1-9]\d* BTC`)
	for _, path := range downloads {
		for _, fault := range noanswer.Names() {
			// Browsers resend a request if its connection is closed, so the fault lasts for the whole check.
			s.intercept.Store(interceptor(func(w http.ResponseWriter, r *http.Request) bool {
				if r.URL.Path == path {
					noanswer.Faults[fault](w, r)
				}
				return r.URL.Path == path
			}))
			hanging := ""
			if fault == noanswer.Timeout {
				hanging = path
			}

			got := check(hanging)

			if claim := verdict.FindString(got.Expanded); claim != "" {
				t.Errorf("%s for %s: the page claims %q, want no verdict: %s", fault, path, claim, got.Expanded)
			}
			if !strings.Contains(got.Collapsed, "Couldn’t") {
				t.Errorf("%s for %s: the page doesn't say that it couldn't check: %s", fault, path, got.Collapsed)
			}
		}

		s.intercept.Store(interceptor(nil))
		if got := check(""); got != want {
			t.Errorf("after the faults for %s: the page shows\n%s\nwant\n%s", path, got.Expanded, want.Expanded)
		}
	}
}
