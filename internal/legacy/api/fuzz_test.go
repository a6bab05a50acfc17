package api

import (
	"errors"
	"math"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/federation"
)

// FuzzFindList: a name either is the beginning of exactly one ID, or an error.
func FuzzFindList(f *testing.F) {
	views := []federation.RequestView{{List: bitcoin.PayoutID{0xab, 0xcd, 0x01}}, {List: bitcoin.PayoutID{0xab, 0xcd, 0x02}}, {List: bitcoin.PayoutID{0x01}}}
	for _, seed := range []string{"", "abcd", "ABCD01", "abcd0", "0100", "010", strings.Repeat("0", 65), "\xff", views[0].ID.String()} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, name string) {
		var want []bitcoin.PayoutID
		for _, v := range views {
			if id := v.List.String(); len(name) >= 4 && len(name) <= len(id) && id[:len(name)] == strings.ToLower(name) {
				want = append(want, v.List)
			}
		}
		got, err := findList(views, name)
		switch len(want) {
		case 0:
			if !errors.Is(err, federation.ErrListUnknown) {
				t.Fatalf("%q: %v, %v", name, got, err)
			}
		case 1:
			if err != nil || got.List != want[0] {
				t.Fatalf("%q: %v, %v", name, got, err)
			}
		default:
			if !errors.Is(err, errListAmbig) {
				t.Fatalf("%q: %v, %v", name, got, err)
			}
		}
	})
}

func TestFeeRate(t *testing.T) {
	for _, tc := range []struct {
		in   float64
		want bitcoin.SatPerKWU
	}{
		{0.1, 25}, {1, 250}, {1.1, 275}, {2.5, 625}, {10_000, bitcoin.MaxFeeRate},
		{0.09, 0}, {-1, 0}, {10_001, 0}, {math.NaN(), 0}, {math.Inf(1), 0}, {math.Inf(-1), 0}, {math.MaxFloat64, 0},
	} {
		got, err := feeRate(tc.in)
		if got != tc.want || (tc.want == 0) != errors.Is(err, errFeeRate) {
			t.Errorf("%g: %d, %v", tc.in, got, err)
		}
	}
	if got, err := feeRate(0); got != 0 || err != nil { // as the members estimate
		t.Errorf("0: %d, %v", got, err)
	}
}
