package poolstate_test

import (
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
	"github.com/frostfed/frostfed/internal/testutil/refusal"
	"github.com/frostfed/frostfed/protocols/module"
)

func TestParamsAreRefusedWithTheReason(t *testing.T) {
	if _, err := poolstate.DecodeParams(poolstate.DefaultParams().Encode()); err != nil {
		t.Fatalf("the default parameters are refused: %v", err)
	}
	with := func(change func(*poolstate.Params)) error {
		params := poolstate.DefaultParams()
		change(&params)
		return refusal.Of(poolstate.DecodeParams(params.Encode()))
	}
	negative := poolstate.DefaultParams()
	negative.MinCredit = -1
	refusal.Check(t, refusal.Table{
		{"no time between paydays", with(func(p *poolstate.Params) { p.PaydayEvery = 0 }), "at least one block"},
		{"no time between renewals", with(func(p *poolstate.Params) { p.RenewAfter = 0 }), "at least one block"},
		{"a fallback that opens", with(func(p *poolstate.Params) { p.RenewAfter = p.Terms.FallbackDelay }),
			"must precede"},
		{"a negative minimum", negative.Validate(), "minimum credit"},
		{"a huge minimum", with(func(p *poolstate.Params) { p.MinCredit = bitcoin.MaxMoney + 1 }), "minimum credit"},
		{"a huge federation fee", with(func(p *poolstate.Params) { p.FederationFee.BasisPoints = 10_001 }),
			"exceeds 100"},
	})
}

func TestOperationsAreRefusedWithTheReason(t *testing.T) {
	w := newWorld(t, setup{})
	decided := w.reward(btc, weights{"alice": 1})
	undecided, _ := w.mineReward(btc)
	w.read()
	check := func(observation []byte) error {
		return w.Members[0].Check(poolstate.Name, module.Observation, observation)
	}
	report := func(reward wire.OutPoint) error {
		return w.Members[0].Submit(poolstate.Name, poolstate.ReportOp(reward, module.Hash{1}))
	}
	first, second := poolstate.CreditsTwice(undecided, weights{"bob": 5e7}.table())
	if err := w.Observe(poolstate.Name, first); err != nil {
		t.Fatal(err)
	}
	stale := poolstate.ErrStale.Error()
	refusal.Check(t, refusal.Table{
		{"a report on no reward", report(wire.OutPoint{}), stale},
		{"a report on an old revision", report(decided), stale},
		{"a table for an old revision", check(poolstate.Credits(decided, 0, weights{"bob": 1e8}.table())[0]), stale},
		{"the present table", check(poolstate.Credits(decided, 1, w.pool().BalanceTable(decided))[0]), stale},
		{"a chunk twice", check(first), "not the next chunk"},
		{"an account twice", check(second), "out of order"},
		{"a renewal of no UTXO", check(poolstate.RenewalObservation(wire.OutPoint{})), poolstate.ErrNotDue.Error()},
		{"a forged endorsement", w.pool().ForgeEndorsement(), module.ErrForged.Error()},
	})
	w.pool().UseUpRevisions(decided)
	surplus := poolstate.Credits(decided, poolstate.MaxRevisions, weights{"bob": 1e8}.table())[0]
	refusal.Check(t, refusal.Table{{"a table too many", check(surplus), "already had 255 balance tables"}})
}
