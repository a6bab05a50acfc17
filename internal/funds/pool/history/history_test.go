package history

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/funds/ledger"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/protocols/module"
)

// Package poolstate's tests check the history against real paydays. These tests cover its files, its bound and its
// endpoint.

func miner(i int) pool.AccountID {
	return pool.ScriptAccount(binary.BigEndian.AppendUint64(append([]byte{0, 20}, make([]byte, 12)...), uint64(i)))
}

// A fixture is a History with a ledger and a Bitcoin node that the test fills in.
type fixture struct {
	*History
	t    testing.TB
	head wallet.Head

	splits   map[wire.OutPoint]poolstate.Split // what the replicated state has
	revision uint64

	blocks   []*wire.MsgBlock // by height
	prunedTo bitcoin.Height   // the node doesn't have blocks up to this height
	upAt     time.Time        // the node doesn't answer before this time
	onFetch  func()           // if set, called for each block that the node returns
}

// An unsyncedFile saves the time that it takes to make a ledger durable.
type unsyncedFile struct{ *os.File }

func (unsyncedFile) Sync() error { return nil }

func newFixture(t testing.TB) *fixture {
	dir := t.TempDir()
	file := must.Get(os.Create(filepath.Join(dir, "ledger")))
	t.Cleanup(func() { file.Close() })

	f := &fixture{t: t, blocks: make([]*wire.MsgBlock, 1), splits: make(map[wire.OutPoint]poolstate.Split)}
	f.History = New(Config{
		Dir:     filepath.Join(dir, "history"),
		Network: bitcoin.Regtest,
		Ledger:  ledger.NewSmallJournal(unsyncedFile{file}),
		Node:    f,
		Log:     slog.New(slog.DiscardHandler),
	})
	return f
}

func (f *fixture) BlockHash(height bitcoin.Height) (hash chainhash.Hash, err error) {
	if time.Now().Before(f.upAt) {
		return hash, errors.New("down")
	}
	if height <= f.prunedTo {
		return hash, errors.New("pruned")
	}
	binary.BigEndian.PutUint32(hash[:], uint32(height))
	return hash, nil
}

func (f *fixture) Block(hash chainhash.Hash) (*wire.MsgBlock, error) {
	if f.onFetch != nil {
		f.onFetch()
	}
	return f.blocks[binary.BigEndian.Uint32(hash[:])], nil
}

// pay adds a block that pays 1000+i sat to each miner i below n, and returns the ledger entry of its last transaction.
func (f *fixture) pay(n int) wallet.Entry {
	height := bitcoin.Height(len(f.blocks))
	block := new(wire.MsgBlock)
	var rows []wallet.Row
	for first := 0; first < n; first += pool.BatchSize {
		tx := wire.NewMsgTx(bitcoin.TxVersion)
		tx.AddTxIn(&wire.TxIn{PreviousOutPoint: wire.OutPoint{Index: uint32(height)}})
		for i := first; i < min(n, first+pool.BatchSize); i++ {
			tx.AddTxOut(wire.NewTxOut(int64(1000+i), miner(i).Script()))
		}
		block.Transactions = append(block.Transactions, tx)

		txid := tx.TxHash()
		rows = append(rows, wallet.Row{Entry: wallet.Entry{
			ID: txid.String(), TxID: txid, Height: height, Time: 7, Account: poolstate.Name, Kind: poolstate.KindBatch,
		}})
	}

	f.blocks = append(f.blocks, block)
	f.post(rows...)
	return rows[len(rows)-1].Entry
}

func (f *fixture) post(rows ...wallet.Row) {
	var events []module.Event
	for _, row := range rows {
		events = append(events, wallet.LedgerPosted{Row: f.head.Push(row)})
	}
	must.Get(f.cfg.Ledger.Append(f.head, events))
}

func (f *fixture) overview() poolstate.Overview {
	height := len(f.blocks) - 1
	f.revision++
	return poolstate.Overview{
		Revision:   f.revision,
		LedgerRows: f.head.Rows,
		Height:     bitcoin.Height(height),
		Time:       int64(7 * height),
		Balances:   new(poolstate.Balances),
		Splits:     maps.Clone(f.splits),
	}
}

// sync brings the history up to date, as far as it can.
func (f *fixture) sync() error {
	f.Update(f.overview())
	return f.Sync(f.t.Context())
}

func (f *fixture) restart() {
	limit := f.maxSize
	f.History = New(f.cfg)
	f.maxSize = limit
}

// want checks the heights of the first miner's payments, and the height from which the history is complete.
func (f *fixture) want(start bitcoin.Height, heights ...bitcoin.Height) {
	f.t.Helper()
	view := f.view.Load()
	got := xslices.Map(view.Earnings(miner(0)).Activity, func(p Activity) bitcoin.Height { return p.Height })
	if !slices.Equal(got, heights) || view.Start != start {
		f.t.Fatalf("got payments at %v and a start of %d, want %v and %d", got, view.Start, heights, start)
	}
}

// diskUse returns the space that the history's files take up.
func (f *fixture) diskUse() (size int) {
	for _, file := range must.Get(os.ReadDir(f.cfg.Dir)) {
		size += (int(must.Get(file.Info()).Size()) + diskBlock - 1) / diskBlock * diskBlock
	}
	return size
}

func TestDamagedFilesAreFetchedAgain(t *testing.T) {
	damages := map[string]func(path string) error{
		"deleted":   os.Remove,
		"truncated": func(path string) error { return os.Truncate(path, 20) },
		"wrong amount": func(path string) error {
			raw := must.Get(os.ReadFile(path))
			raw[len(raw)-35]++
			return os.WriteFile(path, raw, 0o600)
		},
		"replaced by a directory": func(path string) error {
			return errors.Join(os.Remove(path), os.Mkdir(path, 0o700))
		},
	}
	for name, damage := range damages {
		for victim := range 3 {
			t.Run(fmt.Sprint(name, " ", victim), func(t *testing.T) {
				f := newFixture(t)
				entries := []wallet.Entry{f.pay(1), f.pay(1), f.pay(1)}
				must.Do(t, f.sync())
				must.Do(t, damage(f.path(entries[victim].TxID)))

				// Without the block, the history reports the gap.
				f.restart()
				f.prunedTo = 3
				if f.sync() == nil {
					t.Error("sync succeeded without the block")
				}
				f.want(entries[victim].Height+1, slices.Delete([]bitcoin.Height{3, 2, 1}, 2-victim, 3-victim)...)

				f.prunedTo = 0
				must.Do(t, f.sync())
				f.want(0, 3, 2, 1)

				// The file was repaired too.
				f.restart()
				f.prunedTo = 3
				must.Do(t, f.sync())
				f.want(0, 3, 2, 1)
			})
		}
	}
}

func TestHistoryWorksWhileItsDirectoryIsUnwritable(t *testing.T) {
	f := newFixture(t)
	must.Do(t, os.WriteFile(f.cfg.Dir, nil, 0o600))
	f.pay(1)
	f.pay(1)

	if f.sync() == nil {
		t.Error("sync didn't report the directory")
	}
	f.want(0, 2, 1)

	must.Do(t, os.Remove(f.cfg.Dir))
	must.Do(t, f.sync())
	if got := f.diskUse(); got != 2*diskBlock {
		t.Errorf("the files take up %d bytes, want both to be written", got)
	}
}

func TestFailureIsRetriedWithoutAnUpdate(t *testing.T) {
	// The first attempt and two retries fail. The outage ends halfway between that and the next retry.
	const outage = 5 * retryDelay / 2
	faults := map[string]func(f *fixture){
		"Bitcoin node": func(f *fixture) { f.upAt = time.Now().Add(outage) },
		"directory": func(f *fixture) {
			must.Do(f.t, os.WriteFile(f.cfg.Dir, nil, 0o600))
			time.AfterFunc(outage, func() { must.Do(f.t, os.Remove(f.cfg.Dir)) })
		},
	}
	for name, inject := range faults {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFixture(t)
				payment := f.pay(1)
				inject(f)
				f.Update(f.overview())

				ctx, cancel := context.WithTimeout(t.Context(), 4*retryDelay)
				defer cancel()
				f.Run(ctx)

				f.want(0, 1)
				if _, err := os.Stat(f.path(payment.TxID)); err != nil {
					t.Errorf("the payment wasn't saved: %v", err)
				}
			})
		})
	}
}

func TestEachBlockIsFetchedOnceEvenIfItsFileDisappears(t *testing.T) {
	f := newFixture(t)
	for range 3 {
		f.pay(1)
	}

	// This has the same effect as a directory that's writable but can't be listed.
	fetches := 0
	f.onFetch = func() {
		must.Do(t, os.RemoveAll(f.cfg.Dir))
		fetches++
		if fetches > 3 {
			t.Fatal("a block was fetched twice")
		}
	}
	must.Do(t, f.sync())
	f.want(0, 3, 2, 1)
}

func TestReorgRemovesAPaymentEvenDuringARestart(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		f := newFixture(t)
		f.pay(1)
		removed := f.pay(1)
		must.Do(t, f.sync())

		if restarts {
			f.restart()
		}
		f.post(wallet.Row{Entry: removed, IsReversal: true})
		f.Update(f.overview())
		listed := f.view.Load().Earnings(miner(0)).Activity
		if slices.ContainsFunc(listed, func(p Activity) bool { return p.Height == 2 }) {
			t.Error("the payment is listed until the files are synced")
		}
		must.Do(t, f.sync())
		f.want(0, 1)
	}
}

func TestNodeOnAnotherBranchLeavesAGap(t *testing.T) {
	f := newFixture(t)
	f.pay(1)
	f.blocks[1] = new(wire.MsgBlock)

	if f.sync() == nil {
		t.Error("sync succeeded without the transaction")
	}
	f.want(2)
}

func TestViewIgnoresRowsAfterItsOverview(t *testing.T) {
	f := newFixture(t)
	f.pay(1)
	older := f.overview()
	f.pay(1)

	f.Update(older)
	must.Do(t, f.Sync(t.Context()))
	f.want(0, 1)

	must.Do(t, f.sync())
	f.Update(older)
	f.want(0, 2, 1)
}

func TestOldestPaymentsMakeRoom(t *testing.T) {
	f := newFixture(t)
	f.maxSize = 6 * diskBlock // three full batches
	for range 5 {
		f.pay(pool.BatchSize)
		must.Do(t, f.sync())
		if got := f.diskUse(); got > f.maxSize {
			t.Fatalf("the files take up %d bytes, want at most %d", got, f.maxSize)
		}
	}
	f.want(3, 5, 4, 3)

	f.restart()
	must.Do(t, f.sync())
	f.want(3, 5, 4, 3)
}

func (f *fixture) get(login string) *httptest.ResponseRecorder {
	mux := http.NewServeMux()
	mux.Handle(Pattern, f.History)
	w := httptest.NewRecorder()
	mux.ServeHTTP(w, httptest.NewRequestWithContext(f.t.Context(), http.MethodGet, "/history/"+login, nil))
	return w
}

func TestEndpointTellsBadInputsApart(t *testing.T) {
	starting := newFixture(t)
	syncing := newFixture(t)
	syncing.head.Push(wallet.Row{}) // a row that the journal doesn't have
	syncing.pay(1)
	must.Do(t, syncing.sync())
	ready := newFixture(t)
	txid := ready.pay(1).TxID
	must.Do(t, ready.sync())
	ready.pay(1) // the history hasn't been told about this block, so its date mustn't include it
	empty := newFixture(t)
	must.Do(t, empty.sync())
	outsider := newFixture(t)
	must.Do(t, outsider.sync())
	outsider.SetLocal(Local{NodeHeight: 100})
	former := newFixture(t)
	former.pay(1)
	must.Do(t, former.sync())
	former.SetLocal(Local{HasLeft: true})

	paid := miner(0).Text(bitcoin.Regtest)
	unknown := miner(1).Text(bitcoin.Regtest)
	const rest = `"freshness":"behind","nodeHeight":0,"startHeight":0,"creditsStartHeight":0,"inFlightSat":"0",` +
		`"nextPayday":{"state":"none","summary":"not scheduled","explanation":"no reward is ready for one yet"}`
	const figures = `"height":1,"time":7,` + rest
	const undated = `"height":0,"time":0,` + rest
	payment := fmt.Sprintf(`{"kind":"payday","height":1,"time":7,"txid":"%v","amountSat":"1000"}`, txid)
	const end = "1,,end,,,,,later blocks aren't included"
	csv := fmt.Sprintf("%s\n%s\n1,1970-01-01T00:00:07Z,payday,,1000,,%v,", csvHeader, end, txid)
	cases := []struct {
		name  string
		f     *fixture
		login string
		code  int
		body  string
	}{
		{"paid", ready, paid + ".rig/1", 200, `{"status":"ok",` + figures + `,"activity":[` + payment + `]}`},
		{"unknown", ready, unknown, 200, `{"status":"unknown_miner",` + figures + `,"activity":[]}`},
		{"no block yet", empty, paid, 200, `{"status":"unknown_miner",` + undated + `,"activity":[]}`},
		{"CSV", ready, paid + "?format=csv", 200, csv},
		{"CSV from a former member", former, paid + "?format=csv", 503, `{"status":"no_history"}`},
		{"empty", ready, "", 400, `{"status":"malformed_address"}`},
		{"typo", ready, paid + "q", 400, `{"status":"malformed_address"}`},
		{"other network", ready, miner(0).Text(bitcoin.Mainnet), 400, `{"status":"malformed_address"}`},
		{"starting", starting, paid, 503, `{"status":"no_history"}`},
		{"syncing", syncing, paid, 503, `{"status":"no_history"}`},
		{"outsider", outsider, paid, 503, `{"status":"no_history"}`},
		{"former member", former, paid, 503, `{"status":"no_history"}`},
	}
	for _, c := range cases {
		w := c.f.get(c.login)
		if body := strings.TrimSpace(w.Body.String()); w.Code != c.code || body != c.body {
			t.Errorf("%s: got %d %s, want %d %s", c.name, w.Code, body, c.code, c.body)
		}
	}
}

func TestEndpointSaysWhetherTheStatementIsTheLatest(t *testing.T) {
	f := newFixture(t)
	f.pay(1)
	must.Do(t, f.sync())
	cases := []struct {
		isCurrent, isPublished bool
		want                   string
	}{
		{true, true, "current"},
		{true, false, "pending"},
		{false, true, "behind"},
		{false, false, "behind"},
	}
	for _, c := range cases {
		f.SetCurrent(c.isCurrent)
		f.SetLocal(Local{NodeHeight: 2, IsPublished: c.isPublished})

		body := f.get(miner(0).Text(bitcoin.Regtest)).Body.String()

		if want := fmt.Sprintf(`"freshness":%q,"nodeHeight":2,`, c.want); !strings.Contains(body, want) {
			t.Errorf("%+v: got %s, want %s in it", c, body, want)
		}
	}
}

func TestViewIsOldAfterFourHours(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	wantByTime := map[int64]bool{
		0:                                false,
		now.Add(2 * time.Hour).Unix():    false,
		now.Add(-4 * time.Hour).Unix():   false,
		now.Add(-4*time.Hour).Unix() - 1: true,
	}
	for blockTime, want := range wantByTime {
		view := View{Overview: poolstate.Overview{Time: blockTime}}
		if got := view.IsOld(now); got != want {
			t.Errorf("IsOld with a block time of %d = %v, want %v", blockTime, got, want)
		}
	}
}

// BenchmarkFullHistory measures the endpoint, the files and the memory after 10,000 miners have had more rewards and
// paydays than fit. The fixture has no balances, so add the time from BenchmarkBalance in package poolstate.
func BenchmarkFullHistory(b *testing.B) {
	const miners = 10_000
	f := newFixture(b)
	for range 230 {
		op := f.reward(tableFor(miners, 31_250))
		f.spend(op, f.pay(miners))
		must.Do(b, f.sync())
		delete(f.splits, op)
	}

	heapUse := func() float64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return float64(stats.HeapAlloc)
	}
	f.restart()
	before := heapUse()
	start := time.Now()
	must.Do(b, f.sync())
	loadTime := time.Since(start)
	memory := heapUse() - before

	earnings := f.view.Load().Earnings(miner(miners - 1))
	count := func(kind Kind) float64 {
		isKnown := func(a Activity) bool { return a.Kind == kind && a.Amount > 0 }
		return float64(xslices.Count(earnings.Activity, isKnown))
	}
	if earnings.Start == 0 || earnings.CreditsStart == 0 {
		b.Fatalf("the history starts at %d and %d, want it to be full", earnings.Start, earnings.CreditsStart)
	}

	for name, id := range map[string]pool.AccountID{"paid": miner(miners / 2), "unknown": miner(miners + 1)} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				f.get(id.Text(bitcoin.Regtest))
			}
			b.ReportMetric(float64(f.diskUse())/1e6, "disk-MB")
			b.ReportMetric(memory/1e6, "memory-MB")
			b.ReportMetric(count(KindCredit), "credits")
			b.ReportMetric(count(KindPayday), "paydays")
			b.ReportMetric(loadTime.Seconds(), "load-s")
		})
	}
}
