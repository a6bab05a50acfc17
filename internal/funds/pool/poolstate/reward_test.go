package poolstate_test

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/sim/moduletest"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/protocols/module"
)

// wantTreasury checks that the treasury has want UTXOs, all of which the wallet can sign for.
func (w *world) wantTreasury(want int) {
	w.t.Helper()
	app := w.Members[0].App
	utxos := slices.Collect(app.chain.Unspent("treasury"))
	if len(utxos) != want {
		w.t.Fatalf("the treasury has %d UTXOs, want %d", len(utxos), want)
	}
	for _, utxo := range utxos {
		must.Get(app.wallet.Input(utxo))
	}
}

// TestThirdPartyPaymentsGoToTheTreasury checks rule pool-1: they add nothing to the pool's state or to a miner's
// download.
func TestThirdPartyPaymentsGoToTheTreasury(t *testing.T) {
	w := newWorld(t, setup{})
	w.reward(btc, weights{"alice": 1})
	items := w.pool().Items()
	w.market.PayMany(slices.Repeat([]*wire.TxOut{market.Output(w.script(), 100_000)}, 20)...)
	w.mine(1)
	w.wantTreasury(20)
	if entries := len(w.check(0, "alice").UTXOs); entries != 1 || w.pool().Items() != items {
		t.Fatalf("the statement has %d entries and the state %d items, want 1 and %d", entries, w.pool().Items(), items)
	}
	w.reorg(1)
	w.wantTreasury(0)
	w.wantExactAccounts()
}

// TestMiningToThePoolsAddressPaysTheTreasury checks rule pool-1: a payee's output doesn't return to the pool.
func TestMiningToThePoolsAddressPaysTheTreasury(t *testing.T) {
	w := newWorld(t, setup{})
	address, _ := w.pool().Address()
	w.reward(btc, weights{strings.ToUpper(address): 1})
	w.skip(99)
	w.mine(2)
	w.wantTreasury(1)
	w.wantIdle()
}

// TestCoinbaseWithManyOutputsCausesFewQueries checks rule pool-1.
func TestCoinbaseWithManyOutputsCausesFewQueries(t *testing.T) {
	w := newWorld(t, setup{})
	dust := slices.Repeat([]*wire.TxOut{market.Output(w.script(), 100_000)}, 50)
	coinbase := w.market.MineReward(append(dust, market.Output(w.script(), btc))...)
	_, block := w.market.Tip()
	w.setShares(block, weights{"alice": 1}.shares())
	w.sync()
	w.wantState(wire.OutPoint{Hash: coinbase.TxHash(), Index: 50}, pool.Provisional)
	w.wantTreasury(47)
	if got := w.sites[0].questions; got != 4 {
		t.Fatalf("the pool node was asked %d times, want 4", got)
	}
}

// TestWorkersAreAddedUpAndJunkLoginsEarnNothing checks rule pool-2.
func TestWorkersAreAddedUpAndJunkLoginsEarnNothing(t *testing.T) {
	params := testParams
	params.FederationFee = pool.FederationFee{BasisPoints: 100, Script: market.Script("federation")}
	w := newWorld(t, setup{params: params})
	w.reward(btc, weights{"alice.rig1": 3, "alice.rig2": 3, "bob": 4, "Typo.rig": 3})
	for name, want := range (weights{"alice": 59_400_000, "bob": 39_600_000, "Typo": 0, "federation": 1e6}) {
		w.wantBalance(name, poolstate.Balance{Provisional: bitcoin.Sat(want)})
	}
}

// TestRedistributionDescribesTheTableInEffect checks rule pool-7.
func TestRedistributionDescribesTheTableInEffect(t *testing.T) {
	w := newWorld(t, setup{})
	announced := make(map[int]int)
	w.OnEvent = func(m *member, event module.Event) {
		if _, ok := event.(poolstate.Redistributed); ok {
			announced[m.Index]++
		}
	}
	op, block := w.mineReward(btc)
	wantKnown := func(when string, index int, want bool) {
		t.Helper()
		got := w.Members[index].App.reactor.Overview().Splits[op].Redistributed
		isKnown := got != nil
		if isKnown != want {
			t.Fatalf("%s: known to member %d = %t, want %t", when, index, isKnown, want)
		}
		if want := (pool.Portion{Percent: 25, Amount: btc / 4}); isKnown && got.NoAddress != want {
			t.Fatalf("%s: redistributed %+v, want %+v", when, got, want)
		}
	}

	shares := weights{"alice": 3, "Typo": 1}.shares()
	w.setShares(block, shares, 0)
	w.setShares(block, weights{"bob": 1, "Typo": 1}.shares(), 3)
	w.sync()
	wantKnown("undecided", 0, false)

	w.setShares(block, shares, 1, 2)
	w.mine(2)
	wantKnown("decided", 0, true)
	wantKnown("outvoted", 3, false)

	w.Members[1].Restart()
	w.sync()
	wantKnown("restarted", 1, false)

	w.correct(op, weights{"alice": 75e6, "bob": 25e6}.table(), 0, 1, 2)
	wantKnown("corrected", 0, false)
	if want := (map[int]int{0: 1, 1: 1, 2: 1}); !maps.Equal(announced, want) {
		t.Errorf("announcements by member = %v, want %v", announced, want)
	}
}

// TestRedistributionIsKnownForAnAcceptedMismatch checks rule pool-7.
func TestRedistributionIsKnownForAnAcceptedMismatch(t *testing.T) {
	w := newWorld(t, setup{})
	op, block := w.mineReward(btc, market.Output(market.Script("operator"), btc))
	w.setShares(block, weights{"alice": 3, "Typo": 1}.shares())
	w.sync()

	w.correct(op, weights{"alice": 1e8}.table(), 0, 1, 2)

	got := w.Members[0].App.reactor.Overview().Splits[op].Redistributed
	if got == nil || got.NoAddress.Amount != btc/4 {
		t.Errorf("redistributed %+v, want a quarter of the reward", got)
	}
}

// TestUnnamedPoolFeeIsNotTakenFromSmallMiners checks rule pool-3: members don't vote for weights that contradict the
// coinbase, and the status identifies the output.
func TestUnnamedPoolFeeIsNotTakenFromSmallMiners(t *testing.T) {
	w := newWorld(t, setup{})
	op, block := w.mineReward(49_000_000,
		market.Output(market.Script("whale"), 49_000_000), market.Output(market.Script("operator"), 2_000_000))
	shares := weights{"whale": 2, "alice": 1, "bob": 1}.shares()
	w.setShares(block, shares)
	w.sync()
	w.wantState(op, pool.Undecided)
	var mismatch *pool.MismatchError
	if err := w.Members[0].App.reactor.Problem(op, w.Members[0].ID); !errors.As(err, &mismatch) {
		t.Fatalf("problem = %v, want a mismatch", err)
	}
	if until := w.wantWait(0, poolstate.WaitUndecided).Until; !strings.Contains(until, market.Address("operator")) {
		t.Fatalf("the wait says %q, want the address of the unnamed fee", until)
	}

	shares.Fees = map[string]bitcoin.Sat{market.Address("operator"): 2_000_000}
	w.setShares(block, shares)
	w.mine(1)
	w.wantBalance("alice", poolstate.Balance{Provisional: 24_500_000})
	w.wantBalance("whale", poolstate.Balance{})
}

// TestMembersMayDisagreeAboutAMismatch checks rules pool-3 and pool-5. Releases differ in their tolerance, so only some
// members may see a mismatch. The others get final amounts here, which aren't checked.
func TestMembersMayDisagreeAboutAMismatch(t *testing.T) {
	const held, direct, fee = 625_000, 311_725_000, 150_000
	w := newWorld(t, setup{})
	op, block := w.mineReward(held,
		market.Output(market.Script("whale"), direct), market.Output(market.Script("operator"), fee))
	unchecked := pool.Shares{Credits: map[string]uint64{market.Address("alice"): held}}
	w.setShares(block, weights{"whale": direct, "alice": held}.shares())

	w.setShares(block, unchecked, 0, 1)
	w.sync()
	w.wantState(op, pool.Undecided)

	w.setShares(block, unchecked, 2)
	w.mine(2)
	w.wantBalance("alice", poolstate.Balance{Provisional: held})
	if err := w.Members[3].App.reactor.Problem(op, w.Members[3].ID); err != nil {
		t.Errorf("the outvoted member still reports %v", err)
	}
}

// TestForgedCoinbaseGetsNoVote checks rule pool-3: the coinbase must have the txid that the state knows.
func TestForgedCoinbaseGetsNoVote(t *testing.T) {
	w := newWorld(t, setup{})
	op, block := w.mineReward(btc)
	w.read()
	w.sites[0].node.Tamper = func(b *wire.MsgBlock) { b.Transactions[0].TxOut[0].Value++ }
	w.setShares(block, weights{"alice": 1}.shares(), 0, 1, 2)
	w.sync()
	w.wantState(op, pool.Undecided)
	err := w.Members[0].App.reactor.Problem(op, w.Members[0].ID)
	if err == nil || !strings.Contains(err.Error(), "different coinbase") {
		t.Fatalf("problem of the member whose node forges the block = %v, want a coinbase mismatch", err)
	}
}

// largeTable returns a table worth one bitcoin that needs three chunks. Every row includes mark.
func largeTable(mark string) pool.BalanceTable {
	accounts := make([]pool.Account, 20_000)
	for i := range accounts {
		script := fmt.Appendf([]byte{0, 32}, "%031d%s", i, mark)
		accounts[i] = pool.Account{ID: pool.ScriptAccount(script), Amount: 5000}
	}
	return pool.NewBalanceTable(accounts)
}

// TestChunksOfDifferentTablesCannotBeMixed checks rule pool-4: not even a threshold of votes can join the chunks of two
// tables, repeat a chunk or leave one out.
func TestChunksOfDifferentTablesCannotBeMixed(t *testing.T) {
	level.Need(t, level.CI)
	w := newWorld(t, setup{})
	op, _ := w.mineReward(btc)
	w.read()
	want := largeTable("b")
	a, b := poolstate.Credits(op, 0, largeTable("a")), poolstate.Credits(op, 0, want)
	if len(a) != 3 {
		t.Fatalf("the table has %d chunks, want 3", len(a))
	}
	for i, step := range []struct {
		observation []byte
		want        error
	}{
		{a[1], poolstate.ErrStale}, {a[0], nil}, {a[0], poolstate.ErrStale}, {a[2], poolstate.ErrStale},
		{b[1], poolstate.ErrStale}, {poolstate.Splice(a[1], b[1]), poolstate.ErrStale}, {a[1], nil},
		{b[0], nil}, {a[2], poolstate.ErrStale}, {poolstate.Splice(b[1], a[1]), poolstate.ErrStale}, {b[1], nil},
	} {
		if err := w.Observe(poolstate.Name, step.observation); !errors.Is(err, step.want) {
			t.Fatalf("step %d: error = %v, want %v", i, err, step.want)
		}
		w.wantState(op, pool.Undecided)
	}
	if err := w.Observe(poolstate.Name, b[2]); err != nil || !slices.Equal(w.pool().BalanceTable(op), want) {
		t.Fatalf("the last chunk gave the error %v, or a table other than the second", err)
	}
	if err := w.Observe(poolstate.Name, a[0]); !errors.Is(err, poolstate.ErrStale) {
		t.Fatalf("a chunk for the old revision gave %v, want ErrStale", err)
	}
}

// TestTableMustAddUpToItsReward checks rule pool-4.
func TestTableMustAddUpToItsReward(t *testing.T) {
	w := newWorld(t, setup{})
	op, _ := w.mineReward(btc)
	w.read()
	for _, amount := range []uint64{1e8 - 1, 1e8 + 1} {
		table := weights{"alice": amount}.table()
		if err := w.Observe(poolstate.Name, poolstate.Credits(op, 0, table)[0]); !errors.Is(err, pool.ErrBalanceTable) {
			t.Errorf("an observation for %d sat gave %v, want ErrBalanceTable", amount, err)
		}
		if err := w.Members[0].App.reactor.Correct(op, table); !errors.Is(err, pool.ErrBalanceTable) {
			t.Errorf("a correction to %d sat gave %v, want ErrBalanceTable", amount, err)
		}
	}
}

// TestLargeTableArrivesDespiteAFaultyMemberAndARestart checks rules pool-4 and pool-5: members resume at the missing
// chunk.
func TestLargeTableArrivesDespiteAFaultyMemberAndARestart(t *testing.T) {
	level.Need(t, level.CI)
	w := newWorld(t, setup{})
	op, block := w.mineReward(btc)
	w.read()
	want := largeTable("a")
	shares := pool.Shares{Weights: make(map[string]uint64)}
	for i, a := range want {
		shares.Weights[a.ID.Text(bitcoin.Regtest)] = 1
		want[i].Credited = w.market.Height()
	}

	if err := w.Observe(poolstate.Name, poolstate.Credits(op, 0, want)[0]); err != nil {
		t.Fatal(err)
	}
	w.setShares(block, shares, 0, 1, 2)
	w.setShares(block, weights{"mallory": 1}.shares(), 3)
	w.Members[1].Restart()
	w.sync()

	if got := w.pool().BalanceTable(op); !slices.Equal(got, want) {
		t.Fatalf("the table has %d rows, want the %d of the honest members", len(got), len(want))
	}
}

// TestOnlyEqualTablesDecide checks rule pool-5: there is no median and no timeout, the status shows who wants what, and
// a pool node is asked again with each block.
func TestOnlyEqualTablesDecide(t *testing.T) {
	w := newWorld(t, setup{})
	op, block := w.mineReward(btc)
	right := weights{"alice": 1, "bob": 1}.shares()
	w.setShares(block, right, 0, 1)
	w.setShares(block, weights{"alice": 1000, "bob": 1001}.shares(), 2)
	w.skip(120)
	w.Run(moduletest.Hour)
	w.wantState(op, pool.Undecided)
	wait := w.wantWait(0, poolstate.WaitUndecided)
	if want := []module.MemberID{w.Members[2].ID, w.Members[3].ID}; !slices.Equal(wait.Members, want) ||
		!strings.Contains(wait.Until, "2 of 4: reports table") ||
		!strings.Contains(wait.Until, "1 of 4: could not get weights") {
		t.Fatalf("wait = %+v, want the members 2 and 3, and each answer", wait)
	}
	questions := w.sites[2].questions
	w.Run(moduletest.Hour)
	if w.sites[2].questions != questions {
		t.Fatalf("a pool node that has answered was asked again an hour after the last block")
	}

	w.setShares(block, right, 2)
	w.mine(1)
	if got := w.pool().BalanceTable(op).Find(account("alice")).Amount; got != btc/2 {
		t.Fatalf("alice owns %d sat after the third pool node has caught up, want half", got)
	}
}

// TestLatePoolNodeIsAskedAgainBeforeTheNextBlock checks rule pool-5.
func TestLatePoolNodeIsAskedAgainBeforeTheNextBlock(t *testing.T) {
	w := newWorld(t, setup{})
	op, block := w.mineReward(btc)
	w.read()
	w.setShares(block, weights{"alice": 1}.shares())
	w.Run(2 * moduletest.Second)
	w.wantState(op, pool.Provisional)
}

// TestTableAboveTheLimitGetsNoVoteAndLosesNoAccount checks rule pool-5.
func TestTableAboveTheLimitGetsNoVoteAndLosesNoAccount(t *testing.T) {
	w := newWorld(t, setup{maxAccounts: 9})
	op, block := w.mineReward(btc)
	w.setShares(block, equalMiners(10).shares())
	w.sync()
	w.wantState(op, pool.Undecided)
	if until := w.wantWait(0, poolstate.WaitUndecided).Until; !strings.Contains(until, "10 accounts") {
		t.Fatalf("the wait says %q, want the size of the table", until)
	}
}

// TestDepartedMembersReportsAreDropped checks rule pool-5.
func TestDepartedMembersReportsAreDropped(t *testing.T) {
	w := newWorld(t, setup{})
	op, _ := w.mineReward(btc)
	w.read()
	w.Members[3].Stop()
	w.Remove(w.Members[3])
	if reports := w.pool().Rewards()[0].Reports; len(reports) != 3 {
		t.Fatalf("reports about %v = %v, want those of the three members", op, reports)
	}
}

// TestTableCanBeCorrectedUntilItsPayday checks rule pool-6: a threshold of operators replace and remove a table, and
// nobody can once a payday is decided.
func TestTableCanBeCorrectedUntilItsPayday(t *testing.T) {
	w := newWorld(t, setup{})
	op := w.reward(btc, weights{"mallory": 1})
	right := weights{"alice": 6e7, "bob": 4e7}.table()
	w.correct(op, right, 0, 1)
	w.wantBalance("mallory", poolstate.Balance{Provisional: btc})
	w.wantWait(0, poolstate.WaitCorrection)

	w.Members[1].App.reactor.WithdrawCorrection(op)
	w.correct(op, right, 2)
	w.wantBalance("mallory", poolstate.Balance{Provisional: btc})

	w.correct(op, nil, 0, 1, 2)
	w.mine(1) // The pool nodes still say that mallory owns all.
	w.wantBalance("mallory", poolstate.Balance{Undecided: btc})

	w.credited[op] = right
	w.correct(op, right, 1, 2, 3)
	w.wantBalance("alice", poolstate.Balance{Provisional: 6e7})
	w.skip(98)
	w.mine(3)
	w.wantPaid("alice", 6e7, 1)
	w.wantUnpaid("mallory")
	w.wantExactAccounts()
}

// TestCreditedFundsNeverChangeOwner checks rule pool-6: the decision of the payday is final, even before any
// transaction is mined.
func TestCreditedFundsNeverChangeOwner(t *testing.T) {
	w := newWorld(t, setup{})
	op := w.reward(btc, weights{"alice": 1})
	w.skip(99)
	w.wantState(op, pool.Carry)
	theft := weights{"mallory": 1e8}.table()
	if err := w.Members[0].App.reactor.Correct(op, theft); !errors.Is(err, poolstate.ErrFinal) {
		t.Errorf("Correct = %v, want ErrFinal", err)
	}
	if err := w.Observe(poolstate.Name, poolstate.Credits(op, 1, theft)[0]); !errors.Is(err, poolstate.ErrFinal) {
		t.Errorf("an observation with a threshold of votes gave %v, want ErrFinal", err)
	}
}

// TestCorrectionSurvivesAReorganizedRenewal checks rules pool-6 and pool-17: a correction applies to the reward's
// funds, whichever output they're in.
func TestCorrectionSurvivesAReorganizedRenewal(t *testing.T) {
	w := newWorld(t, setup{})
	op := w.reward(btc, weights{"mallory": 1})
	w.pause(0, 1)
	w.correct(op, weights{"eve": 1e8}.table(), 0, 1, 2)
	w.skip(99)
	w.mine(1)
	renewed := w.pool().UTXOs()[0]
	if renewed.OutPoint == op || renewed.Reward != op || renewed.State != pool.Provisional {
		t.Fatalf("UTXO = %+v, want a provisional renewal of %v", renewed, op)
	}

	w.credited[op] = weights{"alice": 1e8}.table()
	w.correct(op, w.credited[op], 0, 1, 2)
	w.wantBalance("alice", poolstate.Balance{Provisional: renewed.Value})
	w.reorg(1)
	w.wantBalance("alice", poolstate.Balance{Provisional: btc})

	w.mine(2)
	w.unpause()
	w.mine(4)
	w.wantPaid("alice", btc, 1)
	w.wantExactAccounts()
}

// TestOnlyTheMinimumCreditOpensAnAccount checks version 1 of rule pool-7: tiny amounts of work don't earn a row, but
// an existing account doesn't lose anything.
func TestOnlyTheMinimumCreditOpensAnAccount(t *testing.T) {
	params := testParams
	params.MinCredit = 100
	w := newWorld(t, setup{version: 1, params: params})
	w.reward(btc, weights{"alice": 1e8 - 199, "bob": 100, "carol": 99})

	crumbs := equalMiners(1000)
	crumbs["alice"] = 1e8 - 1100
	crumbs["bob"] = 1
	crumbs["carol"] = 99
	if table := w.pool().BalanceTable(w.reward(btc, crumbs)); len(table) != 2 {
		t.Fatalf("the table has %d rows, want those of alice and bob", len(table))
	}

	w.wantBalance("bob", poolstate.Balance{Provisional: 101})
	w.wantBalance("carol", poolstate.Balance{})
	if got := w.check(0, "carol").Statement.MinCredit; got != 100 {
		t.Errorf("the statement publishes a minimum credit of %d sat, want 100", got)
	}
}

// TestOrphanedRewardIsOwedToNobody checks rule pool-17: a reward leaves balances and statement with its block, and the
// state forgets it when it can't return.
func TestOrphanedRewardIsOwedToNobody(t *testing.T) {
	w := newWorld(t, setup{})
	w.reward(btc, weights{"alice": 1})
	w.reorg(1)
	w.wantBalance("alice", poolstate.Balance{})
	if report := w.check(0, "alice"); len(report.UTXOs) != 0 {
		t.Fatalf("the statement lists %+v, want nothing", report.UTXOs)
	}
	w.skip(101)
	if n := w.pool().Items(); n != 0 || count[poolstate.PaydayProposed](w) != 0 {
		t.Fatalf("the state has %d items, and %d paydays were proposed; want none",
			n, count[poolstate.PaydayProposed](w))
	}
}

// TestTableReturnsWithItsBlock checks rule pool-17.
func TestTableReturnsWithItsBlock(t *testing.T) {
	w := newWorld(t, setup{})
	w.reward(1_000_000, weights{"alice": 1})
	original := w.market.Fork()
	for _, site := range w.sites {
		clear(site.shares)
	}
	w.reorg(1)
	w.wantBalance("alice", poolstate.Balance{})
	*w.market = *original
	w.skip(2)
	w.wantBalance("alice", poolstate.Balance{Provisional: 1_000_000})
}

// TestOldUndecidedRewardsAreQueriedInRotation checks rule pool-5: outputs that other miners' coinbases have paid to the
// pool cause a bounded number of queries in each block, and each reward is still queried eventually.
func TestOldUndecidedRewardsAreQueriedInRotation(t *testing.T) {
	w := newWorld(t, setup{unchecked: true})
	tiny := market.Output(w.script(), 1000)
	for range 10 {
		w.mineReward(1000, tiny, tiny, tiny)
	}
	op, block := w.mineReward(900)
	w.skip(100)
	w.Run(moduletest.Hour)
	before := w.sites[0].questions
	w.mine(1)
	if n := w.sites[0].questions - before; n > 16 {
		t.Fatalf("one block made a member ask its pool node %d times, want at most 16", n)
	}
	w.setShares(block, weights{"alice": 1}.shares())
	w.mine(3)
	w.wantState(op, pool.Provisional)
}

// TestMissingTableIsAnnouncedOnce checks rule pool-20: the operator is notified about a pool node that stays silent,
// but not one that's briefly behind.
func TestMissingTableIsAnnouncedOnce(t *testing.T) {
	w := newWorld(t, setup{})
	count := make(map[int]int)
	w.OnEvent = func(m *member, event module.Event) {
		if e, ok := event.(poolstate.BalanceTableMissing); ok && e.Problem == poolstate.ProblemSource && e.Err != nil {
			count[m.Index]++
		}
	}
	_, block := w.mineReward(btc)
	w.read()
	w.Run(3 * moduletest.Second)
	w.setShares(block, weights{"alice": 1}.shares(), 1)
	w.Run(60 * moduletest.Second)
	w.mine(1)
	if count[0] != 1 || count[1] != 0 {
		t.Errorf("announcements by member = %v, want one at member 0 and none at member 1", count)
	}
}
