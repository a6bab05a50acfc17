package sim

import (
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/internal/legacy/federation/ledger"
	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
	"github.com/frostfed/frostfed/protocols"
)

// walletPayee is whom the wallet pays. All members allow it.
var walletPayee = bitcoin.Payee{Script: append([]byte{0x00, 0x14, 0xfe}, make([]byte, 19)...), Amount: 2_000}

// wallet makes one payment by PSBT, at one member, and raises its fee again and again. It chooses coins anew each time, and takes
// care only that a version shares one with the version before. The payment must not be made twice (I3), and must not keep
// payouts from being made (I5). It may well not be made at all.
type wallet struct {
	wl       *workload
	m        *member
	bill     *bill
	boot     int            // of the process that took the first version
	last     []bitcoin.Coin // of the last version that was accepted
	used     []bitcoin.Coin // by any version
	versions int
}

func newWallet(wl *workload) *wallet {
	list, err := bitcoin.NewPayoutList(bitcoin.Regtest, "the wallet's payment", []bitcoin.Payee{walletPayee})
	if err != nil {
		panic(err) // of constants
	}
	w := wl.w
	return &wallet{wl: wl, m: w.members[w.rng.IntN(w.knobs.N)], bill: &bill{lists: []bitcoin.PayoutList{list}}}
}

// turn proposes the next version, or takes the last one back.
func (wa *wallet) turn() {
	w, m := wa.wl.w, wa.m
	if wa.versions >= w.knobs.Versions || wa.wl.last || m.faulty {
		return
	}
	w.after(1+w.rng.Int64N(1<<(6+w.rng.IntN(9))), wa.turn) // often sooner than the log decides
	if m.core == nil {
		return
	}
	m.give(func(now protocols.Time) (fx federation.Effects) {
		key := protocols.Find(m.core.Keys(), func(v federation.KeyView) bool { return v.Label == "key0" && v.Xpub != "" })
		own := slices.DeleteFunc(m.core.Coins(), func(o ledger.Output) bool { return o.Key != key.ID })
		if len(own) < 2 && wa.last == nil || len(own) == 0 || wa.versions >= w.knobs.Versions {
			return fx
		}
		coins := wa.choose(own)
		id, fx, err := m.core.SignTransaction(now, key.ID.String(), wa.compose(key.Root, coins, own[0]), false)
		w.trace.add(w.now, "wallet %d proposes %d coins as %s: %v", m.index, len(coins), id.String()[:8], err)
		if err == nil && wa.last == nil {
			wa.boot = m.boot
		}
		if err == nil {
			wa.last, wa.used = coins, union(wa.used, coins)
		}
		if wa.last != nil {
			wa.versions++
		}
		if err == nil && w.rng.IntN(16) == 0 {
			withdrawn, _ := m.core.WithdrawTransaction(now, id)
			fx.Append(withdrawn)
			wa.versions = w.knobs.Versions
		}
		return fx
	})
}

func (wa *wallet) choose(own []ledger.Output) (coins []bitcoin.Coin) {
	rng := wa.wl.w.rng
	if wa.last != nil && wa.boot != wa.m.boot {
		return wa.used // the member may have forgotten versions, and then only the wallet can make them exclude each other
	}
	if wa.last != nil {
		coins = append(coins, wa.last[rng.IntN(len(wa.last))])
	}
	if coins == nil || rng.IntN(2) == 0 {
		coins = union(coins, []bitcoin.Coin{own[rng.IntN(len(own))].Coin})
	}
	return coins
}

func union(a, b []bitcoin.Coin) []bitcoin.Coin {
	for _, coin := range b {
		if _, has := treasury.Among(a)(coin.OutPoint); !has {
			a = append(slices.Clip(a), coin)
		}
	}
	return a
}

// compose returns a PSBT whose change goes to the address of a coin. Each version pays more than the one before.
func (wa *wallet) compose(key bitcoin.Key, coins []bitcoin.Coin, change ledger.Output) []byte {
	tx := wire.NewMsgTx(bitcoin.TxVersion)
	rest := -walletPayee.Amount - bitcoin.Sat(400+300*wa.versions)
	for _, coin := range coins {
		tx.AddTxIn(&wire.TxIn{PreviousOutPoint: coin.OutPoint, Sequence: bitcoin.Sequence})
		rest += coin.Amount
	}
	tx.AddTxOut(wire.NewTxOut(int64(walletPayee.Amount), walletPayee.Script))
	tx.AddTxOut(wire.NewTxOut(int64(rest), change.Script))
	spend, err := bitcoin.NewSpend(key, tx, treasury.Among(coins), func([]byte) (bitcoin.Path, bool) { return bitcoin.Path{}, false })
	if err != nil {
		return nil // the member refuses that
	}
	psbt, _ := spend.PSBT(nil)
	return psbt
}
