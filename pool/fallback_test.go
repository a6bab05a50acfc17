package pool

import (
	"errors"
	"slices"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// auditFallback audits each transaction of a fallback payout, and checks that each payable account is in exactly one
// batch output.
func auditFallback(t *testing.T, fallback *FallbackPayout, u UTXO) {
	t.Helper()
	outputs := map[wire.OutPoint]UTXO{u.OutPoint: u}
	batches := map[wire.OutPoint]BalanceTable{}
	for i, summary := range fallback.Txs {
		tx := fallback.Transaction(i)
		in := outputs[summary.Spends]
		audit(t, tx, in)

		anchor := tx.Tx.TxOut[len(tx.Tx.TxOut)-1]
		if tx.Tx.Version != 3 || anchor.Value != 240 || string(anchor.PkScript) != "\x51\x02\x4e\x73" {
			t.Fatalf("transaction %d has version %d and ends with %v, want 3 and an anchor", i, tx.Tx.Version, anchor)
		}
		if tx.Tx.TxHash() != summary.ID || must.Get(tx.Sighashes())[0] != summary.Sighash || tx.Fee != summary.Fee {
			t.Fatalf("transaction %d differs from its summary", i)
		}
		if floor := bitcoin.MinFeeRate.Fee(bitcoin.SignedWeight(tx.Tx)); tx.Fee < floor {
			t.Fatalf("transaction %d pays %d sat, want at least %d", i, tx.Fee, floor)
		}

		if tx.Outputs[0].Kind == OutputPayee {
			batches[in.OutPoint] = in.Balances
			if len(tx.Outputs) != len(in.Balances)+1 || 4*tx.Charges.Sum() > in.Value {
				t.Fatalf("fee tier %d leaves out a payee, or costs more than a quarter of its batch output", i)
			}
			continue
		}
		for j := range tx.Outputs {
			at := wire.OutPoint{Hash: summary.ID, Index: uint32(j)}
			outputs[at] = tx.utxo(at)
		}
	}

	var payees []Account
	for _, batch := range batches {
		payees = append(payees, batch...)
	}
	paid := NewBalanceTable(payees)
	for _, a := range u.Balances {
		if len(paid) != len(payees) || (a.Payable() && paid.Find(a.ID).Amount == 0) {
			t.Fatalf("an account is in two batch outputs, or the payable account %v is in none", a)
		}
	}
}

func TestFeeTiersUnlockInOrderWithinTheirBudget(t *testing.T) {
	type feeTier struct {
		lock uint16
		rate int64
	}
	tiersOf := func(fallback *FallbackPayout, from int) (tiers []feeTier) {
		for i := from; i < len(fallback.Txs); i++ {
			size := bitcoin.SignedWeight(fallback.Transaction(i).Tx).VBytes()
			tiers = append(tiers, feeTier{fallback.Txs[i].Lock, int64(fallback.Txs[i].Fee) / size})
		}
		return tiers
	}
	rich, poor := utxoOf(1, tableOf(200, each(1e6))), utxoOf(2, tableOf(200, each(3000)))
	want := []feeTier{{4032, 100}, {0, 1}, {1008, 4}, {2016, 16}, {3024, 64}, {4032, 256}}
	if got := tiersOf(must.Get(NewFallbackPayout(rich, DefaultTerms())), 0); !slices.Equal(got, want) {
		t.Errorf("the fallback payout of a reward has the locks and rates %v, want %v", got, want)
	}
	want = []feeTier{{4032, 1}, {5040, 4}, {6048, 16}}
	if got := tiersOf(must.Get(NewBatchFallbackPayout(poor, DefaultTerms())), 0); !slices.Equal(got, want) {
		t.Errorf("the fallback payout of a small batch output has the locks and rates %v, want %v", got, want)
	}
}

func TestRootTxPaysAtMostOnePercentAndLeavesTheCarryAlone(t *testing.T) {
	for _, c := range []struct {
		payable, rest, fee bitcoin.Sat
		outputs            int
	}{
		{101_240, 330, 1000, 3},
		{101_240, 329, 1000 + 329, 2}, // The rest is dust.
		{12_764, 1, 124 + 1, 2},
	} {
		u := utxoOf(1, BalanceTable{{miner(0), c.payable, 1}, {tiny, c.rest, 1}})
		fallback := must.Get(NewFallbackPayout(u, testTerms))
		auditFallback(t, fallback, u)
		rootTx := fallback.Transaction(0)
		if rootTx.Fee != c.fee || len(rootTx.Outputs) != c.outputs {
			t.Errorf("%+v: the root transaction pays %d sat and has %d outputs", c, rootTx.Fee, len(rootTx.Outputs))
		}
		if c.outputs == 3 && rootTx.UTXO(1).Value != c.rest {
			t.Errorf("%+v: the carry has %d sat, want all of the rest", c, rootTx.UTXO(1).Value)
		}
	}
	for _, table := range []BalanceTable{{{miner(0), 12_763, 1}}, tableOf(1000, each(440))} {
		if _, err := NewFallbackPayout(utxoOf(1, table), testTerms); !errors.Is(err, ErrNoFallbackPayout) {
			t.Errorf("the fallback payout of %d accounts with %d sat: %v, want ErrNoFallbackPayout",
				len(table), table.Sum(), err)
		}
	}
}

// TestSmallFallbackPaysTheMinersDirectly checks rule pool-14 at each amount where the result changes.
func TestSmallFallbackPaysTheMinersDirectly(t *testing.T) {
	cases := []struct {
		payable, rest bitcoin.Sat
		fees          []bitcoin.Sat // none if there's no fallback payout
		carry         bitcoin.Sat
	}{
		{payable: 440},
		{payable: 1407},
		{payable: 1408, fees: []bitcoin.Sat{112}},
		{payable: 1408, rest: 329, fees: []bitcoin.Sat{112 + 329}},
		{payable: 1579, rest: 330},
		{payable: 1580, rest: 330, fees: []bitcoin.Sat{155}, carry: 330},
		{payable: 5000, fees: []bitcoin.Sat{112, 448}},
		{payable: 12_763, fees: []bitcoin.Sat{112, 448, 1792}},
		{payable: 17_106, rest: 440, fees: []bitcoin.Sat{155, 620, 2480}, carry: 440},
	}

	for _, c := range cases {
		u := utxoOf(1, NewBalanceTable([]Account{{miner(0), c.payable, 1}, {tiny, c.rest, 1}}))
		if _, err := NewFallbackPayout(u, testTerms); !errors.Is(err, ErrNoFallbackPayout) {
			t.Errorf("%+v: NewFallbackPayout returned %v, want ErrNoFallbackPayout", c, err)
		}

		fallback, err := NewSmallFallbackPayout(u, testTerms)
		if c.fees == nil && errors.Is(err, ErrNoFallbackPayout) {
			continue
		}
		if err != nil || len(fallback.Txs) != len(c.fees) {
			t.Fatalf("%+v: got %+v and the error %v", c, fallback, err)
		}

		for i, summary := range fallback.Txs {
			tx := fallback.Transaction(i)
			audit(t, tx, u)
			if lock := uint16(200 + 10*i); summary.Spends != u.OutPoint || summary.Lock != lock || tx.Fee != c.fees[i] {
				t.Errorf("%+v: tier %d is %+v, want it to spend the UTXO after %d blocks", c, i, summary, lock)
			}
			paid := bitcoin.Sat(tx.Tx.TxOut[0].Value)
			if want := u.Value - c.carry - c.fees[i] - AnchorValue; paid != want {
				t.Errorf("%+v: tier %d pays the miner %v, want %v", c, i, paid, want)
			}
			if c.carry > 0 && (tx.UTXO(1).Value != c.carry || !slices.Equal(tx.UTXO(1).Script, u.Script)) {
				t.Errorf("%+v: tier %d has the carry %+v", c, i, tx.UTXO(1))
			}
		}
	}
}

// TestAnyPayableTotalAboveTheLimitHasAFallback checks rule pool-14 for tables of barely payable accounts, which are the
// most expensive to pay.
func TestAnyPayableTotalAboveTheLimitHasAFallback(t *testing.T) {
	for accounts := 1; accounts <= 2*BatchSize+1; accounts++ {
		table := tableOf(accounts, func(i int) bitcoin.Sat { return (3*miner(i).dustLimit() + 1) / 2 })
		u := utxoOf(1, Join(table, BalanceTable{{tiny, 400, 1}}))

		fallback, err := NewFallbackPayout(u, testTerms)
		if errors.Is(err, ErrNoFallbackPayout) {
			fallback, err = NewSmallFallbackPayout(u, testTerms)
		}

		switch {
		case err == nil:
			audit(t, fallback.Transaction(0), u)
		case !errors.Is(err, ErrNoFallbackPayout) || table.Sum() >= 2200:
			t.Errorf("%d payable accounts with %v have no fallback payout: %v", accounts, table.Sum(), err)
		}
	}
}

func TestFallbackWithMoreThan200BatchesHasTwoLevels(t *testing.T) {
	level.Need(t, level.CI)
	const n = BatchSize*BatchSize + 1
	u := utxoOf(1, tableOf(n, func(i int) bitcoin.Sat { return (3*miner(i).dustLimit() + 1) / 2 }))
	fallback := must.Get(NewFallbackPayout(u, testTerms))
	if fallback.root.level != 2 || len(fallback.root.children) != 2 {
		t.Fatalf("the root transaction has level %d and %d children, want two branches",
			fallback.root.level, len(fallback.root.children))
	}
	if level.AtLeast(level.Long) {
		auditFallback(t, fallback, u)
	}

	f := newFederation()
	l := newLedger(10, u)
	f.state(10, f.add(t, u, Carry, 10))
	wt := must.Get(NewWatchtower(f.id, dir{}))
	mustPoll(t, wt, f.files)

	l.tip += bitcoin.Height(testTerms.FallbackDelay)
	// The root transaction, the branches and the fee tiers each take one block. After that, nothing is left.
	for _, want := range []int{1, 2, BatchSize + 1, 0} {
		txs := due(t, wt, l, 1)
		if len(txs) != want {
			t.Fatalf("at height %d the watchtower sent %d transactions, want %d", l.tip, len(txs), want)
		}
		l.mine(t, txs...)
	}

	balances := l.balances()
	for _, i := range []int{0, 1, 2, n - 1} {
		got := checkMiner(t, f, miner(i), nil).UTXOs[0]
		if paid := balances.Find(miner(i)).Amount; got.Fallback != Passed || got.TierAmounts[0] != paid {
			t.Errorf("miner %d was paid %d sat, and its check says %+v", i, paid, got)
		}
	}
}

func TestTermsMustFitRelativeLockTimes(t *testing.T) {
	for _, terms := range []Terms{{}, {FallbackDelay: 65_532, FeeTierDelay: 1, IdleAfter: 1}} {
		if _, err := NewBatchFallbackPayout(utxoOf(1, tableOf(1, each(1e6))), terms); err == nil {
			t.Errorf("NewBatchFallbackPayout accepted the terms %+v", terms)
		}
	}
}
