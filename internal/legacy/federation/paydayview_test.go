//go:build legacy

package federation

import (
	"reflect"
	"testing"

	"github.com/btcsuite/btcd/chainhash/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
	"github.com/frostfed/frostfed/internal/legacy/pool"
	"github.com/frostfed/frostfed/protocols"
)

// payday is what people see of one.
type payday struct {
	TxID   chainhash.Hash
	Height bitcoin.Height
	Miners int
	Amount bitcoin.Sat
	Fee    bitcoin.Sat
}

func paydays(c *Core) []payday {
	return protocols.Map(c.Paydays(), func(v RequestView) payday { return payday{v.TxID, v.Height, int(v.Title.Payees), v.Paid, v.Fee} })
}

// A payday is listed as soon as the log has it, then with its block, and a year later with its fee.
func TestPaydays(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 4, nil)
	w.newKey("pool")
	w.reward(1_000_000, func(int) pool.Weights { return workers(40) }, 0, 1, 2, 3)
	if got := paydays(w.cores[0]); len(got) != 0 {
		t.Fatalf("before the first payday: %+v", got)
	}
	view := func(i int) (PoolView, PaydayPlan) {
		t.Helper()
		v, err := w.cores[i].Pool()
		w.must(err)
		return v, w.cores[i].PlanPayday(v)
	}
	_, plan := view(0)
	w.bury(146 - len(w.blocks))
	want := paydays(w.cores[0])
	if len(want) != 1 || want[0].Height != 0 || want[0].Miners != 40 || want[0].Fee <= 0 || want[0].Amount+want[0].Fee != 1_000_000 {
		t.Fatalf("no block holds it: %+v", want)
	}
	w.mineSigned(1)
	want[0].Height = bitcoin.Height(len(w.blocks) - 1)
	check := func(when string) {
		t.Helper()
		for i, core := range w.cores {
			if got := paydays(core); !reflect.DeepEqual(got, want) {
				t.Errorf("%s, member %d: %+v, want %+v", when, i, got, want)
			}
		}
	}
	check("in a block")
	if plan.Height != 144 || plan.Miners != 40 || plan.Amount != want[0].Amount || plan.Fee != want[0].Fee || plan.Rate != bitcoin.MinFeeRate {
		t.Errorf("planned was %+v, and became %+v", plan, want[0])
	}
	for i := range w.cores {
		v, plan := view(i)
		if len(v.Coins) != 0 || len(v.Paid) != 1 || v.Paid[0].State != PoolPaid || v.Paid[0].SpentAt != want[0].Height || v.Paid[0].SpentBy != want[0].TxID || plan.Height != 0 {
			t.Errorf("member %d: %+v, and the next payday is %+v", i, v, plan)
		}
	}

	// A second one, while the first is settled.
	w.reward(2_000_000, func(int) pool.Weights { return workers(30) }, 0, 1, 2, 3)
	if _, plan := view(0); plan.Height != 288 || plan.Miners != 30 {
		t.Errorf("the next payday is %+v", plan)
	}
	w.bury(289 - len(w.blocks))
	second := paydays(w.cores[0])[0]
	if second.Height != 0 || second.Miners != 30 || second.TxID == want[0].TxID {
		t.Fatalf("the second payday: %+v", second)
	}
	want = append([]payday{second}, want...)
	check("two")
	w.mineSigned(1)
	want[0].Height = bitcoin.Height(len(w.blocks) - 1)
	w.bury(treasury.Final)
	check("both settled")

	w.kill(2)
	w.start(2)
	check("after a restart")
}
