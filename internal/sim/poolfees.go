package sim

import (
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/sim/market"
)

// This file works out what the pool's transactions may cost, from the specification and the chain alone. The simulated
// pool is small enough that a fan-out or root transaction has one batch output, followed by the carry if there is one.

// anchorValue is the value of the last output of each transaction in a fallback payout.
const anchorValue = 240

// checkFallbackFee checks the fee and the anchor of a transaction in a fallback payout (spec pool-14).
func (p *miningPool) checkFallbackFee(tx *wire.MsgTx, input bitcoin.Sat) {
	fee := input
	for _, out := range tx.TxOut {
		fee -= bitcoin.Sat(out.Value)
	}
	size := market.Size(tx)

	var least, most bitcoin.Sat
	if p.isMiner(tx.TxOut[0].PkScript) {
		tier := tx.TxIn[0].Sequence % lockTime / uint32(poolParams().Terms.FeeTierDelay)
		least = feeFor(bitcoin.PerVByte(1<<(2*tier)), size) // 1, 4, 16, 64 or 256 sat/vB
		most = min(least, input/4-anchorValue)
	} else {
		batch := bitcoin.Sat(tx.TxOut[0].Value)
		atFullRate := feeFor(bitcoin.PerVByte(100), size)
		least, most = min(atFullRate, (batch-1)/100), min(atFullRate, batch/100)
		if hasCarry := len(tx.TxOut) > 2; !hasCarry {
			most += bitcoin.P2TR.Dust() - 1 // A carry that would be dust is added to the fee.
		}
	}

	if anchor := tx.TxOut[len(tx.TxOut)-1].Value; fee < least || fee > most || anchor != anchorValue {
		p.world.failf("pool-14: fallback transaction %v pays a fee of %v and an anchor of %d sat, want %v to %v and %d",
			tx.TxHash(), fee, anchor, least, most, anchorValue)
	}
}
