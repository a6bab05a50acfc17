package poolstate_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/btcsuite/btcd/chainhash/v2"

	"github.com/frostfed/frostfed/internal/funds/pool/poolnode"
	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
	"github.com/frostfed/frostfed/internal/sim/moduletest"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/noanswer"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/protocols"
)

// TestFailedPoolNodeQueryIsNeverAVerdict checks rule pool-5. Both members are needed for a table, and one of them gets
// no answer to its first query.
func TestFailedPoolNodeQueryIsNeverAVerdict(t *testing.T) {
	gateway := &noanswer.Gateway{Upstream: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"version": 1, "weights": {%q: 1}}`, minerName("alice"))
	})}
	server := httptest.NewServer(gateway)
	defer server.Close()
	source := must.Get(poolnode.HTTP(server.URL + "/{block}"))

	for _, fault := range noanswer.Names() {
		t.Run(fault, func(t *testing.T) {
			w := newWorld(t, setup{founders: 2})
			w.sites[0].source = func(block chainhash.Hash) (pool.Shares, error) {
				return source(gateway.Deadline(t.Context()), block)
			}
			gateway.Fail(0, fault)

			op, block := w.mineReward(btc)
			w.setShares(block, weights{"alice": 1}.shares())
			w.read()
			w.wantState(op, pool.Undecided)
			w.Run(2 * moduletest.Second)

			w.wantBalance("alice", poolstate.Balance{Provisional: btc})
			if got := moduletest.Only[poolstate.BalanceTableMissing](w.Members[0].Events); len(got) > 0 {
				t.Errorf("got warnings %v, want none", got)
			}
		})
	}
}

// TestPoolNodeIsRetriedUntilItAnswers checks rule pool-5, for a new reward and for one that's queried in rotation.
func TestPoolNodeIsRetriedUntilItAnswers(t *testing.T) {
	const slowRetry protocols.Time = 64 * moduletest.Second
	for _, depth := range []int{0, 100} {
		w := newWorld(t, setup{founders: 2})
		_, first := w.mineReward(btc)
		_, second := w.mineReward(btc)
		w.mineReward(btc) // The pool node never learns about this one.
		w.skip(depth)
		w.Run(moduletest.Hour)

		before := w.sites[0].questions
		w.Run(10 * slowRetry)
		if got := w.sites[0].questions - before; got != 10 {
			t.Errorf("depth %d: got %d retries for all rewards together, want 10", depth, got)
		}
		if got := moduletest.Only[poolstate.BalanceTableMissing](w.Members[0].Events); len(got) != 3 {
			t.Errorf("depth %d: got warnings %v, want one for each reward", depth, got)
		}

		w.setShares(first, weights{"alice": 1}.shares())
		w.setShares(second, weights{"alice": 1}.shares())
		w.Run(2 * slowRetry)
		if got := w.pool().Balances().Of(account("alice")).Undecided; got != btc {
			t.Errorf("depth %d: %v is undecided, want only the unknown reward", depth, got)
		}
	}
}
