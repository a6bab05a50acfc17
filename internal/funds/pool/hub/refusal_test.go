package hub_test

import (
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/pool/hub"
	"github.com/frostfed/frostfed/internal/testutil/refusal"
	"github.com/frostfed/frostfed/protocols/module"
)

func TestParamsAreRefusedWithTheReason(t *testing.T) {
	if _, err := hub.DecodeParams(hub.DefaultParams().Encode()); err != nil {
		t.Fatalf("the default parameters are refused: %v", err)
	}
	with := func(change func(*hub.Params)) error {
		params := hub.DefaultParams()
		change(&params)
		return refusal.Of(hub.DecodeParams(params.Encode()))
	}
	negative := hub.DefaultParams()
	negative.MinCredit = -1
	refusal.Check(t, refusal.Table{
		{"no time between paydays", with(func(p *hub.Params) { p.PaydayEvery = 0 }), "at least one block"},
		{"no time between renewals", with(func(p *hub.Params) { p.RenewAfter = 0 }), "at least one block"},
		{"a fallback that opens", with(func(p *hub.Params) { p.RenewAfter = p.Terms.FallbackDelay }), "must precede"},
		{"a negative minimum", negative.Validate(), "minimum credit"},
		{"a huge minimum", with(func(p *hub.Params) { p.MinCredit = bitcoin.MaxMoney + 1 }), "minimum credit"},
		{"a huge federation fee", with(func(p *hub.Params) { p.FederationFee.BasisPoints = 10_001 }), "exceeds 100"},
	})
}

func TestOperationsAreRefusedWithTheReason(t *testing.T) {
	w := newWorld(t, setup{})
	decided := w.reward(btc, weights{"alice": 1})
	undecided, _ := w.mineReward(btc)
	w.read()
	check := func(observation []byte) error { return w.Members[0].Check(hub.Name, module.Observation, observation) }
	report := func(reward wire.OutPoint) error {
		return w.Members[0].Submit(hub.Name, hub.ReportOp(reward, module.Hash{1}))
	}
	first, second := hub.CreditsTwice(undecided, weights{"bob": 5e7}.table())
	if err := w.Observe(hub.Name, first); err != nil {
		t.Fatal(err)
	}
	stale := hub.ErrStale.Error()
	refusal.Check(t, refusal.Table{
		{"a report on no reward", report(wire.OutPoint{}), stale},
		{"a report on an old revision", report(decided), stale},
		{"a table for an old revision", check(hub.Credits(decided, 0, weights{"bob": 1e8}.table())[0]), stale},
		{"the present table", check(hub.Credits(decided, 1, w.hub().BalanceTable(decided))[0]), stale},
		{"a chunk twice", check(first), "not the next chunk"},
		{"an account twice", check(second), "out of order"},
		{"a renewal of no UTXO", check(hub.RenewalObservation(wire.OutPoint{})), hub.ErrNotDue.Error()},
		{"a forged endorsement", w.hub().ForgeEndorsement(), module.ErrForged.Error()},
	})
	w.hub().UseUpRevisions(decided)
	surplus := hub.Credits(decided, hub.MaxRevisions, weights{"bob": 1e8}.table())[0]
	refusal.Check(t, refusal.Table{{"a table too many", check(surplus), "already had 255 balance tables"}})
}
