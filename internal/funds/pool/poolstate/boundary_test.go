package poolstate_test

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/sim/moduletest"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/protocols/module"
)

// The tests in this file try each limit from both sides. They run without the pool's reactors, so that nothing happens
// unless the test asks for it.

// Script templates for [rows].
const (
	p2pkh  = "\x76\xa9\x14%020d\x88\xac"
	p2sh   = "\xa9\x14%020d\x87"
	p2wpkh = "\x00\x14%020d"
	p2wsh  = "\x00\x20%032d"
	p2tr   = "\x51\x20%032d" // About half of these keys aren't on the curve.
)

// rows returns a table with one account per amount.
func rows(template string, amounts ...bitcoin.Sat) (table pool.BalanceTable) {
	for i, amount := range amounts {
		table = append(table, pool.Account{ID: pool.AccountID(fmt.Sprintf(template, i)), Amount: amount})
	}
	return table
}

func equalRows(template string, n int, amount bitcoin.Sat) pool.BalanceTable {
	return rows(template, slices.Repeat([]bitcoin.Sat{amount}, n)...)
}

// A probe adds two things to a recorded log that the pool's own calls don't show. Its snapshot is the amount owed,
// which the bonds module acts on, and it accepts the motions that are valid parameters.
type probe struct {
	module.Module
	pool *poolstate.Module
}

func (probe) Name() string         { return "probe" }
func (probe) EndEntry(module.Env)  {}
func (p probe) Snapshot() []byte   { return fmt.Append(nil, int64(p.pool.Owed())) }
func (probe) Restore([]byte) error { return nil }

func (probe) Check(_ module.View, motion module.Motion) error {
	_, err := poolstate.DecodeParams(motion.Body)
	return err
}

// newManualWorld returns a world without pool reactors, in which nobody signs anything.
func newManualWorld(t *testing.T, s setup) *world {
	s.founders = cmp.Or(s.founders, 2)
	s.hasProbe = true
	s.wrap = func(_ int, instance module.Instance) module.Instance { return module.Instance{Module: instance.Module} }
	w := newWorld(t, s)
	for _, m := range w.Members {
		m.RefusesToSign = true
	}
	return w
}

var poolPath = bitcoin.Path{Branch: bitcoin.Pool}

// poolScript returns the pool's first address, which the founders may not have endorsed.
func (w *world) poolScript() []byte { return w.scriptAt(0, poolPath) }

func (w *world) scriptAt(generation int, path bitcoin.Path) []byte {
	chain := w.Members[0].App.chain
	key, _ := chain.Key(chain.TreasuryKeys()[generation]) // The key is listed.
	derived := must.Get(key.Derive(path))
	return append([]byte("\x51\x20"), derived.OutputKey[:]...)
}

// confirm adds a block with nothing but txs, which don't need signatures.
func (w *world) confirm(txs ...*wire.MsgTx) error {
	_, err := w.market.MineBlock(market.Template{Txs: xslices.Map(txs, w.market.Trust), IgnoreMempool: true})
	w.read()
	return err
}

func (w *world) confirmPayments() {
	must.Do(w.t, w.confirm(xslices.Map(w.payments(), func(p wallet.Payment) *wire.MsgTx { return p.Newest().Tx })...))
}

// setRate adds an empty block, since that's when a new rate takes effect.
func (w *world) setRate(rate bitcoin.SatPerKWU) {
	w.market.SetFeeRate(rate)
	w.market.MineEmpty(1)
	w.read()
}

func (w *world) mineUndecided(value bitcoin.Sat) wire.OutPoint {
	coinbase := w.market.MineReward(market.Output(w.poolScript(), value))
	w.read()
	return wire.OutPoint{Hash: coinbase.TxHash()}
}

// creditAll mines one reward per table, waits until they're all mature, and credits them in a single entry.
func (w *world) creditAll(rate bitcoin.SatPerKWU, tables ...pool.BalanceTable) (rewards []wire.OutPoint) {
	w.market.SetFeeRate(rate)
	for group := range slices.Chunk(tables, 4) {
		toOutput := func(table pool.BalanceTable) *wire.TxOut { return market.Output(w.poolScript(), table.Sum()) }
		coinbase := w.market.MineReward(xslices.Map(group, toOutput)...)
		for i := range group {
			rewards = append(rewards, wire.OutPoint{Hash: coinbase.TxHash(), Index: uint32(i)})
		}
	}
	w.skip(99)

	w.Together(func() {
		for i, table := range tables {
			for _, credit := range poolstate.Credits(rewards[i], 0, table) {
				_ = w.Observe(poolstate.Name, credit) // The result is pending.
			}
		}
	})
	return rewards
}

func (w *world) proposal() *moduletest.Proposal { return w.SystemProposals(poolstate.Name)[0] }

// ladder returns a large balance and, for each address type, two balances at each of the limits that depend on it and
// two just below. Of each two, one is idle at height 100, and the other is a block short of that.
func ladder(rate bitcoin.SatPerKWU) pool.BalanceTable {
	var accounts []pool.Account
	for _, template := range []string{p2pkh, p2sh, p2wpkh, p2wsh, p2tr} {
		script := fmt.Appendf(nil, template, 0)
		scriptType, _ := bitcoin.ScriptTypeOf(script) // All templates are standard.
		fee := max(rate, bitcoin.MinFeeRate).Fee(bitcoin.Weight(4 * (9 + len(script))))
		amounts := []bitcoin.Sat{btc}
		for _, limit := range []bitcoin.Sat{scriptType.Dust() * 3 / 2, 10 * fee, 100 * fee} {
			amounts = append(amounts, limit, limit, limit-1, limit-1)
		}
		for i, a := range rows(template, amounts...) {
			a.Credited = bitcoin.Height(50 + i%2)
			accounts = append(accounts, a)
		}
	}
	return pool.NewBalanceTable(accounts)
}

// TestPaydayLimits checks who a payday pays (rules pool-8 and pool-9), and then confirms its fan-out.
func TestPaydayLimits(t *testing.T) {
	level.Need(t, level.CI)
	type tables = []pool.BalanceTable
	pay := func(amounts ...bitcoin.Sat) tables { return tables{rows(p2wpkh, amounts...)} }
	mixed := func(small, large int) tables {
		return tables{pool.Join(equalRows(p2wpkh, small, 5000), equalRows(p2tr, large, 5000))}
	}
	sized := func(short, long int) tables {
		return tables{pool.Join(equalRows(p2wpkh, short, 5000), equalRows(p2sh, long, 5000))}
	}
	twoBatches := append(slices.Repeat(pay(2000), 18), equalRows(p2wpkh, 201, 500))
	tests := []struct {
		name     string
		rate     bitcoin.SatPerKWU // 1 sat/vB by default
		isClosed bool
		limit    pool.Limit
		tables   tables
		payees   int
	}{
		{name: "minimums below 1 sat/vB", rate: 100, tables: tables{ladder(100)}, payees: 25},
		{name: "minimums at 1 sat/vB", tables: tables{ladder(250)}, payees: 25},
		{name: "minimums at 3.3 sat/vB", rate: 825, tables: tables{ladder(825)}, payees: 25},
		{name: "minimums when closed", rate: 825, isClosed: true, tables: tables{ladder(825)}, payees: 35},
		{name: "1% overhead", tables: pay(17_900), payees: 1},
		{name: "more overhead", tables: pay(17_899)},
		{name: "1% overhead with a carry", tables: pay(22_200, 330), payees: 1},
		{name: "more overhead with a carry", tables: pay(22_199, 330)},
		{name: "1% overhead with two inputs", tables: slices.Concat(pay(11_850), pay(11_850)), payees: 1},
		{name: "more overhead with two inputs", tables: slices.Concat(pay(11_850), pay(11_849))},
		{name: "1% overhead with two batches", tables: slices.Concat(twoBatches, pay(1800)), payees: 201},
		{name: "more overhead with two batches", tables: slices.Concat(twoBatches, pay(1799))},
		{name: "5% overhead when closed", isClosed: true, tables: pay(3580), payees: 1},
		{name: "more overhead when closed", isClosed: true, tables: pay(3579)},
		{name: "a carry just below dust", tables: pay(btc, btc, 329), payees: 2},
		{name: "the largest payee can top up the carry", tables: pay(770, 700, 1)},
		{name: "the largest payee can't top up the carry", tables: pay(769, 700, 1)},
		{name: "one full batch", tables: mixed(100, 100), payees: 200},
		{name: "topping up reorders the batches", tables: tables{append(mixed(201, 0)[0], rows(p2tr, 1)...)},
			payees: 201},
		{name: "three batches", tables: mixed(200, 201), payees: 401},
		{name: "ties across batches", tables: pay(slices.Repeat([]bitcoin.Sat{5e3, 7e3, 6e3}, 67)...), payees: 201},
		{name: "all inputs", tables: slices.Repeat(pay(50_000), 70), payees: 1},
		{name: "an input too many", tables: slices.Repeat(pay(50_000), 71), payees: 1},
		{name: "at both limits", limit: pool.Limit{Total: 9e4, Payee: 5e4}, tables: pay(50_000, 40_000), payees: 2},
		{name: "over the total", limit: pool.Limit{Total: 89_999}, tables: pay(50_000, 40_000), payees: 2},
		{name: "over the payee limit", limit: pool.Limit{Payee: 49_999}, tables: pay(50_000, 40_000), payees: 2},
		{name: "a balance at the cap", limit: pool.Limit{Total: 90_002}, tables: pay(btc, btc, 30_000), payees: 3},
		{name: "the total runs out", limit: pool.Limit{Total: 31_000}, tables: mixed(20, 0), payees: 10},
		{name: "the total runs out early", limit: pool.Limit{Total: 30_999}, tables: mixed(20, 0), payees: 9},
		{name: "the lowest payee limit", limit: pool.Limit{Payee: 3100}, tables: mixed(20, 1), payees: 20},
		{name: "a payee limit that's too low", limit: pool.Limit{Payee: 3099}, tables: mixed(20, 1)},
		{name: "a full chunk", tables: sized(11_204, 29), payees: 11_233},
		{name: "a byte more than a chunk", tables: sized(11_203, 30), payees: 11_233},
		{name: "a payee too many", tables: mixed(20_001, 0), payees: 20_000},
		{name: "700,000 vB of outputs", tables: mixed(32, 16_257), payees: 16_288},
		{name: "700,001 vB of outputs", tables: mixed(14, 16_269), payees: 16_282},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			if test.payees > 1000 {
				level.Need(t, level.Long)
			}
			params := testParams
			if test.limit == (pool.Limit{}) {
				params.Terms.IdleAfter = 50
			}
			w := newManualWorld(t, setup{params: params, unchecked: true})
			for _, m := range w.Members {
				must.Do(t, m.Submit(poolstate.Name, poolstate.LimitOp(test.limit)))
			}
			if test.isClosed {
				w.MustDecide(poolstate.Name, poolstate.CloseProposal())
			}

			w.creditAll(cmp.Or(test.rate, bitcoin.MinFeeRate), test.tables...)

			payday, isProposed := w.pool().ProposedPayday()
			if payday.Payees != test.payees {
				t.Fatalf("the payday has %d payees, want %d", payday.Payees, test.payees)
			}
			if isProposed && (test.payees < 1000 || test.payees == pool.MaxPaydayPayees) {
				w.Approve(w.proposal())
				w.confirmPayments()
			}
			w.wantTablesToAddUp()
		})
	}
}

// TestBackoffLimits checks rule pool-9: proposals shrink by half until one passes, and the bounds then keep doubling.
func TestBackoffLimits(t *testing.T) {
	level.Need(t, level.CI)
	params := testParams
	params.PaydayEvery = 1
	w := newManualWorld(t, setup{params: params, founders: 4, unchecked: true})
	for i, total := range []bitcoin.Sat{1, 800_001, 900_000, bitcoin.MaxMoney} {
		must.Do(t, w.Members[i].Submit(poolstate.Name, poolstate.LimitOp(pool.Limit{Total: total})))
	}
	w.creditAll(bitcoin.MinFeeRate, equalRows(p2wpkh, 40, btc))
	wantAmount := func(want bitcoin.Sat) {
		t.Helper()
		if payday, _ := w.pool().ProposedPayday(); payday.Amount != want {
			t.Fatalf("the payday is for %d sat, want %d", payday.Amount, want)
		}
	}

	for _, want := range []bitcoin.Sat{800_000, 800_000, 400_000, 200_000, 99_200, 49_600, 24_800, 0, 800_000} {
		wantAmount(want)
		w.skip(1) // The proposal expires.
	}
	for range 42 { // enough for both bounds to reach bitcoin.MaxMoney
		w.Approve(w.proposal())
		w.confirmPayments()
	}
	wantAmount(800_000)
}

// TestRenewalBudgetLimits checks rule pool-13: a renewal may cost 5% of its UTXO, but can't leave dust.
func TestRenewalBudgetLimits(t *testing.T) {
	level.Need(t, level.CI)
	params := testParams
	params.RenewAfter = 99
	for rate, least := range map[bitcoin.SatPerKWU]bitcoin.Sat{25: 342, 250: 2220} {
		w := newManualWorld(t, setup{params: params, unchecked: true})
		rewards := w.creditAll(rate, rows(p2wpkh, 1, least-1), rows(p2wpkh, 1, least-2))
		for i, reward := range rewards {
			if err := w.Observe(poolstate.Name, poolstate.RenewalObservation(reward)); (err == nil) != (i == 0) {
				t.Errorf("at %v, renewing %v gave %v, want a minimum of %v", rate, w.utxo(reward).Value, err, least)
			}
		}
	}
}

// TestCancellationBudgetLimits checks rule pool-21: a cancellation may only outbid the fan-out if it leaves half of its
// input, and more than dust.
func TestCancellationBudgetLimits(t *testing.T) {
	level.Need(t, level.CI)
	tests := []struct {
		rate       bitcoin.SatPerKWU
		inputs     int
		value      bitcoin.Sat
		canReplace bool
	}{{250, 20, 2674, true}, {250, 20, 2673, false}, {25, 40, 595, true}, {25, 40, 594, false}}
	for _, test := range tests {
		w := newManualWorld(t, setup{unchecked: true})
		w.MustDecide(poolstate.Name, poolstate.CloseProposal())
		w.creditAll(test.rate, slices.Repeat([]pool.BalanceTable{rows(p2wpkh, test.value)}, test.inputs)...)
		w.Approve(w.proposal())
		fanOut := w.payments()[0]

		w.Decide(wallet.Name, wallet.CancelProposal(fanOut.ID))

		if fee := w.payments()[0].Newest().Fee(); (fee > fanOut.Newest().Fee()) != test.canReplace {
			t.Errorf("%+v: the fee went from %v to %v", test, fanOut.Newest().Fee(), fee)
		}
	}
}

// TestFallbackLimits checks rule pool-16: the module recognizes fallback payouts of every shape.
func TestFallbackLimits(t *testing.T) {
	level.Need(t, level.CI)
	tests := []struct {
		name  string
		table pool.BalanceTable
		txs   int // 0 if the reward is a satoshi short of the table
	}{
		{"the smallest", rows(p2wpkh, 12_764), 4},
		{"too small", rows(p2wpkh, 12_764), 0},
		{"a fourth fee tier", rows(p2wpkh, 30_168), 5},
		{"no fourth fee tier", rows(p2wpkh, 30_167), 4},
		{"a carry", rows(p2wpkh, btc, 441, 330), 6},
		{"forfeited dust", rows(p2wpkh, 500_051, 441, 329), 6},
		{"every address type", ladder(250), 6},
		{"one full batch", equalRows(p2tr, 200, 1000), 3},
		{"two batches", equalRows(p2tr, 201, 1000), 5},
		{"a full root", equalRows(p2wpkh, 40_000, 450), 201},
		{"branches", equalRows(p2wpkh, 40_001, 450), 204},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			if len(test.table) > 1000 {
				level.Need(t, level.Long)
			}
			params := testParams
			params.RenewAfter = 99
			params.Terms.FallbackDelay = 100
			w := newManualWorld(t, setup{params: params, unchecked: true})
			credited := slices.Clone(test.table)
			if test.txs == 0 {
				credited[0].Amount--
			}
			reward := w.creditAll(bitcoin.PerVByte(1000), credited)[0]
			utxo := pool.UTXO{OutPoint: reward, Value: test.table.Sum(), Script: w.poolScript(), Balances: test.table}
			fallback := must.Get(pool.NewFallbackPayout(utxo, params.Terms))

			must.Do(t, w.confirm(fallback.Transaction(0).Tx, fallback.Transaction(1).Tx))

			if n := count[wallet.UnrecognizedSpendSeen](w); (n > 0) != (test.txs == 0) {
				t.Errorf("the wallet saw %d unrecognized spends", n)
			}
			if test.txs > 0 && len(fallback.Txs) != test.txs {
				t.Errorf("the fallback payout has %d transactions, want %d", len(fallback.Txs), test.txs)
			}
		})
	}
}

// TestBalanceTableLimits checks which tables a reward accepts (rule pool-4), and how many (rule pool-6).
func TestBalanceTableLimits(t *testing.T) {
	level.Need(t, level.CI)
	type chunks = []pool.BalanceTable
	w := newManualWorld(t, setup{unchecked: true})
	reward := w.mineUndecided(11_233)
	payTo := func(script string) chunks { return chunks{{{ID: pool.AccountID(script), Amount: 11_233}}} }
	sized := func(long int) chunks {
		return chunks{pool.Join(equalRows(p2wpkh, 11_233-long, 1), equalRows(p2sh, long, 1))}
	}
	three := rows(p2wpkh, 11_231, 1, 1)
	a, b, c := three[0], three[1], three[2]
	tests := []struct {
		name     string
		chunks   chunks
		accepted int // the number of chunks
	}{
		{"one row per chunk", chunks{{a}, {b}, {c}}, 3},
		{"a satoshi short", chunks{{a}, {b}}, 1},
		{"a satoshi over", chunks{rows(p2wpkh, 11_234)}, 0},
		{"a satoshi over before the last chunk", chunks{rows(p2wpkh, 11_234), {c}}, 0},
		{"complete before the last chunk", chunks{rows(p2wpkh, 11_233), {c}}, 0},
		{"an empty chunk", chunks{{a}, nil, {b, c}}, 1},
		{"a repeated row", chunks{{a, b, b}}, 0},
		{"a repeated row in the next chunk", chunks{{a, b}, {b}}, 1},
		{"unsorted rows", chunks{{a, c, b}}, 0},
		{"unsorted first rows", chunks{{b, a, c}}, 0},
		{"overlapping chunks", chunks{{a, c}, {b}}, 1},
		{"an empty balance", chunks{rows(p2wpkh, 11_233, 0)}, 0},
		{"a negative balance", chunks{rows(p2wpkh, 11_234, -1)}, 0},
		{"an overflow", chunks{rows(p2wpkh, 1<<63-1, 1<<63-1, 11_235)}, 0},
		{"an overflow of valid amounts", chunks{append(equalRows(p2wpkh, 8784, bitcoin.MaxMoney),
			rows(p2tr, 1<<64-8784*2_100_000_000_000_000+11_233)...)}, 0},
		{"a credit in the future", chunks{{{ID: a.ID, Amount: 11_233, Credited: 1<<32 - 1}}}, 1},
		{"the pool's own address", payTo(string(w.poolScript())), 1},
		{"a key that's off the curve", payTo("\x51\x20" + string(make([]byte, 32))), 1},
		{"no script", payTo(""), 0},
		{"an anchor", payTo("\x51\x02\x4e\x73"), 0},
		{"a future witness version", payTo("\x52\x20" + string(make([]byte, 32))), 0},
		{"the largest chunk", sized(29), 1},
		{"a byte more", sized(30), 0},
	}
	revision := func() int { return w.pool().Rewards()[0].Revision }
	for _, test := range tests {
		for i, credit := range poolstate.ChunkedCredits(reward, revision(), test.chunks...) {
			if err := w.Observe(poolstate.Name, credit); (err == nil) != (i < test.accepted) {
				t.Errorf("%s: chunk %d gave %v, want %d accepted chunks", test.name, i, err, test.accepted)
			}
		}
	}

	partialRow := slices.Concat(make([]byte, 32), three.Encode(), []byte{22})
	malformed := poolstate.BareCredit(reward, revision(), poolstate.ChunkID(partialRow), partialRow)
	if w.Observe(poolstate.Name, malformed) == nil {
		t.Error("a chunk with a partial row was accepted")
	}

	for n := revision(); n <= poolstate.MaxRevisions; n++ {
		credit := poolstate.BareCredit(reward, n, module.Hash{}, nil)
		if n%2 == 1 {
			credit = poolstate.Credits(reward, n, three)[0]
		}
		if err := w.Observe(poolstate.Name, credit); (err == nil) != (n < poolstate.MaxRevisions) {
			t.Fatalf("revision %d gave %v, want %d revisions", n, err, poolstate.MaxRevisions)
		}
	}
}

// TestOrphanedRewardIsForgottenAtFinalDepth checks rule pool-17.
func TestOrphanedRewardIsForgottenAtFinalDepth(t *testing.T) {
	w := newManualWorld(t, setup{})
	w.mineUndecided(btc)
	w.reorg(1)
	w.skip(wallet.FinalDepth - 3)

	for _, want := range []int{2, 0} {
		w.skip(1)
		if got := w.pool().Items(); got != want {
			t.Errorf("at height %d the state has %d items, want %d", w.market.Height(), got, want)
		}
	}
}

// TestApprovalIsNeededWhileAnInputIsLeftOut checks rule pool-8. A reward only counts as left out if it was mature when
// the payday was proposed, and is worth more than its input's fee.
func TestApprovalIsNeededWhileAnInputIsLeftOut(t *testing.T) {
	level.Need(t, level.CI)
	params := testParams
	params.PaydayEvery = 101
	inputFee := bitcoin.InputFee(bitcoin.PerVByte(10))
	tests := []struct {
		value         bitcoin.Sat
		confirmations bitcoin.Height
		want          bool
	}{{inputFee + 1, 100, true}, {inputFee + 1, 99, false}, {inputFee, 100, false}}
	for _, test := range tests {
		w := newManualWorld(t, setup{params: params})
		w.creditAll(bitcoin.PerVByte(10), rows(p2wpkh, btc))
		w.Refuse(w.proposal())
		w.skipTo(w.pool().NextPayday() - test.confirmations)
		reward := w.mineUndecided(test.value)
		w.skipTo(w.pool().NextPayday())
		must.Do(t, w.Observe(poolstate.Name, poolstate.Credits(reward, 0, rows(p2wpkh, test.value))[0]))
		w.skip(1)

		w.Approve(w.proposal())

		if got := w.pool().NeedsApproval(); got != test.want {
			t.Errorf("%+v: needs approval = %t", test, got)
		}
	}
}

// TestRefusalDuringATheftNeedsNoApproval checks rule pool-8: such a refusal says nothing about the balances.
func TestRefusalDuringATheftNeedsNoApproval(t *testing.T) {
	w := newManualWorld(t, setup{})
	stolen := w.mineUndecided(btc)
	w.creditAll(bitcoin.MinFeeRate, rows(p2wpkh, btc))
	proposal := w.proposal()

	must.Do(t, w.confirm(w.market.Spend([]wire.OutPoint{stolen}, market.Output(market.Script("thief"), 1000))))

	if proposal.IsOpen() {
		t.Error("the members didn't refuse the payday")
	}
	if w.pool().NeedsApproval() {
		t.Error("the next payday needs the operators' approval")
	}
}

// TestRenewalSpecialCases checks rules pool-13 and pool-14 for outputs that are old but not due, or the reverse.
func TestRenewalSpecialCases(t *testing.T) {
	params := testParams
	params.RenewAfter = 3
	params.Terms.FallbackDelay = 4
	w := newManualWorld(t, setup{params: params, unchecked: true})
	wantRenewal := func(name string, op wire.OutPoint, want bool) {
		t.Helper()
		if err := w.Observe(poolstate.Name, poolstate.RenewalObservation(op)); (err == nil) != want {
			t.Fatalf("renewing %s gave %v, want a renewal: %t", name, err, want)
		}
	}
	undecided := w.mineUndecided(3000)
	stolen := w.mineUndecided(btc)
	tiny := w.creditAll(bitcoin.MinFeeRate, equalRows(p2wpkh, 345, 1))[0]

	// Only an output with a fallback payout has a deadline, which is worth the whole budget.
	wantRenewal("an output that can only spare 15 sat", tiny, true)
	wantRenewal("an undecided output", undecided, false)
	w.Rotate()
	w.setRate(bitcoin.PerVByte(2))
	wantRenewal("an undecided output that can't pay the market rate", undecided, false)
	w.setRate(bitcoin.MinFeeRate)
	wantRenewal("an undecided output at an old key", undecided, true)

	// A table that was late stays late when a reorg makes its output younger.
	renewal := w.payments()[1].Newest()
	must.Do(t, w.confirm(renewal.Tx))
	w.skip(3)
	must.Do(t, w.Observe(poolstate.Name, poolstate.Credits(undecided, 0, rows(p2wpkh, 3000))[0]))
	w.reorg(4)
	must.Do(t, w.confirm(renewal.Tx))
	wantRenewal("a young output with a late table", wire.OutPoint{Hash: renewal.TxID}, true)

	// A batch output gets old while a theft holds up its payment.
	w.creditAll(bitcoin.MinFeeRate, rows(p2wpkh, btc))
	w.skipTo(w.pool().NextPayday())
	w.Approve(w.proposal())
	fanOut := w.payments()[2].Newest()
	theft := w.market.Spend([]wire.OutPoint{stolen}, market.Output(market.Script("thief"), 1000))
	must.Do(t, w.confirm(fanOut.Tx, theft))
	w.skip(4)
	wantRenewal("a batch output", wire.OutPoint{Hash: fanOut.TxID}, false)
}

// TestFullWalletOnlyDelaysThePayday checks rule pool-8 after the operators resume with the wallet at its limit.
func TestFullWalletOnlyDelaysThePayday(t *testing.T) {
	level.Need(t, level.CI)
	params := testParams
	params.RenewAfter = 99
	w := newManualWorld(t, setup{params: params, unchecked: true})
	tables := slices.Repeat([]pool.BalanceTable{rows(p2wpkh, 50_000)}, wallet.MaxUnconfirmed+2)
	rewards := w.creditAll(bitcoin.MinFeeRate, tables...)
	theft := w.market.Spend(rewards[:1], market.Output(market.Script("thief"), 1000))
	must.Do(t, w.confirm(theft))
	w.Together(func() {
		for _, reward := range rewards {
			_ = w.Observe(poolstate.Name, poolstate.RenewalObservation(reward)) // The result is pending.
		}
	})

	w.MustDecide(wallet.Name, wallet.ResumeProposal(theft.TxHash()))
	if _, isProposed := w.pool().ProposedPayday(); isProposed {
		t.Error("a payday was proposed while the wallet was full")
	}
	must.Do(t, w.confirm(w.payments()[0].Newest().Tx))
	if _, isProposed := w.pool().ProposedPayday(); !isProposed {
		t.Error("no payday was proposed once the wallet had room")
	}
}

func TestEndorsementIsIgnoredUntilThereIsAKey(t *testing.T) {
	w := newManualWorld(t, setup{holds: moduletest.Holds{KeyProofs: true}})
	const opEndorse = 2
	must.Do(t, w.Members[0].Submit(poolstate.Name, append([]byte{opEndorse}, make([]byte, 64)...)))
}

// TestClosedPoolOwesWhatItMayStillPay checks rule bonds-14: only a free carry is written off.
func TestClosedPoolOwesWhatItMayStillPay(t *testing.T) {
	params := testParams
	params.RenewAfter = 50
	w := newManualWorld(t, setup{params: params})
	w.mineUndecided(5000)
	w.creditAll(bitcoin.MinFeeRate, append(equalRows(p2wpkh, 10, 400), rows(p2tr, btc)...))
	w.Approve(w.proposal())
	w.confirmPayments()
	w.confirmPayments()
	wantOwed := func(when string, want bitcoin.Sat) {
		t.Helper()
		if got := w.pool().Owed(); got != want {
			t.Errorf("%s the pool owes %v, want %v", when, got, want)
		}
	}

	w.skip(50)
	if w.Observe(poolstate.Name, poolstate.CloseProposal()) == nil {
		t.Error("an observation closed the pool")
	}
	wantOwed("while it's open", 9000)
	w.MustDecide(poolstate.Name, poolstate.CloseProposal())
	w.skipTo(w.pool().NextPayday())
	wantOwed("after its last payday", 5000)
	for _, u := range w.pool().UTXOs() {
		_ = w.Observe(poolstate.Name, poolstate.RenewalObservation(u.OutPoint)) // Only the carry is due.
	}
	wantOwed("while the carry is being renewed", 9000)
}

func TestParamsLimits(t *testing.T) {
	type params = poolstate.Params
	w := newManualWorld(t, setup{})
	check := func(encoded []byte) error { return w.Members[0].Check("probe", module.Proposal, encoded) }
	fee := func(points int, script []byte) pool.FederationFee {
		return pool.FederationFee{BasisPoints: uint16(points), Script: script}
	}
	script := market.Script("fee")

	// Each change is at its limit if excess is 0.
	changes := map[string]func(p *params, excess int){
		"payday period":  func(p *params, excess int) { p.PaydayEvery = uint16(1 - excess) },
		"early renewal":  func(p *params, excess int) { p.RenewAfter = uint16(1 - excess) },
		"late renewal":   func(p *params, excess int) { p.RenewAfter = 4031 + uint16(excess) },
		"fallback delay": func(p *params, excess int) { p.RenewAfter, p.Terms.FallbackDelay = 1, uint16(2-excess) },
		"fee tier delay": func(p *params, excess int) { p.Terms.FeeTierDelay = uint16(1 - excess) },
		"last fee tier":  func(p *params, excess int) { p.Terms.FallbackDelay = 65_535 - 4*1008 + uint16(excess) },
		"idle period":    func(p *params, excess int) { p.Terms.IdleAfter = uint32(1 - excess) },
		"low credit":     func(p *params, excess int) { p.MinCredit = bitcoin.Sat(-excess) },
		"high credit":    func(p *params, excess int) { p.MinCredit = bitcoin.MaxMoney + bitcoin.Sat(excess) },
		"fee":            func(p *params, excess int) { p.FederationFee = fee(10_000+excess, script) },
		"no fee address": func(p *params, excess int) { p.FederationFee = fee(excess, nil) },
		"unused address": func(p *params, excess int) { p.FederationFee = fee(0, script[excess:]) },
	}
	for _, name := range slices.Sorted(maps.Keys(changes)) {
		for excess := range 2 {
			p := poolstate.DefaultParams()
			p.PaydayEvery = 65_535
			changes[name](&p, excess)
			if err := check(p.Encode()); (err == nil) != (excess == 0) {
				t.Errorf("%s, %d past the limit: got %v", name, excess, err)
			}
		}
	}
	if check(append(testParams.Encode(), 0)) == nil {
		t.Error("parameters with a trailing byte were accepted")
	}
}
