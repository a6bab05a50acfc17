package poolstate_test

import (
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/funds/ledger"
	"github.com/frostfed/frostfed/internal/funds/modules/policy"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/funds/pool/history"
	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/pool"
)

// A historian maintains the payment history for a world.
type historian struct {
	*history.History
	journal  *ledger.Journal
	revision uint64
}

// An unsyncedFile saves the time that it takes to make a ledger durable.
type unsyncedFile struct{ *os.File }

func (unsyncedFile) Sync() error { return nil }

// view returns the world's payment history once it's complete.
func (w *world) view() *history.View {
	w.t.Helper()
	if w.history == nil {
		dir := w.t.TempDir()
		file := must.Get(os.Create(filepath.Join(dir, "ledger")))
		w.t.Cleanup(func() { file.Close() })
		journal := ledger.NewSmallJournal(unsyncedFile{file})
		w.history = &historian{journal: journal, History: history.New(history.Config{
			Dir:     dir,
			Network: bitcoin.Regtest,
			Ledger:  journal,
			Node:    w.market.NewNode(),
			Log:     slog.New(slog.DiscardHandler),
		})}
	}

	must.Get(w.history.journal.Append(w.Running()[0].App.wallet.Head(), w.Events))
	overview := w.Running()[0].App.reactor.Overview()

	// Revisions from different processes can't be compared, and the world's members come and go.
	w.history.revision++
	overview.Revision = w.history.revision
	w.history.Update(overview)
	must.Do(w.t, w.history.Sync(w.t.Context()))
	return w.history.Update(overview)
}

// activity returns an account's activity of the given kinds.
func activity(view *history.View, id pool.AccountID, kinds ...history.Kind) []history.Activity {
	isOther := func(a history.Activity) bool { return !slices.Contains(kinds, a.Kind) }
	return slices.DeleteFunc(view.Earnings(id).Activity, isOther)
}

// checkHistory checks that the accounts' balances add up to what the pool holds, and that the history lists exactly the
// outputs that they received.
func (w *world) checkHistory(accounts []pool.AccountID, held bitcoin.Sat) {
	w.t.Helper()
	view := w.view()
	total := view.Balances.Total
	if sum := total.Undecided + total.Provisional + total.Credited + total.InFlight; sum != held {
		w.t.Fatalf("the total balance is %+v, want it to add up to %d", total, held)
	}

	for _, id := range accounts {
		b := view.Balances.Of(id)
		var owned bitcoin.Sat
		for _, u := range w.pool().UTXOs() {
			owned += w.pool().BalanceTable(u.OutPoint).Find(id).Amount
		}
		if sum := b.Provisional + b.Credited + b.InFlight; sum != owned {
			w.t.Fatalf("the balance of %s is %+v, want it to add up to %d", id.Text(bitcoin.Regtest), b, owned)
		}

		received := w.market.Received(id.Script())
		payments := activity(view, id, history.KindCoinbase, history.KindPayday, history.KindFallback)
		isWrong := func(p history.Activity) bool {
			return !slices.ContainsFunc(received, func(o market.TXO) bool {
				return o.OutPoint.Hash == p.TxID && o.Value == p.Amount && o.Height == p.Height
			})
		}
		if len(payments) != len(received) || slices.ContainsFunc(payments, isWrong) {
			w.t.Fatalf("the payments to %s are %+v, want %+v", id.Text(bitcoin.Regtest), payments, received)
		}

		// The history is only updated when a test looks at it, so it may have missed a table. It must never be wrong.
		for _, credit := range activity(view, id, history.KindCredit) {
			table, ok := w.credited[wire.OutPoint{Hash: credit.TxID}]
			if want := table.Find(id).Amount; ok && credit.Unknown == "" && credit.Amount != want {
				w.t.Fatalf("%s was credited %+v, want %d sat", id.Text(bitcoin.Regtest), credit, want)
			}
		}
	}
}

// wantProgress checks the state of the latest payday and the states of the final rewards, and returns that payday.
func (w *world) wantProgress(want poolstate.PaydayState, wantRewards ...history.RewardState) poolstate.RecentPayday {
	w.t.Helper()
	view := w.view()
	paydays := view.RecentPaydays()
	if len(paydays) == 0 || paydays[0].State != want {
		w.t.Fatalf("the paydays are %+v, want the latest to be %s", paydays, want)
	}
	states := xslices.Map(view.PastRewards(), func(r history.Reward) history.RewardState { return r.State })
	if !slices.Equal(states, wantRewards) {
		w.t.Fatalf("the final rewards are %v, want %v", states, wantRewards)
	}
	w.checkAccounts()
	return paydays[0]
}

func TestHistoryFollowsAPaydayThroughBumpsAndReorgs(t *testing.T) {
	w := newWorld(t, setup{founders: 2, unchecked: true})
	w.reward(btc, weights{"alice": 74_999, "bob": 25_000, "tiny": 1})
	w.pause(0, 1)
	w.skip(99)
	w.wantProgress(poolstate.StateProposed)
	w.wantBalance("bob", poolstate.Balance{Provisional: btc / 4})

	w.unpause()
	w.sync()
	first := w.wantProgress(poolstate.StatePaying, history.Paying).TxIDs
	w.wantBalance("bob", poolstate.Balance{InFlight: btc / 4})
	w.wantBalance("tiny", poolstate.Balance{Credited: 1000})

	w.market.SetFeeRate(bitcoin.PerVByte(20))
	w.market.MineEmpty(wallet.BumpAge)
	w.sync()
	fanOut := w.market.Mempool()[0].TxHash()
	if got := w.wantProgress(poolstate.StatePaying, history.Paying).TxIDs; len(got) != 1 || got[0] != fanOut {
		t.Fatalf("after a fee bump, the txids are %v, want %v", got, fanOut)
	}
	if first[0] == fanOut {
		t.Fatal("the fee wasn't bumped")
	}

	w.market.SetFeeRate(bitcoin.PerVByte(1))
	w.mine(1)
	height := w.market.Height()
	txids := []chainhash.Hash{fanOut, w.market.Mempool()[0].TxHash()}
	w.wantProgress(poolstate.StatePaying, history.Paying)
	w.mine(1)
	got := w.wantProgress(poolstate.StatePaid, history.Paid)
	if got.Height != height || got.Payees != 2 || got.Amount != btc-1000 || !slices.Equal(got.TxIDs, txids) {
		t.Fatalf("the payday is %+v, want 2 payees, %d sat, block %d and the txids %v", got, btc-1000, height, txids)
	}

	w.reorg(1)
	w.wantProgress(poolstate.StatePaying, history.Paying)
	w.reorg(w.market.Depth(fanOut))
	w.wantProgress(poolstate.StatePaying, history.Paying)
	w.wantBalance("bob", poolstate.Balance{InFlight: btc / 4})

	w.mine(3)
	w.skip(wallet.FinalDepth)
	w.wantProgress(poolstate.StatePaid, history.Paid)

	var fees bitcoin.Sat
	for name, balance := range map[string]bitcoin.Sat{"alice": 0, "bob": 0, "tiny": 1000} {
		earnings := w.view().Earnings(account(name))
		fees += earnings.Fees(balance)
		earnings.Start = 1
		if got := earnings.Fees(balance); got != 0 {
			t.Errorf("with payments missing, %s's fees are %d, want none to be claimed", name, got)
		}
	}
	if fees != w.fees() {
		t.Errorf("the miners' fees add up to %d sat, want %d", fees, w.fees())
	}
}

func TestCanceledPaydayIsNotInFlight(t *testing.T) {
	w := newWorld(t, setup{founders: 2, unchecked: true})
	reward := w.reward(btc, weights{"alice": 1})
	w.skip(99)
	w.MustDecide(wallet.Name, wallet.CancelProposal(w.payments()[0].ID))
	w.sync()
	w.wantProgress(poolstate.StatePaying) // until the cancellation confirms
	w.wantBalance("alice", poolstate.Balance{Undecided: btc})
	w.mine(1)
	w.wantProgress(poolstate.StateCanceled)
	if !w.view().HasCanceled {
		t.Error("the history doesn't say that the reward's payday was canceled")
	}

	// The history follows the reward through the cancellation's output.
	w.correct(reward, w.credited[reward], 0, 1)
	if w.view().HasCanceled {
		t.Error("the history still reports the cancellation after the reward was divided again")
	}
	w.skip(int(testParams.PaydayEvery))
	w.mine(4)
	w.wantProgress(poolstate.StatePaid, history.Paid)
}

func TestPaydayIsOnlyCanceledWhileItsCancellationIsConfirmed(t *testing.T) {
	w := newWorld(t, setup{founders: 2, unchecked: true})
	w.reward(btc, weights{"alice": 1})
	w.skip(99)
	original := w.market.Mempool()[0]
	w.MustDecide(wallet.Name, wallet.CancelProposal(w.payments()[0].ID))
	w.sync()
	w.mine(1)
	w.wantProgress(poolstate.StateCanceled)

	w.reorg(1)
	w.wantProgress(poolstate.StatePaying)

	w.reorg(1, original)
	w.wantProgress(poolstate.StatePaying, history.Paying)
	w.wantBalance("alice", poolstate.Balance{InFlight: bitcoin.Sat(original.TxOut[0].Value)})
	w.mine(1)
	w.wantProgress(poolstate.StatePaid, history.Paid)
}

func TestPaydayCountsABatchThatAFallbackPaid(t *testing.T) {
	w := newWorld(t, setup{founders: 2, unchecked: true, limits: policy.Limits{Spend: btc}})
	w.reward(2*btc, weights{"alice": 1, "bob": 1})
	w.skip(99)
	want := w.wantProgress(poolstate.StatePaying, history.Paying)
	wt := w.newWatchtower()
	wt.poll()

	// The watchtower pays the batch output, and also the carry, which isn't part of the payday.
	w.stopAll()
	w.market.SetFeeRate(bitcoin.PerVByte(1))
	for _, blocks := range []int{1, int(testParams.Terms.FallbackDelay), 1, 1} {
		w.market.Mine(blocks)
		wt.send(w.market)
	}
	w.startAll()

	got := w.wantProgress(poolstate.StatePaid, history.Paid)
	if got.Payees != want.Payees || got.Amount != want.Amount || len(got.TxIDs) != 2 {
		t.Errorf("the payday is %+v, want %d payees, %d sat and 2 transactions", got, want.Payees, want.Amount)
	}
}

func TestHistoryFollowsAFallbackThatDefeatsAPayday(t *testing.T) {
	w := newWorld(t, setup{founders: 2, unchecked: true})
	taken := w.reward(btc, weights{"alice": 1})
	w.reward(btc, weights{"bob": 1})
	wt := w.newWatchtower()
	wt.poll()
	rootTx := wt.rootTxOf(taken)
	w.skip(100)
	w.market.MineEmpty(100)
	must.Get(w.market.MineBlock(market.Template{Txs: []*wire.MsgTx{rootTx}, IgnoreMempool: true}))
	w.sync()
	w.wantProgress(poolstate.StateCanceled, history.Credited, history.Paying)

	due := must.Get(wt.Due(utxoSet{w.market}, w.market.Height(), 0))
	tier := xslices.Find(due, func(tx *wire.MsgTx) bool { return tx.TxIn[0].PreviousOutPoint.Hash == rootTx.TxHash() })
	must.Get(w.market.MineBlock(market.Template{Txs: []*wire.MsgTx{tier}, IgnoreMempool: true}))
	w.sync()
	w.wantProgress(poolstate.StateCanceled, history.Credited, history.Paid)
	if got := activity(w.view(), account("alice"), history.KindFallback); len(got) != 1 {
		t.Errorf("alice's fallback payouts are %+v, want one", got)
	}
}
