package pool

import (
	"cmp"
	"math/bits"
	"slices"
	"strings"

	"github.com/frostfed/frostfed/bitcoin"
)

const (
	// Cap is the part of a balance that its payment may cost, in hundredths of a per cent. Below that an account
	// waits.
	Cap = 100
	// IdleCap is that of accounts that earned nothing for Idle blocks, half a year.
	IdleCap = 2500
	Idle    = 26_280

	// room is what a transaction may have that nodes relay, with some to spare, in virtual bytes.
	room = 99_000
	// hubSize is an output to the federation.
	hubSize = 43
	// hubDust is the least that it can hold.
	hubDust bitcoin.Sat = 330
)

// outputSize is an output in virtual bytes.
func outputSize(script string) int64 { return 9 + int64(len(script)) }

// dust is the least amount that nodes relay to a script.
func dust(script string) bitcoin.Sat {
	t, ok := bitcoin.FormOf([]byte(script))
	if !ok {
		return bitcoin.MaxMoney + 1 // nobody can pay it
	}
	return t.Dust()
}

// scale returns amount as parts of sum.
func scale(amount, sum bitcoin.Sat) uint64 {
	high, low := bits.Mul64(uint64(amount), parts)
	out, _ := bits.Div64(high, low, uint64(sum))
	return out
}

// fee returns what the payment of an account costs if n are paid: its own output, and an equal part of the
// rest of the transaction. The rate is in satoshi per 1,000 virtual bytes.
func fee(rate int64, script string, n, fixed int64) bitcoin.Sat {
	return bitcoin.Sat((rate*(outputSize(script)*n+fixed) + 1000*n - 1) / (1000 * n))
}

// fixed is the size of a transaction without the outputs of those who are paid.
func fixed(inputs int) int64 { return 11 + 58*int64(inputs) + hubSize }

// Payment is who gets what when coins of the pool are spent.
type Payment struct {
	Paid Table // outputs, after fees
	Left Table // who owns the output that goes back to the federation; nil if there is none
	Fee  bitcoin.Sat
}

// Payday pays the owners of several coins at a height, each whose fee is at most Cap of its balance. There is no
// minimum payout. The largest come first if not all fit into one transaction. If nobody is paid, Paid is
// empty.
func Payday(coins []Table, rate bitcoin.SatPerKWU, height bitcoin.Height) Payment {
	balance := Join(coins...)
	limit := func(a Account) bitcoin.Sat {
		if height > a.Credited && height-a.Credited > Idle {
			return IdleCap
		}
		return Cap
	}
	perKVB, fixed := 4*int64(rate), fixed(len(coins))
	waits := make(map[string]bool)
	for n := int64(len(balance)); n > 0; {
		var candidates Table
		for _, a := range balance {
			if f := fee(perKVB, a.Script, n, fixed); !waits[a.Script] && f*10_000 <= a.Amount*limit(a) &&
				a.Amount-f >= dust(a.Script) {
				candidates = append(candidates, a)
			}
		}
		payees := fit(candidates, fixed)
		if int64(len(payees)) < n { // fewer share the fixed part: once more
			n = int64(len(payees))
			continue
		}
		p := split(balance, payees, func(script string) bitcoin.Sat { return fee(perKVB, script, n, fixed) })
		if len(p.Left) == 0 || p.Left.Sum() >= hubDust {
			return p
		}
		// The change would be dust, which no node relays: the smallest waits too.
		waits[slices.MinFunc(payees, func(a, b Account) int {
			return cmp.Or(cmp.Compare(a.Amount, b.Amount), strings.Compare(a.Script, b.Script))
		}).Script] = true
		n--
	}
	return Payment{Left: balance}
}

// Affords returns the highest fee rate, in sat/vB, at which a payday pays the account now, if it pays n accounts from so many
// coins. 0 means that it waits at any rate.
func (a Account) Affords(n, coins int) int64 {
	size := outputSize(a.Script)*int64(n) + fixed(coins)
	most := min(a.Amount*Cap/10_000, a.Amount-dust(a.Script)) // for the fee
	return max(0, int64(most)*int64(n)/size)
}

// fit returns the largest accounts whose outputs fit into one transaction.
func fit(t Table, fixed int64) Table {
	t = slices.SortedFunc(slices.Values(t), largestFirst)
	left := room - fixed
	for i, a := range t {
		if left -= outputSize(a.Script); left < 0 {
			return t[:i].sort()
		}
	}
	return t.sort()
}

func split(balance, payees Table, fee func(string) bitcoin.Sat) (p Payment) {
	for _, a := range balance {
		if payees.Find(a.Script).Amount == 0 {
			p.Left = append(p.Left, a)
			continue
		}
		f := fee(a.Script)
		p.Fee += f
		a.Amount -= f
		p.Paid = append(p.Paid, a)
	}
	return p
}

// Rung is a version of a coin's last will.
type Rung struct {
	Rate bitcoin.SatPerKWU
	Lock bitcoin.Height // blocks from the one that holds the coin until nodes accept it (BIP 68)
}

// Ladder are the versions of a last will. Nobody can know fees weeks ahead. A dearer one opens only if the
// cheaper one did not get through, so nobody can burn the miners' money, and nobody needs coins of
// his own to raise a fee.
var Ladder = [3]Rung{{250, 4032}, {5 * 250, 4464}, {25 * 250, 5472}}

// Split shares the owners of a coin among as many transactions as have room for them, for a last will at a fee rate.
// Those who are too small to be paid are in none.
func Split(t Table, rate bitcoin.SatPerKWU) (parts []Table) {
	payees := worth(t, rate)
	var size, part int64
	for _, a := range payees {
		size += outputSize(a.Script)
	}
	const largest = 43 // a script of 34 bytes
	n := size/(room-fixed(1)-largest) + 1
	for _, a := range payees {
		if len(parts) == 0 || part >= (size+n-1)/n {
			parts, part = append(parts, nil), 0
		}
		parts[len(parts)-1] = append(parts[len(parts)-1], a)
		part += outputSize(a.Script)
	}
	return parts
}

// worth returns the accounts that are worth their part of the fee of a last will.
func worth(t Table, rate bitcoin.SatPerKWU) Table {
	return slices.DeleteFunc(slices.Clone(t), func(a Account) bool {
		return a.Amount-willFee(a.Script, rate, len(t)) < dust(a.Script)
	})
}

func willFee(script string, rate bitcoin.SatPerKWU, n int) bitcoin.Sat {
	return fee(4*int64(rate), script, int64(max(1, n)), fixed(1))
}

// Will pays the owners of one coin without the federation. The part of those who are too small to be paid goes
// back to it; it is lost to the fee if it is dust.
func Will(t Table, rate bitcoin.SatPerKWU) Payment {
	p := split(t, fit(worth(t, rate), fixed(1)), func(script string) bitcoin.Sat { return willFee(script, rate, len(t)) })
	if left := p.Left.Sum(); left < hubDust {
		p.Left, p.Fee = nil, p.Fee+left
	}
	return p
}
