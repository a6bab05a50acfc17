package treasury_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/policy"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

func TestProposalsAreDescribedInOneLine(t *testing.T) {
	w := newWorld(t, options{validate: always(policy.RetryLater)})
	w.fund(btc)
	described := func(body []byte, want string) {
		if got := w.node().reactor.Describe(body); !strings.Contains(got, want) {
			t.Errorf("description = %q, want %q in it", got, want)
		}
	}
	described(proposal(list("a", 1000, 2000)), `pay 3000 sat to 2 payees as "a"`)
	described(proposal(listWithRest("a")), "pay ALL REMAINING FUNDS to "+market.Address("rest"))
	described(must.Get(treasury.CancelProposal("a")), `cancel payout "a"`)
	described(must.Get(treasury.WatchProposal(treasury.Quota{GapLimit: 50, Unpaid: 2000})), "50 addresses ahead")
	w.Rotate()
	described(w.SystemProposals(treasury.Name)[0].Body, "sweep 1 UTXO")
}

// Members review each undecided proposal after each entry, and one member can leave megabytes of proposals open.
func TestUndecidedListIsCheckedAgainOnlyAfterAChange(t *testing.T) {
	w := newWorld(t, options{})
	w.fund(btc)
	r := w.Members[1].Open(treasury.Name, proposal(list("p", slices.Repeat([]bitcoin.Sat{1000}, 100)...)))
	n := w.node()
	local := w.Voters()[0].Local(treasury.Name)
	motion := local.Proposals()[0].Motion

	allocations := testing.AllocsPerRun(1, func() {
		// Only the cost matters here, not the verdicts.
		_ = n.treasury.Check(local, motion)
		_ = n.reactor.Review(local, motion)
	})
	if allocations > 30 {
		t.Fatalf("reviewing a list again makes %v allocations, want at most 30, whatever its size", allocations)
	}

	w.pay(list("p", 2*btc))
	if r.IsOpen() {
		t.Error("the list is still open after a payout has taken its payout ID, want it refused")
	}
}
