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
