package bitcoin

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/must"
)

func TestParseOrderFindsABadPayeeInAnyPosition(t *testing.T) {
	good := []Row{{testAddress(t, 0), 1000}, {testAddress(t, 2), 1000}}
	tests := []struct {
		bad  Row
		want error
	}{
		{Row{"nonsense", 1000}, ErrAddress},
		{Row{must.Get(EncodeAddress(Regtest, futureScript(2, 32))), 1000}, ErrAddress},
		{Row{testAddress(t, 4), 1}, ErrDust},
		{Row{testAddress(t, 4), -1}, ErrAmount},
		{Row{good[0].Address, 1000}, ErrDuplicatePayee},
	}

	for _, test := range tests {
		for i := range len(good) + 1 {
			_, err := ParseOrder(Regtest, "rent", slices.Insert(slices.Clone(good), i, test.bad), "")
			if !errors.Is(err, test.want) {
				t.Fatalf("%v as payee %d: %v, want %v", test.bad, i+1, err, test.want)
			}
			if number := fmt.Sprintf(" %d", i+1); !strings.Contains(err.Error(), number) {
				t.Errorf("%v as payee %d: %v, want its position in the error", test.bad, i+1, err)
			}
		}
	}
}

func TestParseOrderReportsEveryBadPayeeUpToALimit(t *testing.T) {
	good := Row{testAddress(t, 0), 1000}
	_, err := ParseOrder(Regtest, "rent", []Row{{"nonsense", 1000}, good, {testAddress(t, 4), 1}, good}, "")
	for _, want := range []string{"payee 1:", "payee 3,", "payees 2 and 4"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error = %v, want %q in it", err, want)
		}
	}

	_, err = ParseOrder(Regtest, "rent", slices.Repeat([]Row{{strings.Repeat("x", 500), 1000}}, MaxPayees), "")
	if err == nil || len(err.Error()) > 16<<10 || !strings.HasSuffix(err.Error(), "stopped reading after 50 problems") {
		t.Errorf("error = %.200v..., want at most 16 KiB that end by saying that there may be more", err)
	}
}

func TestParseAmountReadsWhatPeopleType(t *testing.T) {
	amounts := map[string]Sat{ // 0 if it's refused
		"0,25 btc":        25_000_000,
		".5 BTC":          50_000_000,
		"1.125btc":        112_500_000,
		"25 000 sat":      25_000,
		"25,000 satoshis": 25_000,
		"1,125btc":        0,
		"25.000 sat":      0,
		"2.000 mbtc":      0,
		"$12 btc":         0,
		"-1btc":           0,
		"btc":             0,
	}

	for text, want := range amounts {
		if got, err := ParseAmount(text); got != want || errors.Is(err, ErrAmount) != (want == 0) {
			t.Errorf("ParseAmount(%q) = %v, %v; want %v", text, got, err, want)
		}
	}
}
