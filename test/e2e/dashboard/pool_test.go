package dashboard

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/base/opaque"
	internalfunds "github.com/frostfed/frostfed/internal/funds"
	"github.com/frostfed/frostfed/internal/funds/pool/poolsite"
	internalserver "github.com/frostfed/frostfed/internal/server"
	"github.com/frostfed/frostfed/internal/testutil/browser"
	"github.com/frostfed/frostfed/internal/testutil/docblock"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/nginx"
)

// coinbaseMaturity is how many confirmations a reward needs before a payday can spend it.
const coinbaseMaturity = 100

// newPoolPage starts a pool that has found no blocks, and opens alice's dashboard.
func newPoolPage(t *testing.T) (p page, poolAddress string) {
	t.Helper()
	p = newPage(t, frostfedtest.WithPool(funds.DefaultPoolTerms()))
	poolAddress, err := funds.PoolOf(p.cluster.Member("alice")).Address(t.Context())
	p.check("get the pool's address", err)
	p.logIn("alice", pb.AccessLevel_ACCESS_LEVEL_ADMIN)
	return p, poolAddress
}

// mineReward mines a reward of 50 BTC, half of which goes to the miner with address 0.
func (p page) mineReward() {
	p.t.Helper()
	p.cluster.MineReward(map[string]uint64{address(p.t, 0): 5, address(p.t, 1): 3, address(p.t, 2): 2})
}

// minersPage serves alice's public files and payment history as her daemon would, behind the guide's caching proxy. It
// returns the page's link, and the number of requests for a statement that have got past the proxy.
func (p page) minersPage() (link string, statementRequests *atomic.Int32) {
	p.t.Helper()
	alice := p.cluster.Member("alice")
	pool := internalfunds.Of(opaque.Unwrap(alice)).Pool()
	site := http.NewServeMux()
	site.Handle("/", poolsite.Handler(pool.Files()))
	statementRequests = new(atomic.Int32)
	site.HandleFunc("/statements/", func(w http.ResponseWriter, r *http.Request) {
		statementRequests.Add(1)
		pool.Files().ServeHTTP(w, r)
	})
	pool.ServeHistory(site)
	p.inBackground(func(ctx context.Context) {
		internalserver.WatchCurrent(ctx, opaque.Unwrap(alice), pool.SetCurrent)
	})
	server := httptest.NewServer(site)
	p.t.Cleanup(server.Close)

	// Keep the guide's settings and its last server, which is the pool's. The browser wouldn't trust our certificate.
	guide := strings.Split(docblock.Read(p.t, "../../../docs/operations/service.md", "nginx"), "server {")
	settings := regexp.MustCompile(`(?m)^.*ssl_.*$`).ReplaceAllString(guide[0], "")
	proxy := kit.FreeAddress(p.t)
	names := strings.NewReplacer("```nginx", "", "```", "", "443 ssl", proxy, "http://127.0.0.1:9482", server.URL)
	nginx.Start(p.t, proxy, names.Replace(settings+"server {"+guide[len(guide)-1]))

	status, err := alice.Status(p.t.Context())
	p.check("get the status", err)
	return fmt.Sprintf("http://%s/#federation=%x", proxy, status.Federation[:]), statementRequests
}

// damagePublicFiles flips a bit in each of alice's public files, and fetches it through the proxy at link. It returns
// once alice has reported the damage.
func (p page) damagePublicFiles(link string) {
	p.t.Helper()
	dir := filepath.Join(p.cluster.Config("alice").Dir, "public")
	for _, name := range slices.Concat(
		must.Get(fs.Glob(os.DirFS(dir), "*/*/*")),
		must.Get(fs.Glob(os.DirFS(dir), "keys/*")),
		must.Get(fs.Glob(os.DirFS(dir), "statements/*")),
		[]string{"latest"},
	) {
		data := must.Get(os.ReadFile(filepath.Join(dir, name)))
		data[0] ^= 1
		p.check("damage "+name, os.WriteFile(filepath.Join(dir, name), data, 0o600))
		p.download(link, name)
	}
	p.AwaitText("public pool files are missing or damaged", "Fallback payouts Not published")
}

// download fetches a public file without the browser's cache.
func (p page) download(link, name string) string {
	p.t.Helper()
	base, _, _ := strings.Cut(link, "#")
	request := must.Get(http.NewRequestWithContext(p.t.Context(), http.MethodGet, base+name, nil))
	response, err := http.DefaultClient.Do(request)
	p.check("download "+name, err)
	defer response.Body.Close()
	return string(must.Get(io.ReadAll(response.Body)))
}

// lookUp checks a miner's balance until the miners' page shows all of the texts.
func (p page) lookUp(link, miner string, texts ...string) {
	p.t.Helper()
	p.Open(link + "&miner=" + miner)
	kit.Eventually(p.t, fmt.Sprintf("the miners' page shows %q", texts), func(context.Context) error {
		got := p.Text()
		for _, text := range texts {
			if strings.Contains(got, text) {
				continue
			}
			if strings.Contains(got, "Reported by the server") && !strings.Contains(got, "Loading") {
				p.Click("Check") // the page only refreshes once a minute
			}
			return fmt.Errorf("%q is missing from: %s", text, got)
		}
		return nil
	})
}

func TestOperatorAndMinerFollowAPayday(t *testing.T) {
	p, poolAddress := newPoolPage(t)
	p.AwaitText("Owed to miners 0.00000000 BTC", "Not scheduled", poolAddress, "No recent rewards", "No recent paydays")
	p.awaitHeadings("Healthy.", "Mining pool", "Treasury payouts")
	p.CheckLayout("pool-empty")
	link, statementRequests := p.minersPage()
	miner := address(t, 0)

	p.cluster.Regtest().SetTime(time.Now()) // or miners would be warned of an old statement and history
	p.mineReward()
	p.AwaitText("Owed to miners 50.00000000 BTC Provisional 50.00000000", "Block 201 or later", "Up to date")
	p.AwaitText("A watchtower can broadcast them", "rewards that were divided late")
	p.CheckLayout("pool-before")

	// The proxy mustn't keep the damaged files, but should keep the repaired ones.
	p.damagePublicFiles(link)
	p.AwaitText("Healthy.", "Up to date")
	statement := "statements/" + strings.TrimSpace(p.download(link, "latest"))
	before := statementRequests.Load()
	p.download(link, statement)
	p.download(link, statement)
	if got := statementRequests.Load() - before; got != 1 {
		t.Errorf("%d of two requests for a statement got past the proxy, want 1", got)
	}
	p.lookUp(link, miner, "25.00000000 BTC Verified in this browser", "(may not include you) Block",
		"Block reward +25.00000000 BTC", "provisional")
	p.CheckLayout("miner-before")

	p.cluster.Mine(coinbaseMaturity - 2)
	p.cluster.MineReward(map[string]uint64{address(t, 1): 9, "typo.rig1": 1}) // 25 BTC, after a halving
	p.cluster.AwaitBroadcast()
	p.lookUp(link, miner, "not verified Pool’s next payday", "In flight 25.00000000 BTC Approved")
	p.WantNoText("waiting for a payday", "meets the payout threshold")
	p.CheckLayout("miner-during")
	p.logIn("alice", pb.AccessLevel_ACCESS_LEVEL_READ)
	p.AwaitText("In flight 50.00000000", "3 miners Paying 50.00000000 BTC")
	p.WantNoText("Cancel…")
	p.logIn("alice", pb.AccessLevel_ACCESS_LEVEL_ADMIN)
	p.AwaitText("3 miners Paying", "Cancel…", "2.50000000 BTC from logins without a valid address went to the other")
	p.CheckLayout("pool-during")

	p.cluster.Mine(1)
	p.AwaitText("Its first transaction has confirmed, and the payments to miners haven’t finished")
	txid := p.cluster.AwaitBroadcast()[0].TxHash().String()
	p.lookUp(link, miner, "In flight 24.99", "Approved, but not confirmed")
	p.cluster.Mine(1)
	p.lookUp(link, miner, "This address has no unpaid balance", "As of block 203", "Paid, after fees 24.99", txid,
		"Block reward +25.00000000 BTC", "in transaction fees so far")
	p.WantNoText("may be missing", "no record of", "In flight", "provisional")
	p.CheckLayout("miner-after")
	p.lookUp(link, address(t, 9), "This server has no record of a credit or payment for this address")
	p.CheckLayout("miner-unknown")

	p.logIn("alice", pb.AccessLevel_ACCESS_LEVEL_ADMIN)
	p.AwaitText("3 miners Paid 50.00000000 BTC", "Paid 50.00000000 BTC Recent paydays", "Up to date")
	p.AwaitText("Proposal 1, started in block 202.") // the miners were paid in the next block
	p.AwaitText("Payday 1: 3 miners", "The amount includes 0.0000")
	p.WantNoText("includes 0.00000000 BTC")
	p.WantNoText("Total balance", "No approved payouts yet", "In flight", "Cancel…", "history is unavailable")
	p.CheckLayout("pool-after")
	p.run(`document.querySelector('#pool summary').click()`)
	p.AwaitText(txid)
}

func TestOperatorCancelsAPayday(t *testing.T) {
	p, _ := newPoolPage(t)
	p.mineReward()
	p.AwaitText("Provisional 50.00000000")
	p.cluster.Mine(coinbaseMaturity - 1)
	p.cluster.AwaitBroadcast()

	p.AwaitText("3 miners Paying", "Cancel…")
	p.Click("Cancel…")
	p.awaitDialog("50.00000000 BTC to 3 miners", "25.00000000", "They won't join another payday")
	p.CheckLayout("cancel-payday")
	p.confirm("Propose cancellation")
	p.AwaitText("Cancel payday 1: ")
	p.approve(p.openProposals()[0].Name, "bob", "carol")
	p.AwaitText("3 miners Being canceled, but may still be paid", "unless a payday that’s being canceled confirms")
	p.AwaitText("Paydays can’t pay")
	p.CheckLayout("pool-canceling")
	p.cluster.AwaitBroadcast()
	p.cluster.Mine(1)
	p.AwaitText("3 miners Canceled Original ruled out", "how to divide it. To see what’s missing")
	state, err := p.cluster.Server("alice").Client().GetPool(t.Context(), new(pb.GetPoolRequest))
	p.check("get the pool", err)
	p.AwaitText(fmt.Sprintf("That took %s BTC in fees", bitcoin.Sat(5_000_000_000-state.UndecidedSat).BTC()))
	p.CheckLayout("pool-canceled")

	link, _ := p.minersPage()
	p.lookUp(link, address(t, 0), "a payday was canceled", "Nothing is assigned to this address")
}

func TestPoolSectionShowsWhatNeedsAttention(t *testing.T) {
	p, poolAddress := newPoolPage(t)
	script, err := bitcoin.ParseAddress(bitcoin.Regtest, poolAddress)
	p.check("parse the pool's address", err)
	_, err = p.cluster.Regtest().Mine(1, script) // the pool node doesn't know this block
	p.check("mine", err)
	for range 5 {
		p.mineReward()
	}
	p.AwaitText("A reward is undecided", "Undecided 50.00000000 BTC On this node:", "Provisional 250.00000000",
		"They don’t cover undecided rewards")
	p.CheckLayout("pool-undecided")
	wantGuideLinkWorks(p, "#pool .note a")

	closePool := &pb.Proposal{Change: &pb.Proposal_ClosePool_{ClosePool: new(pb.Proposal_ClosePool)}}
	proposal := p.propose("bob", closePool)
	p.AwaitText("1 proposal waiting for you.")
	p.await(`document.querySelector('.card.yours').offsetTop < document.querySelector('#pool').offsetTop`)
	p.Click("Review and approve")
	p.awaitDialog("still skip balances that aren't worth the fees", "or more if fee rates rise")
	p.confirm("Close")
	p.approve(proposal, "carol", "dave")
	p.AwaitText("Mining pool Closed", "stop mining to this address")

	for _, name := range []string{"alice", "bob"} {
		_, err := p.cluster.Member(name).Pause(t.Context(), "")
		p.check("pause "+name, err)
	}
	p.AwaitText("Next payday On hold Too many members are paused", "This node is paused, so it won’t take part")
	p.CheckLayout("pool-paused")
	link, _ := p.minersPage()
	p.lookUp(link, address(t, 0), "the pool is closed", "On hold Too many members are paused")

	p.logIn("carol", pb.AccessLevel_ACCESS_LEVEL_READ)
	p.overlay("GetStatus", &pb.Status{Diagnoses: []*pb.Diagnosis{{Level: pb.Diagnosis_LEVEL_OK, Kind: "healthy"}}})
	p.overlay("GetPool", &pb.Pool{PaydayProposal: "proposals/7", AddressWarning: "the keys may be stolen"})
	p.AwaitText("See proposal 7", "The keys may be stolen")
	p.WantNoText(poolAddress)
	failure := &pb.Wait{Reason: pb.Wait_REASON_PUBLISHING_FAILED, EndingEvent: "the disk has space"}
	p.overlay("GetStatus", &pb.Status{Waits: []*pb.Wait{failure}})
	p.AwaitText("Fallback payouts Not published Waiting until the disk has space")
	p.CheckLayout("pool-problems")

	p.logIn("carol", pb.AccessLevel_ACCESS_LEVEL_READ)
	p.cluster.Stop("alice")
	p.cluster.Stop("bob")
	p.AwaitText("Fallback payouts Unknown")
}

// wantGuideLinkWorks checks that a link points to a heading that exists.
func wantGuideLinkWorks(p page, selector string) {
	p.t.Helper()
	link := browser.Eval[string](p.Browser, fmt.Sprintf(`document.querySelector(%q).href`, selector))
	_, target, _ := strings.Cut(link, "/blob/main/")
	path, anchor, _ := strings.Cut(target, "#")
	guide, err := os.ReadFile(filepath.Join("../../..", path))
	p.check("read the guide", err)

	heading := "# " + strings.ReplaceAll(anchor, "-", " ") + "\n"
	if !strings.Contains(strings.ReplaceAll(strings.ToLower(string(guide)), "-", " "), heading) {
		p.t.Errorf("the page links to %s, but that guide has no heading %q", link, heading)
	}
}
