package federation

import (
	"cmp"
	"maps"
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/internal/legacy/federation/ledger"
)

// Rewards of blocks that left the chain are owed to nobody, and the log forgets them. A member remembers them for a while,
// so that people see where they went.

const (
	orphanAge  = 2 * 144 // blocks after its own for which an orphaned reward is shown: a day or more, as it is at most 100 deep
	maxOrphans = 100     // that are remembered
)

func orphanKey(o wire.OutPoint) string { return "B/" + outPointKey(o) }

func orphanOf(coin wire.OutPoint) PoolCoin {
	return PoolCoin{Output: ledger.Output{Coin: bitcoin.Coin{OutPoint: coin}, Coinbase: true}, State: PoolOrphaned}
}

func (c *PoolCoin) formOrphan(f *codec.Codec) {
	f.Const(recordVersion)
	codec.Int(f, 4, &c.Height)
	codec.Int(f, 8, &c.Amount)
	codec.Int(f, 4, &c.Accounts)
	f.Rest(&c.Script)
}

// noteOrphans remembers the rewards of the blocks from a height on, which are about to leave the chain.
func (c *Core) noteOrphans(out *Effects, from bitcoin.Height) {
	coins, paid := c.poolCoins()
	for _, coin := range append(coins, paid...) {
		if coin.Coinbase && coin.Height >= from {
			orphan := orphanOf(coin.OutPoint)
			orphan.Amount, orphan.Height, orphan.Accounts, orphan.Script = coin.Amount, coin.Height, coin.Accounts, coin.Script
			c.orphans[coin.OutPoint] = orphan
			c.save(out, orphanKey(coin.OutPoint), orphan.formOrphan)
		}
	}
	c.forgetOrphans(out)
}

// forgetOrphans forgets those that are no longer shown.
func (c *Core) forgetOrphans(out *Effects) {
	for i, o := range c.sortedOrphans() {
		if i >= maxOrphans || c.height() > o.Height+orphanAge {
			delete(c.orphans, o.OutPoint)
			c.persist(out, orphanKey(o.OutPoint), nil)
		}
	}
}

// sortedOrphans has those of the newest blocks first.
func (c *Core) sortedOrphans() []PoolCoin {
	return slices.SortedFunc(maps.Values(c.orphans), func(a, b PoolCoin) int {
		return cmp.Or(cmp.Compare(b.Height, a.Height), bitcoin.CompareOutPoints(a.OutPoint, b.OutPoint))
	})
}

// orphaned returns the rewards in whose place the chain has other blocks, those of the newest blocks first.
func (c *Core) orphaned() []PoolCoin {
	return slices.DeleteFunc(c.sortedOrphans(), func(o PoolCoin) bool {
		_, back := c.tip().Output(o.OutPoint)
		return back || c.height() < o.Height || c.height() > o.Height+orphanAge
	})
}
