package federation

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/internal/legacy/agree"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/internal/legacy/federation/ledger"
	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
)

// When the shares of an epoch are gone, nobody can spend what still comes to its addresses. This member goes on
// watching them, so that the operator can warn the payers. A member that joined later, or lost its database, watches addresses of
// the epochs before as well. It cannot help to move coins from there, but can say that they wait for others.

const (
	// lostMemory is for how many blocks a lost coin is shown: two weeks.
	lostMemory = 2016
	// maxLost bounds the coins of one epoch that are remembered. Strangers can make more, so the least valuable ones go. To hide a
	// coin costs a hundred times its value.
	maxLost = 100
	// pastWindows is how many addresses are watched of an epoch in which this member had no part, in units of Config.Gap. How
	// many its log gave out is known to its members alone.
	pastWindows = 10
)

// pastEpoch is an epoch of whose key this member has no share.
type pastEpoch struct {
	number uint32
	from   bitcoin.Height // blocks below were seen while this member had its share; 0: it never had one
}

// LostCoin is a coin at an address of an epoch whose shares are gone.
type LostCoin struct {
	OutPoint wire.OutPoint
	Epoch    uint32
	Amount   bitcoin.Sat
	Height   bitcoin.Height
}

// strayCoin is a coin at an old address that this member cannot spend.
type strayCoin struct {
	LostCoin
	spentAt bitcoin.Height // by others; 0: it is there. It is forgotten when that is final
}

// bury remembers the addresses of an epoch whose shares are being erased.
func (b *bonded) bury(out *Effects, e *era) {
	if e.index < 0 {
		return
	}
	k := b.keyMade(e.state.Key)
	if k == nil || k.era != e {
		return
	}
	var scripts []string
	for _, script := range slices.Sorted(maps.Keys(b.scripts())) {
		if b.keys.scripts[script].key == k.id {
			scripts = append(scripts, script)
		}
	}
	b.savePast(out, pastEpoch{e.number, b.height() + 1}, scripts)
}

// watchPast watches addresses of an epoch that is over, if this member has no part of its key.
func (b *bonded) watchPast(out *Effects, e *epoch.Epoch) {
	if _, known := b.foreign[e.Number]; known || b.keyMade(e.Key) != nil {
		return
	}
	paths := []bitcoin.Path{treasury.PoolPath}
	for i := range uint32(pastWindows * b.cfg.Gap) {
		paths = append(paths, bitcoin.Path{Branch: bitcoin.Receive, Index: i})
	}
	var scripts []string
	root := e.Root()
	for _, p := range paths {
		if d, err := root.Derive(p); err == nil { // an index without a key has no address either
			scripts = append(scripts, string(d.Script))
		}
	}
	b.savePast(out, pastEpoch{number: e.Number}, scripts)
}

// watchEarlier does that for those of all earlier epochs of which other members may still have shares.
func (b *bonded) watchEarlier(out *Effects, epochs []epoch.Confirmed) {
	for _, e := range epochs[max(0, len(epochs)-2):] {
		b.watchPast(out, e.Epoch)
	}
}

func (b *bonded) savePast(out *Effects, past pastEpoch, scripts []string) {
	var keys [][32]byte
	for _, script := range scripts {
		b.past[script] = past
		keys = append(keys, [32]byte([]byte(script)[len(script)-32:]))
	}
	b.foreign[past.number] = past.from == 0
	b.save(out, fmt.Sprintf("o/%010d", past.number), past.record(&keys))
}

// others reports whether coins of an epoch that this member cannot spend may still be moved by others, see awaitsSweep.
func (b *bonded) others(number uint32) bool { return b.foreign[number] && !b.tooLate(number) }

// record holds the output keys of the addresses.
func (p *pastEpoch) record(keys *[][32]byte) func(*codec.Codec) {
	return func(f *codec.Codec) {
		f.Const(recordVersion)
		codec.Int(f, 4, &p.from)
		codec.Items(f, keys, func(key *[32]byte) { f.Fixed(key[:]) })
	}
}

// lateOutputs looks in a block for coins that came too late, or that only others can spend, and for those that they spent.
func (c *Core) lateOutputs(out *Effects, height bitcoin.Height, block *wire.MsgBlock) {
	b := c.bonded
	if b == nil || len(b.past) == 0 {
		return
	}
	for _, op := range b.strays() {
		coin := b.lost[op]
		if b.final(coin.spentAt) || coin.Height+lostMemory <= height && !b.others(coin.Epoch) {
			b.forgetLost(out, op)
		}
	}
	for _, tx := range block.Transactions {
		for _, in := range tx.TxIn {
			if coin, known := b.lost[in.PreviousOutPoint]; known {
				coin.spentAt = height
				b.keepLost(out, coin)
			}
		}
		txid := tx.TxHash()
		for i, o := range tx.TxOut {
			past, ok := b.past[string(o.PkScript)]
			if ok && height >= past.from && o.Value > 0 {
				b.lose(out, LostCoin{wire.OutPoint{Hash: txid, Index: uint32(i)}, past.number, bitcoin.Sat(o.Value), height})
			}
		}
	}
}

func (b *bonded) forgetLost(out *Effects, coin wire.OutPoint) {
	delete(b.lost, coin)
	b.persist(out, lostKey(coin), nil)
}

// undoLate forgets what blocks from a height on did, which leave the chain. A coin that others may move must not come from them: this
// member would keep its old share for one that never comes back. Blocks that are read again bring them again.
func (b *bonded) undoLate(out *Effects, from bitcoin.Height) {
	for _, op := range b.strays() {
		if coin := b.lost[op]; coin.Height >= from && b.others(coin.Epoch) {
			b.forgetLost(out, op)
		} else if coin.spentAt >= from && coin.spentAt != 0 {
			coin.spentAt = 0
			b.keepLost(out, coin)
		}
	}
}

// loseAll reports the coins that are left at a key whose share is being erased, but for those that cost more than they are worth.
func (b *bonded) loseAll(out *Effects, k *key) {
	for _, o := range b.tip().Coins() {
		if o.Key == k.id && o.Amount >= leastMoved(bitcoin.MinFeeRate) {
			b.lose(out, LostCoin{o.OutPoint, k.signer.number, o.Amount, o.Height})
		}
	}
}

func (b *bonded) lose(out *Effects, coin LostCoin) {
	if _, known := b.lost[coin.OutPoint]; known {
		return // the block was read again
	}
	if !b.others(coin.Epoch) {
		out.Out = append(out.Out, CoinLost(coin))
	}
	of, least := 1, coin
	for _, o := range b.lost {
		if o.Epoch != coin.Epoch {
			continue
		}
		if of++; cmp.Or(cmp.Compare(o.Amount, least.Amount), bitcoin.CompareOutPoints(o.OutPoint, least.OutPoint)) < 0 {
			least = o.LostCoin
		}
	}
	if of > maxLost {
		if least == coin {
			return
		}
		b.forgetLost(out, least.OutPoint)
	}
	b.keepLost(out, strayCoin{LostCoin: coin})
}

func (b *bonded) keepLost(out *Effects, coin strayCoin) {
	b.lost[coin.OutPoint] = coin
	b.save(out, lostKey(coin.OutPoint), coin.form)
}

func (s *strayCoin) form(f *codec.Codec) {
	f.Const(recordVersion)
	codec.Int(f, 4, &s.Epoch)
	codec.Int(f, 8, &s.Amount)
	codec.Int(f, 4, &s.Height)
	if f.More(s.spentAt != 0) {
		codec.Int(f, 4, &s.spentAt)
		f.Check(s.spentAt != 0)
	}
}

func lostKey(op wire.OutPoint) string { return fmt.Sprintf("O/%x%08x", op.Hash[:], op.Index) }

// LostCoins lists the coins of the last two weeks that came too late to be moved.
func (c *Core) LostCoins() []LostCoin {
	if c.bonded == nil {
		return nil
	}
	return c.bonded.beyond(func(epoch uint32) bool { return !c.bonded.others(epoch) })
}

// beyond lists the coins at old addresses that this member cannot spend and nobody has spent, of the epochs that of selects.
func (b *bonded) beyond(of func(epoch uint32) bool) (out []LostCoin) {
	for _, coin := range b.lost {
		if coin.spentAt == 0 && of(coin.Epoch) {
			out = append(out, coin.LostCoin)
		}
	}
	slices.SortFunc(out, func(a, b LostCoin) int {
		return cmp.Or(cmp.Compare(a.Height, b.Height), bitcoin.CompareOutPoints(a.OutPoint, b.OutPoint))
	})
	return out
}

// strays names all that it remembers.
func (b *bonded) strays() []wire.OutPoint {
	return slices.SortedFunc(maps.Keys(b.lost), bitcoin.CompareOutPoints)
}

// WaitingCoins lists coins of past epochs that nobody has moved yet. Those in waiting are lost when the next epoch begins,
// since too few members are there that share their key; this member may not be one of them. Those in small cost more to move than they are worth, as fees are
// now. They stay where they are until fees fall, and are listed as soon as their epoch is over.
func (c *Core) WaitingCoins() (waiting, small []LostCoin) {
	list := func(coin LostCoin, least bitcoin.Sat) {
		if coin.Amount < least {
			small = append(small, coin)
		} else if coin.Epoch+1 < c.acting.number { // the shares of the last epoch stay for it
			waiting = append(waiting, coin)
		}
	}
	for e := range c.live() {
		if e.state == nil || !c.bonded.alive || e.number >= c.acting.number {
			continue
		}
		k := c.bonded.keyMade(e.state.Key)
		for _, o := range c.tip().Coins() {
			ours := o.OutPoint.Hash == e.state.TxID && o.Amount == bitcoin.P2TR.Dust() // members put it there
			if k != nil && o.Key == k.id && !ours {
				list(LostCoin{o.OutPoint, e.number, o.Amount, o.Height}, c.bonded.leastWaiting(&o))
			}
		}
	}
	if c.bonded != nil {
		for _, coin := range c.bonded.beyond(c.bonded.others) {
			list(coin, leastMoved(c.bonded.sweepRate()))
		}
	}
	return waiting, small
}

// Abstentions lists the past epochs that are about to move a coin, and in whose log this member casts no vote because it may have
// forgotten one. If the others cannot decide without it, only Vouch helps. Log tells the same of the current epoch.
func (c *Core) Abstentions() (epochs []uint32) {
	for l := range c.logs() {
		v := l.view()
		if l.era == c.acting || l.era.state == nil || !v.Busy || !errors.Is(v.Silent, agree.ErrOlder) && !errors.Is(v.Silent, agree.ErrCopied) {
			continue
		}
		if k := c.bonded.keyMade(l.era.state.Key); k != nil && slices.ContainsFunc(c.tip().Coins(), func(o ledger.Output) bool {
			return o.Key == k.id && o.Amount >= leastMoved(bitcoin.MinFeeRate)
		}) {
			epochs = append(epochs, l.era.number)
		}
	}
	return epochs
}

// leastWaiting returns the least value at which a coin of a past epoch is missed. A small payment of a stranger to the pool
// has no owner, and is not.
func (b *bonded) leastWaiting(o *ledger.Output) bitcoin.Sat {
	if o.Path == treasury.PoolPath {
		return leastMoved(b.terms().MaxFeeRate)
	}
	return leastMoved(b.sweepRate())
}

// surelyLate returns for how many blocks after a transition coins may come to old addresses and certainly be moved, see
// GoodUntil.
func (c *Core) surelyLate() bitcoin.Height {
	late := c.terms().Late()
	return late - late/8
}

// GoodUntil returns the last block in which a coin may reach an address of a key and certainly
// still be moved to the next epoch, as far as that is known now. It returns 0 if there is no
// such limit.
//
// Another epoch may follow as soon as the newest block reward in time is mature. Then the coin waits for members that may
// have left. An eighth of the time is there to move it before, since blocks may be dear: a day and a half on mainnet.
func (c *Core) GoodUntil(name string) bitcoin.Height {
	k, err := c.keys.find(name)
	if err != nil || c.bonded == nil || k.era.state == nil {
		return 0
	}
	since, late := c.bonded.since, c.surelyLate()
	if k.era != c.acting {
		if next := c.eraOfEpoch(k.era.number + 1); next != nil && next != c.acting {
			since = c.start(c.tip(), next) // its shares stay only for coins that are there already
		}
		return since + late - 1
	}
	// The next transition is in a later block than the one that allows to begin with it.
	return max(c.height(), since+bitcoin.Height(c.terms().MinEpoch)) + late
}
