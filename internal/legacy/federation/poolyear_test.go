//go:build legacy

package federation

import (
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/pool"
	"github.com/frostfed/frostfed/test/pooltest"
)

// A year of a pool with 1,000 miners: members credit each block as the other implementation does, root by root, and pay
// everybody what blocks owe it, less fees of at most a hundredth. What a member stores of that is less than 50 MB.
func TestPoolYear(t *testing.T) {
	if !*full {
		t.Skip("takes a minute; -full runs it")
	}
	for _, outputs := range []int{13, 60} {
		t.Run(fmt.Sprintf("%d outputs", outputs), func(t *testing.T) {
			t.Parallel()
			livePoolYear(t, outputs)
		})
	}
}

func livePoolYear(t *testing.T, outputs int) {
	miners, blocks := pooltest.Year(t)
	want := pooltest.Rows(t, fmt.Sprintf("expected-%d.csv", outputs))
	start := blocks[0].Height/144*144 - 144
	w := newWorld(t, 5, nil)
	w.newKey("pool")
	address := w.poolAddress(0)
	got, owed := make(map[string]int64), make(map[string]int64)
	stored := func() (size int) {
		for key, value := range w.Nodes[0].Disk {
			size += len(key) + len(value)
		}
		return size
	}
	before := stored()
	next := 0
	for height := bitcoin.Height(len(w.blocks)); height < 366*144; height = bitcoin.Height(len(w.blocks)) {
		switch {
		case next < len(blocks) && blocks[next].Height-start <= height:
			b := blocks[next]
			coinbase := b.Coinbase(outputs, address.Script)
			w.addReward(coinbase)
			block := w.blocks[height].BlockHash()
			for i, core := range w.cores {
				e, err := core.RewardShared(w.Now, block, pool.Shares{Weights: b.Weights})
				w.must(err)
				w.settle(i, e)
			}
			w.run()
			coin := wire.OutPoint{Hash: w.blocks[height].Transactions[0].TxHash(), Index: uint32(len(coinbase) - 1)}
			table, _ := w.cores[0].owners(w.cores[0].acting.log.state.Reward(coin).Owners)
			if root := table.Root(); hex.EncodeToString(root.Hash[:]) != want[next][3] {
				t.Fatalf("block %d of the pool is credited as %x, want %s", next, root.Hash, want[next][3])
			}
			if next++; b.Orphaned {
				w.unmine()
				break
			}
			for _, a := range pool.Apportion(b.Value, b.Weights) {
				owed[a.Script] += int64(a.Amount)
			}
			for _, o := range coinbase {
				got[string(o.PkScript)] += o.Value
			}
		case height%144 == 1:
			w.run()
			w.mineSigned(0)
			for _, tx := range w.blocks[height].Transactions[1:] {
				for _, o := range tx.TxOut {
					got[string(o.PkScript)] += o.Value
				}
			}
		default:
			w.addBlock(nil, 0)
		}
	}
	var times []int
	for _, m := range miners {
		paid, _ := w.cores[0].PoolMiner([]byte(m.Script))
		if missing := owed[m.Script] - got[m.Script] - int64(paid.Owed); missing > owed[m.Script]/100+2*int64(len(blocks)) || missing < -2*int64(len(blocks)) {
			t.Errorf("a miner got %d sat of %d", got[m.Script], owed[m.Script])
		}
		if strings.Contains(m.Class, "S19") {
			times = append(times, paid.Times)
		}
	}
	slices.Sort(times)
	if median := times[len(times)/2]; median < 44 || median > 50 {
		t.Errorf("a miner with one machine was paid %d times", median)
	}
	size := stored() - before
	if t.Logf("a year takes %.1f MB", float64(size)/1e6); size > 50e6 {
		t.Error("that is too much")
	}
}
