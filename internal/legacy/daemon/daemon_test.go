package daemon

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"
	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/bitcoin/chain/chaintest"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/internal/policy"
	"github.com/frostfed/frostfed/internal/store"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/protocols"
)

// memStore is a disk. write, if set, is asked before each write, and sync is called when the daemon waits for the disk.
type memStore struct {
	mu      sync.Mutex
	records map[string][]byte
	write   func([]protocols.Record) error
	sync    func()
}

func (s *memStore) Write(records []protocols.Record, _ ...*store.Event) error {
	s.mu.Lock()
	write := s.write
	s.mu.Unlock()
	if write != nil {
		if err := write(records); err != nil {
			return err
		}
	}
	s.mu.Lock()
	for _, r := range records {
		if s.records[r.Key] = r.Value; r.Value == nil {
			delete(s.records, r.Key)
		}
	}
	s.mu.Unlock()
	if protocols.MustSync(records) {
		return s.Sync()
	}
	return nil
}

func (s *memStore) Sync() error {
	s.mu.Lock()
	sync := s.sync
	s.mu.Unlock()
	if sync != nil {
		sync()
	}
	return nil
}

func (s *memStore) onWrite(f func([]protocols.Record) error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.write = f
}

func (s *memStore) onSync(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sync = f
}

func (s *memStore) Load() ([]protocols.Record, error) {
	var out []protocols.Record
	for key, value := range s.records {
		out = append(out, protocols.Record{Key: key, Value: value})
	}
	slices.SortFunc(out, func(a, b protocols.Record) int { return bytes.Compare([]byte(a.Key), []byte(b.Key)) })
	return out, nil
}

func (s *memStore) has(prefix string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for key := range s.records {
		if bytes.HasPrefix([]byte(key), []byte(prefix)) {
			return true
		}
	}
	return false
}

// memNet takes frames and gives events.
type memNet struct {
	mu     sync.Mutex
	sent   int
	events chan p2p.Event
}

func (n *memNet) Send(protocols.NodeID, protocols.Protocol, []byte) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.sent++
	return true
}

func (n *memNet) Events() <-chan p2p.Event { return n.events }

func (n *memNet) SetMembers([]p2p.Member) error { return nil }

func (n *memNet) frames() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.sent
}

// memChain is a chain backend whose blocks the test writes. Methods that the
// daemon does not call are missing.
type memChain struct {
	chain.Backend
	mu        sync.Mutex
	blocks    []*wire.MsgBlock
	forks     int32 // makes the blocks of each branch others
	ready     error
	refuse    error
	slow      chan struct{} // blocks come when it is closed; nil: at once
	asked     func()        // called before each block comes; may be nil
	submitted []chainhash.Hash
}

func (c *memChain) mine(txs ...*wire.MsgTx) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var parent chainhash.Hash
	if len(c.blocks) > 0 {
		parent = c.blocks[len(c.blocks)-1].BlockHash()
	}
	c.blocks = append(c.blocks, chaintest.NextBlock(parent, c.forks+int32(len(c.blocks)), txs...))
}

func (c *memChain) reorg(depth, instead int) {
	c.mu.Lock()
	c.blocks = c.blocks[:len(c.blocks)-depth]
	c.forks += 1000
	c.mu.Unlock()
	for range instead {
		c.mine()
	}
}

func (c *memChain) set(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

func (c *memChain) FeeRate(context.Context, int) (bitcoin.SatPerKWU, error) {
	return bitcoin.MinFeeRate, nil
}

func (c *memChain) Ready(context.Context) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.ready
}

func (c *memChain) Tip(context.Context) (chain.BlockID, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	h := len(c.blocks) - 1
	return chain.BlockID{Height: int32(h), Hash: c.blocks[h].BlockHash()}, nil
}

func (c *memChain) BlockHashAt(_ context.Context, h int32) (chainhash.Hash, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if int(h) >= len(c.blocks) {
		return chainhash.Hash{}, chain.ErrNotFound
	}
	return c.blocks[h].BlockHash(), nil
}

func (c *memChain) Header(ctx context.Context, hash chainhash.Hash) (wire.BlockHeader, error) {
	block, err := c.Block(ctx, hash)
	if err != nil {
		return wire.BlockHeader{}, err
	}
	return block.Header, nil
}

func (c *memChain) Block(_ context.Context, hash chainhash.Hash) (*wire.MsgBlock, error) {
	if c.slow != nil {
		<-c.slow
	}
	if c.asked != nil {
		c.asked()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, b := range c.blocks {
		if b.BlockHash() == hash {
			return b, nil
		}
	}
	return nil, chain.ErrNotFound
}

func (c *memChain) Submit(_ context.Context, tx *wire.MsgTx) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.submitted = append(c.submitted, tx.TxHash())
	return c.refuse
}

func (c *memChain) Capabilities(context.Context) (chain.Capabilities, error) {
	return chain.Capabilities{Verdict: true}, nil
}

func (c *memChain) submissions() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.submitted)
}

// rig is a daemon in a bubble: time passes only while nothing happens.
type rig struct {
	*Daemon
	t       *testing.T
	cfg     Config
	store   *memStore
	net     *memNet
	chain   *memChain
	members []protocols.NodeID
}

// only is a member with one host key for all epochs.
func only(key *memberkey.HostKey) func(uint32) (*memberkey.HostKey, error) {
	return func(uint32) (*memberkey.HostKey, error) { return key, nil }
}

// found makes a federation of n members, their keys by host key, and rules that are
// content with one confirmation.
func found(t *testing.T, n int) (*membership.Charter, map[[33]byte]*memberkey.Keys, policy.Config) {
	t.Helper()
	var cards []*membership.Card
	keys := make(map[[33]byte]*memberkey.Keys)
	for i := range n {
		k, err := memberkey.Derive(bytes.Repeat([]byte{byte(i + 1)}, 32), 0)
		if err != nil {
			t.Fatal(err)
		}
		card, err := membership.NewCard(k, fmt.Sprintf("member%d", i), 1, nil, func() [32]byte { return [32]byte{} })
		if err != nil {
			t.Fatal(err)
		}
		cards, keys[card.Host] = append(cards, card), k
	}
	charter, err := membership.NewCharter("test", "regtest", 0, cards)
	if err != nil {
		t.Fatal(err)
	}
	rules := policy.DefaultConfig()
	rules.MinConfirmations = 1
	return charter, keys, rules
}

func inBubble(t *testing.T, members int, test func(*testing.T, *rig)) {
	synctest.Test(t, func(t *testing.T) {
		r := &rig{t: t, store: &memStore{records: make(map[string][]byte)}, net: &memNet{events: make(chan p2p.Event)}, chain: new(memChain)}
		for range 3 {
			r.chain.mine()
		}
		charter, keys, rules := found(t, members)
		r.members = charter.Members()
		r.cfg = Config{
			Core: federation.Config{Charter: charter, Self: r.members[0], HostKey: only(&keys[charter.Cards[0].Host].Host),
				Policy: rules, Rand: rand.Reader},
			Store: r.store, Network: r.net, Chain: r.chain, Poll: time.Second, Log: slog.New(slog.DiscardHandler),
		}
		r.run()
		test(t, r)
		// The bubble ends only when no goroutine is left.
		if err := r.Stop(); err != nil && !errors.Is(err, errDisk) && !errors.Is(err, ErrCloned) {
			t.Error(err)
		}
	})
}

func (r *rig) run() {
	r.t.Helper()
	d, err := Start(context.Background(), r.cfg)
	if err != nil {
		r.t.Fatal(err)
	}
	r.Daemon = d
	r.pass(0)
}

// pass lets time pass and everything that follows happen.
func (r *rig) pass(d time.Duration) { advance(d) }

// advance moves the clock of the bubble on, and waits until all that follows has
// happened.
func advance(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func (r *rig) status() (s federation.Status) {
	r.t.Helper()
	if err := r.View(r.t.Context(), func(_ protocols.Time, core *federation.Core) { s = core.Status() }); err != nil {
		r.t.Fatal(err)
	}
	return s
}

func (r *rig) newKey(label string) error {
	return r.Do(context.Background(), func(now protocols.Time, core *federation.Core) (federation.Effects, error) {
		_, e, err := core.NewKey(now, label)
		return e, err
	})
}

var errDisk = errors.New("the disk is full")

// When the disk fails, nothing of the batch leaves and the daemon stops.
func TestFailedCommitStopsTheDaemon(t *testing.T) {
	inBubble(t, 4, func(t *testing.T, r *rig) {
		r.pass(time.Minute)
		r.store.onWrite(func(records []protocols.Record) error {
			if len(records) > 0 {
				return errDisk
			}
			return nil
		})
		before := r.net.frames()
		events := r.Subscribe()
		err := r.Do(context.Background(), func(now protocols.Time, core *federation.Core) (federation.Effects, error) {
			e := core.PeerUp(now, r.members[1]) // there is a greeting to send
			_, more, err := core.NewKey(now, "main")
			e.Append(more)
			return e, err
		})
		if !errors.Is(err, ErrStopped) {
			t.Errorf("the command was answered %v", err)
		}
		if err := r.Wait(); !errors.Is(err, errDisk) {
			t.Errorf("stopped because of %v", err)
		}
		if got := r.net.frames(); got != before {
			t.Errorf("%d frames left", got-before)
		}
		if len(events.C) != 0 {
			t.Errorf("%d events were published", len(events.C))
		}
		if err := r.newKey("other"); !errors.Is(err, ErrStopped) {
			t.Errorf("a stopped daemon answers %v", err)
		}
	})
}

func TestNothingLeavesBeforeTheDiskHasIt(t *testing.T) {
	inBubble(t, 4, func(t *testing.T, r *rig) {
		r.pass(time.Minute)
		written, goOn := make(chan struct{}), make(chan struct{})
		r.store.onSync(sync.OnceFunc(func() {
			close(written)
			<-goOn
		}))
		before := r.net.frames()
		answered := make(chan error, 1)
		go func() {
			answered <- r.Do(context.Background(), func(now protocols.Time, core *federation.Core) (federation.Effects, error) {
				e := core.PeerUp(now, r.members[1])
				_, more, err := core.NewKey(now, "main")
				e.Append(more)
				return e, err
			})
		}()
		<-written
		synctest.Wait()
		if len(answered) != 0 || r.net.frames() != before || !r.store.has("f/k/") {
			t.Error("something became visible before it was durable")
		}
		close(goOn)
		synctest.Wait()
		if len(answered) != 1 || <-answered != nil || r.net.frames() == before {
			t.Error("nothing followed")
		}
	})
}

func TestReadiness(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, r *rig) {
		if s := r.status(); !s.ChainReady || r.ChainTrouble() != nil {
			t.Fatalf("%+v, %v", s, r.ChainTrouble())
		}
		syncing := errors.New("still syncing")
		r.chain.set(func() { r.chain.ready = syncing })
		r.pass(readyPeriod + readyAgain) // a node may fail twice
		if s := r.status(); !s.ChainReady || r.ChainTrouble() != nil {
			t.Fatalf("not ready after two failures: %+v, %v", s, r.ChainTrouble())
		}
		r.pass(readyAgain)
		if s := r.status(); s.ChainReady || !errors.Is(r.ChainTrouble(), syncing) {
			t.Fatalf("%+v, %v", s, r.ChainTrouble())
		}
		r.chain.set(func() { r.chain.ready = nil })
		r.pass(readyPeriod)
		if s := r.status(); !s.ChainReady || r.ChainTrouble() != nil {
			t.Fatalf("%+v, %v", s, r.ChainTrouble())
		}
	})
}

// A member that reads old blocks, as after a restore, does not judge by them.
func TestNotReadyBeforeAllBlocksAreRead(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, r *rig) {
		if err := r.Stop(); err != nil {
			t.Fatal(err)
		}
		for range 20 {
			r.chain.mine()
		}
		r.chain.slow = make(chan struct{})
		r.run()
		r.pass(readyPeriod)
		if s := r.status(); s.ChainReady || !errors.Is(r.ChainTrouble(), errBehind) {
			t.Errorf("at block %d of 22: ready %v, %v", s.Tip.Height, s.ChainReady, r.ChainTrouble())
		}
		close(r.chain.slow)
		r.pass(0)
		if s := r.status(); !s.ChainReady || r.ChainTrouble() != nil || s.Tip.Height != 22 {
			t.Errorf("at block %d of 22: ready %v, %v", s.Tip.Height, s.ChainReady, r.ChainTrouble())
		}
	})
}

// The same holds when its node stood still, and then gets the blocks of days at once.
func TestNotReadyWhileCatchingUp(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, r *rig) {
		r.chain.set(func() { r.chain.ready = errors.New("its last block is old") })
		r.pass(2 * readyPeriod)
		slow := make(chan struct{})
		r.chain.set(func() { r.chain.slow = slow })
		for range 30 {
			r.chain.mine()
		}
		r.chain.set(func() { r.chain.ready = nil })
		r.pass(2 * readyPeriod)
		if s := r.status(); s.ChainReady || !errors.Is(r.ChainTrouble(), errBehind) {
			t.Errorf("at block %d of 32: ready %v, %v", s.Tip.Height, s.ChainReady, r.ChainTrouble())
		}
		close(slow)
		r.pass(readyAgain)
		if s := r.status(); !s.ChainReady || s.Tip.Height != 32 {
			t.Errorf("at block %d of 32: ready %v, %v", s.Tip.Height, s.ChainReady, r.ChainTrouble())
		}
	})
}

// A new member begins near the tip that its node has when it is in step, and does not read with it.
func TestBeginsWhenTheNodeIsInStep(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, r *rig) {
		if err := r.Stop(); err != nil {
			t.Fatal(err)
		}
		r.store = &memStore{records: make(map[string][]byte)}
		r.cfg.Store, r.chain.ready = r.store, errors.New("still syncing")
		r.run()
		for range 40 {
			r.chain.mine()
		}
		r.pass(time.Minute)
		if s := r.status(); s.Tip.Height != 0 {
			t.Errorf("it reads block %d beside its node", s.Tip.Height)
		}
		r.chain.set(func() { r.chain.ready = nil })
		r.pass(readyPeriod)
		var first bitcoin.Height
		if err := r.View(t.Context(), func(_ protocols.Time, core *federation.Core) { first = core.Blocks()[0].Height }); err != nil || first != 42-startDepth+1 {
			t.Errorf("it begins at block %d of 42, %v", first, err)
		}
	})
}

func TestFollowsTheChainThroughReorgsAndRestarts(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, r *rig) {
		want := func(height int) {
			t.Helper()
			r.pass(3 * time.Second)
			if tip := r.status().Tip; int(tip.Height) != height || tip.Hash != r.chain.blocks[height].BlockHash() {
				t.Fatalf("at %d %v, want %d", tip.Height, tip.Hash, height)
			}
		}
		want(2)
		for range 20 {
			r.chain.mine()
		}
		want(22)
		r.chain.reorg(5, 6)
		want(23)
		if err := r.Stop(); err != nil {
			t.Fatal(err)
		}
		r.chain.reorg(2, 4)
		r.run()
		want(25)
	})
}

// The whole way of a payout in a federation of one: the transaction is submitted
// again with every block until one holds it.
func TestSubmitIsRepeated(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, r *rig) {
		if err := r.newKey("main"); err != nil {
			t.Fatal(err)
		}
		r.pass(time.Second)
		address, err := r.NewAddress(t.Context(), "main", "")
		if err != nil {
			t.Fatal(err)
		}
		fund := wire.NewMsgTx(2)
		fund.AddTxIn(&wire.TxIn{})
		fund.AddTxOut(wire.NewTxOut(1_000_000, address.Script))
		r.chain.mine(fund)
		r.pass(2 * time.Second)
		payee := bitcoin.Payee{Script: append([]byte{0, 20}, bytes.Repeat([]byte{7}, 20)...), Amount: 5000}
		list, err := bitcoin.NewPayoutList(bitcoin.Regtest, "week 1", []bitcoin.Payee{payee})
		if err != nil {
			t.Fatal(err)
		}
		r.chain.set(func() { r.chain.refuse = errors.New("mempool is full") })
		events := r.Subscribe()
		defer events.Close()
		var id federation.RequestID
		if err := r.Do(t.Context(), func(now protocols.Time, core *federation.Core) (e federation.Effects, err error) {
			id, e, err = core.AddPayoutList(now, list, federation.PayoutOptions{})
			return e, err
		}); err != nil {
			t.Fatal(err)
		}
		r.pass(10 * time.Second)
		if got := r.chain.submissions(); got != 1 {
			t.Fatalf("submitted %d times", got)
		}
		r.chain.mine()
		r.pass(2 * time.Second)
		if got := r.chain.submissions(); got != 2 {
			t.Fatalf("after a block: submitted %d times", got)
		}
		var view federation.RequestView
		if err := r.View(t.Context(), func(_ protocols.Time, core *federation.Core) { view, err = core.Request(id.String()) }); err != nil {
			t.Fatal(err)
		}
		paid := new(wire.MsgTx)
		if err := paid.Deserialize(bytes.NewReader(view.Tx)); err != nil {
			t.Fatal(err)
		}
		r.chain.mine(paid)
		r.chain.mine()
		r.pass(2 * time.Second)
		if got := r.chain.submissions(); got != 2 {
			t.Errorf("confirmed, yet submitted %d times", got)
		}
		var submitted, confirmed int
		for len(events.C) > 0 {
			ev := <-events.C
			if ev.Submitted != nil && ev.Submitted.Err != nil {
				submitted++
			}
			if _, ok := ev.Decision.(federation.RequestConfirmed); ok {
				confirmed++
			}
		}
		if submitted != 2 || confirmed != 1 {
			t.Errorf("%d answers of the backend, %d confirmations published", submitted, confirmed)
		}
	})
}

// A transaction is sent again with each block, and the log says so once, as it does of a refusal.
func TestSentIsLoggedOnce(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, r *rig) {
		if err := r.Stop(); err != nil {
			t.Fatal(err)
		}
		var log strings.Builder
		r.cfg.Log = slog.New(slog.NewTextHandler(&log, nil))
		r.run()
		tx := wire.NewMsgTx(2)
		for i, refuse := range []error{nil, errors.New("mempool is full")} {
			r.chain.set(func() { r.chain.refuse = refuse })
			for range 3 {
				r.submit(submission{tx: tx})
				r.pass(0)
			}
			if n := strings.Count(log.String(), tx.TxHash().String()); n != i+1 || r.chain.submissions() != 3*(i+1) {
				t.Errorf("sent %d times, and logged %d times", r.chain.submissions(), n)
			}
		}
	})
}

func TestSlowSubscriber(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, r *rig) {
		slow, quick := r.Subscribe(), r.Subscribe()
		for range subscriberBuffer + 5 {
			r.hub.publish(Event{})
			<-quick.C
		}
		if slow.Lost() != 5 || slow.Lost() != 0 || quick.Lost() != 0 || len(slow.C) != subscriberBuffer {
			t.Error("what was lost is counted wrong")
		}
		slow.Close()
		quick.Close()
		r.hub.publish(Event{})
		if len(quick.C) != 0 {
			t.Error("a closed subscription receives")
		}
	})
}

// A peer that goes on misbehaving is reported once, counted always, and the count
// is bounded.
func TestFaultsAreLoggedOnce(t *testing.T) {
	inBubble(t, 4, func(t *testing.T, r *rig) {
		events := r.Subscribe()
		defer events.Close()
		for range 10 {
			r.net.events <- p2p.Frame{From: r.members[1], Protocol: protocols.Echo, Body: []byte("garbage")}
		}
		r.pass(0)
		if got := r.Faults(); len(got) != 1 || got[0].Count != 10 || got[0].Culprit != r.members[1] {
			t.Errorf("faults %+v", got)
		}
		reported := 0
		for len(events.C) > 0 {
			if ev := <-events.C; ev.Fault != nil {
				reported++
			}
		}
		if reported != 1 {
			t.Errorf("reported %d times", reported)
		}
		for i := range 2 * maxFaultKinds {
			r.faults.note(protocols.Fault{Culprit: protocols.NodeID(fmt.Sprint(i)), Kind: "x"})
		}
		if got := len(r.Faults()); got != maxFaultKinds {
			t.Errorf("%d pairs are remembered", got)
		}
	})
}

// A coin that can no longer be spent is an error in the log, and counted.
func TestLostCoinIsReported(t *testing.T) {
	var log strings.Builder
	registry := prometheus.NewRegistry()
	d := &Daemon{cfg: Config{Log: slog.New(slog.NewTextHandler(&log, nil))}, metrics: newMetrics(registry)}
	d.actMembers(federation.CoinLost{Epoch: 3, Amount: 50_000})
	if !strings.Contains(log.String(), "level=ERROR") || !strings.Contains(log.String(), "epoch=3") || !strings.Contains(log.String(), "sat=50000") {
		t.Errorf("the log says %q", log.String())
	}
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	i := slices.IndexFunc(families, func(f *dto.MetricFamily) bool { return f.GetName() == "frostfed_coins_lost_total" })
	if i < 0 || families[i].Metric[0].Counter.GetValue() != 1 {
		t.Errorf("it is not counted: %v", families)
	}
}

// Thousands of coins are one line in the log, and change is another one, which only debugging shows.
func TestCoinsAreOneLine(t *testing.T) {
	var log strings.Builder
	d := &Daemon{ctx: t.Context(), cfg: Config{Log: slog.New(slog.NewTextHandler(&log, nil))}}
	var coins received
	coins.add([]federation.Decision{federation.CoinReceived{Amount: 7, Height: 101}})
	coins.write(d)
	if got := log.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, `msg="coin received"`) || !strings.Contains(got, "txid=") {
		t.Errorf("of one coin the log says %q", got)
	}
	log.Reset()
	for height := range bitcoin.Height(5000) {
		coins.add([]federation.Decision{federation.CoinReceived{Amount: 50, Change: true}, federation.TipChanged{}, federation.CoinReceived{Amount: 2, Height: height}})
	}
	coins.write(d)
	if got := log.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, "coins=5000 sat=10000 height=4999") {
		t.Errorf("of 5000 coins and change the log says %q", got)
	}
}

// The time of the newest signature is a metric.
func TestSignatureHasTime(t *testing.T) {
	d := &Daemon{cfg: Config{Log: slog.New(slog.DiscardHandler)}, metrics: newMetrics(nil)}
	var m dto.Metric
	d.record(federation.RequestSigned{})
	if err := d.metrics.signed.Write(&m); err != nil || time.Since(time.Unix(int64(m.Gauge.GetValue()), 0)) > time.Minute {
		t.Errorf("signed at %v: %v", m.Gauge, err)
	}
}

// A coin that will be lost when the next epoch begins is an error in the log, at least 14 times before that.
func TestWaitingCoinIsReported(t *testing.T) {
	for least, want := range map[uint16]int{2016: 14, 4032: 28, 200: 14, 6: 6} {
		var log strings.Builder
		charter := &membership.Charter{Terms: &membership.Terms{MinEpoch: least}}
		d := &Daemon{cfg: Config{Log: slog.New(slog.NewTextHandler(&log, nil)), Core: federation.Config{Charter: charter}}}
		for height := range int32(least) {
			d.remind(height+1, []federation.LostCoin{{Epoch: 3, Amount: 50_000}}, []federation.LostCoin{{Amount: 7}, {Amount: 9}}, []uint32{2})
		}
		if n := strings.Count(log.String(), "level=ERROR"); n != 2*want || strings.Count(log.String(), "epoch=3") != want || strings.Count(log.String(), "epoch=2") != want {
			t.Errorf("in %d blocks the log has %d errors, want %d for the coin and as many for the vote", least, n, want)
		}
		if n := strings.Count(log.String(), "coins=2"); n != want || !strings.Contains(log.String(), "sat=9") {
			t.Errorf("in %d blocks the log says %d times that coins are too small, want %d", least, n, want)
		}
	}
}

// Commands give up with their caller, and with the daemon.
func TestDoGivesUp(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, r *rig) {
		stuck, release := make(chan struct{}), make(chan struct{})
		go r.View(context.Background(), func(protocols.Time, *federation.Core) { close(stuck); <-release })
		<-stuck
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := r.View(ctx, func(protocols.Time, *federation.Core) {}); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v", err)
		}
		close(release)
	})
}

// The network may end before the daemon does.
func TestNetworkEnds(t *testing.T) {
	inBubble(t, 4, func(t *testing.T, r *rig) {
		close(r.net.events)
		r.pass(time.Minute)
		if s := r.status(); s.Connected != 1 {
			t.Errorf("%+v", s)
		}
	})
}

func TestStartErrors(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, r *rig) {
		cfg := r.cfg
		cfg.Store = &memStore{records: map[string][]byte{"nothing": {1}}}
		if d, err := Start(context.Background(), cfg); err == nil {
			d.Stop()
			t.Error("a record of nobody is accepted")
		}
		cfg.Store, cfg.Core.Self = new(memStore), "a stranger"
		if d, err := Start(context.Background(), cfg); !errors.Is(err, federation.ErrConfig) {
			d.Stop()
			t.Errorf("got %v", err)
		}
	})
}

// f members may lie about a second process; one more makes it true.
func TestClonedIdentityStopsTheDaemon(t *testing.T) {
	inBubble(t, 4, func(t *testing.T, r *rig) {
		for range 3 {
			r.net.events <- p2p.IdentityInUse{Witness: r.members[1]}
		}
		r.net.events <- p2p.IdentityInUse{Witness: "an applicant"}
		r.pass(time.Second)
		if err := r.ctx.Err(); err != nil {
			t.Fatalf("the word of one member, and of one that applies, stops the daemon: %v", err)
		}
		r.net.events <- p2p.IdentityInUse{Witness: r.members[2]}
		if err := r.Wait(); !errors.Is(err, ErrCloned) {
			t.Errorf("stopped because of %v", err)
		}
	})
}

// The loop does not work for a caller that has given up.
func TestAbandonedView(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, r *rig) {
		stuck, release := make(chan struct{}), make(chan struct{})
		go r.View(context.Background(), func(protocols.Time, *federation.Core) { close(stuck); <-release })
		<-stuck
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := r.View(ctx, func(protocols.Time, *federation.Core) { t.Error("it runs") }); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v", err)
		}
		close(release)
		if err := r.View(t.Context(), func(protocols.Time, *federation.Core) {}); err != nil {
			t.Error(err)
		}
	})
}
