package pool

import (
	"bytes"
	"maps"
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
)

// Shares is what a pool node tells of a block.
type Shares struct {
	Weights Weights   // of the pool's window for this block
	Fees    []Account // cuts of the pool itself among the outputs
	Owed    Weights   // in satoshi, by a pool with rules of its own; nil: by Weights
	// Unpayable are addresses that no script on this network has, in order: nobody is paid for their work, and
	// the other miners share what they would get.
	Unpayable []string
	// Unpaid is their weight, or what they have in Owed.
	Unpaid uint64
	// Newest is the number of the newest share that counts, as the pool numbers its shares; 0: it does not. People see by
	// that whose pool node is behind.
	Newest uint64
}

// nobody is a script that stands for all addresses that nobody can pay.
const nobody = "\x00\x20frostfed: nobody can pay a miner"

// Forgone returns how much more the unpayable addresses would own if somebody could pay them. The others own that.
func (r Reward) Forgone() bitcoin.Sat {
	if r.Unpaid == 0 {
		return 0
	}
	work := &r.Weights
	if r.Owed != nil {
		work = &r.Owed
	}
	*work = maps.Clone(*work)
	(*work)[nobody] = r.Unpaid
	return r.Credits().Find(nobody).Amount
}

// Reward is a block that pays miners, in part through the federation.
type Reward struct {
	Height  bitcoin.Height
	Outputs []*wire.TxOut // of its coinbase
	Hub     []byte        // script of the federation
	Cut     Cut           // zero: none
	Shares
}

// Cut is what the federation takes for its costs from what a block pays to it. It is an account like any other.
type Cut struct {
	Part   uint16 // hundredths of a per cent
	Script string
}

// of returns the cut of an amount, rounded down.
func (c Cut) of(amount bitcoin.Sat) bitcoin.Sat {
	const all = 10_000
	return amount/all*bitcoin.Sat(c.Part) + amount%all*bitcoin.Sat(c.Part)/all // without an overflow
}

// Credits returns who owns what the coinbase pays to the federation.
//
// Each miner is due its part of the reward less the pool's cuts. What the coinbase paid it directly counts; if
// less than the dust limit is missing then, nothing is. The federation's output is shared in
// proportion to what is missing, less its own Cut. The pool decides who is paid directly: the coinbase shows it. Scripts
// that nobody can pay are left out.
func (r Reward) Credits() Table {
	var tail, reward bitcoin.Sat
	paid := make(map[string]bitcoin.Sat)
	for _, o := range r.Outputs {
		reward += bitcoin.Sat(o.Value)
		if bytes.Equal(o.PkScript, r.Hub) {
			tail += bitcoin.Sat(o.Value)
		} else {
			paid[string(o.PkScript)] += bitcoin.Sat(o.Value)
		}
	}
	for _, f := range r.Fees {
		if f.Script == string(r.Hub) {
			continue // a pool that knows no hub takes it for a cut
		}
		reward -= f.Amount
		paid[f.Script] -= f.Amount
	}
	weights := r.payables(r.Weights)
	missing := make(Weights, len(weights))
	for _, due := range Apportion(reward, weights) {
		less, least := due.Amount-paid[due.Script], bitcoin.Sat(1)
		if paid[due.Script] != 0 {
			least = dust(due.Script)
		}
		if less >= least {
			missing[due.Script] = uint64(less)
		}
	}
	if len(missing) == 0 {
		missing = weights
	}
	if r.Owed != nil {
		missing = r.payables(r.Owed)
	}
	cut := r.Cut.of(tail)
	table := Apportion(tail-cut, missing)
	if cut > 0 && len(table) > 0 {
		table = Join(table, Table{{Script: r.Cut.Script, Amount: cut}})
	}
	for i := range table {
		table[i].Credited = r.Height
	}
	return table
}

// payables leaves out the federation too: a miner that names its address would have it pay itself.
func (r Reward) payables(all Weights) Weights {
	out := make(Weights, len(all))
	for script, w := range all {
		if payable(script) && script != string(r.Hub) {
			out[script] = w
		}
	}
	return out
}

// parts is the precision of Settle.
const parts = 1_000_000_000_000

// Settle makes one table of those that several members computed for a coin: the lower median of each account,
// scaled to the coin's value. With n members of which f lie, n-f tables and n > 3f, each median lies
// between those of two honest members.
//
// A majority of liars among the tables can still move it, so each member has to compare the result
// with its own table (Table.Differs).
func Settle(value bitcoin.Sat, height bitcoin.Height, tables []Table) Table {
	out := Apportion(value, median(tables))
	for i := range out {
		out[i].Credited = height
	}
	return out
}

func median(tables []Table) Weights {
	all := make(map[string][]uint64)
	for i, t := range tables {
		sum := t.Sum()
		for _, a := range t {
			if all[a.Script] == nil {
				all[a.Script] = make([]uint64, len(tables))
			}
			all[a.Script][i] = scale(a.Amount, sum)
		}
	}
	out := make(Weights)
	for script, each := range all {
		slices.Sort(each)
		if w := each[(len(each)-1)/2]; w > 0 {
			out[script] = w
		}
	}
	return out
}
