package pool

import (
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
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
	reward := utxoOf(1, Join(tableOf(450, each(50_000)), Table{{named("typo"), 9000, 1}}))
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
	if got := balances.Find(ScriptAccount(poolKey.script())).Amount; got != 9000 {
		t.Errorf("the pool keeps %d sat, want the 9000 of the account without an address", got)
	}
}
