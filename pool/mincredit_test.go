package pool

import (
	"encoding/binary"
	"testing"

	"github.com/btcsuite/btcd/chainhash/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// rewardInBlock returns a whole block's reward with the default minimum credit.
func rewardInBlock(number uint64) Reward {
	r := rewardOf(312_500_000)
	r.MinCredit = 100
	r.Block = chainhash.HashH(binary.BigEndian.AppendUint64(nil, number))
	return r
}

// smallShares returns weights in satoshis, for miners 1 to count, who earn amount each, and miner 0, who gets the rest.
func smallShares(count int, amount bitcoin.Sat) map[string]uint64 {
	weights := map[string]uint64{address(miner(0)): uint64(312_500_000 - bitcoin.Sat(count)*amount)}
	for i := range count {
		weights[address(miner(1+i))] = uint64(amount)
	}
	return weights
}

// TestSmallMinersLoseLessThanTheMinimumOnce checks rule pool-7. It follows 200 miners until all their accounts are
// open. The same figure is what a row costs someone who wants to fill the table.
func TestSmallMinersLoseLessThanTheMinimumOnce(t *testing.T) {
	const miners = 200
	for _, perBlock := range []bitcoin.Sat{1, 5, 37, 99, 100} {
		t.Run(perBlock.String(), func(t *testing.T) {
			shares := Shares{Weights: smallShares(miners, perBlock)}
			open := make(map[AccountID]bool)
			var lost bitcoin.Sat

			for block := uint64(0); len(open) <= miners; block++ {
				if block == 2000 {
					t.Fatalf("only %d accounts are open after %d blocks", len(open), block)
				}
				r := rewardInBlock(block)
				r.IsOpen = func(id AccountID) bool { return open[id] }
				split := must.Get(r.Credit(shares))
				for _, a := range split.Balances {
					open[a.ID] = true
					if a.ID != miner(0) && a.Amount != perBlock {
						t.Fatalf("block %d credits a small miner %d sat, want %d", block, a.Amount, perBlock)
					}
				}
				if len(split.Balances) != len(open) {
					t.Fatalf("block %d credits %d of the %d open accounts", block, len(split.Balances), len(open))
				}
				lost += split.Redistributed.BelowMinimum.Amount
			}

			want := miners * (100 - perBlock)
			if margin := want/5 + 400; lost < want-margin || lost > want+margin {
				t.Errorf("the miners lost %d sat in all, want about %d", lost, want)
			}
		})
	}
}

// TestSmallShareMustBeatItsDraw pins the formula in rule pool-7, on which all members must agree.
func TestSmallShareMustBeatItsDraw(t *testing.T) {
	for block := range uint64(20) {
		r := rewardInBlock(block)
		hash := chainhash.TaggedHash([]byte("frostfed/v2/pool/draw"), r.Block[:], miner(1).Script())
		draw := bitcoin.Sat(binary.BigEndian.Uint64(hash[:]) % 100)

		for amount, want := range map[bitcoin.Sat]bitcoin.Sat{draw: 0, draw + 1: draw + 1} {
			for _, shares := range []Shares{{Weights: smallShares(1, amount)}, {Credits: smallShares(1, amount)}} {
				if got := must.Get(r.Credit(shares)).Balances.Find(miner(1)).Amount; got != want {
					t.Errorf("with a draw of %d, a share of %d sat is credited %d, want %d", draw, amount, got, want)
				}
			}
		}
	}
}

// TestSmallSharesNeedABlock checks that programs written for version 1 of the pool module get its tables.
func TestSmallSharesNeedABlock(t *testing.T) {
	r := rewardInBlock(0)
	r.Block = chainhash.Hash{}
	if table := must.Get(r.Credit(Shares{Weights: smallShares(200, 99)})).Balances; len(table) != 1 {
		t.Errorf("the table has %d rows, want only the large miner's", len(table))
	}
}
