package pool

import (
	"cmp"
	"errors"
	"math/bits"
	"slices"
	"strings"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/codec"
)

// Account is what one script owns of a coin.
type Account struct {
	Script string // output script
	Amount bitcoin.Sat
	// Credited is the height of the last block that earned it something.
	Credited bitcoin.Height
}

// Table says who owns a coin of the pool: in order of scripts, each once, with at least one satoshi. Its sum is
// the coin's value.
type Table []Account

// Weights are the work that accounts did for a block, by script: shares times their difficulty, say. Only
// ratios count. Their sum is below 2^63.
type Weights map[string]uint64

// Sum is the value of the coin.
func (t Table) Sum() (sum bitcoin.Sat) {
	for _, a := range t {
		sum += a.Amount
	}
	return sum
}

// Find returns the account of a script; its Amount is 0 if there is none.
func (t Table) Find(script string) Account {
	if i, ok := slices.BinarySearchFunc(t, script, func(a Account, s string) int { return strings.Compare(a.Script, s) }); ok {
		return t[i]
	}
	return Account{Script: script}
}

// Differs returns how much of a coin lies elsewhere in another table of it.
func (t Table) Differs(other Table) (sat bitcoin.Sat) {
	for _, a := range t {
		for len(other) > 0 && other[0].Script < a.Script {
			other = other[1:]
		}
		if len(other) > 0 && other[0].Script == a.Script {
			a.Amount -= other[0].Amount
		}
		sat += max(0, a.Amount)
	}
	return sat
}

// Apportion shares an amount by weight, to the satoshi: each gets its part rounded down, and the satoshis
// that are left go to those who lost most by that, of equals to the first by script.
func Apportion(amount bitcoin.Sat, weights Weights) Table {
	var total uint64
	for _, w := range weights {
		total += w
	}
	if amount <= 0 || total == 0 {
		return nil
	}
	type part struct {
		Account
		lost uint64
	}
	parts := make([]part, 0, len(weights))
	rest := amount
	for script, w := range weights {
		high, low := bits.Mul64(uint64(amount), w)
		floor, lost := bits.Div64(high, low, total) // w <= total, so it fits
		parts = append(parts, part{Account{Script: script, Amount: bitcoin.Sat(floor)}, lost})
		rest -= bitcoin.Sat(floor)
	}
	slices.SortFunc(parts, func(a, b part) int {
		return cmp.Or(cmp.Compare(b.lost, a.lost), strings.Compare(a.Script, b.Script))
	})
	out := make(Table, 0, len(parts))
	for i, p := range parts {
		if bitcoin.Sat(i) < rest {
			p.Amount++
		}
		if p.Amount > 0 {
			out = append(out, p.Account)
		}
	}
	return out.sort()
}

func (t Table) sort() Table {
	slices.SortFunc(t, func(a, b Account) int { return strings.Compare(a.Script, b.Script) })
	return t
}

// Join adds up the accounts of several coins.
func Join(tables ...Table) Table {
	if len(tables) < 2 {
		return slices.Concat(tables...)
	}
	a, b := Join(tables[:len(tables)/2]...), Join(tables[len(tables)/2:]...)
	out := make(Table, 0, max(len(a), len(b)))
	for len(a) > 0 && len(b) > 0 {
		switch c := strings.Compare(a[0].Script, b[0].Script); {
		case c < 0:
			out, a = append(out, a[0]), a[1:]
		case c > 0:
			out, b = append(out, b[0]), b[1:]
		default:
			out = append(out, Account{a[0].Script, a[0].Amount + b[0].Amount, max(a[0].Credited, b[0].Credited)})
			a, b = a[1:], b[1:]
		}
	}
	return append(append(out, a...), b...)
}

// Scale returns the table of another amount, shared as this one.
func (t Table) Scale(amount bitcoin.Sat) Table {
	weights := make(Weights, len(t))
	for _, a := range t {
		weights[a.Script] = uint64(a.Amount)
	}
	out := Apportion(amount, weights)
	for i := range out {
		out[i].Credited = t.Find(out[i].Script).Credited
	}
	return out
}

// Fit leaves out the smallest accounts of a table whose encoding would have more than size bytes. The others get what
// these had: whoever spreads its work over many addresses takes no room from those who do more.
func (t Table) Fit(size int) Table {
	if t.Size() <= size {
		return t
	}
	largest := slices.SortedFunc(slices.Values(t), largestFirst)
	left := size - versionSize
	for i, a := range largest {
		if left -= a.size(); left < 0 {
			return Table(largest[:i]).sort().Scale(t.Sum())
		}
	}
	return t
}

func largestFirst(a, b Account) int {
	return cmp.Or(cmp.Compare(b.Amount, a.Amount), strings.Compare(a.Script, b.Script))
}

// Parts cuts a table into tables of at most size bytes each, as few as possible.
func (t Table) Parts(size int) (parts []Table) {
	from, left := 0, size-versionSize
	for i, a := range t {
		if left -= a.size(); left < 0 {
			parts, from, left = append(parts, t[from:i]), i, size-versionSize-a.size()
		}
	}
	return append(parts, t[from:])
}

// versionSize is that of the version in Encode.
const versionSize = 1

// Size is that of the encoding, in bytes.
func (t Table) Size() int {
	size := versionSize
	for _, a := range t {
		size += a.size()
	}
	return size
}

// size is that of an account in Encode.
func (a Account) size() int { return 1 + len(a.Script) + 8 + 4 }

// ErrTable reports bytes that are no Table.
var ErrTable = errors.New("malformed table of owners")

// Encode returns the one form of a table that DecodeTable reads.
//
//	struct { uint8 version = 1; Account accounts<1..>; } Table;                 // to the end, in order of scripts
//	struct { opaque script<1..2^8-1>; uint64 sat; uint32 credited; } Account;
func (t Table) Encode() []byte { return codec.Write(t.form) }

// DecodeTable reads a table. Errors are ErrTable. Whether Taproot keys are on the curve is not looked at: a member leaves
// others out of what it computes itself, and of 100,000 keys that would take a second.
func DecodeTable(raw []byte) (t Table, err error) {
	if !codec.Read(raw, t.form) {
		return nil, ErrTable
	}
	return t, nil
}

func (t *Table) form(c *codec.Codec) {
	var sum bitcoin.Sat
	last := ""
	c.Const(1)
	codec.Items(c, (*[]Account)(t), func(a *Account) {
		codec.Bytes(c, 1, &a.Script)
		codec.Int(c, 8, &a.Amount)
		codec.Int(c, 4, &a.Credited)
		c.Check(a.Script > last && dust(a.Script) <= bitcoin.MaxMoney && a.Amount > 0 && a.Amount <= bitcoin.MaxMoney-sum)
		last, sum = a.Script, sum+a.Amount
	})
	c.Check(len(*t) > 0)
}

// payable reports whether nodes relay payments to a script.
func payable(script string) bool {
	_, err := bitcoin.TypeOf([]byte(script))
	return err == nil
}
