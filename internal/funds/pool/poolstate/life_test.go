package poolstate_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/policy"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/testutil/hoard"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/pool"
)

// The accounts must stay exact under any mix of cancellations, corrections, limits, retirements and reorgs.
func TestRandomCancellationsKeepExactAccounts(t *testing.T) {
	level.Need(t, level.CI)
	for seed := range level.Seeds(level.Pick(0, 1, 16)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { cancelAtRandom(t, rand.New(rand.NewPCG(seed, 9))) })
	}
}

// newHoard returns a miner that keeps whatever the members broadcast.
func (w *world) newHoard(r *rand.Rand) *hoard.Hoard {
	var nodes []*market.Node
	for _, site := range w.sites {
		nodes = append(nodes, site.node)
	}
	return hoard.New(w.market, r, nodes...)
}

// stall adds enough empty blocks for the pending payments to be bumped.
func (w *world) stall() {
	w.market.MineEmpty(wallet.BumpAge)
	w.sync()
}

func cancelAtRandom(t *testing.T, r *rand.Rand) {
	poolstate.ShrinkChunks(t)
	w := newWorld(t, setup{unchecked: true, limits: policy.Limits{Spend: btc}})
	miner := w.newHoard(r)
	var rewards []wire.OutPoint
	for range 4 {
		rewards = append(rewards, w.reward(btc, weights{"alice": 1 + r.Uint64N(9), "bob": 1}))
		w.skip(1 + r.IntN(15))
	}
	w.skip(75)

	wasCanceled := make(map[wire.OutPoint]bool)
	for range 40 {
		for _, reward := range rewards {
			wasCanceled[reward] = wasCanceled[reward] || len(w.pool().CanceledBalanceTable(reward)) > 0
		}

		switch r.IntN(12) {
		case 0, 1, 2:
			for _, p := range w.payments() {
				w.Decide(wallet.Name, wallet.CancelProposal(p.ID))
			}
			w.sync()
		case 3, 4:
			w.stall()
			miner.Mine(r.IntN(25))
			w.sync()
		case 5:
			w.market.SetFeeRate(bitcoin.PerVByte([]int64{1, 2, 30, 900}[r.IntN(4)]))
			w.mine(2)
		case 6:
			if all := w.Members[0].Keys.Keys(); len(all) < 3 {
				w.Rotate()
				w.MustDecide(keys.Name, keys.RetireProposal(all[len(all)-1].Name))
			}
		case 7:
			reward := rewards[r.IntN(4)]
			table := weights{fmt.Sprint("carol", r.Uint32()): uint64(btc)}.table()
			if wasCanceled[reward] { // The fan-out can still confirm, and pay the old table.
				table = w.credited[reward]
			}
			if w.Members[0].App.reactor.Correct(reward, table) == nil {
				w.correct(reward, table, 1, 2)
				w.credited[reward] = table
			}
		default:
			w.skip([]int{1, 1, 20, 50}[r.IntN(4)])
		}
	}

	// The operators close the pool, which must then pay out everything.
	w.market.SetFeeRate(bitcoin.PerVByte(1))
	w.MustDecide(poolstate.Name, poolstate.CloseProposal())
	for i := 0; i < 30 && len(w.pool().UTXOs()) > 0; i++ {
		for _, u := range w.pool().UTXOs() { // the rewards of a canceled payday wait for the operators
			if u.State == pool.Undecided {
				w.correct(u.Reward, w.credited[u.Reward], 0, 1, 2)
			}
		}
		for _, m := range w.Members { // and so does the next payday after a canceled carry
			for _, proposal := range w.SystemProposals(poolstate.Name) {
				m.Cosponsor(proposal)
			}
		}
		w.skip(20)
	}

	w.Refusals = nil
	w.wantExactAccounts()
	if n := count[wallet.UnrecognizedSpendSeen](w); n > 0 {
		t.Errorf("the wallet saw %d unrecognized spends, want none", n)
	}
	if left := w.pool().UTXOs(); len(left) > 0 {
		t.Errorf("left: %+v; waits: %v", left, w.Members[0].Waits())
	}
}
