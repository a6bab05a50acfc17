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
)

// poll does what a keeper's driver does with one mirror.
func poll(k *Keeper, m Mirror) error {
	id, err := FetchLatest(m)
	if err != nil {
		return err
	}
	v, err := FetchStatement(m, k.state.federation, id)
	if err != nil {
		return err
	}
	if _, err := k.Adopt(v); err != nil {
		return err
	}
	return Copy(m, k.store, k.Entries())
}

func mustPoll(t *testing.T, k *Keeper, m Mirror) {
	t.Helper()
	if err := poll(k, m); err != nil {
		t.Fatalf("polling an honest mirror: %v", err)
	}
}

func due(t *testing.T, k *Keeper, l *ledger, satPerVByte int64) []*wire.MsgTx {
	t.Helper()
	txs, err := k.Due(l, l.tip, bitcoin.PerVByte(satPerVByte))
	if err != nil {
		t.Fatalf("Due at height %d: %v", l.tip, err)
	}
	return txs
}

func TestOneKeeperPaysEveryPayableAccountAfterAllMembersAreGone(t *testing.T) {
	f, store := newFederation(), folder{}
	reward := utxoOf(1, Join(tableOf(450, each(50_000)), Table{{tiny, 400, 1}}))
	f.state(10, f.add(t, reward, Provisional, 10))
	mustPoll(t, must(NewKeeper(f.id, store)), f.files)

	k, l := must(NewKeeper(f.id, store)), newLedger(10, reward) // The keeper restarts, and no mirror answers.
	for l.tip < 10+bitcoin.Height(testTerms.WillDelay)+1 {
		l.mine(t, due(t, k, l, 1)...)
	}
	balances := l.balances()
	for i := range 450 {
		if got := balances.Find(miner(i)).Amount; got < 49_800 || got >= 50_000 {
			t.Fatalf("miner %d has %d sat one block after the trunk, want 50,000 less a small fee", i, got)
		}
	}
	if got := balances.Find(ScriptAccount(poolKey.script())).Amount; got != 400 {
		t.Errorf("the pool keeps %d sat, want the 400 that are not payable", got)
	}
}

// keeping returns a keeper that has the will of one confirmed UTXO, and a chain with that UTXO at height 10.
func keeping(t *testing.T, u UTXO, state State) (*federation, *Keeper, *ledger, Entry) {
	t.Helper()
	f := newFederation()
	e := f.add(t, u, state, 10)
	f.state(10, e)
	k := must(NewKeeper(f.id, folder{}))
	mustPoll(t, k, f.files)
	return f, k, newLedger(10, u), e
}

// advance mines empty blocks, and reports whether the keeper still has an entry's will and table afterwards.
func advance(t *testing.T, k *Keeper, l *ledger, blocks int, e Entry) (kept bool) {
	t.Helper()
	for range blocks {
		l.mine(t)
		if err := k.Prune(l, l.tip); err != nil {
			t.Fatalf("Prune at height %d: %v", l.tip, err)
		}
	}
	return must(k.store.Has(rootName(e.Will))) && must(k.store.Has(indexName(e.Index)))
}

func TestKeeperSendsTheCheapestOpenRungThatMeetsTheEstimate(t *testing.T) {
	page := utxoOf(1, tableOf(3, each(1e6)))
	_, k, l, _ := keeping(t, page, Page)
	will := must(NewPageWill(page, testTerms))
	for _, c := range []struct {
		confirmations bitcoin.Height
		estimate      int64
		rung          int // -1: none
	}{{199, 1, -1}, {200, 500, 0}, {209, 2, 0}, {210, 2, 1}, {240, 0, 0}, {240, 4, 1}, {240, 5, 2}, {240, 500, 4}} {
		l.tip = 9 + c.confirmations
		got := -1
		if txs := due(t, k, l, c.estimate); len(txs) == 1 {
			got, _ = will.Find(txs[0].TxHash())
		}
		if got != c.rung {
			t.Errorf("%d confirmations and %d sat/vB: rung %d, want %d", c.confirmations, c.estimate, got, c.rung)
		}
	}
}

func TestKeeperKeepsAWillUntilItsUTXOIsSpent100Deep(t *testing.T) {
	u := utxoOf(1, tableOf(450, each(50_000)))
	f, k, l, e := keeping(t, u, Provisional)
	f.state(11)
	mustPoll(t, k, f.files)
	if !advance(t, k, l, 300, e) || len(due(t, k, l, 1)) != 1 {
		t.Fatal("a statement that merely omits an unspent UTXO made the keeper give up its will")
	}
	delete(l.outputs, u.OutPoint)
	advance(t, k, l, 99, e)
	l.outputs[u.OutPoint] = u.txOut() // A reorganisation brings the UTXO back for one block.
	advance(t, k, l, 1, e)
	delete(l.outputs, u.OutPoint)
	if !advance(t, k, l, 100, e) {
		t.Fatal("the keeper deleted the will before the spend had 100 blocks on top")
	}
	advance(t, k, l, 1, e)
	for name := range k.store.(folder) {
		if strings.HasPrefix(name, "wills/") || strings.HasPrefix(name, "tables/") {
			t.Fatalf("the keeper still has %s after the spend became final", name)
		}
	}
}

func TestKeeperWhoseNodeIsBehindDeletesNothing(t *testing.T) {
	f, k, _, e := keeping(t, utxoOf(1, tableOf(2, each(50_000))), Carry)
	f.state(1000)
	mustPoll(t, k, f.files)
	if !advance(t, k, newLedger(0), 1050, e) {
		t.Error("the keeper deleted a will 50 blocks after the statement that dropped it")
	}
}

func TestKeeperFinishesAWillWhoseTrunkSomebodyElseSent(t *testing.T) {
	f, k, l, e := keeping(t, utxoOf(1, tableOf(401, each(1000))), Provisional)
	l.tip += 200
	l.mine(t, due(t, k, l, 1)...)
	f.state(l.tip)
	mustPoll(t, k, f.files)
	if !advance(t, k, l, 110, e) || len(due(t, k, l, 1)) != 3 {
		t.Error("the keeper gave up three pages that are unspent")
	}
}

func TestKeeperPaysAPageThatConfirmsAfterTheMembersAreGone(t *testing.T) {
	f, page := newFederation(), utxoOf(1, tableOf(3, each(50_000)))
	e := f.add(t, page, Page, 0)
	f.state(10, e)
	k := must(NewKeeper(f.id, folder{}))
	mustPoll(t, k, f.files)
	advance(t, k, newLedger(10), 500, e)
	l := newLedger(510, page)
	advance(t, k, l, int(testTerms.WillDelay), e)
	if txs := due(t, k, l, 1); len(txs) != 1 {
		t.Errorf("the keeper sends %d transactions for an expected page that confirmed late, want 1", len(txs))
	}
}

func TestKeeperBeginsOnlyTheCorrectedWillButFinishesEither(t *testing.T) {
	wrong := utxoOf(1, Table{{miner(0), 99_600, 1}, {tiny, 400, 1}})
	right := utxoOf(1, tableOf(2, each(50_000)))
	f, k, l, _ := keeping(t, wrong, Provisional)
	l.tip += 200
	wrongTrunk := due(t, k, l, 1)
	f.state(l.tip, f.add(t, right, Provisional, 10))
	mustPoll(t, k, f.files)
	if txs := due(t, k, l, 1); len(txs) != 1 || txs[0].TxHash() != must(NewWill(right, testTerms)).Txs[0].ID {
		t.Errorf("after a correction the keeper sends %d transactions, want only the corrected trunk", len(txs))
	}
	l.mine(t, wrongTrunk...)
	if txs := due(t, k, l, 1); len(txs) != 1 {
		t.Errorf("after the old trunk confirmed the keeper sends %d transactions, want its rung", len(txs))
	}
}

func TestKeeperSendsOnlyTheCorrectedRungIfBothWillsHaveTheSameTrunk(t *testing.T) {
	wrong, right := utxoOf(1, tableOf(1, each(100_000))), utxoOf(1, tableOf(2, each(50_000)))
	f, k, l, _ := keeping(t, wrong, Provisional)
	f.state(11, f.add(t, right, Provisional, 10))
	mustPoll(t, k, f.files)
	l.tip += 200
	l.mine(t, due(t, k, l, 1)...)
	if txs := due(t, k, l, 1); len(txs) != 1 || txs[0].TxHash() != must(NewWill(right, testTerms)).Txs[1].ID {
		t.Errorf("the keeper sends %d transactions for the page, want only the corrected rung", len(txs))
	}
}

func TestKeeperNeverGoesBackToAnOlderStatementOrKey(t *testing.T) {
	f, stale, former := newFederation(), newFederation(), newFederation()
	f.rotate(newKey("second"))
	stale.rotate(newKey("second"))
	stale.state(50)
	f.number = 5
	want := f.state(10).ID()
	k := must(NewKeeper(f.id, folder{}))
	mustPoll(t, k, f.files)

	former.number = 1 << 60
	former.state(1000)
	mustPoll(t, k, former.files)
	former.rotate(newKey("thief"))
	former.rotate(newKey("thief again"))
	former.state(1000)
	mustPoll(t, k, former.files)
	mustPoll(t, k, stale.files)
	if got := must(FetchLatest(k.store)); got != want {
		t.Errorf("the keeper serves statement %v, want %v", got, want)
	}
	f.rotate(newKey("third"))
	f.number = 0
	want = f.state(10).ID()
	mustPoll(t, k, f.files)
	if got, _ := k.Latest(); got != want {
		t.Errorf("the keeper has statement %v, want the next key's %v", got, want)
	}
}

func TestHostileMirrorCannotSpoilWhatAnHonestMirrorDelivers(t *testing.T) {
	f := newFederation()
	carry, page := utxoOf(1, tableOf(3, each(50_000))), utxoOf(2, tableOf(2, each(1e6)))
	f.state(10, f.add(t, carry, Carry, 10), f.add(t, page, Page, 10))
	for name, data := range f.files {
		hostile, store := maps.Clone(f.files), folder{}
		hostile[name] = slices.Clone(data)
		hostile[name][len(data)-10] ^= 0x40
		k := must(NewKeeper(f.id, store))
		if err := poll(k, hostile); err == nil {
			t.Errorf("the keeper accepts a changed %s", name)
		}
		mustPoll(t, k, f.files)
		if delete(store, keeperStateName); !maps.EqualFunc(store, f.files, bytes.Equal) {
			t.Errorf("after a mirror changed %s the keeper's files differ from the federation's", name)
		}
	}
}

func TestMirrorCannotLeaveOutTheCheapRungs(t *testing.T) {
	f, _, _, e := keeping(t, utxoOf(1, tableOf(3, each(1e6))), Page)
	ladder := must(decodePart(f.files[rootName(e.Will)]))
	ladder.txs = ladder.txs[4:]
	f.files[rootName(e.Will)] = codec.Write(ladder.form)
	if err := poll(must(NewKeeper(f.id, folder{})), f.files); !errors.Is(err, ErrInvalid) {
		t.Errorf("a ladder with only its highest rung: %v, want ErrInvalid", err)
	}
}

func TestKeeperLooksUpNoPagesOfAUTXOThatAPaydaySpent(t *testing.T) {
	u := utxoOf(1, tableOf(450, each(50_000)))
	_, k, l, _ := keeping(t, u, Provisional)
	delete(l.outputs, u.OutPoint)
	if due(t, k, l, 1); l.lookups != 1 {
		t.Errorf("the keeper asked its node %d times, want once", l.lookups)
	}
}

func TestKeeperRefusesTheStoreOfAnotherFederation(t *testing.T) {
	_, k, _, _ := keeping(t, utxoOf(1, tableOf(2, each(50_000))), Carry)
	if _, err := NewKeeper(Hash{1}, k.store); err == nil {
		t.Error("NewKeeper accepts a store with another federation's state")
	}
}
