package poolsite_test

import (
	"crypto/sha256"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/internal/funds/pool/poolsite"
	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
	"github.com/frostfed/frostfed/internal/server/httpd"
	"github.com/frostfed/frostfed/internal/testutil/browser"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/pooltest"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/pool/watchtower"
)

// The benchmark pool's parameters and bounds.
const (
	minerCount   = 100_000
	blocksPerDay = 10
	rewardValue  = 120_000_000 // the part of each coinbase that goes to the federation, in satoshis

	maxBytesPerUTXO = 200_000
	maxSpacePercent = 0.5
)

// A largePool runs rewards through package pool's paydays, using the mainnet periods.
type largePool struct {
	*pooltest.Federation

	// miners holds the accounts in descending order of weight, and reward is the table of every reward.
	miners []pool.AccountID
	reward pool.BalanceTable

	// carry and batches are the outputs of the last fan-out.
	carry, batches []pool.UTXO
	height         bitcoin.Height
}

// newLargePool returns a pool whose miners have witness programs of this length. Their weights follow Zipf's law, so
// the largest miner has 8% of the hash rate, and the smallest earns 99 sat in each block.
func newLargePool(t *testing.T, programSize int) *largePool {
	p := &largePool{Federation: pooltest.New(t)}
	var total float64
	for i := range minerCount {
		total += 1 / float64(i+1)
	}
	accounts := make([]pool.Account, minerCount)
	for i := range accounts {
		program := sha256.Sum256(fmt.Append(nil, i))
		id := pool.ScriptAccount(append([]byte{0, byte(programSize)}, program[:programSize]...))
		accounts[i] = pool.Account{ID: id, Amount: bitcoin.Sat(rewardValue / total / float64(i+1))}
		p.miners = append(p.miners, id)
	}
	p.reward = pool.NewBalanceTable(accounts)
	return p
}

func (p *largePool) newReward() pool.UTXO {
	u := p.UTXO(nil)
	u.Balances = p.reward
	u.Value = p.reward.Sum()
	return u
}

// day pays a day's rewards and the carry. It returns the weight of all its transactions, and the number of payees. The
// fee rate is 1 sat/vB, at which the most miners are worth paying.
func (p *largePool) day() (weight bitcoin.Weight, payees int) {
	params := poolstate.DefaultParams()
	rate := bitcoin.PerVByte(1)
	inputs := p.carry
	for range blocksPerDay {
		inputs = append(inputs, p.newReward())
	}

	p.height += bitcoin.Height(params.PaydayEvery)
	payment := must.Get(pool.PlanPayday(inputs, rate, p.height, params.Terms, pool.Limit{})).FanOut(p.Key.Script())
	weight = payment.Weight()
	fanOut := must.Get(payment.Build(3, rate.Fee(weight)))

	p.carry, p.batches = nil, nil
	for i, out := range fanOut.Outputs {
		if u := fanOut.UTXO(i); out.Kind == pool.OutputCarry {
			p.carry = append(p.carry, u)
		} else {
			p.batches = append(p.batches, u)
			payees += len(u.Balances)
			weight += must.Get(pool.PayBatch(u)).Weight()
		}
	}
	return weight, payees
}

// TestBlockSpaceOfPaydaysFor100000Miners fails if any of 14 paydays uses 0.5% of the block space available before the
// next one.
func TestBlockSpaceOfPaydaysFor100000Miners(t *testing.T) {
	level.Need(t, level.Long)
	const blockWeight = 4_000_000
	// A P2WSH output is as large as a Taproot output, and no payable output is larger.
	for name, programSize := range map[string]int{"P2WPKH": 20, "P2WSH": 32} {
		t.Run(name, func(t *testing.T) {
			p := newLargePool(t, programSize)
			var heaviest bitcoin.Weight
			most := 0
			for range 14 {
				weight, payees := p.day()
				heaviest, most = max(heaviest, weight), max(most, payees)
			}

			percent := 100 * float64(heaviest) / (blockWeight * float64(poolstate.DefaultParams().PaydayEvery))
			t.Logf("%.3f %% of block space", percent)
			t.Logf("%d payees", most)
			if percent >= maxSpacePercent {
				t.Errorf("a payday takes %.3f %% of the block space, want under %.1f %%", percent, maxSpacePercent)
			}
		})
	}
}

// A meter counts the bytes that a listener's connections send and receive, with all HTTP headers. It adds them up by
// the path of each connection's request: a visitor's connection carries only one request.
type meter struct {
	net.Listener
	mu    sync.Mutex
	bytes map[string]int
}

type meteredConn struct {
	net.Conn
	meter *meter
	path  string // guarded by meter.mu
}

func (m *meter) Accept() (net.Conn, error) {
	conn, err := m.Listener.Accept()
	return &meteredConn{Conn: conn, meter: m}, err
}

func (c *meteredConn) count(data []byte) {
	c.meter.mu.Lock()
	defer c.meter.mu.Unlock()
	if words := strings.SplitN(string(data), " ", 3); c.path == "" && len(words) == 3 {
		c.path = strings.TrimPrefix(words[1], "/")
	}
	c.meter.bytes[c.path] += len(data)
}

func (c *meteredConn) Read(data []byte) (int, error) {
	n, err := c.Conn.Read(data)
	c.count(data[:n])
	return n, err
}

func (c *meteredConn) Write(data []byte) (int, error) {
	c.count(data) // before the browser can act on it
	return c.Conn.Write(data)
}

// below returns the bytes for all paths that begin with one of the prefixes.
func (m *meter) below(prefixes ...string) (sum int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for path, bytes := range m.bytes {
		for _, prefix := range prefixes {
			if strings.HasPrefix(path, prefix) {
				sum += bytes
			}
		}
	}
	return sum
}

// serveMetered serves a directory as members and watchtowers do.
func serveMetered(t *testing.T, handler http.Handler) *meter {
	m := &meter{Listener: must.Get(net.Listen("tcp", "127.0.0.1:0")), bytes: make(map[string]int)}
	done := make(chan error)
	go func() { done <- httpd.Server{Handler: handler}.Serve(t.Context(), m) }()
	t.Cleanup(func() {
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return m
}

// TestPhoneLoadsLittleForEachUTXOOf100000Miners fails if the page loads 200 kB for a reward, a carry or a batch output.
// A real browser visits a watchtower, and each visit begins with an empty cache.
func TestPhoneLoadsLittleForEachUTXOOf100000Miners(t *testing.T) {
	level.Need(t, level.Long)
	p := newLargePool(t, 32)
	for range 3 { // until the carry has a fallback payout with two levels
		p.day()
	}
	entries := []pool.Entry{
		p.Add(p.newReward(), pool.Provisional), p.Add(p.carry[0], pool.Carry), p.Add(p.batches[0], pool.Batch),
	}
	p.Publish(entries...)

	dir := watchtower.Dir(t.TempDir())
	wt := must.Get(watchtower.New(watchtower.Config{
		Federation: p.ID,
		Dir:        dir,
		Timeout:    time.Hour,
		Backend:    struct{ chain.Backend }{}, // Sync needs none
		Mirrors:    []string{"http://" + serveMetered(t, poolsite.Handler(p.Dir)).Addr().String()},
	}))
	start := time.Now()
	if err := wt.Sync(t.Context()); err != nil {
		t.Fatal(err)
	}
	t.Logf("%.3f s to copy", time.Since(start).Seconds())

	// The largest miner's batch outputs have all five fee tiers. The other miner's balance waits in the carry.
	waiting := p.carry[0].Balances[0]
	for _, a := range p.carry[0].Balances {
		if a.Amount > waiting.Amount {
			waiting = a
		}
	}

	phone := browser.New(t)
	var perUTXO, perVisit, page int // in bytes
	for _, miner := range []pool.AccountID{p.miners[0], waiting.ID} {
		site := serveMetered(t, poolsite.Handler(dir)) // another origin, for which nothing is cached
		phone.Open(poolsite.Link(site.Addr(), p.ID) + "&miner=" + miner.Text(bitcoin.Regtest))
		phone.AwaitText("Your balance at block")
		openProofs(phone)
		phone.AwaitText("all of it before block")
		phone.WantNoText("A check failed", "This server is missing")

		statement := site.below(pool.LatestName, "statements/", "keys/")
		for _, e := range entries {
			ownFiles := site.below(pool.BalanceTableDir(e.Index), pool.FallbackDir(e.Fallback))
			perUTXO = max(perUTXO, statement+ownFiles)
		}
		perVisit = max(perVisit, site.below(""))
		page = site.below("") - statement - site.below("balances/", "fallbacks/")
	}

	t.Logf("%.3f kB for the largest UTXO", float64(perUTXO)/1000)
	t.Logf("%.3f kB for the page itself", float64(page)/1000)
	t.Logf("%.3f kB for the first visit", float64(perVisit)/1000)
	if perUTXO >= maxBytesPerUTXO || perVisit >= maxBytesPerUTXO*len(entries) {
		t.Errorf("the phone loads %d bytes for one UTXO, and %d for the page with %d UTXOs; want under %d for each",
			perUTXO, perVisit, len(entries), maxBytesPerUTXO)
	}
}
