package federation

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/legacy/federation/ledger"
	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
	"github.com/frostfed/frostfed/internal/legacy/pool"
	"github.com/frostfed/frostfed/protocols"
)

// A mining pool pays its largest miners in the coinbase, and the others through the federation. Each member
// computes from the block and from the shares that its own pool node knows who owns that coin (package
// pool), and says so in the log. This file has what one member adds to that.

// reward is a coin of the pool that came with a block, until the log knows its owners.
type reward struct {
	coin    wire.OutPoint
	block   ledger.BlockID
	outputs []*wire.TxOut      // of the coinbase
	owners  treasury.PayloadID // as this member computed; zero: its pool node has not told the shares
	settled treasury.PayloadID // the median of all tables, once it could be computed; zero: not yet
	chosen  treasury.PayloadID // table that the operator accepted; zero: none
	newest  uint64             // number of the newest share that its pool node counted; 0: not told
}

// RewardFound says that a block pays the pool's address: the driver asks this member's pool node for the
// shares, and brings them through RewardShared.
type RewardFound struct {
	Coin     wire.OutPoint
	Block    ledger.BlockID
	Amount   bitcoin.Sat
	Outdated bool // it should have paid another address, see PoolCoin
}

// RewardCredited says that the owners of a coin are decided.
type RewardCredited struct {
	Coin     wire.OutPoint
	Accounts int
	Amount   bitcoin.Sat
}

// WillSigned says that a coin pays its owners even if the federation is gone.
type WillSigned struct{ Coin wire.OutPoint }

func (RewardFound) decision()    {}
func (RewardCredited) decision() {}
func (WillSigned) decision()     {}

// findRewards notes what a block pays to the pool's address, in its coinbase or for owners that are named.
func (c *Core) findRewards(out *Effects, height bitcoin.Height, block *wire.MsgBlock) {
	id := ledger.BlockID{Height: height, Hash: block.BlockHash()}
	for n, tx := range block.Transactions {
		owners, named := treasury.NamedOwners(tx)
		if n > 0 && (!named || owners == treasury.PayloadID{}) {
			continue
		}
		for _, i := range c.poolOutputs(tx) {
			o := tx.TxOut[i]
			r := &reward{coin: wire.OutPoint{Hash: tx.TxHash(), Index: uint32(i)}, block: id}
			if c.rewards[r.coin] != nil || c.owned(r.coin) {
				continue // the chain is read again
			}
			for _, o := range tx.TxOut {
				r.outputs = append(r.outputs, wire.NewTxOut(o.Value, slices.Clone(o.PkScript)))
			}
			if n > 0 {
				r.owners = owners
			} else {
				out.Out = append(out.Out, RewardFound{r.coin, r.block, bitcoin.Sat(o.Value), c.outdated(height, o.PkScript)})
			}
			c.keepReward(out, r)
		}
	}
	// A member that reads old blocks finds rewards that the log paid and forgot. The block that spends them tells.
	for _, r := range c.sortedRewards() {
		if o, ok := c.tip().Output(r.coin); ok && o.Spent() {
			c.forgetReward(out, r)
		}
	}
	c.forgetUnpayable(out)
	c.forgetOrphans(out)
}

// maxRewards is how many outputs of one coinbase are shared out.
const maxRewards = 4

// poolOutputs returns the outputs of a transaction that pay the pool, the largest first. Further ones wait for people: a
// payday spends all coins, so whoever finds a block could otherwise make it too large, with a thousand outputs.
func (c *Core) poolOutputs(tx *wire.MsgTx) (out []int) {
	for i, o := range tx.TxOut {
		key, path, ours := c.owner(o)
		if ours && path == treasury.PoolPath && bitcoin.Sat(o.Value) >= treasury.LeastReward && c.keys.keys[key].era.log != nil {
			out = append(out, i)
		}
	}
	slices.SortStableFunc(out, func(a, b int) int { return cmp.Compare(tx.TxOut[b].Value, tx.TxOut[a].Value) })
	return out[:min(len(out), maxRewards)]
}

// inherited reports whether the transaction that made a coin says who owns it: it names them, see treasury.NamedOwners,
// or it is a last will. Of a coinbase members decide that, and of other coins people.
func (c *Core) inherited(r *reward) bool {
	coin, ok := c.tip().Output(r.coin)
	return ok && !coin.Coinbase && c.fits(r, r.owners)
}

// fits reports whether a table is here and adds up to a coin. Strangers can name any table: without this, one that
// is not of their coin would change balances, and all that this member tells the log would be refused. Nor may it say that
// anybody earned after the coin's block: that miner would never count as idle.
func (c *Core) fits(r *reward, owners treasury.PayloadID) bool {
	table, ok := c.owners(owners)
	return ok && table.Sum() == bitcoin.Sat(r.outputs[r.coin.Index].Value) &&
		!slices.ContainsFunc(table, func(a pool.Account) bool { return a.Credited > r.block.Height })
}

// owned reports whether a log knows the owners of a coin.
func (c *Core) owned(coin wire.OutPoint) bool {
	return c.logWith(func(l *log) bool { return !l.state.Open(coin) }) != nil
}

func (c *Core) sortedRewards() []*reward {
	return slices.SortedFunc(maps.Values(c.rewards), func(a, b *reward) int { return bitcoin.CompareOutPoints(a.coin, b.coin) })
}

// Unshared lists the blocks whose shares this member's pool node has not told yet, the oldest first.
func (c *Core) Unshared() (out []ledger.BlockID) {
	for _, r := range c.rewards {
		if r.owners == (treasury.PayloadID{}) && !slices.Contains(out, r.block) {
			out = append(out, r.block)
		}
	}
	slices.SortFunc(out, func(a, b ledger.BlockID) int { return int(a.Height) - int(b.Height) })
	return out
}

// ErrShares says that nobody can be credited with what a pool node tells.
var ErrShares = hint.New("the pool node names no miner who can be paid", "see which addresses it gives: 'frostfed pool try BLOCK'")

// RewardShared takes from this member's pool node who worked for a block.
func (c *Core) RewardShared(now protocols.Time, block chainhash.Hash, shares pool.Shares) (out Effects, _ error) {
	for _, r := range c.sortedRewards() {
		if r.block.Hash != block || r.owners != (treasury.PayloadID{}) {
			continue
		}
		table, err := c.share(r, shares)
		if err != nil {
			return out, err
		}
		c.noteUnpayable(&out, r, shares)
		r.owners, r.newest = c.holdOwners(&out, table), shares.Newest
		c.saveReward(&out, r)
		for _, id := range c.contacts {
			c.tellShare(now, id, r)
		}
	}
	c.changedWishes()
	c.touchLogs()
	return out, nil
}

func (c *Core) earned(r *reward, shares pool.Shares) pool.Reward {
	return pool.Reward{Height: r.block.Height, Outputs: r.outputs, Hub: r.outputs[r.coin.Index].PkScript, Cut: pool.Cut(c.cfg.Charter.Cut), Shares: shares}
}

// share shares a coin among those who worked for it.
func (c *Core) share(r *reward, shares pool.Shares) (pool.Table, error) {
	hub := r.outputs[r.coin.Index]
	table := c.earned(r, shares).Credits()
	if amount := bitcoin.Sat(hub.Value); len(table) > 0 && table.Sum() != amount { // the coinbase pays the pool twice
		table = table.Scale(amount)
	}
	if len(table) == 0 {
		return nil, ErrShares
	}
	return table.Fit(treasury.MaxOwners), nil
}

// holdOwners keeps a table that this member computed.
func (c *Core) holdOwners(out *Effects, table pool.Table) treasury.PayloadID {
	id, p := ownersPayload(table)
	if c.payloads[id] == nil {
		c.payloads[id] = p
	}
	if !c.payloads[id].kept {
		c.keepPayload(out, id)
	}
	return id
}

func (c *Core) owners(id treasury.PayloadID) (pool.Table, bool) {
	if p := c.payloads[id]; p != nil {
		return p.owners, p.owners != nil
	}
	return nil, false
}

// credits is what this member says of the pool's coins.
func (l *log) credits() (out []treasury.Op) {
	for _, r := range l.core.sortedRewards() {
		if o, ok := l.core.tip().Output(r.coin); !ok || l.core.keys.keys[o.Key] == nil || l.core.keys.keys[o.Key].era != l.era {
			continue
		}
		id, known := cmp.Or(r.chosen, r.settled, r.owners), l.state.Reward(r.coin)
		if table, _ := l.core.owners(id); l.core.fits(r, id) {
			spare := 0
			if known == nil || known.Tables[l.era.index] == (treasury.PayloadID{}) {
				spare = treasury.MaxOwners // the median of a coin that was named may be larger
			}
			op := treasury.Credit{Coin: r.coin, Owners: id, Size: uint32(table.Size())}
			if l.state.Room(l.era.index, append(slices.Clip(out), op), l.whole(), spare) {
				out = append(out, op)
			}
		}
		if known != nil && l.state.Settles(known, l.core.height()) {
			out = append(out, treasury.Credit{Coin: r.coin})
		}
	}
	return out
}

// tolerance is the part of a coin, one in that many, that may lie elsewhere in the median of all tables than in this
// member's own: what t-1 members together can move.
const tolerance = 1000

// settleTables takes the median of the tables of a coin, if members see different ones and this one can agree to it.
func (c *Core) settleTables(out *Effects, known *treasury.Reward) {
	r := c.rewards[known.Coin]
	if r == nil || c.inherited(r) || !c.fits(r, r.owners) || known.Fixed == nil || r.settled != (treasury.PayloadID{}) {
		return
	}
	own, _ := c.owners(r.owners)
	var tables []pool.Table
	for _, id := range known.Fixed {
		if id == (treasury.PayloadID{}) {
			continue
		}
		table, ok := c.owners(id)
		if !ok {
			return
		}
		tables = append(tables, table)
	}
	median := pool.Settle(own.Sum(), r.block.Height, tables).Fit(treasury.MaxOwners) // empty if no miner is in most tables
	if len(median) > 0 && median.Differs(own) <= own.Sum()/tolerance {
		r.settled = c.holdOwners(out, median)
		c.keepReward(out, r)
	}
}

// considerRewards does what follows from what the log knows of the pool's coins.
func (l *log) considerRewards(now protocols.Time, out *Effects, before *treasury.State) {
	for _, a := range l.state.Live() {
		if a.Left == (treasury.PayloadID{}) || l.core.payloads[a.Left] != nil {
			continue
		}
		if left, ok := l.state.Left(a, l.whole()); ok {
			l.core.holdOwners(out, left)
		}
	}
	for _, known := range l.state.Rewards() {
		for i, id := range tablesOf(known) {
			if id == (treasury.PayloadID{}) {
				continue
			}
			if p := l.core.payloads[id]; p == nil {
				l.want(fetchOwners, id, i%l.era.n())
			} else if !p.kept {
				l.core.keepPayload(out, id)
			}
		}
		l.core.settleTables(out, known)
		r := l.core.rewards[known.Coin]
		if table, decided := l.core.owners(known.Owners); decided && r != nil {
			out.Out = append(out.Out, RewardCredited{known.Coin, len(table), table.Sum()})
			l.core.forgetReward(out, r)
		}
	}
	for _, a := range before.Live() {
		if coin, moved := a.Moved(); moved && l.state.Attempt(a.TxID) == nil {
			if _, mined := l.core.tip().Output(coin); !mined && l.core.wills[coin] != nil {
				l.core.forgetWill(now, out, l.core.wills[coin])
			}
		}
	}
	for _, known := range before.Rewards() {
		if w := l.core.wills[known.Coin]; w != nil && l.state.Reward(known.Coin) == nil {
			l.core.opened(w, func(b treasury.Bequest, height bitcoin.Height) { l.core.book(out, b.Spend, height) })
			l.core.forgetWill(now, out, w)
		}
	}
}

// tablesOf returns the tables that members keep for a coin: when its owners are decided, only theirs.
func tablesOf(r *treasury.Reward) []treasury.PayloadID {
	if r.Owners != (treasury.PayloadID{}) {
		return []treasury.PayloadID{r.Owners}
	}
	return slices.Concat(r.Tables, r.Fixed)
}

// keepReward stores a new or changed reward. This member may then have something to say about it in the log.
func (c *Core) keepReward(out *Effects, r *reward) {
	c.rewards[r.coin] = r
	c.saveReward(out, r)
	c.changedWishes()
}

func (c *Core) forgetReward(out *Effects, r *reward) {
	delete(c.rewards, r.coin)
	c.persist(out, rewardKey(r.coin), nil)
}

// loseRewards forgets rewards of blocks that left the chain.
func (c *Core) loseRewards(out *Effects, from bitcoin.Height) {
	for _, r := range c.sortedRewards() {
		if r.block.Height >= from {
			c.forgetReward(out, r)
		}
	}
}

// rewarded reports whether a log has a coin among those of the pool.
func (c *Core) rewarded(o wire.OutPoint) bool {
	return c.logWith(func(l *log) bool { return l.state.Reward(o) != nil }) != nil
}

// ErrRewardUnknown says that no open reward has that coin.
var ErrRewardUnknown = hint.New("no such reward waits for its owners", "'frostfed pool' shows them")

// AcceptReward is the operator's word that a coin has the owners that another member computed. It counts when t
// members say so.
func (c *Core) AcceptReward(coin wire.OutPoint, owners treasury.PayloadID) (out Effects, _ error) {
	r := c.disputed(coin)
	if r == nil || !c.fits(r, owners) {
		return out, ErrRewardUnknown
	}
	r.chosen = owners
	c.keepReward(&out, r)
	return out, nil
}

// AssignReward is the operator's word who earned a coin that no pool node explains. It counts like AcceptReward.
func (c *Core) AssignReward(coin wire.OutPoint, shares pool.Shares) (out Effects, _ error) {
	r := c.disputed(coin)
	if r == nil {
		return out, ErrRewardUnknown
	}
	table, err := c.share(r, shares)
	if err != nil {
		return out, err
	}
	r.chosen = c.holdOwners(&out, table)
	c.keepReward(&out, r)
	return out, nil
}

// disputed returns a coin of the pool whose owners people may decide, or nil. It may have come otherwise than by a block.
func (c *Core) disputed(coin wire.OutPoint) *reward {
	if r := c.rewards[coin]; r != nil && c.inherited(r) {
		return nil
	} else if r != nil {
		return r
	}
	o, ok := c.tip().Output(coin)
	if !ok || o.Path != treasury.PoolPath || o.Amount < treasury.LeastReward || o.Spent() || c.owned(coin) {
		return nil
	}
	r := &reward{coin: coin, block: ledger.BlockID{Height: o.Height}}
	for range coin.Index { // others do not matter
		r.outputs = append(r.outputs, new(wire.TxOut))
	}
	r.outputs = append(r.outputs, wire.NewTxOut(int64(o.Amount), o.Script))
	return r
}

func outPointKey(o wire.OutPoint) string { return fmt.Sprintf("%x/%d", o.Hash[:], o.Index) }

func outPointOf(s string) (o wire.OutPoint, err error) {
	var hash []byte
	if _, err = fmt.Sscanf(s, "%x/%d", &hash, &o.Index); err != nil || len(hash) != chainhash.HashSize {
		return o, errRecord
	}
	o.Hash = chainhash.Hash(hash)
	return o, nil
}

func rewardKey(o wire.OutPoint) string { return "R/" + outPointKey(o) }

func (r *reward) form(f *codec.Codec) {
	f.Const(recordVersion)
	codec.Int(f, 4, &r.block.Height)
	f.Fixed(r.block.Hash[:], r.owners[:], r.settled[:], r.chosen[:])
	codec.Int(f, 8, &r.newest)
	codec.Items(f, &r.outputs, func(o **wire.TxOut) {
		out := codec.New(f, o)
		codec.Int(f, 8, &out.Value)
		codec.Bytes(f, 3, &out.PkScript)
	})
	f.Check(int(r.coin.Index) < len(r.outputs))
}

func (c *Core) saveReward(out *Effects, r *reward) { c.save(out, rewardKey(r.coin), r.form) }
