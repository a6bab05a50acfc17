package poolsite_test

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/pool/poolsite"
	"github.com/frostfed/frostfed/internal/server/httpd"
	"github.com/frostfed/frostfed/internal/testutil/browser"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/pooltest"
	"github.com/frostfed/frostfed/pool"
)

var ann, ben, cay = pooltest.Miner("ann"), pooltest.Miner("ben"), pooltest.Miner("cay")

// A site is a pool with UTXOs in all states, and a browser that visits it.
type site struct {
	*pooltest.Federation
	*browser.Browser
	t    *testing.T
	link string

	// entries holds a reward with 256 shards, a carry, a batch output, an undecided reward, and an expected batch
	// output.
	entries []pool.Entry

	// history holds the http.HandlerFunc for miners' histories. At first there are none, as on a watchtower.
	history atomic.Value

	// health holds the body of a watchtower's health check, or "" for a mirror that has none.
	health atomic.Value

	// intercept holds an interceptor, or nothing.
	intercept atomic.Value
}

// An interceptor sees each request first, and reports whether it has handled it.
type interceptor func(http.ResponseWriter, *http.Request) bool

// otherMiners holds each form of address, and logins that only look like regtest addresses.
var otherMiners = []string{
	pooltest.Key("taproot").Address(), "mipcBbFg9gMiCh81Kj8tqqdgoZub1ZJRfn", "2MzQwSSnBHWHqSAqtTVQ6v47XtaisrJa1Vc",
	"bcrt1qrp33g0q5c5txsp9arysrx4k6zdkfs4nce4xj0gdcccefvpysxf3qzf4jry", strings.ToUpper(pooltest.Miner("upper")),
	"bc1qw508d6qejxtdg4y5r3zarvary0c5xw7kv8f3t4", strings.Repeat("ü", 100), "typo",
	" " + pooltest.Miner("spaces") + " ", pooltest.Miner("worker") + "_rig2", "bitcoin:" + pooltest.Miner("upper"),
}

func newSite(t *testing.T) *site {
	level.Need(t, level.CI)
	f := pooltest.New(t)
	f.Rotate("second")
	owners := map[string]bitcoin.Sat{ann: 1_250_000, ben: 400, cay: 20_000}
	for i := range 2 * pool.BatchSize {
		owners[pooltest.Miner(fmt.Sprint(i))] = 750_000
	}
	for _, miner := range otherMiners {
		if pool.ParseAccount(bitcoin.Regtest, miner) != pool.NoAccount {
			owners[miner] = 9000
		}
	}

	s := &site{Federation: f, t: t, entries: []pool.Entry{
		f.Add(f.UTXO(owners), pool.Provisional),
		f.Add(f.UTXO(map[string]bitcoin.Sat{ann: 31_000, ben: 20}), pool.Carry),
		f.Add(f.UTXO(map[string]bitcoin.Sat{ann: 480_000}), pool.Batch),
		f.Add(f.UTXO(map[string]bitcoin.Sat{cay: 118_118_677}), pool.Undecided),
		f.Add(f.UTXO(map[string]bitcoin.Sat{ann: 1_000_000}), pool.Batch),
	}}
	s.entries[4].Height = 0
	f.Publish(s.entries...)

	s.history.Store(http.HandlerFunc(poolsite.Handler(f.Dir).ServeHTTP))
	mux := http.NewServeMux()
	mux.Handle("/", poolsite.Handler(f.Dir))
	mux.HandleFunc("/history/", func(w http.ResponseWriter, r *http.Request) {
		s.history.Load().(http.HandlerFunc)(w, r)
	})

	s.health.Store(`{"problems": [], "freshness": "current", "nodeHeight": 1240}`)
	mux.HandleFunc("/health", func(w http.ResponseWriter, r *http.Request) {
		if body := s.health.Load().(string); body != "" {
			fmt.Fprint(w, body)
		} else {
			http.NotFound(w, r)
		}
	})

	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		intercept, _ := s.intercept.Load().(interceptor)
		if intercept == nil || !intercept(w, r) {
			mux.ServeHTTP(w, r)
		}
	})

	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error)
	go func() { done <- httpd.Server{Handler: handler}.Serve(t.Context(), listener) }()
	t.Cleanup(func() {
		if err := <-done; err != nil {
			t.Error(err)
		}
	})

	s.link = poolsite.Link(listener.Addr(), f.ID)
	s.Browser = browser.New(t)
	return s
}

func (s *site) visit(miner string) { s.Open(s.link + "&miner=" + url.QueryEscape(miner)) }

// openProofs expands the proofs and caveats. Until then, their text doesn't count as shown.
func openProofs(b *browser.Browser) {
	browser.Eval[bool](b, `document.querySelector('.proofs').open = true`)
}

func TestThePageShowsOnlyWhatItVerified(t *testing.T) {
	const unknownFederation = "except for the federation’s identity"
	s := newSite(t)
	s.Open(strings.Split(s.link, "#")[0])
	s.AwaitText("northpool", "Statement 3 hours old", "at block 1,234", unknownFederation,
		"Undecided", "1.18118677 BTC")
	openProofs(s.Browser)
	s.AwaitText("but by whom?")
	s.CheckLayout("miner-start")
	browser.Eval[bool](s.Browser, fmt.Sprintf(`(miner.value = %q, miner.focus(), true)`, cay+".rig1"))
	s.Press(browser.Enter)
	s.AwaitText("0.00020000 BTC", "while fees are at most 6 sat/vB", unknownFederation)
	if hash := browser.Eval[string](s.Browser, "location.hash"); !strings.Contains(hash, s.ID.String()) ||
		!strings.Contains(hash, s.Key.Address()) {
		t.Errorf("the link after a check is %s, want the federation's ID and the pool's address in it", hash)
	}
	bookmark := browser.Eval[string](s.Browser, "location.href")
	s.Open(bookmark)
	s.AwaitText("0.00020000 BTC", unknownFederation)
	s.Open(strings.Replace(bookmark, s.ID.String(), strings.Repeat("1", 64), 1))
	s.AwaitText("a different federation")

	s.visit(ann)
	s.AwaitText(annsBalance, "1.18118677 BTC in rewards is undecided")
	s.WantNoText("Fallback payouts cover", "That the UTXOs exist")
	openProofs(s.Browser)
	s.AwaitText("Fallback payouts cover your balance", "can’t pay all of it before block 1,200", "That the UTXOs exist",
		"Set aside for a payment", "until its payday is approved", "Checked the total and your share in 3 tables",
		"The part that isn’t covered if the members disappear")
	s.WantNoText("Final", "final", "valid from", "will pay you")
	s.CheckLayout("miner-balance")

	s.visit(ben)
	s.AwaitText("below the usual payout threshold, which is 0.00003100 BTC")
	openProofs(s.Browser)
	s.AwaitText("0.00000420 BTC has no verified fallback payout", "rewards that were divided late")
	s.WantNoText("meets the payout threshold", "in about")
	s.CheckLayout("miner-small")
	s.visit("typo")
	s.AwaitText("doesn’t start with a regtest address", "goes to the other miners")
	s.CheckLayout("miner-name")

	s.Time = time.Now().Add(-9 * 24 * time.Hour)
	s.Publish(s.entries[:3]...)
	s.visit(pooltest.Miner("unknown"))
	s.AwaitText("This statement is 9 days old", "This address has no unpaid balance in this statement", noHistory)
	s.WantNoText("will broadcast")
	s.CheckLayout("miner-stale")

	s.Time = time.Now().Add(119 * time.Minute) // common on testnet4
	s.Publish(s.entries[:3]...)
	s.visit(pooltest.Miner("early"))
	s.AwaitText("Statement under 2 hours old")

	s.Time = time.Now()
	forger := *s.Federation
	forger.Key = "forger"
	s.Publish(forger.Add(s.UTXO(map[string]bitcoin.Sat{ann: 777_000}), pool.Carry))
	s.visit(ann)
	s.AwaitText("A check failed", "invalid signature")
	s.WantNoText("Verified in this browser")
	openProofs(s.Browser)
	s.AwaitText("A fallback payout is invalid 0.00777000 BTC has no verified fallback payout")
	s.CheckLayout("miner-forged")

	noFallback := s.Add(s.UTXO(map[string]bitcoin.Sat{ann: 55_000}), pool.Carry)
	noTable := s.Add(s.UTXO(map[string]bitcoin.Sat{ann: 66_000}), pool.Carry)
	s.remove(pool.FallbackDir(noFallback.Fallback))
	s.remove(pool.BalanceTableDir(noTable.Index))
	s.Publish(noFallback, noTable)
	s.visit(ann)
	s.AwaitText("The verified part of your balance at block 1,234 0.00055000 BTC",
		"Couldn’t verify who owns 0.00066000 BTC", "Couldn’t check the fallback payout for 0.00055000 BTC")
	openProofs(s.Browser)
	s.AwaitText("Couldn’t fetch a fallback payout", "Fallback payout not checked")
	s.WantNoText("A check failed")
	s.CheckLayout("miner-missing")

	s.Open(s.link + "&pool=" + forger.Key.Address())
	s.AwaitText("Don’t trust this mirror", "doesn’t descend")
	s.WantNoText("forged") // the link could be what's wrong
	s.Open(strings.Replace(s.link, s.ID.String(), strings.Repeat("1", 64), 1))
	s.AwaitText("Don’t trust this mirror", "The statement failed a check", "a different federation")
	s.CheckLayout("miner-other-federation")
	s.remove(pool.LatestName)
	s.visit(ann)
	s.AwaitText("Couldn’t run any checks")
	s.CheckLayout("miner-down")

	// A proxy's error page isn't evidence against the mirror.
	page := "<!DOCTYPE html>" + strings.Repeat("<p>Bad gateway", 100)
	if err := s.Dir.Publish(pool.File{Name: pool.LatestName, Data: []byte(page)}); err != nil {
		t.Fatal(err)
	}
	s.visit(ben)
	s.AwaitText("Couldn’t run any checks", "web page")
}

func (s *site) remove(name string) {
	if err := s.Dir.Remove(name); err != nil {
		s.t.Fatal(err)
	}
}

// inBrowser returns the result of the page's check of a miner, in the same format as inGo. It bypasses the browser's
// cache.
func (s *site) inBrowser(miner string) string {
	return browser.Eval[string](s.Browser, fmt.Sprintf(`(async () => {
		const files = await import('./js/poolfiles.js'), plain = window.plainFetch ??= fetch;
		window.fetch = name => plain(name, { cache: 'no-store' });
		let statement;
		try { statement = await files.verifyStatement(%q); } catch { return 'refused'; }
		const account = files.accountOf(statement.network, %q), r = await files.checkAccount(statement, account);
		return JSON.stringify([r.provisional, r.credited, r.inFlight, r.uncovered, r.undecided, r.unverified,
			account ? files.threshold(account, 5) : 0,
			...r.utxos.map(u => [u.entry.outpoint, u.balanceTable, u.fallback, u.opens ?? 0, u.tierAmounts ?? null])]);
	})()`, s.ID, miner))
}

func (s *site) inGo(miner string) string {
	r, err := pool.Check(s.Dir, pool.Query{Federation: s.ID, Miner: miner})
	if err != nil {
		return "refused"
	}
	threshold, _ := pool.Threshold(r.Account, bitcoin.PerVByte(5))
	all := []any{r.Provisional, r.Credited, r.InFlight, r.Uncovered, r.Undecided, r.Unknown - r.Undecided, threshold}
	for _, u := range r.UTXOs {
		if u.Entry.Height > 0 {
			all = append(all,
				[]any{u.Entry.OutPoint.String(), u.BalanceTable.String(), u.Fallback.String(), u.Opens, u.TierAmounts})
		}
	}
	text, err := json.Marshal(all)
	if err != nil {
		s.t.Fatal(err)
	}
	return string(text)
}

func TestTheBrowserAndPackagePoolReachTheSameVerdicts(t *testing.T) {
	s := newSite(t)
	s.Open(s.link)
	s.AwaitText("Totals for all miners")
	compare := func(what, miner string) string {
		got := s.inBrowser(miner)
		want := s.inGo(miner)
		if got != want {
			t.Errorf("%s: the browser finds\n%s\nand package pool finds\n%s", what, got, want)
		}
		return want
	}

	for _, miner := range append([]string{ann, ben, pooltest.Miner("unknown")}, otherMiners...) {
		compare(miner, miner)
	}

	carry := s.entries[1]
	s.Publish(carry)
	honest := compare("one UTXO", ann)
	latest, err := pool.FetchLatest(s.Dir)
	if err != nil {
		t.Fatal(err)
	}

	names := []string{
		pool.StatementName(latest),
		s.Chain.File().Name,
		pool.BalanceTableDir(carry.Index) + "/index",
		pool.BalanceTableDir(carry.Index) + "/00",
		pool.FallbackDir(carry.Fallback) + "/root",
		pool.FallbackDir(carry.Fallback) + "/root-0",
	}
	for _, name := range names {
		path := filepath.Join(string(s.Dir), name)
		original, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		write := func(data []byte) {
			if err := os.WriteFile(path, data, 0o600); err != nil {
				t.Fatal(err)
			}
		}

		// Counted from the end, these bytes fall in signatures, amounts and hashes.
		for _, fromEnd := range []int{1, 12, 45, 110, len(original) / 2} {
			changed := slices.Clone(original)
			changed[max(0, len(changed)-fromEnd)] ^= 1
			write(changed)
			if what := fmt.Sprintf("%s with byte -%d changed", name, fromEnd); compare(what, ann) == honest {
				t.Errorf("%s passed the check", what)
			}
		}
		write(original)
	}

	s.Chain.Endorsements[1] = s.Chain.Endorsements[0]
	for _, count := range []int{2, 1} {
		s.Chain.Endorsements = s.Chain.Endorsements[:count]
		s.Publish(carry)
		if compare("only one founder endorses the key", ann) != "refused" {
			t.Errorf("%d endorsements of one founder passed the check", count)
		}
	}
}

func TestThePageShowsTheTheftWarning(t *testing.T) {
	const warning = "The pool’s keys may be stolen"
	s := newSite(t)
	s.visit(ann)
	s.AwaitText(annsBalance)
	s.WantNoText(warning)

	s.TheftWarning = true
	s.Publish(s.entries...)

	for _, miner := range []string{"", "typo", ann} {
		s.visit(miner)
		s.AwaitText(warning, "a transaction that they don’t recognize")
	}
	s.AwaitText("0.01761000 BTC Signed, but see the warning above")
	s.WantNoText("Verified in this browser")
	s.CheckLayout("miner-theft")
}
