package sim

import (
	"testing"

	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/sim/market"
)

// withReward returns a world whose pool has one immature reward with a table.
func withReward(t *testing.T) (*World, *reward) {
	t.Helper()
	needMockCrypto(t)
	w := funded(t, Config{Founders: 4}, Funds{Pool: true})
	w.MineReward()
	w.Settle()
	return w, w.economy.pool.rewards[0]
}

// TestDisputeOutlastsARestartAndARestore checks rule pool-6: two of four members hold up a payday until their operators
// withdraw the dispute, even though one restarts before the log has its vote and the other loses its table.
func TestDisputeOutlastsARestartAndARestore(t *testing.T) {
	w, r := withReward(t)
	restarted, restored := w.Nodes[0], w.Nodes[1]
	backup := restored.Backup()

	d := w.economy.pool.dispute(r, []*Node{restarted, restored})
	restarted.Crash()
	restarted.Start()
	w.Run(2 * blockInterval)
	restored.Restore(backup, Declared)
	restored.Start()
	w.Mine(chainstate.FinalDepth)
	w.Run(5 * blockInterval)
	if r.wasInPayday {
		t.Fatal("the payday passed during the dispute")
	}

	d.end(withdrawn)
	w.Settle()
	if got := w.economy.received(market.Script(r.miner)); got < BTC*99/100 {
		t.Errorf("the miner received %v, want what the first table gave it", got)
	}
}

// TestDisputeTakesBackAYesVote checks rule pool-6 with members that have already voted for the payday. The dispute is
// then upheld.
func TestDisputeTakesBackAYesVote(t *testing.T) {
	w, r := withReward(t)
	w.Pause(w.Nodes[2], 9*blockInterval)
	w.Pause(w.Nodes[3], 9*blockInterval)
	w.Run(10 * Second)
	w.Mine(chainstate.FinalDepth)
	w.Run(blockInterval)

	d := w.economy.pool.dispute(r, w.Nodes[:2])
	w.Run(10 * blockInterval)
	d.end(upheld)
	w.Settle()

	if got := w.economy.received(market.Script("overlooked " + r.miner)); got < BTC*9/100 {
		t.Errorf("the overlooked miner received %v, want about 0.1 BTC", got)
	}
}

// TestPaydayTakesAllMatureRewards checks rule pool-8.
func TestPaydayTakesAllMatureRewards(t *testing.T) {
	w, _ := withReward(t)
	w.MineReward()
	w.Settle()

	w.Mine(chainstate.FinalDepth)
	w.Settle()

	if got := w.economy.clients.reached[reachedSeveralRewards]; got != 1 {
		t.Errorf("%d paydays had several rewards, want 1", got)
	}
}

// TestRenewalsKeepToTheirBound checks rule pool-13 with a reward that a pause keeps from being paid, and then with the
// small miners' carry.
func TestRenewalsKeepToTheirBound(t *testing.T) {
	w, _ := withReward(t)
	wait := func(blocks int) {
		for range blocks / 30 {
			w.Mine(30)
			w.Run(2 * blockInterval)
		}
	}

	w.Pause(w.Nodes[2], 18*blockInterval)
	w.Pause(w.Nodes[3], 18*blockInterval)
	wait(2 * renewalAge)
	w.Settle()
	wait(2 * renewalAge)

	if got := w.economy.clients.reached[reachedRenewal]; got != 2 {
		t.Errorf("%d renewals began, want two for the reward and none for the carry", got)
	}
}
