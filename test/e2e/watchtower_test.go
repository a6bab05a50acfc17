package e2e_test

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/testutil/daemons"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/pool/watchtower"
	"github.com/frostfed/frostfed/test/e2e"
)

// publishDelay is how long regtest daemons give watchtowers to copy a fallback payout.
const publishDelay = 10 * time.Second

var watchtowerSeed = flag.Uint64("seed", 0, "the seed of the moment at which the members die; 0 is a random seed")

// The drill's pool. Large miners are paid by the first payday. A small miner's balance isn't worth its fee, so it waits
// in the carry. Both are payable, so fallback payouts must pay both. The weights add up to the 50 BTC of one reward.
const (
	fallbackDelay, feeTierDelay = 120, 10

	largeMiners, largeShare = 210, 23_800_000 // two batch outputs
	smallMiners, smallShare = 100, 4000
	dustShare               = 100
	restShare               = 50*100_000_000 - largeMiners*largeShare - smallMiners*smallShare - dustShare
)

// A watchtowerDrill is a pool of daemons, plus one watchtower that has a Bitcoin node.
type watchtowerDrill struct {
	*market
	members *daemons.Federation
	id      pool.Hash
	script  []byte // the pool address's script

	// shares is each payable miner's share of a reward, keyed by output script.
	shares map[string]bitcoin.Sat

	// mirrors lists the members' URLs.
	mirrors []string

	// published records, for each reward with a fallback payout, a time by which a member had published that payout.
	published []time.Time
	rewards   int
}

// TestWatchtowerPaysMinersOnceAfterFeeSpike checks invariant I10 with real processes and
// a pruned bitcoind without a wallet. The seed picks a step of the pool's work, and a moment within that step.
func TestWatchtowerPaysMinersOnceAfterFeeSpike(t *testing.T) {
	level.Need(t, level.CI)
	d := newWatchtowerDrill(t)
	seed := *watchtowerSeed
	if seed == 0 {
		seed = rand.Uint64()
	}
	t.Logf("repeat this run with -seed=%d", seed)

	d.findBlock()
	d.awaitFallbacks(1)
	// Once every member serves the first fallback payout, a healthy watchtower has it, whichever member it copied from.
	for i, m := range d.members.Members {
		d.awaitBalance(m, d.mirrors[i])
	}
	firstURL := "http://" + kit.FreeAddress(t)
	secondURL := "http://" + kit.FreeAddress(t)
	first := d.startWatchtower("first", firstURL, d.node.Addr, 200*time.Millisecond, append(d.mirrors, secondURL))
	d.awaitHealth(firstURL, `"problems":[]`)

	diedAt := d.killAtMoment(seed)
	d.raiseFees()
	risenAt := d.height()

	// The second watchtower only starts now. It has no Bitcoin node, so only the first watchtower pays.
	second := d.startWatchtower("second", secondURL, "127.0.0.1:1", time.Second, append(d.mirrors, firstURL))
	shown := d.awaitBalance(second, secondURL)

	// All batch outputs exist soon after the fallback payout unlocks. Then each of their fee tiers becomes valid in
	// turn.
	const blocksAtOnce = feeTierDelay / 2
	for d.height() < risenAt+fallbackDelay+6*feeTierDelay {
		d.mine(blocksAtOnce, freeScript)
		d.awaitHealth(firstURL, fmt.Sprintf(`"nodeHeight":%d,`, d.height())) // It has sent what is due at the tip.
	}
	if log := string(must.Get(os.ReadFile(first.Process.Log))); !strings.Contains(log, "mempool min fee not met") {
		t.Error("the node did not reject any low fee tier, so fees did not rise")
	}

	// A reward may only be lost if its fallback payout was published too recently for watchtowers to have had their
	// time to copy it.
	owed := 1 // the watchtower was healthy with the first reward's fallback payout
	if len(d.published) == 2 && diedAt.Sub(d.published[1]) >= publishDelay {
		owed = 2
	}
	d.wantPaidOnce(max(owed, shown))

	first.Kill()
	d.awaitBalance(second, secondURL)
	if page, err := httpGet(t.Context(), secondURL); err != nil || !strings.Contains(page, "js/miner.js") {
		t.Errorf("the last watchtower returned %q, %v; want the miners' page", page, err)
	}
}

// newWatchtowerDrill creates a pool of four daemons and waits for its address.
func newWatchtowerDrill(t *testing.T) *watchtowerDrill {
	d := &watchtowerDrill{market: newMarket(t, "-prune=550", "-disablewallet"), shares: make(map[string]bitcoin.Sat)}
	d.members = &daemons.Federation{T: t, Node: d.node}
	d.mine(1, freeScript)

	weights := map[string]bitcoin.Sat{
		addressOf(witnessScript([]byte("rest"))): restShare,
		addressOf(witnessScript([]byte("dust"))): dustShare,
	}
	for i := range largeMiners + smallMiners {
		script := minerScript(i)
		share := bitcoin.Sat(largeShare)
		if i >= largeMiners {
			share = smallShare
		}
		d.shares[string(script)] = share
		weights[addressOf(script)] = share
	}

	answer := must.Get(json.Marshal(map[string]any{"version": 1, "weights": weights}))
	poolNode := filepath.Join(t.TempDir(), "pool-node")
	if err := os.WriteFile(poolNode, fmt.Appendf(nil, "#!/bin/sh\necho '%s'\n", answer), 0o700); err != nil {
		t.Fatal(err)
	}

	for _, name := range []string{"alice", "bob", "carol", "dave"} {
		m := e2e.NewProcess(t, name)
		public := kit.FreeAddress(t)
		m.Init(d.node, d.node.Addr, "--listen", e2e.FreeMultiaddr(t))
		m.Configure("pool.source", `"command"`)
		m.Configure("pool.command", strconv.Quote(poolNode))
		m.Configure("pool.public", strconv.Quote(public))
		d.members.Members = append(d.members.Members, m)
		d.mirrors = append(d.mirrors, "http://"+public)
	}
	d.mirrors = slices.Clip(d.mirrors)

	d.members.CreateByFiles("--pool", "--fallback-delay", fmt.Sprint(fallbackDelay),
		"--pool-renewal", fmt.Sprint(fallbackDelay-1), "--fee-tier-delay", fmt.Sprint(feeTierDelay))
	d.members.Start()
	d.members.Await("the pool has an address", func(ctx context.Context, m *daemons.Member) error {
		p, err := m.API.GetPool(ctx, new(pb.GetPoolRequest))
		if err == nil {
			d.script, err = bitcoin.ParseAddress(bitcoin.Regtest, p.Address)
		}
		return err
	})

	status, err := d.members.Members[0].API.GetStatus(t.Context(), new(pb.GetStatusRequest))
	if err != nil {
		t.Fatal(err)
	}
	d.id = pool.Hash(must.Get(hex.DecodeString(status.FederationId)))
	return d
}

func minerScript(i int) []byte { return witnessScript(fmt.Append(nil, "miner ", i)) }

func (d *watchtowerDrill) mine(blocks int, payTo []byte) {
	d.t.Helper()
	if _, err := d.Mine(blocks, payTo); err != nil {
		d.t.Fatalf("mine %d blocks: %v", blocks, err)
	}
}

func (d *watchtowerDrill) findBlock() {
	d.mine(1, d.script)
	d.rewards++
}

// awaitEntries waits until the first member's statement has the given number of matching entries.
func (d *watchtowerDrill) awaitEntries(what string, count int, match func(pool.Entry) bool) {
	d.t.Helper()
	dir := watchtower.Dir(filepath.Join(d.members.Members[0].Dir, "public"))
	kit.Eventually(d.t, fmt.Sprintf("the statement lists %d %s", count, what), func(context.Context) error {
		report, err := pool.Check(dir, pool.Query{Federation: d.id})
		if err != nil {
			return err
		}
		entries := slices.DeleteFunc(report.Statement.Entries, func(e pool.Entry) bool { return !match(e) })
		if len(entries) != count {
			return fmt.Errorf("statement lists %d", len(entries))
		}
		return nil
	})
}

func (d *watchtowerDrill) awaitFallbacks(rewards int) {
	d.t.Helper()
	d.awaitEntries("rewards with a fallback", rewards, func(e pool.Entry) bool { return e.Fallback != pool.Hash{} })
	d.published = append(d.published, time.Now())
}

func (d *watchtowerDrill) awaitMempool(count int) {
	d.t.Helper()
	kit.Eventually(d.t, fmt.Sprintf("the mempool has %d transactions", count), func(context.Context) error {
		var txids []string
		d.call(&txids, "getrawmempool")
		if len(txids) != count {
			return fmt.Errorf("got %d", len(txids))
		}
		return nil
	})
}

// killAtMoment takes a second reward and the first payday through their steps, and kills all members during the step
// that the seed picks. It returns the time at which they were killed.
func (d *watchtowerDrill) killAtMoment(seed uint64) time.Time {
	isBatch := func(e pool.Entry) bool { return e.State == pool.Batch }
	mineOne := func() { d.mine(1, freeScript) }
	steps := []struct {
		name       string
		span       time.Duration // a little longer than the step takes on an idle machine
		begin, end func()
	}{
		{
			name: "a second reward is credited",
			span: 2 * time.Second,
			begin: func() {
				d.mine(9, freeScript)
				d.findBlock()
			},
			end: func() { d.awaitFallbacks(2) },
		},
		{
			name:  "the first reward matures, and a payday is decided",
			span:  3 * time.Second,
			begin: func() { d.mine(coinbaseMaturity-10, freeScript) },
			end:   func() { d.awaitEntries("batch outputs", 2, isBatch) },
		},
		{
			name:  "the fan-out waits for watchtowers, and is signed",
			span:  publishDelay + 2*time.Second,
			begin: func() {},
			end:   func() { d.awaitMempool(1) },
		},
		{
			name:  "the fan-out confirms, and the batches are signed",
			span:  2 * time.Second,
			begin: mineOne,
			end:   func() { d.awaitMempool(2) },
		},
		{
			name:  "the batches confirm",
			span:  2 * time.Second,
			begin: mineOne,
		},
	}

	last := int(seed % uint64(len(steps)))
	random := rand.New(rand.NewPCG(seed, 0))
	for _, step := range steps[:last] {
		step.begin()
		step.end()
	}

	delay := time.Duration(random.Int64N(int64(steps[last].span)))
	d.t.Logf("the members die %v into the step in which %s", delay.Round(time.Millisecond), steps[last].name)
	steps[last].begin()
	<-time.After(delay)
	diedAt := time.Now()
	for _, m := range d.members.Members {
		m.Kill()
	}

	if random.IntN(2) == 0 {
		d.t.Log("one more block confirms what they sent")
		mineOne()
	}
	return diedAt
}

// raiseFees fills the mempool with third-party transactions at ten times the members' fee rate. This evicts the
// members' transactions, and from then on neither the mempool nor a block accepts anything cheaper.
func (d *watchtowerDrill) raiseFees() {
	const count, value, tenfold = 200, 10_000_000, 10
	var hash string
	d.call(&hash, "getblockhash", 1)
	coinbase := d.node.Block(d.t, hash).Transactions[0]
	source := freeUTXO{wire.OutPoint{Hash: coinbase.TxHash()}, bitcoin.Sat(coinbase.TxOut[0].Value)}
	split := source.spend(2, tenfold, repeatOutput(count, value, freeScript)...)

	d.price = tenfold
	d.mine(max(0, 1+coinbaseMaturity-int(d.height())), freeScript)
	d.submit("the third parties' UTXOs", split)
	d.mine(1, freeScript)
	txid := split.TxHash()
	for i := range uint32(count) {
		d.spare = append(d.spare, freeUTXO{wire.OutPoint{Hash: txid, Index: i}, value})
	}

	floor := d.spikeFees(tenfold)
	d.t.Logf("the mempool now requires %d sat/vB", floor)
}

func (d *watchtowerDrill) startWatchtower(
	name, url, node string, interval time.Duration, mirrors []string,
) *daemons.Member {
	wt := e2e.NewProcess(d.t, name)
	args := []string{
		"pool", "watchtower", wt.Dir, "--federation", d.id.String(), "--known-address", addressOf(d.script),
		"--network", "regtest", "--listen", strings.TrimPrefix(url, "http://"), "--interval", interval.String(),
		"--chain-url", "http://" + node, "--chain-user", kit.RPCUser, "--chain-password-file", d.node.PasswordFile(),
	}
	for _, mirror := range mirrors {
		args = append(args, "--mirror", mirror)
	}
	wt.Launch(wt.Command(args...))
	return wt
}

func httpGet(ctx context.Context, url string) (string, error) {
	response, err := http.DefaultClient.Do(must.Get(http.NewRequestWithContext(ctx, http.MethodGet, url, nil)))
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	return string(body), err
}

// awaitHealth waits until a watchtower's /health contains the given text.
func (d *watchtowerDrill) awaitHealth(url, want string) {
	d.t.Helper()
	kit.Eventually(d.t, "the watchtower's health has "+want, func(ctx context.Context) error {
		health, err := httpGet(ctx, url+"/health")
		if err == nil && !strings.Contains(health, want) {
			err = errors.New(health)
		}
		return err
	})
}

// awaitBalance waits until a small miner can verify, using a mirror, that fallback payouts cover its share of the first
// reward. It returns the number of rewards they cover.
//
// A watchtower may be missing files that were published just before the members died. In that case the command says so
// and fails.
func (d *watchtowerDrill) awaitBalance(wt *daemons.Member, url string) (covered int) {
	d.t.Helper()
	miner := addressOf(minerScript(largeMiners))
	kit.Eventually(d.t, "a miner verifies its balance at "+url, func(ctx context.Context) error {
		report, err := pool.Check(must.Get(watchtower.OpenMirror(ctx, url)), pool.Query{Federation: d.id, Miner: miner})
		if err != nil {
			return err
		}
		covered = int((balanceOf(report) - report.Uncovered) / smallShare)
		if covered == 0 {
			return errors.Join(errors.New("not covered by a fallback payout"), report.Err())
		}

		output, err := wt.Try("verify", "balance", miner, "--mirror", url, "--federation", d.id.String())
		if !strings.Contains(output, "passed") || (err != nil && report.Err() == nil) {
			return errors.Join(fmt.Errorf("verify balance printed:\n%s", output), err)
		}
		return nil
	})
	return covered
}

// wantPaidOnce checks that the blocks pay each payable miner once for each of the same rewards, and for at least the
// given number of rewards. Up to 30% of a payment may go to fees.
func (d *watchtowerDrill) wantPaidOnce(least int) {
	d.t.Helper()
	payments := make(map[string][]bitcoin.Sat)
	for height := range d.height() {
		var hash chainhash.Hash
		d.call(&hash, "getblockhash", height+1)
		for _, tx := range d.node.Block(d.t, hash.String()).Transactions {
			for _, out := range tx.TxOut {
				payments[string(out.PkScript)] = append(payments[string(out.PkScript)], bitcoin.Sat(out.Value))
			}
		}
	}

	paid := len(payments[string(minerScript(0))])
	if paid < least || paid > d.rewards {
		d.t.Fatalf("the first miner was paid for %d of %d rewards, want at least %d", paid, d.rewards, least)
	}
	for script, share := range d.shares {
		isWrong := func(amount bitcoin.Sat) bool { return amount > share || amount < share*7/10 }
		if got := payments[script]; len(got) != paid || slices.ContainsFunc(got, isWrong) {
			d.t.Fatalf("%s got %v, want %d payments of nearly %d sat", addressOf([]byte(script)), got, paid, share)
		}
	}

	d.t.Logf("%d miners were paid once for %d of %d rewards; a large miner got %v, and a small miner %v",
		len(d.shares), paid, d.rewards, payments[string(minerScript(0))], payments[string(minerScript(largeMiners))])
}
