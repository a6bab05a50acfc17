package federation

import (
	"bytes"
	"fmt"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/federation/ledger"
	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/internal/legacy/pool"
)

// sight is the view against which this member checks an entry of the log: its own chain up to a block, and the payloads
// that it holds. It implements treasury.View.
type sight struct {
	log     *log
	chain   ledger.View
	blind   bool // there is no anchor, and so no chain
	coins   []treasury.Coin
	counted bool
	fetches bool                // ask other members for what is missing,
	leader  int                 // first the one that proposed the entry: it has all that it names
	extra   *bitcoin.PayoutList // to look at, though nobody added it
}

func (l *log) sight(anchor treasury.Block) *sight {
	chain, ok := l.core.ledger.At(anchor.Height)
	return &sight{log: l, chain: chain, blind: !ok || anchor == (treasury.Block{})}
}

// whole is the sight of the whole chain, as far as this member has read it.
func (l *log) whole() *sight {
	tip, ok := l.core.ledger.Tip()
	return &sight{log: l, chain: tip, blind: !ok}
}

func (v *sight) Verify(cmd *treasury.Command) bool {
	known := v.log.commands[cmd.Author]
	return known != nil && string(known.Encode()) == string(cmd.Encode()) || v.log.verify(cmd)
}

// coin leaves out what other rules than the log's decide about: bonds, deposits, and what a
// transition to the next epoch takes along.
func (v *sight) coin(o *ledger.Output) (treasury.Coin, bool) {
	k := v.log.core.keys.keys[o.Key]
	if k == nil || k.era != v.log.era || o.Path.Branch != bitcoin.Receive && o.Path.Branch != bitcoin.Change && o.Path != treasury.PoolPath || !o.Spent() && v.log.core.taken(o.OutPoint) {
		return treasury.Coin{}, false
	}
	return treasury.Coin{Coin: o.Coin, Key: o.Key, Coinbase: o.Coinbase, SpentBy: o.SpentBy, SpentAt: o.SpentAt}, true
}

func (v *sight) Coin(op wire.OutPoint) (treasury.Coin, bool) {
	if v.blind {
		return treasury.Coin{}, false
	}
	o, ok := v.chain.Output(op)
	if !ok {
		return treasury.Coin{}, false
	}
	if c, ours := v.coin(&o); ours {
		return c, true
	}
	// A coin that payments of the last epoch spend: its key is not one of this epoch.
	return treasury.Coin{Coin: o.Coin, SpentBy: o.SpentBy, SpentAt: o.SpentAt}, v.log.state.Spends(op)
}

func (v *sight) Unspent() []treasury.Coin {
	if !v.counted && !v.blind {
		v.counted = true
		for _, o := range v.chain.Coins() {
			if c, ok := v.coin(&o); ok && c.Path != treasury.PoolPath {
				v.coins = append(v.coins, c)
			}
		}
	}
	return v.coins
}

// scarce says to people why the free coins do not suffice.
func (v *sight) scarce() string {
	l, tip := v.log, v.chain.Height
	began, _ := v.Began()
	var free, kept, young bitcoin.Sat
	var first, last bitcoin.Height // at which young ones can be spent
	for _, coin := range v.Unspent() {
		depth := bitcoin.Height(max(l.core.cfg.Policy.MinConfirmations, 1))
		if coin.Coinbase {
			depth = max(depth, membership.CoinbaseMaturity)
		} else if coin.OutPoint.Hash == began {
			depth = 1
		}
		switch usable := coin.Height + depth - 1; {
		case l.state.Spends(coin.OutPoint) && l.state.Held(treasury.Block{Height: tip}, v, coin.OutPoint):
			kept += coin.Amount
		case usable > tip:
			young += coin.Amount
			last = max(last, usable)
			if first == 0 || usable < first {
				first = usable
			}
		default:
			free += coin.Amount
		}
	}
	text := fmt.Sprintf("%v: %v are free", treasury.ErrFunds, free)
	if kept > 0 {
		text += fmt.Sprintf(", %v are kept for other payments until blocks hold these", kept)
	}
	if young > 0 {
		text += fmt.Sprintf(", %v are too young until block %d", young, first)
		if last > first {
			text += " or later"
		}
	}
	return text
}

func (v *sight) Key(id treasury.KeyID) (bitcoin.Key, bool) {
	k := v.log.core.keys.keys[id]
	if k == nil || !k.ready() || k.era != v.log.era {
		return bitcoin.Key{}, false
	}
	return k.known, true
}

func (v *sight) Payout(id treasury.PayloadID) (*bitcoin.PayoutList, bool) {
	if v.extra != nil && v.extra.ID() == bitcoin.PayoutID(id) {
		return v.extra, true
	}
	list := v.payload(id, fetchPayout).list
	return list, list != nil
}

func (v *sight) Transaction(id treasury.PayloadID) (*treasury.Foreign, bool) {
	f := v.payload(id, fetchTransaction).foreign
	return f, f != nil
}

func (v *sight) Owners(id treasury.PayloadID) (pool.Table, bool) {
	owners := v.payload(id, fetchOwners).owners
	return owners, owners != nil
}

func (v *sight) payload(id treasury.PayloadID, kind fetchKind) payload {
	if p := v.log.core.payloads[id]; p != nil {
		return *p
	}
	if v.fetches {
		v.log.wantFor(needEntry, item{kind, id}, v.leader, treasury.MaxOwners)
	}
	return payload{}
}

func (v *sight) Complete(txid chainhash.Hash) bool {
	p := v.log.payments[txid]
	done := p != nil && p.signatures != nil
	if !done && v.fetches {
		v.log.wantFor(needEntry, item{fetchSignatures, txid}, v.leader, treasury.MaxOwners)
	}
	return done
}

func (v *sight) Own(key treasury.KeyID, script []byte) (bitcoin.Path, bool) {
	w, ok := v.log.core.scripts()[string(script)]
	return w.path, ok && w.key == key
}

func (v *sight) Later(script []byte) bool {
	to, ok := v.log.core.sweepTo()
	return ok && v.log.era.number < v.log.core.acting.number && bytes.Equal(script, to.Script)
}

func (v *sight) PoolKey() ([32]byte, bool) {
	d, ok := v.log.core.poolOutput()
	return d.OutputKey, ok && v.log.era == v.log.core.acting
}

// FormerPoolKey is not known to a member that began with the current epoch, such as one that lost its disk. That is no reason to
// believe others for ever: the key of the epoch before certifies its address as soon as the current epoch is final.
func (v *sight) FormerPoolKey() ([32]byte, bool) {
	c := v.log.core
	key, _, ok := c.formerPoolKey()
	if ok || c.bonded == nil || v.log.era.number == 0 {
		return key, true
	}
	undone := c.bonded.former.epoch == v.log.era.number // the next epoch had begun, so the one before is long over
	return [32]byte{}, undone || c.height() >= c.bonded.since+2*bitcoin.Height(c.terms().Final)
}

func (v *sight) Heir() ([]byte, bool) {
	b := v.log.core.bonded
	if b == nil {
		return nil, false
	}
	next := b.eraOfEpoch(v.log.era.number + 1)
	if next == nil {
		return nil, false
	}
	d, err := next.root().Derive(treasury.PoolPath)
	return d.Script, err == nil
}

func (v *sight) Began() (txid chainhash.Hash, final bitcoin.Height) {
	e := v.log.era
	if e.state == nil || e.number == 0 {
		return chainhash.Hash{}, 0
	}
	start := v.log.core.start(v.chain, e)
	if start == 0 {
		return chainhash.Hash{}, treasury.NoHeight
	}
	return e.state.TxID, start + bitcoin.Height(v.log.core.terms().Final) - 1
}

func (v *sight) Over() bool { return v.log.core.outlived(v.log.era, v.chain.Height) }
