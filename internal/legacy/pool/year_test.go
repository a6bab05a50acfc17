package pool

import (
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/test/pooltest"
)

var hub = unhex("512079be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798")

// reward is a block whose coinbase pays the largest miners exactly, and the rest in one output.
func reward(b pooltest.Block, outputs int) Reward {
	return Reward{Height: b.Height, Hub: []byte(hub), Shares: Shares{Weights: b.Weights}, Outputs: b.Coinbase(outputs, []byte(hub))}
}

// TestYearOfCredits: each block is credited as the other implementation does, root by root.
func TestYearOfCredits(t *testing.T) {
	_, blocks := pooltest.Year(t)
	for _, outputs := range []int{13, 60} {
		for i, want := range pooltest.Rows(t, fmt.Sprintf("expected-%d.csv", outputs)) {
			r := reward(blocks[i], outputs)
			credits := r.Credits()
			root := credits.Root()
			got := []string{fmt.Sprint(i), fmt.Sprint(credits.Sum() / 1), fmt.Sprint(len(credits)), hex.EncodeToString(root.Hash[:])}
			got[1] = strconv.FormatInt(int64(credits.Sum()), 10)
			if !slices.Equal(got, want) {
				t.Fatalf("%d outputs, block %d: %v, want %v", outputs, i, got, want)
			}
		}
	}
}

// TestYearOfPaydays pays the miners of a year daily: everybody has what the blocks owed it, less fees of
// at most a hundredth, and a miner with one machine is paid some 46 times.
func TestYearOfPaydays(t *testing.T) {
	miners, blocks := pooltest.Year(t)
	for _, outputs := range []int{13, 60} {
		var coins []Table // mature, or change
		due, got, fees := make(map[string]bitcoin.Sat), make(map[string]bitcoin.Sat), make(map[string]bitcoin.Sat)
		times := make(map[string]int)
		immature := slices.DeleteFunc(slices.Clone(blocks), func(b pooltest.Block) bool { return b.Orphaned })
		first := blocks[0].Height / 144 * 144
		for height := first; height < first+366*144; height += 144 {
			for len(immature) > 0 && immature[0].Height+100 <= height {
				r := reward(immature[0], outputs)
				immature = immature[1:]
				coins = append(coins, r.Credits())
				for _, a := range Apportion(bitcoin.Sat(total(r.Outputs)), r.Weights) {
					due[a.Script] += a.Amount
				}
				for _, o := range r.Outputs[:len(r.Outputs)-1] {
					got[string(o.PkScript)] += bitcoin.Sat(o.Value)
				}
			}
			p := Payday(coins, 2*bitcoin.MinFeeRate, height)
			if len(p.Paid) == 0 {
				continue
			}
			if balance := Join(coins...); p.Paid.Sum()+p.Left.Sum()+p.Fee != balance.Sum() {
				t.Fatalf("a payday of %v pays %v, leaves %v and costs %v", balance.Sum(), p.Paid.Sum(), p.Left.Sum(), p.Fee)
			} else {
				for _, a := range p.Paid {
					got[a.Script] += a.Amount
					before := balance.Find(a.Script)
					fees[a.Script] += before.Amount - a.Amount
					if before.Credited+Idle >= height && (before.Amount-a.Amount)*100 > before.Amount {
						t.Fatalf("a payment of %v costs %v", a.Amount, before.Amount-a.Amount)
					}
					times[a.Script]++
				}
			}
			if coins = nil; p.Left != nil {
				coins = []Table{p.Left}
			}
		}
		owed := Join(coins...)
		var small []int
		for _, m := range miners {
			if off := got[m.Script] + fees[m.Script] + owed.Find(m.Script).Amount - due[m.Script]; off > bitcoin.Sat(2*len(blocks)) || off < -bitcoin.Sat(2*len(blocks)) {
				t.Fatalf("%d outputs: miner %x is off by %d sat", outputs, m.Script, int64(off))
			}
			if strings.Contains(m.Class, "S19") && times[m.Script] > 0 {
				small = append(small, times[m.Script])
			}
		}
		slices.Sort(small)
		if median := small[len(small)/2]; median < 44 || median > 50 {
			t.Errorf("%d outputs: a miner with one machine is paid %d times", outputs, median)
		}
	}
}

func total(outputs []*wire.TxOut) (sum int64) {
	for _, o := range outputs {
		sum += o.Value
	}
	return sum
}

// TestViews: members whose pool nodes lack some of the newest shares, and one that triples its own miner. The median
// gives the liar almost nothing, and what honest members compare shows two liars when one of them is away.
func TestViews(t *testing.T) {
	miners, blocks := pooltest.Year(t)
	views := make(map[int][]Weights) // by block: of members 0 to 4
	for _, row := range pooltest.Rows(t, "views.csv") {
		b := int(pooltest.Number(t, row[0]))
		if views[b] == nil {
			for range 5 {
				views[b] = append(views[b], cloneWeights(blocks[b].Weights))
			}
		}
		views[b][pooltest.Number(t, row[1])][miners[pooltest.Number(t, row[2])].Script] = uint64(pooltest.Number(t, row[3]))
	}
	if len(views) == 0 {
		t.Fatal("no views")
	}
	for b, members := range views {
		var tables []Table
		for _, w := range members {
			r := reward(blocks[b], 13)
			r.Weights = w
			tables = append(tables, r.Credits())
		}
		honest, value := tables[0], tables[0].Sum()
		settled := Settle(value, blocks[b].Height, tables)
		for _, a := range settled {
			limit := bitcoin.Sat(4000) // of one whose shares some members lack
			if members[4][a.Script] > 2*members[0][a.Script] {
				limit = 10 // the liar's
			}
			if gain := a.Amount - honest.Find(a.Script).Amount; gain > limit {
				t.Errorf("block %d: somebody gains %d sat of at most %d", b, int64(gain), int64(limit))
			}
		}
		if d := settled.Differs(honest); d*1000 > value {
			t.Errorf("block %d: honest members would refuse what they agree on: %d sat differ", b, int64(d))
		}
		// One honest member is away, and two liars leave out all miners but their own. The median follows them; an honest
		// member that compares it with its own table sees that.
		theirs := Table{honest[len(honest)-1]}
		theirs[0].Amount = value
		if stolen := Settle(value, blocks[b].Height, []Table{tables[0], tables[1], theirs, theirs}).Differs(honest); stolen*2 < value {
			t.Errorf("block %d: the liars move %d sat of %d: too little to try what is compared", b, int64(stolen), int64(value))
		}
	}
}

func cloneWeights(w Weights) Weights {
	out := make(Weights, len(w))
	for s, x := range w {
		out[s] = x
	}
	return out
}

// BenchmarkCredits is what a member computes for a block.
func BenchmarkCredits(b *testing.B) {
	for _, n := range []int{1_000, 100_000} {
		weights := make(Weights, n)
		for i := range n {
			weights["\x00\x14"+fmt.Sprintf("%020d", i)] = uint64(1000 + i%977)
		}
		r := reward(pooltest.Block{Height: 900_000, Value: 312_500_000, Weights: weights}, 13)
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			for b.Loop() {
				if t := r.Credits(); len(t) == 0 || len(t.Encode()) == 0 {
					b.Fatal("nothing")
				}
			}
		})
	}
}
