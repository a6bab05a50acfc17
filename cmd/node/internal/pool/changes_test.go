package pool

import (
	"fmt"
	"strings"
	"testing"

	pb "github.com/frostfed/frostfed/api/v1"
)

func TestEveryChangedBalanceIsShownWithTheLargestLast(t *testing.T) {
	oldRows := []*pb.BalanceTableRow{{Miner: "same", AmountSat: 7}, {Miner: "whale", AmountSat: 9000}}
	newRows := []*pb.BalanceTableRow{
		{Miner: "same", AmountSat: 3}, {Miner: "thief", AmountSat: 4000},
		{Miner: "same", AmountSat: 4}, {Miner: "thief", AmountSat: 4000},
	}
	for i := range 1000 {
		newRows = append(newRows, &pb.BalanceTableRow{Miner: fmt.Sprint("z", i), AmountSat: 1})
	}

	var out strings.Builder
	printChanges(&out, oldRows, newRows)

	got := strings.Join(strings.Fields(out.String()), " ")
	want := "thief 0.00000000 0.00008000 +8000 whale 0.00009000 0.00000000 -9000 " +
		"Balances changed: 1002. Miners lose 0.00009000 BTC in total, and others gain 0.00009000 BTC."
	if !strings.HasSuffix(got, want) {
		t.Errorf("the output ends with %q, want %q", got[len(got)-len(want):], want)
	}
	if n := strings.Count(got, " +1 "); n != 1000 {
		t.Errorf("%d small changes are shown, want 1000", n)
	}
}
