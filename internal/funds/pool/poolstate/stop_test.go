package poolstate_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/internal/funds/modules/policy"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/sim/moduletest"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// The stages a fan-out can be in when the operators try to stop it.
const (
	notProposed = iota
	unsigned
	inMempool
	rebuilt // in the mempool, without a reward that a fallback payout has taken; a reorg will return it
	inBlock
)

// TestEveryStopHoldsAPayday checks rules pool-9, pool-21, wallet-11 and wallet-21 together. The long level runs every
// combination, the ci level runs all pairs of the three dimensions, and the default level runs the emergency procedure.
func TestEveryStopHoldsAPayday(t *testing.T) {
	kinds := []string{"one reward", "two rewards", "a carry"}
	for b, stops := range moduletest.Stops() {
		for k, kind := range kinds {
			for stage, name := range []string{"not proposed", "unsigned", "in the mempool", "rebuilt", "in a block"} {
				if stage == rebuilt && (kind != "two rewards" || !slices.Contains(stops, moduletest.Cancel)) {
					continue // Unless it's canceled, the rebuilt fan-out simply confirms.
				}
				isEmergency := slices.Equal(stops, []moduletest.Stop{moduletest.Pause, moduletest.Cancel}) &&
					stage != notProposed && stage != inBlock
				if !isEmergency && !level.Pick(false, (b+k+stage)%len(kinds) == 0, true) {
					continue
				}
				t.Run(fmt.Sprint(stops, " ", kind, " ", name), func(t *testing.T) {
					newIncident(t, kind, stage).check(stops)
				})
			}
		}
	}
}

// fallbackDelay is long enough that no fallback payout becomes valid unless a test waits for it, in blocks.
const fallbackDelay = 2000

// An incident is a world in which a payday for a thief has reached a stage.
type incident struct {
	*world
	stage   int
	rewards []wire.OutPoint // empty if the payday spends a carry
	fanOut  wallet.PaymentID
	rootTx  *wire.MsgTx // the fallback payout's transaction that takes a reward in stage rebuilt

	withWrongFallbacks []poolstate.UTXO // the UTXOs whose fallback payouts pay the thief

	isPaused, isRejected bool
}

func newIncident(t *testing.T, kind string, stage int) *incident {
	params := testParams
	params.RenewAfter = 1000
	params.Terms.FallbackDelay = fallbackDelay
	w := &incident{world: newWorld(t, setup{params: params, founders: 2, unchecked: true}), stage: stage}
	w.rewards = append(w.rewards, w.reward(btc, weights{"thief": 1}))
	due := w.market.Height() + 99

	payFirstDayWithin := func(limits policy.Limits) {
		w.setLimits(limits)
		w.skipTo(due)
		w.mine(2)
		w.setLimits(policy.Limits{})
		due = w.pool().NextPayday()
	}
	switch kind {
	case "two rewards": // A limit holds back all of the first payday.
		w.rewards = append(w.rewards, w.reward(btc, weights{"thief": 1}))
		payFirstDayWithin(policy.Limits{Payee: 1})
	case "a carry": // A limit holds back half of it.
		payFirstDayWithin(policy.Limits{Payee: btc / 2})
		w.rewards = nil
	}

	w.skipTo(due - 1)
	if stage == rebuilt {
		tower := w.newWatchtower()
		tower.poll()
		w.rootTx = tower.rootTxOf(w.rewards[1])
	}
	if stage >= unsigned {
		w.market.Mine(1)
		w.read()
		w.fanOut = w.payments()[0].ID
	}
	if stage >= inMempool {
		w.sync()
	}
	w.withWrongFallbacks = w.pool().UTXOs()
	if stage == rebuilt {
		w.takeReward()
	}
	if stage == inBlock {
		w.mine(1)
	}
	return w
}

// takeReward keeps the fan-out from confirming until a fallback payout has spent its second input.
func (w *incident) takeReward() {
	w.market.MineEmpty(fallbackDelay)
	must.Get(w.market.MineBlock(market.Template{Txs: []*wire.MsgTx{w.rootTx}, IgnoreMempool: true}))
	w.sync()

	if p, _ := w.Members[0].App.wallet.Payment(w.fanOut); len(p.Newest().Inputs) != 1 {
		w.t.Fatalf("the fan-out has %d inputs, want it rebuilt with one", len(p.Newest().Inputs))
	}
}

func (w *world) setLimits(limits policy.Limits) {
	for _, m := range w.Members {
		if err := m.App.policy.SetLimits(limits); err != nil {
			w.t.Fatal(err)
		}
	}
	w.Settle()
}

func (w *incident) apply(stop moduletest.Stop) {
	switch stop {
	case moduletest.Pause:
		w.pause(0, 1)
		w.isPaused = true
	case moduletest.Cancel:
		if w.stage == notProposed {
			w.reject()
			return
		}
		var want error
		if w.stage == inBlock {
			want = wallet.ErrCannotCancel
		}
		if err := w.Decide(wallet.Name, wallet.CancelProposal(w.fanOut)).Err; !errors.Is(err, want) {
			w.t.Fatalf("canceling: %v, want %v", err, want)
		}
	case moduletest.Limit:
		w.setLimits(policy.Limits{Payee: 1})
	case moduletest.Retire:
		w.Rotate()
		w.MustDecide(keys.Name, keys.RetireProposal(w.Members[0].Keys.Keys()[0].Name))
	}
}

// reject lets the operators vote against the next proposal. A limit may allow none.
func (w *incident) reject() {
	w.pause(0, 1)
	w.sync()
	w.mine(2)
	if proposed, ok := w.pool().ProposedPayday(); ok {
		w.Refuse(w.Proposal(proposed.Proposal))
		w.isRejected = true
	}
	if !w.isPaused {
		w.unpause()
	}
}

// wantContained checks what a cancellation must achieve long before it is final.
func (w *incident) wantContained(isRetired bool) {
	w.wantCancellation(w.fanOut, wallet.CancellationSucceeded)
	b := w.pool().Balances().Of(account("thief"))
	owned := b.Provisional + b.Credited + b.InFlight
	if open := w.pool().Rewards(); len(open) != len(w.rewards) || (len(open) > 0 && owned > 0) {
		w.t.Errorf("%d of %d rewards are listed, and the thief has %+v", len(open), len(w.rewards), b)
	}
	for _, u := range w.pool().UTXOs() {
		if isRetired && !slices.Equal(u.Script, w.script()) {
			w.t.Errorf("%v is stranded at the retired key", u.OutPoint)
		}
		if u.Payment == w.fanOut {
			w.wantWait(0, poolstate.WaitImmature)
		}
	}
}

// passDay mines until the next payday is paid, if there is one.
func (w *incident) passDay() {
	w.sync()
	w.skip(int(testParams.PaydayEvery))
	w.mine(2)
}

func (w *incident) check(stops []moduletest.Stop) {
	before := w.market.Balance(market.Script("thief"))
	wantPaid := func(want bool) {
		w.t.Helper()
		if got := w.market.Balance(market.Script("thief")) > before; got != want {
			w.t.Fatalf("the payday is paid: %t, want %t; waits: %v", got, want, w.Members[0].Waits())
		}
	}

	for _, stop := range stops {
		w.apply(stop)
	}
	if w.stage == rebuilt {
		must.Do(w.t, w.market.Reorg(1))
		w.market.Evict(w.rootTx.TxHash())
	}
	has := func(b moduletest.Stop, lastStage int) bool {
		return slices.Contains(stops, b) && w.stage <= lastStage
	}
	isCanceled := has(moduletest.Cancel, rebuilt) && w.stage != notProposed
	isStopped := isCanceled || w.isRejected || has(moduletest.Limit, notProposed)

	w.passDay()
	if isCanceled {
		w.passDay()
		w.wantContained(slices.Contains(stops, moduletest.Retire))
		w.skip(wallet.FinalDepth - 2*int(testParams.PaydayEvery))
	}
	w.passDay()
	wantPaid(!isStopped && !has(moduletest.Pause, rebuilt))

	w.unpause()
	w.passDay()
	wantPaid(!isStopped)
	if !isCanceled && !w.isRejected {
		return
	}

	// Only the operators' next decision moves the funds.
	w.Members[0].Restart()
	w.setLimits(policy.Limits{})
	w.passDay()
	wantPaid(false)

	if w.rewards == nil || w.isRejected {
		w.wantWait(0, policy.WaitOperator)
		w.wantWait(0, policy.WaitRefused)
		for _, m := range w.Members {
			m.Cosponsor(w.SystemProposals(poolstate.Name)[0])
		}
		w.passDay()
		wantPaid(true)
		return
	}

	w.wantWait(0, poolstate.WaitUndecided)
	for _, u := range w.withWrongFallbacks {
		if utxo, _ := w.market.TXO(u.OutPoint); utxo.SpentAt == 0 {
			w.t.Errorf("the fallback payout of %v can still pay the wrong table", u.OutPoint)
		}
	}

	for _, reward := range w.rewards {
		if got := w.pool().CanceledBalanceTable(reward); !slices.Equal(got, w.credited[reward]) {
			w.t.Errorf("the canceled table is %v, want %v", got, w.credited[reward])
		}
		w.credited[reward] = weights{"alice": uint64(btc)}.table()
		w.correct(reward, w.credited[reward], 0, 1)
	}

	w.passDay()
	wantPaid(false)
	if len(w.pool().UTXOs()) > 0 {
		w.t.Errorf("the corrected tables are not paid; waits: %v", w.Members[0].Waits())
	}
	w.wantExactAccounts()
}
