package sim

import (
	"bytes"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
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

		// A small UTXO's tiers spend it directly, so they take over the root transaction's carry and timelock.
		hasCarry := !p.isMiner(tx.TxOut[len(tx.TxOut)-2].PkScript)
		if p.hasSmallFallbacks() && input < smallUTXO && tx.TxIn[0].Sequence >= lockTime && !hasCarry {
			most += bitcoin.P2TR.Dust() - 1
		}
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

// mostFees returns the most that the pool's transactions in the best chain can have cost a miner.
func (p *miningPool) mostFees(miner string) bitcoin.Sat {
	inputs := make(map[chainhash.Hash]bitcoin.Sat)
	for _, address := range p.audit.ours {
		for _, utxo := range p.outputsTo(address.script) {
			if utxo.SpentAt != 0 && p.audit.ownerOf(utxo.OutPoint, address) == poolstate.Name {
				inputs[utxo.SpentBy] += utxo.Value
			}
		}
	}

	var sum bitcoin.Sat
	for id, input := range inputs {
		sum += p.mostCharged(miner, p.txs[id].tx, input)
	}
	return sum
}

// mostCharged returns a miner's share of a transaction's fee and anchor, if all of its earnings were among the funds
// that pay them (spec pool-11, pool-13, pool-14).
func (p *miningPool) mostCharged(miner string, tx *wire.MsgTx, input bitcoin.Sat) bitcoin.Sat {
	credit, _ := p.credit(miner) // This is an upper bound, so the doubtful part counts.
	cost, payers := input, input
	var ownSize int
	for i, out := range tx.TxOut {
		_, staysInPool := p.audit.scripts[string(out.PkScript)]
		if staysInPool || p.isMiner(out.PkScript) {
			cost -= bitcoin.Sat(out.Value)
		}
		if isCarry := staysInPool && i > 0; isCarry {
			payers -= bitcoin.Sat(out.Value)
		}
		if bytes.Equal(out.PkScript, scriptOf(miner)) {
			ownSize = out.SerializeSize()
		}
	}

	const rounding = 1
	share := cost*min(credit, payers)/payers + rounding
	switch {
	case p.isMiner(tx.TxOut[0].PkScript) && ownSize == 0:
		return 0
	case ownSize > 0:
		return share + min(cost*bitcoin.Sat(ownSize)/bitcoin.Sat(market.Size(tx)), credit/100)
	case p.audit.attempts[tx.TxHash()] == nil:
		return share + bitcoin.P2TR.Dust() // A root transaction adds a carry that would be dust to its fee.
	}
	return share
}
