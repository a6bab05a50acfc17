package pool

import (
	"bytes"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// poll does what a watchtower's driver does with one mirror.
func poll(wt *Watchtower, m Mirror) error {
	id, err := FetchLatest(m)
	if err != nil {
		return err
	}
	v, err := FetchStatement(m, wt.state.federation, id)
	if err != nil {
		return err
	}
	if _, err := wt.Adopt(v); err != nil {
		return err
	}
	return Copy(m, wt.store, wt.Entries())
}

func mustPoll(t *testing.T, wt *Watchtower, m Mirror) {
	t.Helper()
	if err := poll(wt, m); err != nil {
		t.Fatalf("polling an honest mirror: %v", err)
	}
}

func due(t *testing.T, wt *Watchtower, l *ledger, satPerVByte int64) []*wire.MsgTx {
	t.Helper()
	txs, err := wt.Due(l, l.tip, bitcoin.PerVByte(satPerVByte))
	if err != nil {
		t.Fatalf("Due at height %d: %v", l.tip, err)
	}
	return txs
}

func TestOneWatchtowerPaysEveryPayableAccount(t *testing.T) {
	f := newFederation()
	store := dir{}
	reward := utxoOf(1, Join(tableOf(450, each(50_000)), BalanceTable{{tiny, 400, 1}}))
	f.state(10, f.add(t, reward, Provisional, 10))
	mustPoll(t, must.Get(NewWatchtower(f.id, store)), f.files)

	// The watchtower restarts, and none of the mirrors respond.
	wt := must.Get(NewWatchtower(f.id, store))
	l := newLedger(10, reward)
	for l.tip < 10+bitcoin.Height(testTerms.FallbackDelay)+1 {
		l.mine(t, due(t, wt, l, 1)...)
	}

	balances := l.balances()
	for i := range 450 {
		if got := balances.Find(miner(i)).Amount; got < 49_800 || got >= 50_000 {
			t.Fatalf("miner %d has %d sat one block after the root transaction, want 50,000 less a small fee", i, got)
		}
	}
	if got := balances.Find(ScriptAccount(poolKey.script())).Amount; got != 400 {
		t.Errorf("the pool keeps %d sat, want the 400 that are not payable", got)
	}
}

// keeping returns a watchtower that has the fallback payout of one confirmed UTXO, and a chain with that UTXO at height
// 10.
func keeping(t *testing.T, u UTXO, state State) (*federation, *Watchtower, *ledger, Entry) {
	t.Helper()
	f := newFederation()
	e := f.add(t, u, state, 10)
	f.state(10, e)
	wt := must.Get(NewWatchtower(f.id, dir{}))
	mustPoll(t, wt, f.files)
	return f, wt, newLedger(10, u), e
}

// advance mines empty blocks, and reports whether the watchtower still has an entry's fallback payout and table
// afterwards.
func advance(t *testing.T, wt *Watchtower, l *ledger, blocks int, e Entry) (kept bool) {
	t.Helper()
	for range blocks {
		l.mine(t)
		if err := wt.Prune(l, l.tip); err != nil {
			t.Fatalf("Prune at height %d: %v", l.tip, err)
		}
	}
	return must.Get(wt.store.Has(rootName(e.Fallback))) && must.Get(wt.store.Has(indexName(e.Index)))
}

func TestWatchtowerSendsCheapestSufficientTier(t *testing.T) {
	batch := utxoOf(1, tableOf(3, each(1e6)))
	_, wt, l, _ := keeping(t, batch, Batch)
	fallback := must.Get(NewBatchFallbackPayout(batch, testTerms))
	for _, c := range []struct {
		confirmations bitcoin.Height
		estimate      int64
		tier          int // -1: none
	}{{199, 1, -1}, {200, 500, 0}, {209, 2, 0}, {210, 2, 1}, {240, 0, 0}, {240, 4, 1}, {240, 5, 2}, {240, 500, 4}} {
		l.tip = 9 + c.confirmations
		got := -1
		if txs := due(t, wt, l, c.estimate); len(txs) == 1 {
			got, _ = fallback.Find(txs[0].TxHash())
		}
		if got != c.tier {
			t.Errorf("%d confirmations and %d sat/vB: fee tier %d, want %d", c.confirmations, c.estimate, got, c.tier)
		}
	}
}

func TestWatchtowerKeepsAFallbackUntilItsUTXOIsSpent100Deep(t *testing.T) {
	u := utxoOf(1, tableOf(450, each(50_000)))
	f, wt, l, e := keeping(t, u, Provisional)
	f.state(11)
	mustPoll(t, wt, f.files)
	if !advance(t, wt, l, 300, e) || len(due(t, wt, l, 1)) != 1 {
		t.Fatal("a statement that merely omits an unspent UTXO made the watchtower give up its fallback payout")
	}
	delete(l.outputs, u.OutPoint)
	advance(t, wt, l, 99, e)
	l.outputs[u.OutPoint] = u.txOut() // A reorganization brings the UTXO back for one block.
	advance(t, wt, l, 1, e)
	delete(l.outputs, u.OutPoint)
	if !advance(t, wt, l, 100, e) {
		t.Fatal("the watchtower deleted the fallback payout before the spend had 100 blocks on top")
	}
	advance(t, wt, l, 1, e)
	for name := range wt.store.(dir) {
		if strings.HasPrefix(name, "fallbacks/") || strings.HasPrefix(name, "balances/") {
			t.Fatalf("the watchtower still has %s after the spend became final", name)
		}
	}
}

func TestWatchtowerWhoseNodeIsBehindDeletesNothing(t *testing.T) {
	f, wt, _, e := keeping(t, utxoOf(1, tableOf(2, each(50_000))), Carry)
	f.state(1000)
	mustPoll(t, wt, f.files)
	if !advance(t, wt, newLedger(0), 1050, e) {
		t.Error("the watchtower deleted a fallback payout 50 blocks after the statement that dropped it")
	}
}

func TestWatchtowerFinishesAFallbackStartedBySomeoneElse(t *testing.T) {
	f, wt, l, e := keeping(t, utxoOf(1, tableOf(401, each(1000))), Provisional)
	l.tip += 200
	l.mine(t, due(t, wt, l, 1)...)
	f.state(l.tip)
	mustPoll(t, wt, f.files)
	if !advance(t, wt, l, 110, e) || len(due(t, wt, l, 1)) != 3 {
		t.Error("the watchtower gave up three batch outputs that are unspent")
	}
}

func TestWatchtowerPaysABatchThatConfirmsAfterTheMembersAreGone(t *testing.T) {
	f := newFederation()
	batch := utxoOf(1, tableOf(3, each(50_000)))
	e := f.add(t, batch, Batch, 0)
	f.state(10, e)
	wt := must.Get(NewWatchtower(f.id, dir{}))
	mustPoll(t, wt, f.files)

	advance(t, wt, newLedger(10), 500, e)
	l := newLedger(510, batch)
	advance(t, wt, l, int(testTerms.FallbackDelay), e)

	if txs := due(t, wt, l, 1); len(txs) != 1 {
		t.Errorf("the watchtower sends %d transactions for a batch output that confirmed late, want 1", len(txs))
	}
}

func TestWatchtowerPrefersCorrectedFallback(t *testing.T) {
	wrong := utxoOf(1, BalanceTable{{miner(0), 99_600, 1}, {tiny, 400, 1}})
	right := utxoOf(1, tableOf(2, each(50_000)))
	f, wt, l, _ := keeping(t, wrong, Provisional)
	l.tip += 200
	wrongRootTx := due(t, wt, l, 1)
	f.state(l.tip, f.add(t, right, Provisional, 10))
	mustPoll(t, wt, f.files)
	corrected := must.Get(NewFallbackPayout(right, testTerms))
	if txs := due(t, wt, l, 1); len(txs) != 1 || txs[0].TxHash() != corrected.Txs[0].ID {
		t.Errorf("after a correction the watchtower sends %d transactions, want only the corrected root transaction",
			len(txs))
	}
	l.mine(t, wrongRootTx...)
	if txs := due(t, wt, l, 1); len(txs) != 1 {
		t.Errorf("after the old root transaction confirmed the watchtower sends %d transactions, want its fee tier",
			len(txs))
	}
}

func TestWatchtowerSendsCorrectedTierForSameRoot(t *testing.T) {
	wrong, right := utxoOf(1, tableOf(1, each(100_000))), utxoOf(1, tableOf(2, each(50_000)))
	f, wt, l, _ := keeping(t, wrong, Provisional)
	f.state(11, f.add(t, right, Provisional, 10))
	mustPoll(t, wt, f.files)
	l.tip += 200
	l.mine(t, due(t, wt, l, 1)...)
	corrected := must.Get(NewFallbackPayout(right, testTerms))
	if txs := due(t, wt, l, 1); len(txs) != 1 || txs[0].TxHash() != corrected.Txs[1].ID {
		t.Errorf("the watchtower sends %d transactions for the batch output, want only the corrected fee tier",
			len(txs))
	}
}

// A flakyNode fails one lookup.
type flakyNode struct {
	Node
	calls, failAt int
}

var errNoAnswer = errors.New("no answer")

func (n *flakyNode) Output(outpoint wire.OutPoint) (*Unspent, error) {
	n.calls++
	if n.calls == n.failAt {
		return nil, errNoAnswer
	}
	return n.Node.Output(outpoint)
}

func TestFailedLookupDoesNotBringBackACorrectedFeeTier(t *testing.T) {
	wrong, right := utxoOf(1, tableOf(1, each(100_000))), utxoOf(1, tableOf(2, each(50_000)))
	f, wt, l, _ := keeping(t, wrong, Provisional)
	f.state(11, f.add(t, right, Provisional, 10))
	mustPoll(t, wt, f.files)
	l.tip += 200
	l.mine(t, due(t, wt, l, 1)...)
	corrected := must.Get(NewFallbackPayout(right, testTerms)).Txs[1].ID

	healthy := &flakyNode{Node: l}
	must.Get(wt.Due(healthy, l.tip, 0))
	for i := 1; i <= healthy.calls; i++ {
		txs, err := wt.Due(&flakyNode{Node: l, failAt: i}, l.tip, 0)
		if !errors.Is(err, errNoAnswer) {
			t.Errorf("lookup %d fails: error = %v, want %v", i, err, errNoAnswer)
		}
		for _, tx := range txs {
			if tx.TxHash() != corrected {
				t.Errorf("lookup %d fails: the watchtower sends %v, want only %v", i, tx.TxHash(), corrected)
			}
		}
	}
}

func TestWatchtowerNeverGoesBackToAnOlderStatementOrKey(t *testing.T) {
	f, stale, former := newFederation(), newFederation(), newFederation()
	f.rotate(newKey("second"))
	stale.rotate(newKey("second"))
	stale.state(50)
	f.number = 5
	want := f.state(10).ID()
	wt := must.Get(NewWatchtower(f.id, dir{}))
	mustPoll(t, wt, f.files)

	former.number = 1 << 60
	former.state(1000)
	mustPoll(t, wt, former.files)
	former.rotate(newKey("thief"))
	former.rotate(newKey("thief again"))
	former.state(1000)
	mustPoll(t, wt, former.files)
	mustPoll(t, wt, stale.files)
	if got := must.Get(FetchLatest(wt.store)); got != want {
		t.Errorf("the watchtower serves statement %v, want %v", got, want)
	}
	f.rotate(newKey("third"))
	f.number = 0
	want = f.state(10).ID()
	mustPoll(t, wt, f.files)
	if got, _ := wt.Latest(); got != want {
		t.Errorf("the watchtower has statement %v, want the next key's %v", got, want)
	}
}

func TestHostileMirrorCannotSpoilWhatAnHonestMirrorDelivers(t *testing.T) {
	f := newFederation()
	carry, batch := utxoOf(1, tableOf(3, each(50_000))), utxoOf(2, tableOf(2, each(1e6)))
	f.state(10, f.add(t, carry, Carry, 10), f.add(t, batch, Batch, 10))

	for name, data := range f.files {
		hostile := maps.Clone(f.files)
		store := dir{}
		hostile[name] = slices.Clone(data)
		hostile[name][len(data)-10] ^= 0x40
		wt := must.Get(NewWatchtower(f.id, store))
		if err := poll(wt, hostile); err == nil {
			t.Errorf("the watchtower accepted a changed %s", name)
		}

		mustPoll(t, wt, f.files)
		delete(store, watchtowerStateName)
		if !maps.EqualFunc(store, f.files, bytes.Equal) {
			t.Errorf("after a mirror changed %s the watchtower's files differ from the federation's", name)
		}
	}
}

func TestMirrorCannotLeaveOutTheCheapFeeTiers(t *testing.T) {
	f, _, _, e := keeping(t, utxoOf(1, tableOf(3, each(1e6))), Batch)
	leaf := must.Get(decodePart(f.files[rootName(e.Fallback)]))
	leaf.txs = leaf.txs[4:]
	f.files[rootName(e.Fallback)] = codec.Write(leaf.layout)
	if err := poll(must.Get(NewWatchtower(f.id, dir{})), f.files); !errors.Is(err, ErrInvalid) {
		t.Errorf("a leaf with only its highest fee tier: %v, want ErrInvalid", err)
	}
}

func TestWatchtowerLooksUpNoBatchesOfAUTXOThatAPaydaySpent(t *testing.T) {
	u := utxoOf(1, tableOf(450, each(50_000)))
	_, wt, l, _ := keeping(t, u, Provisional)
	delete(l.outputs, u.OutPoint)
	due(t, wt, l, 1)
	if l.lookups != 1 {
		t.Errorf("the watchtower asked its node %d times, want once", l.lookups)
	}
}

func TestWatchtowerRefusesTheStoreOfAnotherFederation(t *testing.T) {
	_, wt, _, _ := keeping(t, utxoOf(1, tableOf(2, each(50_000))), Carry)
	if _, err := NewWatchtower(Hash{1}, wt.store); err == nil {
		t.Error("NewWatchtower accepted a store with another federation's state")
	}
}
