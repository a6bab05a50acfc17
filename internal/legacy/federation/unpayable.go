package federation

import (
	"maps"
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/internal/legacy/pool"
)

// Unpayable says which part of a block's miners gave the pool an address that nobody can pay, as this member's pool node
// told before the owners were decided. The other miners get their part.
type Unpayable struct {
	Addresses int
	Amount    bitcoin.Sat // of the coin, that they would own
}

func (u *Unpayable) form(f *codec.Codec) {
	f.Const(recordVersion)
	codec.Int(f, 4, &u.Addresses)
	codec.Int(f, 8, &u.Amount)
}

func unpayableKey(o wire.OutPoint) string { return "U/" + outPointKey(o) }

func (c *Core) noteUnpayable(out *Effects, r *reward, shares pool.Shares) {
	if len(shares.Unpayable) == 0 {
		return
	}
	u := Unpayable{Addresses: len(shares.Unpayable), Amount: c.earned(r, shares).Forgone()}
	c.unpayable[r.coin] = u
	c.save(out, unpayableKey(r.coin), u.form)
}

// forgetUnpayable forgets what was said of coins that the log has forgotten.
func (c *Core) forgetUnpayable(out *Effects) {
	for _, coin := range slices.SortedFunc(maps.Keys(c.unpayable), bitcoin.CompareOutPoints) {
		if c.rewards[coin] == nil && !c.rewarded(coin) {
			delete(c.unpayable, coin)
			c.persist(out, unpayableKey(coin), nil)
		}
	}
}
