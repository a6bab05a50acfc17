//go:build legacy

package federation

import (
	"errors"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/pool"
	"github.com/frostfed/frostfed/protocols"
)

// Operators see which miners two members disagree about, and by how much.
func TestDiffReward(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 5, nil)
	w.newKey("pool")
	liars := pool.Apportion(1_000_000, workers(40))[3].Script
	coin := w.reward(1_000_000, func(member int) pool.Weights {
		shares := workers(40)
		if member == 2 {
			shares[liars] *= 3
		}
		return shares
	}, 0, 1, 2)
	id := func(i int) protocols.NodeID { return w.configs[i].Self }
	diff, err := w.cores[0].DiffReward(coin, id(2))
	w.must(err)
	var mine, theirs, gained bitcoin.Sat
	for i, row := range diff.Rows {
		if i > 0 && row.size() > diff.Rows[i-1].size() {
			t.Errorf("row %d differs more than the one before it", i)
		}
		mine, theirs, gained = mine+row.Own, theirs+row.Theirs, gained+max(0, row.Theirs-row.Own)
	}
	first := diff.Rows[0]
	if first.Script != liars || first.Theirs < 2*first.Own || diff.Differs != first.Theirs-first.Own || gained != diff.Differs || mine != theirs ||
		diff.Miners != 40 || diff.Owners != w.cores[2].rewards[coin].owners {
		t.Errorf("%+v", diff)
	}
	for _, c := range []struct {
		who, with int
		want      error
	}{{0, 1, ErrSameTable}, {0, 3, ErrNoTable}, {4, 0, ErrNoOwnTable}} {
		if _, err := w.cores[c.who].DiffReward(coin, id(c.with)); !errors.Is(err, c.want) {
			t.Errorf("member %d with %d: %v, want %v", c.who, c.with, err, c.want)
		}
	}
	for _, i := range []int{3, 4} {
		w.do(i, func(core *Core) (Effects, error) {
			return core.RewardShared(w.Now, w.blocks[len(w.blocks)-1].BlockHash(), pool.Shares{Weights: workers(40)})
		})
	}
	if _, err := w.cores[0].DiffReward(coin, id(2)); !errors.Is(err, ErrRewardUnknown) {
		t.Errorf("after the members agreed: %v", err)
	}
}

// Operators see by how many shares a pool node was behind, also after a restart.
func TestPoolNodeIsBehind(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 5, nil)
	w.newKey("pool")
	address := w.poolAddress(0)
	w.mine(address.Script, 1_000_000)
	coin := wire.OutPoint{Hash: w.blocks[len(w.blocks)-1].Transactions[0].TxHash()}
	for i, newest := range []uint64{1000, 1000, 997, 0} { // the pool node of the last one does not number them
		weights := workers(40 - i/2)
		w.do(i, func(core *Core) (Effects, error) {
			return core.RewardShared(w.Now, w.blocks[len(w.blocks)-1].BlockHash(), pool.Shares{Weights: weights, Newest: newest})
		})
	}
	for _, when := range []string{"before", "after"} {
		for _, c := range []struct {
			who, with int
			want      int64
		}{{0, 2, 3}, {2, 0, -3}, {0, 3, 0}} {
			if diff, err := w.cores[c.who].DiffReward(coin, w.configs[c.with].Self); err != nil || diff.Behind != c.want {
				t.Errorf("%s a restart, member %d with %d: %d shares, want %d; %v", when, c.who, c.with, diff.Behind, c.want, err)
			}
		}
		if tables := w.poolCoin(0, coin).Tables; tables[2].Behind != 3 || tables[1].Behind != 0 {
			t.Errorf("%s a restart: %+v", when, tables)
		}
		w.kill(0)
		w.start(0)
		w.run()
	}
}
