package pool

import (
	"math"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
)

// TestAffords: a payday pays an account at the fee rate that Affords names, and not at a higher one.
func TestAffords(t *testing.T) {
	const others = 9
	for _, amount := range []bitcoin.Sat{400, 29_887, 5_000_000} {
		a := Account{Script: "\x00\x14" + strings.Repeat("a", 20), Amount: amount}
		coin := Table{a}
		for i := range others {
			coin = append(coin, Account{Script: "\x00\x14" + strings.Repeat(string(rune('b'+i)), 20), Amount: 1e9})
		}
		rate := a.Affords(1+others, 1)
		for _, c := range []struct {
			rate int64
			paid bool
		}{{rate, rate > 0}, {rate + 1, false}} {
			p := Payday([]Table{coin}, bitcoin.SatPerKWU(250*c.rate), 0)
			if paid := p.Paid.Find(a.Script).Amount > 0; c.rate > 0 && paid != c.paid {
				t.Errorf("%v at %d sat/vB: paid is %v", amount, c.rate, paid)
			}
		}
	}
}

// Only an account that earned nothing for Idle blocks pays more than Cap, whatever height its table names.
func TestIdlePaysMore(t *testing.T) {
	const height = 900_000
	for credited, idle := range map[bitcoin.Height]bool{
		0: true, height - Idle - 1: true, height - Idle: false, height: false, math.MaxUint32: false,
	} {
		small := Account{Script: "\x00\x14" + strings.Repeat("a", 20), Amount: 2000, Credited: credited} // its fee is 7%
		if paid := len(Payday([]Table{{small}}, bitcoin.PerVByte(1), height).Paid) > 0; paid != idle {
			t.Errorf("earned at block %d: paid is %v", credited, paid)
		}
	}
}
