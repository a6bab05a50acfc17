package pool

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// audit checks one transaction: it is standard, its tables add up, and each account's funds end up in the right place.
func audit(t *testing.T, tx *Transaction, inputs ...UTXO) {
	t.Helper()
	var before []BalanceTable
	var fee bitcoin.Sat
	for i, in := range inputs {
		if tx.Tx.TxIn[i].PreviousOutPoint != in.OutPoint || bitcoin.Sat(tx.Prevouts[i].Value) != in.Value {
			t.Fatalf("input %d is %v, want %v", i, tx.Tx.TxIn[i].PreviousOutPoint, in.OutPoint)
		}
		before = append(before, in.Balances)
		fee += in.Value
	}

	after := []BalanceTable{tx.Charges}
	for i, out := range tx.Outputs {
		value := bitcoin.Sat(tx.Tx.TxOut[i].Value)
		script := tx.Tx.TxOut[i].PkScript
		fee -= value
		if out.Kind == OutputAnchor {
			continue
		}

		owner := ScriptAccount(poolKey.script())
		if out.Kind == OutputPayee {
			owner = out.Owners[0].ID
		}
		if err := out.Owners.Validate(); err != nil {
			t.Fatalf("the table of output %d: %v", i, err)
		}
		if sum := out.Owners.Sum(); sum != value {
			t.Fatalf("the table of output %d adds up to %d sat, want %d", i, sum, value)
		}
		if dust := owner.dustLimit(); value < dust {
			t.Fatalf("output %d has %d sat, want at least %d", i, value, dust)
		}
		if ScriptAccount(script) != owner {
			t.Fatalf("output %d pays %x, want %x", i, script, owner.Script())
		}
		after = append(after, out.Owners)
	}

	if fee != tx.Fee {
		t.Fatalf("the transaction pays %d sat, want %d", fee, tx.Fee)
	}
	if size := bitcoin.SignedWeight(tx.Tx).VBytes(); size > 9000 {
		t.Fatalf("the transaction has %d vB, want at most 9,000", size)
	}
	if !sameAmounts(Join(after...), Join(before...)) {
		t.Fatalf("outputs and charges are %v, want the inputs' balances %v", Join(after...), Join(before...))
	}
}

func sameAmounts(a, b BalanceTable) bool {
	return slices.EqualFunc(a, b, func(x, y Account) bool { return x.ID == y.ID && x.Amount == y.Amount })
}

// pay builds and audits a payment.
func pay(t *testing.T, p *Payment, fee bitcoin.Sat) *Transaction {
	t.Helper()
	tx, err := p.Build(3, fee)
	must.Do(t, err)

	audit(t, tx, p.inputs...)
	if got := bitcoin.SignedWeight(tx.Tx); got != p.Weight() {
		t.Fatalf("the transaction weighs %d, but Weight returned %d", got, p.Weight())
	}
	return tx
}

func plan(t *testing.T, satPerVByte int64, inputs ...UTXO) *Payday {
	t.Helper()
	p, err := PlanPayday(inputs, bitcoin.PerVByte(satPerVByte), 10, testTerms, Limit{})
	if err != nil {
		t.Fatalf("PlanPayday at %d sat/vB: %v", satPerVByte, err)
	}
	return p
}

// TestEverySatoshiKeepsItsOwnerThroughRandomHistories mixes rewards, paydays, renewals and fallback payouts at random
// fees. For each account, credits must equal its balance, its payments and its own fees.
func TestEverySatoshiKeepsItsOwnerThroughRandomHistories(t *testing.T) {
	seen := map[string]int{}
	for seed := range rounds(12, 250) {
		random := rand.New(rand.NewPCG(uint64(seed), 0))
		var waiting, batches []UTXO
		var credited, gone BalanceTable
		record := func(tx *Transaction) {
			gone = Join(gone, tx.Charges)
			for i, out := range tx.Outputs {
				switch out.Kind {
				case OutputPayee:
					gone = Join(gone, out.Owners)
				case OutputBatch:
					batches = append(batches, tx.UTXO(i))
				case OutputCarry, OutputRenewed, OutputBranch:
					waiting = append(waiting, tx.UTXO(i))
				case OutputAnchor:
				}
			}
		}
		anyFee := func(p *Payment) bitcoin.Sat {
			return min(p.Budget(), bitcoin.Sat(random.Int64N(int64(2*p.Budget()+1))))
		}

		for step := range 25 {
			action := random.IntN(6)
			switch {
			case action < 2 || len(waiting) == 0:
				table := Join(randomTable(random, 600), BalanceTable{{miner(0), 400, 1}})
				waiting = append(waiting, utxoOf(step, table))
				credited = Join(credited, table)
			case action == 2:
				rate := bitcoin.LowestFeeRate << random.IntN(8)
				p, err := PlanPayday(waiting, rate, bitcoin.Height(random.IntN(2000)), testTerms, Limit{})
				if errors.Is(err, ErrNoPayees) || errors.Is(err, ErrOverhead) {
					continue
				}
				fanOut := must.Get(p, err).FanOut(poolKey.script())
				tx := pay(t, fanOut, anyFee(fanOut))
				if last := tx.Outputs[len(tx.Outputs)-1]; p.Carry != nil && !slices.Equal(last.Owners, p.Carry) {
					t.Fatalf("seed %d: the carry is %v after the fan-out, want %v", seed, last.Owners, p.Carry)
				}
				waiting = nil
				record(tx)
				seen["payday"]++
			case action == 3:
				renewal := must.Get(Renew(waiting[0], poolKey.script()))
				waiting = waiting[1:]
				record(pay(t, renewal, anyFee(renewal)))
				seen["renewal"]++
			case action == 4:
				if fallback, err := NewFallbackPayout(waiting[0], testTerms); !errors.Is(err, ErrNoFallbackPayout) {
					auditFallback(t, must.Get(fallback, err), waiting[0])
					waiting = waiting[1:]
					record(fallback.Transaction(0))
					seen["root transaction"]++
				}
			case len(batches) > 0:
				batch := batches[0]
				batches = batches[1:]
				if fallback, err := NewBatchFallbackPayout(batch, testTerms); err == nil && random.IntN(2) == 0 {
					auditFallback(t, fallback, batch)
					record(fallback.Transaction(random.IntN(len(fallback.Txs))))
					seen["fee tier"]++
				} else {
					payment := must.Get(PayBatch(batch))
					record(pay(t, payment, anyFee(payment)))
					seen["batch output"]++
				}
			}

			all := gone
			for _, u := range slices.Concat(waiting, batches) {
				all = Join(all, u.Balances)
			}
			if !sameAmounts(all, credited) {
				t.Fatalf("seed %d, step %d: balances, payments and fees differ from the credits", seed, step)
			}
		}
	}

	if len(seen) != 5 {
		t.Errorf("the histories contained %v, want all five kinds of transactions", seen)
	}
}

func TestSmallestPayeeLosesAtMost30Percent(t *testing.T) {
	// Miners 0 to 3 have the smallest payable balance for their address type, and miner 4 has most of the funds.
	table := tableOf(5, func(i int) bitcoin.Sat { return []bitcoin.Sat{441, 495, 819, 810, 93_7500_0000}[i] })
	p := must.Get(RebuildPayday([]UTXO{utxoOf(1, table)}, table))
	fanOut := p.FanOut(poolKey.script())
	batch := must.Get(PayBatch(pay(t, fanOut, fanOut.Budget()).UTXO(0)))

	for _, fee := range []bitcoin.Sat{0, 300, 600, 30_000, batch.Budget()} {
		tx := pay(t, batch, fee)
		if len(tx.Outputs) != len(table) {
			t.Fatalf("with a fee of %d sat the batch output has %d payees, want %d", fee, len(tx.Outputs), len(table))
		}
		for i, out := range tx.Outputs {
			if got, had := out.Owners[0].Amount, table[i].Amount; 10*got < 7*had {
				t.Errorf("with a fee of %d sat a payee gets %d of %d sat, want at least 70 %%", fee, got, had)
			}
		}
	}

	for _, payment := range []*Payment{fanOut, batch} {
		for _, fee := range []bitcoin.Sat{-1, payment.Budget() + 1} {
			if _, err := payment.Build(3, fee); !errors.Is(err, ErrBudget) {
				t.Errorf("Build with a fee of %d sat: %v, want ErrBudget", fee, err)
			}
		}
	}
}

func TestPayeePaysForItsOwnOutputUpToOnePercent(t *testing.T) {
	// Each of the two outputs takes 31 vB of the transaction's 131 vB.
	small := Account{ID: miner(0), Amount: 10_000, Credited: 1}
	large := Account{ID: miner(4), Amount: 990_000, Credited: 1}
	batch := must.Get(PayBatch(utxoOf(1, NewBalanceTable([]Account{small, large}))))
	for rate, want := range map[bitcoin.Sat]bitcoin.Sat{2: 62 + 1, 100: 100 + 99} {
		if got := pay(t, batch, 131*rate).Charges.Find(small.ID).Amount; got != want {
			t.Errorf("at %d sat/vB the small payee pays %d sat, want %d", rate, got, want)
		}
	}
}

func TestDonationToManyAddressesTakesNothingFromCreditedMiners(t *testing.T) {
	miners := tableOf(rounds(2000, 20_000), each(2500))
	accounts := make([]Account, rounds(21_000, 111_550))
	for i := range accounts {
		accounts[i] = Account{ID: miner(1_000_000 + 4*i), Amount: 5000, Credited: 1} // P2WPKH
	}
	donation := NewBalanceTable(accounts)

	p := plan(t, 1, utxoOf(1, miners), utxoOf(2, donation))
	if len(p.Batches) != 100 || len(p.Payees()) != MaxPaydayPayees {
		t.Errorf("the payday has %d payees in %d batch outputs, want 20,000 in 100", len(p.Payees()), len(p.Batches))
	}

	fanOut := p.FanOut(poolKey.script())
	carry := pay(t, fanOut, fanOut.Budget()).UTXO(len(p.Batches)).Balances
	for _, a := range miners {
		if got := carry.Find(a.ID); got != a {
			t.Fatalf("after the payday a waiting miner has %v, want %v", got, a)
		}
	}
}

func TestLargestPaydayUsesLittleBlockSpace(t *testing.T) {
	accounts := make([]Account, MaxPaydayPayees)
	for i := range accounts {
		accounts[i] = Account{ID: miner(4*i + 1), Amount: 9000, Credited: 1} // P2WSH
	}

	p := plan(t, 1, utxoOf(0, NewBalanceTable(accounts)))
	weight := weightOf(MaxPaydayInputs, len(p.Batches)+1)
	for _, batch := range p.Batches {
		weight += must.Get(PayBatch(utxoOf(1, batch))).Weight()
	}

	if limit := bitcoin.Weight(144 * 4_000_000 / 200); weight >= limit || weight < limit*99/100 {
		t.Errorf("the payday weighs %d, want just under %d", weight, limit)
	}
}

func TestLargestPaydayFitsATRUCTransaction(t *testing.T) {
	inputs := []UTXO{utxoOf(0, tableOf(MaxPaydayPayees+1, func(i int) bitcoin.Sat { return bitcoin.Sat(9000 + i) }))}
	for len(inputs) < MaxPaydayInputs {
		inputs = append(inputs, utxoOf(len(inputs), BalanceTable{{tiny, 10, 1}}))
	}

	p := plan(t, 1, inputs...)
	pay(t, p.FanOut(poolKey.script()), 10_000)

	if len(p.Carry) != 2 || p.Carry[0].ID != miner(0) {
		t.Errorf("the carry is %v, want the smallest miner and tiny", p.Carry)
	}
	if p.Batches[0].Find(miner(MaxPaydayPayees)).Amount == 0 {
		t.Error("the first batch is missing the largest miner")
	}
}

func TestPaydayThreshold(t *testing.T) {
	rich := Account{ID: miner(4), Amount: 1e8, Credited: 5000}
	cases := []struct {
		account Account // its output costs 62 sat
		paid    bool
	}{
		{Account{ID: miner(0), Amount: 6200, Credited: 5000}, true},
		{Account{ID: miner(0), Amount: 6199, Credited: 5000}, false},
		{Account{ID: miner(0), Amount: 620, Credited: 4001}, false},
		{Account{ID: miner(0), Amount: 620, Credited: 4000}, true},
		{Account{ID: miner(0), Amount: 619, Credited: 4000}, false},
	}

	for _, c := range cases {
		inputs := []UTXO{utxoOf(1, NewBalanceTable([]Account{rich, c.account}))}
		p := must.Get(PlanPayday(inputs, bitcoin.PerVByte(2), 5000, testTerms, Limit{}))
		if paid := p.Payees().Find(c.account.ID).Amount > 0; paid != c.paid {
			t.Errorf("%v at height 5000 and 2 sat/vB: paid = %t, want %t", c.account, paid, c.paid)
		}
	}
}

func TestLargestPayeeFillsACarryThatWouldBeDust(t *testing.T) {
	table := tableOf(3, func(i int) bitcoin.Sat { return []bitcoin.Sat{1e6, 1e4, 329}[i] })
	if p := plan(t, 1, utxoOf(1, table)); p.Carry.Sum() != 330 || p.Payees().Sum() != 1_009_999 {
		t.Errorf("the carry has %d sat and the payees %d, want 330 and 1,009,999", p.Carry.Sum(), p.Payees().Sum())
	}
}

func TestNoPaydaySaysWhy(t *testing.T) {
	cases := map[bitcoin.Sat]error{3000: ErrNoPayees, 17_899: ErrOverhead, 17_900: nil}
	for amount, want := range cases {
		_, err := PlanPayday([]UTXO{utxoOf(1, tableOf(1, each(amount)))}, bitcoin.MinFeeRate, 10, testTerms, Limit{})
		if !errors.Is(err, want) {
			t.Errorf("a payday for one balance of %d sat: %v, want %v", amount, err, want)
		}
	}

	wrong := utxoOf(1, tableOf(1, each(1e6)))
	wrong.Value++
	_, planErr := PlanPayday([]UTXO{wrong}, bitcoin.MinFeeRate, 10, testTerms, Limit{})
	_, batchErr := PayBatch(wrong)
	_, renewErr := Renew(wrong, poolKey.script())
	_, fallbackErr := NewFallbackPayout(wrong, testTerms)
	for i, err := range []error{planErr, batchErr, renewErr, fallbackErr} {
		if !errors.Is(err, ErrBalanceTable) {
			t.Errorf("function %d with a table that does not add up: %v, want ErrBalanceTable", i, err)
		}
	}
}

func TestRebuiltPaydayPaysNobodyNew(t *testing.T) {
	first := utxoOf(1, tableOf(2, each(1e6)))
	second := utxoOf(2, tableOf(3, func(i int) bitcoin.Sat { return []bitcoin.Sat{1e6, 100, 2000}[i] }))
	third := utxoOf(3, BalanceTable{{miner(2), 1000, 1}})
	p := plan(t, 1, first, second, third)

	if again := must.Get(RebuildPayday(p.Inputs, p.Payees())); fmt.Sprint(again) != fmt.Sprint(p) {
		t.Errorf("with the same inputs the payday is %v, want %v", again, p)
	}

	rebuilt := must.Get(RebuildPayday([]UTXO{second, third}, p.Payees()))
	pay(t, rebuilt.FanOut(poolKey.script()), 500)
	if got, want := rebuilt.Payees(), tableOf(1, each(1e6)); !slices.Equal(got, want) {
		t.Errorf("without the first input the payees are %v, want %v", got, want)
	}

	tx := pay(t, must.Get(RebuildPayday([]UTXO{third}, p.Payees())).FanOut(poolKey.script()), 50)
	if len(tx.Outputs) != 1 || tx.Outputs[0].Kind != OutputRenewed {
		t.Errorf("without payees the fan-out has the outputs %v, want a renewal", tx.Outputs)
	}
}

func TestRenewalOfAnUndecidedUTXO(t *testing.T) {
	u := utxoOf(1, nil)
	u.Value = 11_100

	renewal := must.Get(Renew(u, newKey("next").script()))
	tx := must.Get(renewal.Build(3, renewal.Budget()))
	if got := tx.UTXO(0); got.Value != 11_100-555 || got.Balances != nil || tx.Charges != nil {
		t.Errorf("the renewed UTXO is %+v, want 5 %% less and no table", got)
	}
}

func TestTheThresholdIsTheSmallestBalanceThatAPaydayPays(t *testing.T) {
	for _, rate := range []bitcoin.SatPerKWU{bitcoin.LowestFeeRate, bitcoin.MinFeeRate, 333, bitcoin.PerVByte(50)} {
		for i := range 4 {
			threshold, _ := Threshold(miner(i), rate)
			for amount, want := range map[bitcoin.Sat]bool{threshold - 1: false, threshold: true} {
				table := NewBalanceTable([]Account{{miner(i), amount, 1}, {miner(9), 100_000_000, 1}})
				plan := must.Get(PlanPayday([]UTXO{utxoOf(1, table)}, rate, 2, testTerms, Limit{}))
				if got := plan.Payees().Find(miner(i)).Amount > 0; got != want {
					t.Errorf("%d sat at %v: paid is %t, but the threshold is %d", amount, rate, got, threshold)
				}
			}
		}
	}

	if threshold, ok := Threshold(NoAccount, bitcoin.MinFeeRate); ok {
		t.Errorf("NoAccount has the threshold %d, want none", threshold)
	}
}

// A restarted member rebuilds the plan, so it must get the same batch outputs even though a limit has made many amounts
// equal.
func TestLimitedPaydayKeepsTheRestAndCanBeRebuilt(t *testing.T) {
	table := tableOf(3*BatchSize, each(10_000))
	for i := range table {
		table[i].Amount += bitcoin.Sat(i)
	}
	inputs := []UTXO{utxoOf(1, table)}

	limits := []Limit{{Payee: 9000}, {Total: 4_507_000, Payee: 10_300}, {Total: table.Sum() - 1}}
	for _, limit := range limits {
		p := must.Get(PlanPayday(inputs, bitcoin.MinFeeRate, 10, testTerms, limit))
		if !limit.Allows(p) {
			t.Errorf("%+v: the payday of %v exceeds the limit", limit, p.paid())
		}
		if p.Carry.Sum() < poolDust {
			t.Errorf("%+v: the carry has %v, want at least %v", limit, p.Carry.Sum(), poolDust)
		}
		if !slices.Equal(Join(p.Payees(), p.Carry), table) {
			t.Errorf("%+v: %v are paid and %v carried, of %v", limit, p.paid(), p.Carry.Sum(), table.Sum())
		}

		again := must.Get(RebuildPayday(inputs, p.Payees()))
		if !slices.EqualFunc(again.Batches, p.Batches, slices.Equal) {
			t.Errorf("%+v: the rebuilt payday has other batch outputs", limit)
		}
	}
}

// TestLargeBalancesDoNotUseUpALimit checks rule pool-9, including for a limit that is too low to pay everyone.
func TestLargeBalancesDoNotUseUpALimit(t *testing.T) {
	table := tableOf(100, each(10_000))
	table[0].Amount, table[1].Amount = 9_000_000, 5_000_000
	inputs := []UTXO{utxoOf(1, table)}
	want := slices.Clone(table)
	want[0].Amount, want[1].Amount = 510_000, 510_000

	p := must.Get(PlanPayday(inputs, bitcoin.MinFeeRate, 10, testTerms, Limit{Total: 2_000_000}))
	if !slices.Equal(p.Payees(), want) {
		t.Errorf("payees = %v, want %v", p.Payees(), want)
	}

	p = must.Get(PlanPayday(inputs, bitcoin.MinFeeRate, 10, testTerms, Limit{Total: 100_000}))
	if p.paid() < 95_000 || p.paid() > 100_000 {
		t.Errorf("a limit of 100000 sat pays %v, want nearly that much", p.paid())
	}
}

// TestLimitIsUsedAndNeverExceeded checks rule pool-9 for random balances, limits and fee rates.
func TestLimitIsUsedAndNeverExceeded(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	upTo := func(bits int) bitcoin.Sat { return 1 + bitcoin.Sat(random.Int64N(1<<random.IntN(bits))) }
	table := tableOf(60, each(1))
	for range 300 {
		for i := range table {
			table[i].Amount = upTo(28)
		}
		inputs := []UTXO{utxoOf(1, table)}
		rate := bitcoin.PerVByte(int64(upTo(4)))
		limit := Limit{Total: 500_000 + upTo(30), Payee: 100_000 + upTo(30)}

		due := must.Get(PlanPayday(inputs, rate, 10, testTerms, Limit{Payee: limit.Payee})).paid()
		p := must.Get(PlanPayday(inputs, rate, 10, testTerms, limit))

		if !limit.Allows(p) {
			t.Fatalf("%+v at %v: the payday of %v exceeds the limit", limit, rate, p.paid())
		}
		if least := min(due, limit.Total) * 9 / 10; p.paid() < least {
			t.Fatalf("%+v at %v: %v are paid, want at least %v", limit, rate, p.paid(), least)
		}
		if !slices.Equal(Join(p.Payees(), p.Carry), table) {
			t.Fatalf("%+v at %v: %v are paid and %v carried, of %v", limit, rate, p.paid(), p.Carry.Sum(), table.Sum())
		}
	}
}
