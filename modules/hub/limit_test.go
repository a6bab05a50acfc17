package hub_test

import (
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/modules/approval"
	"github.com/frostfed/frostfed/modules/hub"
	"github.com/frostfed/frostfed/modules/wallet"
	"github.com/frostfed/frostfed/test/sim/market"
)

// TestLimitSlowsPaydays checks rules P9 and P20: what exceeds a limit is paid on the next day. One member's tiny limit
// slows nothing.
func TestLimitSlowsPaydays(t *testing.T) {
	for name, c := range map[string]struct {
		limits approval.Limits
		first  bitcoin.Sat // what the large miner gets on the first day
		others bitcoin.Sat // what other modules use of the daily limit
	}{
		"daily": {approval.Limits{Daily: 3 * btc}, btc, btc},
		"spend": {approval.Limits{Spend: 2 * btc}, btc, 0},
		"payee": {approval.Limits{Payee: 2 * btc}, 2 * btc, 0},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, setup{unchecked: name != "spend", limits: c.limits})
			for _, m := range w.Members {
				m.App.approval.AddQueue(func() bitcoin.Sat { return c.others })
			}
			if err := w.Members[3].App.approval.SetLimits(approval.Limits{Payee: 1, Spend: 1}); err != nil {
				t.Fatal(err)
			}
			w.reward(4*btc, weights{"whale": 3, "alice": 1})
			w.skip(99)
			w.wantBalance("whale", hub.Balance{InFlight: c.first, Credited: 3*btc - c.first})
			w.wantWait(0, hub.WaitLimit)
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

// TestRefusedPaydayIsReported checks rules V2 and P20.
func TestRefusedPaydayIsReported(t *testing.T) {
	w := newWorld(t, setup{})
	w.reward(btc, weights{"alice": 1})
	w.pause(0, 1)
	w.skip(99)
	for _, m := range w.Members[:2] {
		m.Vote(w.Proposals(hub.Name)[0], false)
	}
	w.wantWait(3, approval.WaitRefused)
}
