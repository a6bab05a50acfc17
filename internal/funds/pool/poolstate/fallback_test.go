package poolstate_test

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/funds/pool/history"
	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/sim/moduletest"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/protocols/module"
)

func (w *world) stopAll() {
	for _, m := range w.Members {
		m.Stop()
	}
}

func (w *world) startAll() {
	for _, m := range w.Members {
		m.Start()
	}
	w.sync()
}

// wantNoUnrecognizedSpend fails if the wallet has paused because of a transaction that the pool did not explain.
func (w *world) wantNoUnrecognizedSpend() {
	w.t.Helper()
	if spends := moduletest.Only[wallet.UnrecognizedSpendSeen](w.Events); len(spends) > 0 {
		w.t.Fatalf("the state did not recognize %+v", spends)
	}
}

// rootTxOf returns the signed root transaction of a UTXO, even if its timelock hasn't expired yet.
func (wt *watchtower) rootTxOf(op wire.OutPoint) *wire.MsgTx {
	wt.w.t.Helper()
	future := wt.w.market.Fork()
	future.MineEmpty(int(wt.w.pool().Params().Terms.FallbackDelay))
	for _, tx := range must.Get(wt.Due(utxoSet{future}, future.Height(), 0)) {
		if tx.TxIn[0].PreviousOutPoint == op {
			return tx
		}
	}
	wt.w.t.Fatalf("the watchtower has no fallback payout of %v", op)
	return nil
}

// TestFanOutIsRebuiltWhenAFallbackTakesAnInput checks rules pool-12 and pool-16: the miners of that input are paid from
// the fallback payout's batch output, the others by the rebuilt fan-out, and nobody twice.
func TestFanOutIsRebuiltWhenAFallbackTakesAnInput(t *testing.T) {
	w := newWorld(t, setup{})
	w.reward(btc, weights{"alice": 1})
	taken := w.reward(btc, weights{"bob": 1})
	wt := w.newWatchtower()
	wt.poll()
	rootTx := wt.rootTxOf(taken)
	w.skip(100)
	w.market.MineEmpty(100)
	if payments := w.payments(); len(payments) != 1 || len(payments[0].Newest().Inputs) != 2 {
		t.Fatalf("payments = %+v, want a fan-out of both rewards", payments)
	}

	if _, err := w.market.MineBlock(market.Template{Txs: []*wire.MsgTx{rootTx}, IgnoreMempool: true}); err != nil {
		t.Fatal(err)
	}
	w.sync()
	w.mine(6)
	w.wantPaid("alice", btc, 1)
	w.wantPaid("bob", btc, 1)
	w.wantNoUnrecognizedSpend()
	w.checkAccounts()
}

// TestOtherInputsArePaidWhenAFallbackTakesTheConflictInput checks rules pool-12 and pool-16: the fan-out dies, its
// other input stays credited, and a later payday pays it.
func TestOtherInputsArePaidWhenAFallbackTakesTheConflictInput(t *testing.T) {
	w := newWorld(t, setup{})
	taken := w.reward(btc, weights{"alice": 1})
	w.reward(btc, weights{"bob": 1})
	wt := w.newWatchtower()
	wt.poll()
	rootTx := wt.rootTxOf(taken)
	w.skip(100)
	w.market.MineEmpty(100)
	if _, err := w.market.MineBlock(market.Template{Txs: []*wire.MsgTx{rootTx}, IgnoreMempool: true}); err != nil {
		t.Fatal(err)
	}
	w.skip(5)
	w.mine(1)
	w.wantPaid("alice", btc, 1)
	w.wantBalance("bob", poolstate.Balance{Credited: btc})

	w.skip(wallet.FinalDepth)
	w.mine(4)
	w.wantPaid("bob", btc, 1)
	w.checkAccounts()
}

// TestRenewalComesBeforeTheFallbackDespiteAPause checks rule pool-13: no fallback payout opens while members run, the
// UTXO keeps its state, and its owners share the fee by amount.
func TestRenewalComesBeforeTheFallbackDespiteAPause(t *testing.T) {
	w := newWorld(t, setup{})
	op := w.reward(btc, weights{"alice": 3, "bob": 1})
	w.pause(0, 1, 2, 3)
	wt := w.newWatchtower()
	w.afterStep = func() { wt.poll(); wt.send(w.market) }
	w.skip(149)
	if err := w.Observe(poolstate.Name, poolstate.RenewalObservation(op)); !errors.Is(err, poolstate.ErrNotDue) {
		t.Fatalf("an early renewal gave %v, want ErrNotDue", err)
	}
	w.Refusals = nil
	for range 12 {
		w.skip(25)
	}
	renewals, fallbacks := count[poolstate.RenewalBegun](w), count[poolstate.FallbackConfirmed](w)
	if renewals != 2 || fallbacks != 0 {
		t.Fatalf("%d renewals and %d transactions of fallback payouts, want 2 and 0", renewals, fallbacks)
	}
	fees := w.fees()
	if lost := w.checkAccounts()[account("bob")]; lost < fees/4-2 || lost > fees/4+2 {
		t.Fatalf("bob paid %d sat of the fees of %d, want a quarter", lost, fees)
	}
	w.wantState(w.pool().UTXOs()[0].OutPoint, pool.Provisional)
	w.wantExactAccounts()
}

// TestRenewalWaitsWhileItIsTooExpensive checks rules pool-13 and pool-20.
func TestRenewalWaitsWhileItIsTooExpensive(t *testing.T) {
	params := testParams
	params.Terms.FallbackDelay = 400
	w := newWorld(t, setup{params: params})
	w.market.SetFeeRate(bitcoin.PerVByte(50))
	w.reward(100_000, weights{"alice": 1})
	w.pause(0, 1)
	w.skip(150)
	w.wantWait(0, poolstate.WaitTooSmall)
	if n := count[poolstate.RenewalBegun](w); n != 0 {
		t.Fatalf("%d renewals at over 5 %% of the value, want none", n)
	}
	w.market.SetFeeRate(bitcoin.PerVByte(40))
	w.mine(2)
	if n := count[poolstate.RenewalBegun](w); n != 1 {
		t.Fatalf("%d renewals after fees have fallen, want 1", n)
	}
}

// TestUndecidedRewardOutlivesItsKey checks rules pool-13, pool-18 and pool-20: it is in the statement and in every
// balance, moves to the current key, and can still be credited after the old key is retired.
func TestUndecidedRewardOutlivesItsKey(t *testing.T) {
	w := newWorld(t, setup{})
	op, block := w.mineReward(btc)
	w.sync()
	w.wantBalance("alice", poolstate.Balance{Undecided: btc})
	if report := w.check(0, "alice"); report.Unknown != btc {
		t.Fatalf("a miner's check shows %d sat as unknown, want the whole reward", report.Unknown)
	}
	w.skip(160)
	if n := count[poolstate.RenewalBegun](w); n != 0 {
		t.Fatalf("%d renewals of a UTXO without a fallback payout at the current key, want none", n)
	}

	retire := keys.RetireProposal(w.Members[0].Keys.Keys()[0].Name)
	w.Rotate()
	w.MustDecide(keys.Name, retire)
	w.mine(2)
	w.skip(101)
	if u := w.pool().UTXOs()[0]; !slices.Equal(u.Script, w.script()) || u.State != pool.Undecided {
		t.Fatalf("UTXO = %+v, want an undecided output at the current address", u)
	}

	w.credited[op] = weights{"alice": 1e8}.table()
	w.setShares(block, weights{"alice": 1}.shares())
	w.mine(3)
	w.wantPaid("alice", btc, 1)
	w.wantExactAccounts()
}

// TestFallbackIsSignedAndPublishedWithItsTable checks rule pool-14: paused members sign too, and restarted members
// don't need any stored records.
func TestFallbackIsSignedAndPublishedWithItsTable(t *testing.T) {
	w := newWorld(t, setup{})
	w.pause(0, 1, 2, 3)
	w.Members[0].RefusesToSign, w.Members[1].RefusesToSign = true, true
	w.reward(btc, weights{"alice": 999_999, "dust": 1})
	w.wantWait(2, poolstate.WaitFallbackPayouts)
	w.Members[0].RefusesToSign = false
	w.Settle()

	clear(w.sites[2].dir.files)
	w.Members[2].LoseDisk()
	for i := range w.Members {
		if report := w.check(i, "alice"); report.Provisional != btc-100 || report.Uncovered != 0 {
			t.Errorf("alice's check at member %d = %+v, want her credit covered by a fallback payout", i, report)
		}
	}
	if report := w.check(0, "dust"); report.Uncovered != 100 {
		t.Errorf("the check of an unpayable balance = %+v, want it uncovered", report)
	}
}

// TestVanishedFilesAreWrittenAgainBeforeTheNextStatement checks rule pool-18.
func TestVanishedFilesAreWrittenAgainBeforeTheNextStatement(t *testing.T) {
	for _, prefix := range []string{"", "balances/", "fallbacks/"} {
		t.Run("files="+prefix+"*", func(t *testing.T) {
			w := newWorld(t, setup{})
			w.reward(btc, weights{"alice": 1})
			maps.DeleteFunc(w.sites[0].dir.files, func(name string, _ []byte) bool {
				return strings.HasPrefix(name, prefix)
			})

			_, block := w.mineReward(btc)
			w.setShares(block, weights{"alice": 1}.shares())
			w.read()
			w.wantWait(0, poolstate.WaitPublishing)
			w.Run(10 * moduletest.Second)

			if report := w.check(0, "alice"); report.Provisional != 2*btc || report.Uncovered != 0 {
				t.Errorf("alice's check = %+v, want both rewards covered by fallback payouts", report)
			}
		})
	}
}

// TestFanOutIsSignedOnlyAfterItsFallbacksWerePublicForAMinute checks rule pool-15.
func TestFanOutIsSignedOnlyAfterItsFallbacksWerePublicForAMinute(t *testing.T) {
	w := newWorld(t, setup{})
	w.reward(btc, weights{"alice": 1})
	w.sites[0].dir.err, w.sites[1].dir.err = errors.New("disk full"), errors.New("disk full")
	w.skip(99)
	w.Run(moduletest.Hour)
	w.wantWait(0, poolstate.WaitPublishing)
	if wait := w.wantWait(0, wallet.WaitSignature); !strings.HasSuffix(wait.Subject, " of pool") {
		t.Errorf("the wait's subject is %q, want a payment of the pool account", wait.Subject)
	}
	if len(w.market.Mempool()) != 0 {
		t.Fatal("the fan-out was signed although two members could not publish")
	}

	publishedAt := w.Now()
	w.OnEvent = func(m *member, event module.Event) {
		if _, ok := event.(poolstate.Published); ok && m.Index == 0 {
			publishedAt = w.Now()
		}
	}
	w.sites[0].dir.err = nil
	w.Run(10 * moduletest.Second)
	if report := w.check(0, "alice"); len(report.UTXOs) != 2 {
		t.Fatalf("the statement lists %+v, want the reward and the expected batch output", report.UTXOs)
	}
	w.Run(publishedAt + poolstate.DefaultPublishDelay - 1 - w.Now())
	if len(w.market.Mempool()) != 0 {
		t.Fatal("the fan-out was signed less than a minute after the third member had published")
	}
	w.Run(1)
	if len(w.market.Mempool()) != 1 {
		t.Fatalf("the fan-out is not signed after a minute; waits: %v", w.Members[0].Waits())
	}
}

// TestOneWatchtowerPaysEveryoneWhenMembersVanishAtAnyStep checks rules pool-14 and pool-15. At each step of a history
// with a correction, renewals, fee bumps, paydays and a reorg, a copy of the market continues without the members. The
// watchtower only has what it copied a step earlier, and the last signed transactions may or may not confirm.
func TestOneWatchtowerPaysEveryoneWhenMembersVanishAtAnyStep(t *testing.T) {
	level.Need(t, level.CI)
	w := newWorld(t, setup{unchecked: true})
	first := w.reward(btc, weights{"mallory": 1})
	w.credited[first] = weights{"alice": 1e8 - 30_000, "small": 30_000}.table()
	w.correct(first, w.credited[first], 0, 1, 2)
	w.reward(btc, weights{"bob": 6e7, "carol": 4e7 - 400, "tiny": 400})

	wt := w.newWatchtower()
	steps := 0
	wt.poll()
	w.afterStep = func() {
		steps++
		for _, evicted := range []bool{false, true} {
			vanish(w, wt, evicted, fmt.Sprintf("step %d, mempool evicted: %v", steps, evicted))
		}
		wt.poll()
	}

	w.skipTo(100) // The correction leads to a renewal.
	w.market.SetFeeRate(bitcoin.PerVByte(5))
	w.mine(4)
	w.skipTo(121)
	w.market.SetFeeRate(bitcoin.PerVByte(10))
	w.mine(3)
	w.reorg(1)
	w.mine(2)
	w.afterStep = nil

	w.wantPaid("alice", btc, 1)
	if count[poolstate.RenewalBegun](w) == 0 {
		t.Fatal("the history had no renewal, want at least one")
	}
	if paydays := count[poolstate.PaydayDecided](w); paydays < 2 {
		t.Fatalf("the history had %d paydays, want at least 2", paydays)
	}
}

// vanish lets a watchtower run alone on a copy of the market, and checks that every payable account is paid once.
func vanish(w *world, wt *watchtower, evicted bool, when string) {
	w.t.Helper()
	m := w.market.Fork()
	if evicted {
		for _, tx := range m.Mempool() {
			m.Evict(tx.TxHash())
		}
	}
	m.SetFeeRate(bitcoin.PerVByte(1))
	for _, blocks := range []int{1, int(testParams.Terms.FallbackDelay), 1, 1} {
		m.Mine(blocks)
		wt.send(m)
	}
	for _, a := range pool.Join(slices.Collect(maps.Values(w.credited))...) {
		if !a.Payable() {
			continue
		}
		utxos := m.Received(a.ID.Script())
		if len(utxos) != 1 || utxos[0].Value > a.Amount || utxos[0].Value < a.Amount*7/10 {
			w.t.Fatalf("%s: %s received %v, want one output of nearly %d sat",
				when, a.ID.Text(bitcoin.Regtest), utxos, a.Amount)
		}
	}
}

// TestReturningMembersSendNoFallback checks rule pool-16: members that come back after all fee tiers have opened pay as
// usual.
func TestReturningMembersSendNoFallback(t *testing.T) {
	w := newWorld(t, setup{})
	w.reward(btc, weights{"alice": 1})
	w.stopAll()
	w.market.Mine(300)
	for _, site := range w.sites {
		site.node.OnSubmit = func(tx *wire.MsgTx, _ error) {
			if tx.TxIn[0].Sequence != wallet.Sequence {
				t.Errorf("a member sent %v, which has a relative lock time", tx.TxHash())
			}
		}
	}
	w.startAll()
	w.mine(4)
	w.wantPaid("alice", btc, 1)
	if fees := w.fees(); fees > 1000 {
		t.Fatalf("the fees are %d sat, want those of the market", fees)
	}
}

// TestMembersFinishAFallbackThatAWatchtowerHasBegun checks rule pool-16: the state posts the root transaction and a fee
// tier, pays the other batch output itself, and keeps the carry.
func TestMembersFinishAFallbackThatAWatchtowerHasBegun(t *testing.T) {
	w := newWorld(t, setup{})
	miners := equalMiners(249)
	for name := range miners {
		miners[name] = 1000
	}
	miners["tiny"] = 1
	w.reward(249*btc/250+400, miners)
	wt := w.newWatchtower()
	wt.poll()
	w.stopAll()
	w.market.SetFeeRate(bitcoin.PerVByte(1))
	w.market.Mine(200)
	wt.send(w.market)
	w.market.Mine(1)
	wt.send(w.market)
	w.market.Evict(w.market.Mempool()[0].TxHash())
	w.market.Mine(1)

	w.startAll()
	w.mine(6)
	if n := count[poolstate.FallbackConfirmed](w); n != 2 {
		t.Fatalf("the state saw %d transactions of the fallback payout, want the root transaction and one fee tier", n)
	}
	for name := range equalMiners(249) {
		w.wantPaid(name, btc/250, 1)
	}
	w.wantBalance("tiny", poolstate.Balance{Credited: 400})
	w.wantNoUnrecognizedSpend()
	w.checkAccounts()
}

// TestFallbackThatRanToItsEndIsPosted checks rule pool-16. At the long level, the fallback payout has two levels.
func TestFallbackThatRanToItsEndIsPosted(t *testing.T) {
	miners := 10
	txs := 1 + 1 // the root transaction and one fee tier
	if level.AtLeast(level.Long) {
		miners = pool.BatchSize*pool.BatchSize + 1
		txs = 1 + 2 + pool.BatchSize + 1 // the root transaction, two branches, and one fee tier for each batch output
	}
	w := newWorld(t, setup{unchecked: level.AtLeast(level.Long)})
	w.reward(10*btc, equalMiners(miners))
	wt := w.newWatchtower()
	wt.poll()

	w.stopAll()
	w.market.SetFeeRate(bitcoin.PerVByte(1))
	w.market.Mine(200)
	for range 5 {
		wt.send(w.market)
		w.market.Mine(1)
	}
	w.startAll()

	if got := count[poolstate.FallbackConfirmed](w); got != txs {
		t.Fatalf("the state saw %d transactions of the fallback payout, want %d", got, txs)
	}
	if utxos := w.pool().UTXOs(); len(utxos) > 0 {
		t.Fatalf("the state holds %d UTXOs, want none", len(utxos))
	}
	w.wantNoUnrecognizedSpend()
	w.checkAccounts()
	w.wantIdle()
}

// TestFallbackOfAReplacedTableIsRecognized checks rules pool-6 and pool-16: if members vanish between a correction and
// its renewal, the old fallback payout can confirm. Its root transaction may be that of the new fallback payout too,
// since a root transaction doesn't identify the owners.
func TestFallbackOfAReplacedTableIsRecognized(t *testing.T) {
	level.Need(t, level.CI)
	for _, test := range []struct {
		name           string
		corrected      weights
		watchtowerSent int
		paid           string
	}{
		{"other root transaction", weights{"bob": 1e8 - 400, "tiny": 400}, 1, "alice"},
		{"same root transaction", weights{"bob": 1e8}, 1, "bob"},
		{"same root transaction and the old fee tier", weights{"bob": 1e8}, 2, "alice"},
	} {
		t.Run(test.name, func(t *testing.T) {
			w := newWorld(t, setup{})
			op := w.reward(btc, weights{"alice": 1})
			wt := w.newWatchtower()
			wt.poll()
			w.correct(op, test.corrected.table(), 0, 1, 2)
			w.stopAll()
			w.market.SetFeeRate(bitcoin.PerVByte(1))
			w.market.Mine(200)
			for range test.watchtowerSent {
				wt.send(w.market)
				w.market.Mine(1)
			}
			w.startAll()
			w.skip(5)
			w.mine(1)
			w.wantPaid(test.paid, btc, 1)
			w.wantNoUnrecognizedSpend()
		})
	}
}

// TestTheftIsNotTakenForAFallback checks rule pool-16: any other spend pauses the federation, and no payday is proposed
// until it resumes.
func TestTheftIsNotTakenForAFallback(t *testing.T) {
	w := newWorld(t, setup{})
	stolen := w.reward(btc, weights{"alice": 1})
	w.reward(btc, weights{"bob": 1})
	theft := w.market.Spend([]wire.OutPoint{stolen}, market.Output(market.Script("thief"), btc-1000))
	w.market.Mine(98)
	if _, err := w.market.MineBlock(market.Template{Txs: []*wire.MsgTx{theft}}); err != nil {
		t.Fatal(err)
	}
	w.mine(2)
	w.wantWait(0, poolstate.WaitWallet)
	w.wantBalance("bob", poolstate.Balance{Provisional: btc})
	w.wantNextPayday(history.Held, history.ReasonTheft)
	w.MustDecide(wallet.Name, wallet.ResumeProposal(theft.TxHash()))
	w.mine(3)
	w.wantPaid("bob", btc, 1)
}

// TestStatementWarnsOfATheftUntilTheOperatorsResume checks rule pool-18. When they resume, the warning is the only
// thing in the statement that changes.
func TestStatementWarnsOfATheftUntilTheOperatorsResume(t *testing.T) {
	w := newWorld(t, setup{})
	wantWarning := func(when string, want bool) {
		t.Helper()
		for i := range w.Members {
			if got := w.check(i, "alice").Statement.TheftWarning; got != want {
				t.Fatalf("%s member %d publishes TheftWarning = %t, want %t", when, i, got, want)
			}
		}
	}
	stolen := w.reward(btc, weights{"bob": 1})
	w.reward(btc, weights{"alice": 1})
	for i := range w.Members {
		w.pause(i)
	}
	w.skip(98)
	wantWarning("after an ordinary pause", false)

	theft := w.market.Spend([]wire.OutPoint{stolen}, market.Output(market.Script("thief"), btc-1000))
	must.Get(w.market.MineBlock(market.Template{Txs: []*wire.MsgTx{theft}}))
	w.sync()
	wantWarning("after the theft", true)

	w.MustDecide(wallet.Name, wallet.ResumeProposal(theft.TxHash()))
	w.sync()
	wantWarning("after the vote to resume", false)
}

// TestStatementFollowsChangesAndIsAtMostADayOld checks rule pool-18.
func TestStatementFollowsChangesAndIsAtMostADayOld(t *testing.T) {
	w := newWorld(t, setup{})
	wantHeight := func(when string, want bitcoin.Height) {
		t.Helper()
		s := w.check(0, "alice").Statement
		if s.Height != want || s.Block != w.market.BlockAt(want).BlockHash() {
			t.Fatalf("%s the statement names block %d (%v), want the chain's block %d", when, s.Height, s.Block, want)
		}
	}
	wantHeight("at first", 0)
	w.reward(btc, weights{"alice": 1})
	w.skip(19)
	wantHeight("while nothing changes", 1)
	w.mine(1)
	wantHeight("after a day", 21)
	w.reorg(1)
	if s := w.check(0, "alice").Statement; s.Block != w.market.BlockAt(s.Height).BlockHash() {
		t.Fatalf("after a reorganization the statement names the removed block %v", s.Block)
	}
}

// TestIdlePoolRenewsItsStatementDaily checks rule pool-18. Readers stop trusting a statement after two days, however
// rare the paydays are and however slow the blocks.
func TestIdlePoolRenewsItsStatementDaily(t *testing.T) {
	tests := map[string]struct {
		interval time.Duration
		want     int // blocks per statement
	}{
		"fast blocks": {interval: time.Minute, want: 144},
		"slow blocks": {interval: time.Hour, want: 24},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			params := testParams
			params.PaydayEvery = 1008
			now := int64(market.FirstTime)
			w := newWorld(t, setup{params: params, clock: func() int64 {
				now += int64(test.interval.Seconds())
				return now
			}})

			// The birthday block has no timestamp, so the first block replaces its statement.
			steps := []struct{ blocks, want int }{{1, 1}, {test.want - 1, 1}, {1, 1 + test.want}}
			for _, step := range steps {
				w.skip(step.blocks)
				if got := w.check(0, "alice").Statement.Height; int(got) != step.want {
					t.Fatalf("at block %d the statement is for block %d, want %d", w.market.Height(), got, step.want)
				}
			}
		})
	}
}

// TestMiningToAReplacedAddressWarns checks rule pool-19.
func TestMiningToAReplacedAddressWarns(t *testing.T) {
	w := newWorld(t, setup{})
	old := w.script()
	for _, step := range []struct {
		name string
		do   func()
		want bool
	}{
		{"the first reward", func() { w.mineReward(btc) }, false},
		{"a new address", func() { w.Rotate() }, false},
		{"a reward to the old address", func() { w.market.MineReward(market.Output(old, btc)) }, true},
		{"a snapshot", func() { w.Members[0].LoseDisk() }, true},
		{"a reward to the new address", func() { w.mineReward(btc) }, false},
	} {
		step.do()
		w.sync()
		isOld := func(wait module.Wait) bool { return wait.Reason == poolstate.WaitOldAddress }
		if waits := w.Members[0].Waits(); slices.ContainsFunc(waits, isOld) != step.want {
			t.Errorf("after %s the waits are %v; want a warning: %t", step.name, waits, step.want)
		}
	}
}

// TestOldAddressWorksAndCertifiesTheNext checks rule pool-19.
func TestOldAddressWorksAndCertifiesTheNext(t *testing.T) {
	w := newWorld(t, setup{})
	old := w.script()
	oldKey := w.check(0, "alice").Statement.Signer
	retire := keys.RetireProposal(w.Members[0].Keys.Keys()[0].Name)

	w.Members[0].RefusesToSign, w.Members[1].RefusesToSign = true, true
	w.Rotate()
	w.wantWait(2, poolstate.WaitKeyChain)
	if !slices.Equal(w.script(), old) {
		t.Fatal("the address changed before the new key was certified")
	}

	w.MustDecide(keys.Name, retire)
	if address, ok := w.pool().Address(); ok {
		t.Fatalf("the pool offers the address %s of a retired key", address)
	}
	if err := w.Members[3].Submit(poolstate.Name, poolstate.CertificateOp(1)); !errors.Is(err, module.ErrForged) {
		t.Fatalf("a forged certificate gave %v, want ErrForged", err)
	}

	w.Members[0].RefusesToSign, w.Members[1].RefusesToSign = false, false
	w.Settle()
	joiner := w.Admit()
	if chain := w.check(joiner.Index, "alice").Keys; len(chain.Certificates) != 2 || chain.First != oldKey {
		t.Fatalf("the new member publishes the key chain %+v, want two certificates after the first key", chain)
	}

	w.market.MineReward(market.Output(old, btc))
	_, block := w.market.Tip()
	w.setShares(block, weights{"alice": 1}.shares())
	w.sync()
	w.skip(99)
	w.mine(3)
	w.wantPaid("alice", btc, 1)
	w.wantWait(0, chainstate.WaitRetired)
	if alerts := count[chainstate.RetiredKeyPaid](w); alerts != 1 {
		t.Errorf("the reward at a retired key caused %d alerts, want 1", alerts)
	}
	if renewals := count[poolstate.RenewalBegun](w); renewals != 1 {
		t.Errorf("the reward at a retired key caused %d renewals, want 1", renewals)
	}
}

// TestLateTableGetsNoFallbackThatIsAlreadyOpen checks rules pool-13 and pool-14: a reward that was undecided for longer
// than a fallback payout's delay is renewed first, so a watchtower can neither bypass a pause nor prevent a correction.
func TestLateTableGetsNoFallbackThatIsAlreadyOpen(t *testing.T) {
	w := newWorld(t, setup{})
	op, _ := w.mineReward(btc)
	w.pause(0, 1, 2, 3)
	w.skip(int(testParams.Terms.FallbackDelay))
	w.credited[op] = weights{"alice": 1e8}.table()
	w.correct(op, w.credited[op], 0, 1, 2)
	wt := w.newWatchtower()
	wt.poll()
	if due := must.Get(wt.Due(utxoSet{w.market}, w.market.Height(), 0)); len(due) > 0 {
		t.Fatalf("a watchtower can send %d transactions of a fallback payout while all members run, want none",
			len(due))
	}
	w.sync()
	vanish(w, wt, false, "after the renewal was signed")
	w.mine(1)
	if report := w.check(0, "alice"); report.Provisional == 0 || report.Uncovered != 0 {
		t.Fatalf("alice's check after the renewal = %+v, want her credit covered by a fallback payout", report)
	}
	w.wantExactAccounts()
}

// TestFanOutWithoutPayeesBecomesACarry checks rule pool-12: a fallback payout takes the input that held the only payee.
func TestFanOutWithoutPayeesBecomesACarry(t *testing.T) {
	w := newWorld(t, setup{})
	const value = 500 * 400
	w.reward(value, equalMiners(500))
	taken := w.reward(value-1, weights{"bob": 1})
	wt := w.newWatchtower()
	wt.poll()
	rootTx := wt.rootTxOf(taken)
	w.skip(100)
	w.market.MineEmpty(100)
	if _, err := w.market.MineBlock(market.Template{Txs: []*wire.MsgTx{rootTx}, IgnoreMempool: true}); err != nil {
		t.Fatal(err)
	}
	w.sync()
	w.mine(6)
	w.wantPaid("bob", value, 2)
	if utxos := w.pool().UTXOs(); len(utxos) != 1 || utxos[0].State != pool.Carry || utxos[0].Payment != 0 {
		t.Fatalf("UTXOs = %+v, want one free carry", utxos)
	}
	w.wantNoUnrecognizedSpend()
	w.checkAccounts()
}
