package federation

import (
	"bytes"
	"maps"
	"slices"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/internal/legacy/federation/ledger"
	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
	"github.com/frostfed/frostfed/internal/policy"
	"github.com/frostfed/frostfed/protocols"
)

// Coins that a transition did not take along, because they came late or were promised
// to a payment that never was, are moved to the new epoch's key while the old shares are
// still there. Members take turns, by height, to propose it as a transaction in the old
// era. It has one output, where a transition puts what it swept, so each member can tell
// it by that; it is approved by this rule, and no policy is asked: nothing leaves. Members
// see blocks at different times, so several may take the same turn: all approve each.
//
// Old shares stay for Terms.MinEpoch blocks, and longer while a coin is left that is worth moving when fees are lowest, also
// when yet another epoch acts. When the one after that is final they are erased: members that never come back must not keep
// them for ever. By then members have said for Terms.MinEpoch blocks at least that the coin waits, see WaitingCoins. How long
// shares stay follows from the chain and the terms alone, so all members keep theirs equally long.
//
// Nothing brings a share back. So a coin counts as moved, and an epoch as begun, only when no reorganisation can undo that.

// maxLate bounds the coins of one such transaction.
const maxLate = 128

// sweeps reports whether a proposal is one that moves coins to the next epoch, by its shape.
func (c *Core) sweeps(w *wish) bool {
	p := c.payloads[w.payload]
	if c.bonded == nil || !c.bonded.alive || p == nil || p.foreign == nil {
		return false
	}
	k := c.keys.keys[p.foreign.Key]
	to, ok := c.sweepTo()
	tx := p.foreign.Tx()
	return ok && k != nil && k.era.state != nil && k.era.number < c.acting.number && len(tx.TxOut) == 1 && bytes.Equal(tx.TxOut[0].PkScript, to.Script)
}

// lateCoins are the coins of an epoch that is over and that can be moved together. None are while a short
// reorganisation could undo the next epoch: nobody would use its key then, and the coins there would be lost.
func (b *bonded) lateCoins(k *key) []bitcoin.Coin {
	if k.era.log == nil || b.confirmations(b.since) < int(b.terms().Depth) {
		return nil
	}
	coins := k.era.log.whole().movable(k)
	return coins[:min(len(coins), maxLate)]
}

// sweepTo returns the address for swept coins, which belongs to the key of the current epoch. A former member has no
// part of that key and knows it from the descriptor; with the old one it may be needed.
func (c *Core) sweepTo() (bitcoin.Derived, bool) {
	if c.acting.state == nil {
		return bitcoin.Derived{}, false
	}
	d, err := c.acting.root().Derive(epoch.SweepPath)
	return d, err == nil
}

// sweepLate proposes to move late coins, when it is this member's turn.
func (b *bonded) sweepLate(now protocols.Time, out *Effects) {
	if !b.alive || !b.chainReady || b.rereading() {
		return
	}
	for e := range b.live() {
		if e.state == nil || e.log == nil || e.number >= b.acting.number || int(b.height())%e.n() != e.index {
			continue
		}
		k := b.keyMade(e.state.Key)
		to, ok := b.sweepTo()
		if k == nil || !k.active || !ok {
			continue
		}
		rate := b.sweepRate()
		coins := slices.DeleteFunc(b.lateCoins(k), func(coin bitcoin.Coin) bool {
			return coin.Amount <= bitcoin.InputFee(rate) || b.moving(e.log, coin.OutPoint, rate)
		})
		tx := sweepTx(coins, to.Script)
		var sum bitcoin.Sat
		for _, coin := range coins {
			sum += coin.Amount
		}
		rest := sum - rate.Fee(bitcoin.SignedWeight(tx))
		if rest < bitcoin.P2TR.Dust() {
			continue
		}
		tx.TxOut[0].Value = int64(rest)
		spend, err := bitcoin.NewSpend(k.root, tx, treasury.Among(coins), nobodys)
		if err != nil {
			continue
		}
		if psbt, err := spend.PSBT(nil); err == nil {
			// A refusal by own rules is no news: it is proposed again at the next turn.
			_, _ = e.log.proposeTransaction(now, out, k, psbt, false)
		}
	}
}

// sweepRate returns what this member pays to move late coins.
func (b *bonded) sweepRate() bitcoin.SatPerKWU {
	return min(max(b.feeRate, bitcoin.MinFeeRate), b.terms().MaxFeeRate)
}

// moving reports whether a late coin is on its way: since a few blocks, and for no less than half
// of what blocks cost now.
func (b *bonded) moving(l *log, o wire.OutPoint, rate bitcoin.SatPerKWU) bool {
	bump := bitcoin.Height(b.terms().Bump)
	for _, a := range l.state.Live() {
		if a.Paid == 0 && slices.Contains(a.Inputs, o) && !b.beaten(a.Inputs, a.TxID) && b.height() < a.At+bump && 2*a.Fee >= rate.Fee(a.Weight) {
			return true
		}
	}
	return slices.ContainsFunc(b.sortedWishes(), func(w *wish) bool {
		p := b.payloads[w.payload]
		if p == nil || p.foreign == nil || b.height() >= p.foreign.Born+bump || l.state.Debt(w.debt) != nil {
			return false
		}
		tx := p.foreign.Tx()
		inputs := protocols.Map(tx.TxIn, func(in *wire.TxIn) wire.OutPoint { return in.PreviousOutPoint })
		return slices.Contains(inputs, o) && !b.beaten(inputs, tx.TxHash())
	})
}

// beaten reports whether the chain holds another transaction that spends one of the inputs.
func (b *bonded) beaten(inputs []wire.OutPoint, txid chainhash.Hash) bool {
	return slices.ContainsFunc(inputs, func(o wire.OutPoint) bool {
		out, ok := b.tip().Output(o)
		return ok && out.Spent() && out.SpentBy != txid
	})
}

// sweepTx moves coins to one output, whose value is the caller's to say.
func sweepTx(coins []bitcoin.Coin, to []byte) *wire.MsgTx {
	tx := wire.NewMsgTx(bitcoin.TxVersion)
	for _, coin := range coins {
		tx.AddTxIn(&wire.TxIn{PreviousOutPoint: coin.OutPoint, Sequence: bitcoin.Sequence})
	}
	slices.SortFunc(tx.TxIn, func(a, b *wire.TxIn) int { return bitcoin.CompareOutPoints(a.PreviousOutPoint, b.PreviousOutPoint) })
	tx.AddTxOut(wire.NewTxOut(0, to))
	return tx
}

func nobodys([]byte) (bitcoin.Path, bool) { return bitcoin.Path{}, false }

// judgeSweep reports whether a proposal moves late coins, and nothing else.
func (b *bonded) judgeSweep(w *wish) (policy.Verdict, bitcoin.Sat) {
	no := func(reason string) (policy.Verdict, bitcoin.Sat) {
		return policy.Verdict{Rule: EpochRule, Reason: reason}, 0
	}
	f := b.payloads[w.payload].foreign
	k := b.keys.keys[f.Key]
	if len(f.Tx().TxIn) > maxLate {
		return no("too many coins")
	}
	spend, err := f.Spend(k.root, b.lateCoins(k), nobodys)
	if err != nil {
		return no("coins that are not there, or that a payment spends: " + err.Error())
	}
	// A transaction that no block takes would bind the coins until the shares are gone.
	var moved []bitcoin.Coin
	for _, in := range spend.Inputs {
		moved = append(moved, in.Coin)
	}
	own := sweepTx(moved, spend.Tx.TxOut[0].PkScript)
	if own.TxOut[0].Value = spend.Tx.TxOut[0].Value; own.TxHash() != spend.TxID() || own.TxOut[0].Value < int64(bitcoin.P2TR.Dust()) {
		return no("not the transaction that this member would make")
	}
	least, limit := bitcoin.MinFeeRate, b.terms().MaxFeeRate
	if rate := b.feeRate; rate != 0 {
		least, limit = min(max(least, rate/4), limit), min(limit, 4*max(rate, least))
	}
	fee, weight := spend.Fee(), spend.Weight()
	if fee < least.Fee(weight) || fee > limit.Fee(weight) {
		return no("a fee out of range")
	}
	paid := bitcoin.SatPerKWU(int64(fee-1) * 1000 / (4 * weight.VBytes())) // fees are rounded up
	if slices.ContainsFunc(moved, func(coin bitcoin.Coin) bool { return coin.Amount <= bitcoin.InputFee(paid) }) {
		return no("coins that cost more than they are worth")
	}
	return consent, 0
}

// awaitsSweep reports whether shares of an epoch are still needed to move coins.
func (b *bonded) awaitsSweep(number uint32) bool {
	if b.rereading() || b.acting.number <= number || !b.alive && !b.astray {
		return true // a reorganisation may have made it the current epoch again
	}
	if b.astray { // the next epoch acts, and needs this share as soon as this member has learnt which it is
		thread, _ := b.tip().Output(b.acting.state.ThreadOutPoint())
		// It can prove itself only when it is final.
		return b.confirmations(thread.SpentAt) < max(int(b.terms().MinEpoch), 2*int(b.terms().Final))
	}
	e, next := b.eraOfEpoch(number), b.eraOfEpoch(number+1)
	if _, host := b.erasing[number]; !e.alive() && !host || next == nil || b.tooLate(number) {
		return false
	}
	if b.confirmations(b.start(b.tip(), next)) < int(b.terms().MinEpoch) {
		return true // also without a share: while the host key is there, a backup of the database brings it back
	}
	if !e.alive() {
		return false
	}
	k := b.keyMade(e.state.Key)
	if k == nil {
		return false
	}
	if last := b.eraOfEpoch(number - 1); last.alive() {
		return true // shares go in order
	}
	if slices.ContainsFunc(slices.Collect(maps.Values(b.lost)), func(coin strayCoin) bool {
		return coin.Epoch+1 == number && b.others(coin.Epoch) && coin.Amount >= leastMoved(bitcoin.MinFeeRate)
	}) {
		return true // so do those of a member that joined with this epoch: the others may move that coin to it yet
	}
	return slices.ContainsFunc(b.tip().Outputs(), func(o ledger.Output) bool {
		return o.Key == k.id && o.Amount >= leastMoved(bitcoin.MinFeeRate) && !b.final(o.SpentAt)
	})
}

// tooLate reports whether coins of an epoch are no longer waited for: the third epoch after it is final.
func (b *bonded) tooLate(number uint32) bool {
	return b.acting.number > number+3 || b.acting.number == number+3 && b.final(b.since)
}

// leastMoved returns the least value at which a coin is moved alone at a fee rate.
func leastMoved(rate bitcoin.SatPerKWU) bitcoin.Sat {
	tx := sweepTx(make([]bitcoin.Coin, 1), make([]byte, 34))
	return rate.Fee(bitcoin.SignedWeight(tx)) + bitcoin.P2TR.Dust()
}
