package poolstate_test

import (
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/policy"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/testutil/level"
)

// TestLimitSlowsPaydays checks rules pool-9 and pool-20: anything over a limit is paid the next day. A single member's
// tiny limit doesn't slow anything down.
func TestLimitSlowsPaydays(t *testing.T) {
	level.Need(t, level.CI)
	cases := map[string]struct {
		limits policy.Limits
		first  bitcoin.Sat // what the large miner gets on the first day
		others bitcoin.Sat // what other modules use of the daily limit
	}{
		"daily": {policy.Limits{Daily: 3 * btc}, btc, btc},
		"spend": {policy.Limits{Spend: 2 * btc}, btc, 0},
		"payee": {policy.Limits{Payee: 2 * btc}, 2 * btc, 0},
	}

	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, setup{unchecked: name != "spend", limits: c.limits})
			for _, m := range w.Members {
				m.App.policy.AddQueue(func() bitcoin.Sat { return c.others })
			}
			if err := w.Members[3].App.policy.SetLimits(policy.Limits{Payee: 1, Spend: 1}); err != nil {
				t.Fatal(err)
			}

			w.reward(4*btc, weights{"whale": 3, "alice": 1})
			w.skip(99)
			w.wantBalance("whale", poolstate.Balance{Credited: 3*btc - c.first, InFlight: c.first})
			w.wantWait(0, poolstate.WaitLimit)

			w.mine(2)
			w.wantPaid("whale", c.first, 1)
			w.wantPaid("alice", btc, 1)

			w.skip(wallet.OutflowBlocks)
			w.mine(2)
			if got := w.market.Balance(market.Script("whale")); got < 3*btc-10_000 {
				t.Errorf("after two days the large miner has %v, want 3 BTC less fees", got)
			}
			w.wantExactAccounts()
			w.wantIdle()
		})
	}
}

// TestRefusedPaydayIsReported checks rules policy-2, policy-4 and pool-20. The refusal counts even though the limits
// ruled out the proposal too.
func TestRefusedPaydayIsReported(t *testing.T) {
	w := newWorld(t, setup{})
	for i, limits := range []policy.Limits{{Spend: btc / 2}, {Payee: btc / 2}} {
		if err := w.Members[2+i].App.policy.SetLimits(limits); err != nil {
			t.Fatal(err)
		}
	}
	w.reward(btc, weights{"alice": 1})
	w.skip(99)
	w.wantWait(3, poolstate.WaitLimit)
	for _, m := range w.Members[:2] {
		m.Vote(w.Proposals(poolstate.Name)[0], false)
	}
	w.wantWait(3, policy.WaitRefused)
	w.skipTo(w.pool().NextPayday())
	w.wantWait(0, policy.WaitOperator)
	w.wantWait(0, policy.WaitRefused)
}

// TestUnequalLimitsDoNotStopPaydays checks rule pool-9. The last member never votes yes, whatever limits it states.
func TestUnequalLimitsDoNotStopPaydays(t *testing.T) {
	level.Need(t, level.CI)
	for name, limits := range map[string][4]policy.Limits{
		"one low limit":  {{Spend: btc}},
		"crossed limits": {{Spend: 2 * btc}, {Payee: btc}},
		"misleading":     {{Spend: btc}, {}, {}, {Payee: 1}},
		"no votes":       {{Spend: btc}},
	} {
		t.Run(name, func(t *testing.T) {
			params := testParams
			params.RenewAfter, params.Terms.FallbackDelay = 250, 300 // no renewal voids a proposal
			w := newWorld(t, setup{params: params, unchecked: name != "misleading"})
			for i, m := range w.Members {
				if err := m.App.policy.SetLimits(limits[i]); err != nil {
					t.Fatal(err)
				}
			}
			w.pause(3)
			w.reward(4*btc, weights{"whale": 3, "alice": 1})
			w.skip(99)
			for range 3 {
				if name == "no votes" {
					w.Members[3].Vote(w.SystemProposals(poolstate.Name)[0], false)
				}
				w.skip(int(testParams.PaydayEvery))
			}
			w.mine(2)
			if got := w.market.Balance(market.Script("alice")); got < btc/2-10_000 {
				t.Errorf("after three days the small miner has %v, want half a bitcoin or more", got)
			}
		})
	}
}

// TestPaydaysRecoverFromTheBackoff checks rule pool-9: a pause doesn't give one member's tiny limit any lasting effect.
func TestPaydaysRecoverFromTheBackoff(t *testing.T) {
	level.Need(t, level.CI)
	w := newWorld(t, setup{unchecked: true})
	if err := w.Members[3].App.policy.SetLimits(policy.Limits{Spend: 1}); err != nil {
		t.Fatal(err)
	}
	w.pause(0)
	w.reward(btc, weights{"alice": 1})
	w.skip(99)
	for day := range 5 { // all and a half are proposed, and then a quarter, a half and the rest are paid
		w.skip(int(testParams.PaydayEvery))
		if day > 1 {
			w.unpause()
			w.sync()
			w.mine(2)
		}
	}
	if got := w.market.Balance(market.Script("alice")); got < btc-10_000 {
		t.Errorf("after three paydays the miner has %v, want 1 BTC less fees", got)
	}
}

// TestRaisedLimitPaysTheRestOnce checks rule pool-9 for operators who raise a limit while a payday is unconfirmed.
func TestRaisedLimitPaysTheRestOnce(t *testing.T) {
	w := newWorld(t, setup{unchecked: true, limits: policy.Limits{Spend: btc}})
	w.reward(4*btc, weights{"whale": 1})
	w.skip(99)
	w.wantWait(0, poolstate.WaitLimit)

	w.setLimits(policy.Limits{})
	w.skipTo(w.pool().NextPayday())
	w.mine(2)

	if got := w.market.Balance(market.Script("whale")); got < 4*btc-10_000 || got > 4*btc {
		t.Errorf("after the next payday the miner has %v, want 4 BTC less fees", got)
	}
	w.wantExactAccounts()
	w.wantIdle()
}

// TestConflictedPaydayCountsTowardTheDailyLimit checks rule policy-3. A reorg can revive the fan-out, which then pays
// without another vote.
func TestConflictedPaydayCountsTowardTheDailyLimit(t *testing.T) {
	cases := map[string]struct {
		version uint32
		upgrade bool
		counts  bool
	}{
		"version 1": {version: 1},
		"version 2": {version: 2, counts: true},
		"upgrade":   {version: 1, upgrade: true, counts: true},
	}

	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, setup{version: c.version, limits: policy.Limits{Daily: 3 * btc}})
			fanOut := w.conflictPayday()
			if c.upgrade {
				w.Upgrade(poolstate.Name)
				w.Members[0].Restart()
			}
			w.mine(1)

			// The fallback payout's batch output always counts, and it's worth less than 1 BTC.
			if used := w.Members[0].App.policy.Used(); (used > 2*btc) != c.counts {
				t.Errorf("%v of the limit is used, want the payday's 2 BTC to count: %t", used, c.counts)
			}

			w.reorg(2, fanOut)
			w.mine(3)
			w.wantPaid("bob", btc, 1)
			if used := w.Members[0].App.policy.Used(); used < 2*btc || used > 2*btc+10_000 {
				t.Errorf("%v of the limit is used after the reorg, want the payday once", used)
			}
		})
	}
}

// conflictPayday decides a payday of 2 BTC, and then has a fallback payout take its conflict input. It returns the
// signed fan-out.
func (w *world) conflictPayday() *wire.MsgTx {
	taken := w.reward(btc, weights{"alice": 1})
	w.reward(btc, weights{"bob": 1})
	wt := w.newWatchtower()
	wt.poll()
	rootTx := wt.rootTxOf(taken)
	w.skip(100)
	fanOut := w.market.Mempool()[0]
	w.market.MineEmpty(100)

	if _, err := w.market.MineBlock(market.Template{Txs: []*wire.MsgTx{rootTx}, IgnoreMempool: true}); err != nil {
		w.t.Fatal(err)
	}
	w.sync()
	return fanOut
}
