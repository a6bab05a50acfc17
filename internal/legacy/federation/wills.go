package federation

import (
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
	"github.com/frostfed/frostfed/internal/legacy/pool"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/frost/sign"
)

// Each coin of the pool has a last will: transactions that pay its owners, signed as soon as these are known, and
// valid weeks after the coin. Anybody can keep and send them, so miners are paid even if the federation is gone. A
// coin can be spent once, so a payday makes its will worthless.

const willTag = "frostfed/v1/pool/will"

// will is the last will of a coin, as this member has it.
type will struct {
	coin       wire.OutPoint
	request    RequestID
	owners     treasury.PayloadID
	spends     [][]treasury.Bequest // see bequests; nil while they need not be kept: those for 100,000 miners take 25 MB
	signatures [][64]byte           // of all of them
}

// makeWills has the last wills of all coins signed whose owners are known. That takes no order: each member
// computes them from what the log decided.
func (l *log) makeWills(now protocols.Time, out *Effects) {
	for _, r := range l.state.Rewards() {
		l.makeWill(now, out, r.Coin, r.Owners)
	}
	for _, a := range l.state.Live() {
		if coin, ok := a.Moved(); ok { // members of both epochs know it already
			l.makeWill(now, out, coin, a.Left)
		}
	}
}

func (l *log) makeWill(now protocols.Time, out *Effects, coin wire.OutPoint, owners treasury.PayloadID) {
	if owners == (treasury.PayloadID{}) {
		return
	}
	w := l.core.wills[coin]
	if w == nil {
		w = &will{coin: coin, request: RequestID(memberkey.Hash(willTag, []byte(outPointKey(coin)), owners[:]))}
		l.core.wills[coin] = w
	}
	w.owners = owners
	if w.signatures != nil {
		return
	}
	if k, _ := l.poolCoin(coin); w.spends == nil && k.canSign() {
		w.spends = l.core.bequests(w)
		var items []sign.Item
		for _, b := range slices.Concat(w.spends...) {
			items = append(items, inputs(b.Spend)...) // it has one
		}
		if len(items) > 0 {
			l.core.approve(now, out, k, w.request, items...)
		}
	}
}

// bequests returns the transactions of a last will by rung of pool.Ladder, see treasury.Will. It returns nil if the coin
// or the table of its owners is not here.
func (c *Core) bequests(w *will) (spends [][]treasury.Bequest) {
	if w.spends != nil {
		return w.spends
	}
	owners, here := c.owners(w.owners)
	for l := range c.logs() {
		k, coin := l.poolCoin(w.coin)
		if k == nil || !here {
			continue
		}
		for _, rung := range pool.Ladder {
			all, err := treasury.Will(k.root, coin, owners, rung)
			if err != nil {
				panic(fmt.Sprintf("federation: the log knows owners of a coin that nobody can pay: %v", err))
			}
			spends = append(spends, all)
		}
		break
	}
	return spends
}

// poolCoin returns a coin of the pool, in a block or made by a payday that is not in one yet, and its key.
// The key is nil if this member lacks either of them.
func (l *log) poolCoin(o wire.OutPoint) (*key, bitcoin.Coin) {
	if out, ok := l.core.tip().Output(o); ok && out.Own() {
		return l.core.keys.keys[out.Key], out.Coin
	}
	if a := l.state.Attempt(o.Hash); a != nil {
		if coin, ok := a.Coin(o.Index); ok {
			return l.core.keys.keys[a.Key], coin
		}
		owners, here := l.core.owners(a.Left)
		if coin, ok := a.Moved(); ok && coin == o && here {
			return l.heir(), bitcoin.Coin{OutPoint: o, Amount: owners.Sum(), Path: treasury.PoolPath}
		}
	}
	return nil, bitcoin.Coin{}
}

// heir is the key of the next epoch, or nil if this member does not have it.
func (l *log) heir() *key {
	next := l.core.eraOfEpoch(l.era.number + 1)
	if l.era.state == nil || next == nil {
		return nil
	}
	return l.core.bonded.keyMade(next.state.Key)
}

// willOf returns the last will that is signed under an ID, or nil.
func (c *Core) willOf(id RequestID) *will {
	for _, w := range c.wills {
		if w.request == id {
			return w
		}
	}
	return nil
}

// willSigned takes the signatures of a last will. A payday may wait for it.
func (c *Core) willSigned(out *Effects, w *will, signatures [][64]byte) {
	if w.signatures != nil {
		return
	}
	w.signatures, w.spends = signatures, nil
	c.save(out, willKey(w.coin), w.form)
	out.Out = append(out.Out, WillSigned{w.coin})
	c.post(nil, willed{})
}

func (c *Core) forgetWill(now protocols.Time, out *Effects, w *will) {
	delete(c.wills, w.coin)
	c.persist(out, willKey(w.coin), nil)
	c.cancel(now, out, w.request)
}

// willPatience is how many blocks a transaction that moves coins to the next epoch waits for the last will of what it
// makes. Perhaps too few members of that epoch know this log, and the coins have to be moved before the shares are erased.
const willPatience = 2

// hasWills reports whether what a payday leaves to miners has its last will, without which nobody signs the payday.
func (l *log) hasWills(a *treasury.Attempt) bool {
	signed := func(coin wire.OutPoint) bool {
		w := l.core.wills[coin]
		return w != nil && w.signatures != nil
	}
	if coin, ok := a.Moved(); ok {
		return signed(coin) || l.core.height() >= a.LockTime+willPatience
	}
	return !slices.ContainsFunc(a.Own, func(o treasury.Output) bool {
		return o.Path == treasury.PoolPath && !signed(wire.OutPoint{Hash: a.TxID, Index: o.Index})
	})
}

// Will returns the signed transactions of a coin's last will, by rung of pool.Ladder; nil while there is none. If a
// rung has several, nodes accept the others once a block holds the first.
func (c *Core) Will(coin wire.OutPoint) [][]*wire.MsgTx {
	if w := c.wills[coin]; w != nil {
		return finish(c.bequests(w), w.signatures) // nil if they are of another program's database
	}
	return nil
}

// willOutput returns the output for a script in the cheapest version of a last will, without making that. If a will has
// several transactions, the first one pays no miner.
func willOutput(owners pool.Table, script string) WillOutput {
	rate := pool.Ladder[0].Rate
	if len(pool.Split(owners, rate)) > 1 {
		return WillOutput{}
	}
	p := pool.Will(owners, rate)
	i := slices.IndexFunc(p.Paid, func(a pool.Account) bool { return a.Script == script })
	if i < 0 {
		return WillOutput{}
	}
	return WillOutput{i, len(p.Paid) + min(1, len(p.Left))}
}

// finish signs the transactions of a last will. It returns nil if that is not possible.
func finish(spends [][]treasury.Bequest, signatures [][64]byte) (out [][]*wire.MsgTx) {
	for _, rung := range spends {
		var txs []*wire.MsgTx
		for _, spend := range rung {
			if len(signatures) == 0 {
				return nil
			}
			tx, err := spend.Finish(signatures[:1])
			if err != nil {
				return nil
			}
			txs, signatures = append(txs, tx), signatures[1:]
		}
		out = append(out, txs)
	}
	if len(signatures) > 0 {
		return nil
	}
	return out
}

// sendWills sends the last wills of coins that no payday could spend for weeks: whoever still runs pays their owners so,
// and goes on with the rest of a will that began.
func (l *log) sendWills(out *Effects) {
	next := l.core.height() + 1
	for _, r := range l.state.Rewards() {
		w := l.core.wills[r.Coin]
		coin, ok := l.core.tip().Output(r.Coin)
		if w == nil || !ok || !coin.Spent() && next < coin.Height+pool.Ladder[0].Lock || l.state.Attempt(coin.SpentBy) != nil {
			continue // it is too early, or a payday paid them
		}
		for i, txs := range slices.Backward(l.core.Will(r.Coin)) {
			switch {
			case coin.Spent() && coin.SpentBy == txs[0].TxHash():
				txs = txs[1:]
			case coin.Spent(), next < coin.Height+pool.Ladder[i].Lock:
				continue
			default:
				txs = txs[:1]
			}
			for _, tx := range txs {
				out.Out = append(out.Out, Submit{Request: w.request, TxID: tx.TxHash(), Tx: tx})
			}
			break
		}
	}
}

// creditLeft finds what last wills paid back to the pool: it belongs to the miners whose parts were too small to be paid.
// All members compute that alike, and say so in the log.
func (l *log) creditLeft(out *Effects) {
	for _, known := range l.state.Rewards() {
		w := l.core.wills[known.Coin]
		if w == nil {
			continue
		}
		l.core.opened(w, func(b treasury.Bequest, _ bitcoin.Height) {
			coin := wire.OutPoint{Hash: b.TxID(), Index: uint32(len(b.Tx.TxOut) - 1)}
			if len(b.Left) == 0 || l.core.rewards[coin] != nil || l.core.rewarded(coin) {
				return
			}
			if r := l.core.disputed(coin); r != nil { // a block holds it, and nothing spent it
				r.owners = l.core.holdOwners(out, b.Left)
				l.core.keepReward(out, r)
			}
		})
	}
}

// parted returns the transaction of a last will that is to spend a coin, if that is one of several into which the
// will split another coin; nil if it is not.
func (c *Core) parted(coin wire.OutPoint) *bitcoin.Spend {
	for _, w := range c.wills {
		if o, _ := c.tip().Output(w.coin); o.SpentBy != coin.Hash {
			continue
		}
		for _, rung := range c.bequests(w) {
			for _, b := range rung[1:] {
				if b.Tx.TxIn[0].PreviousOutPoint == coin {
					return b.Spend
				}
			}
		}
	}
	return nil
}

func willKey(o wire.OutPoint) string { return "W/" + outPointKey(o) }

func (w *will) form(f *codec.Codec) {
	f.Const(recordVersion)
	f.Fixed(w.request[:])
	formSignatures(f, &w.signatures)
	f.Check(len(w.signatures) >= len(pool.Ladder))
}
