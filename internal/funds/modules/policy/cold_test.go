package policy_test

import (
	"errors"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/policy"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/sim/market"
)

// TestOnlyAPayoutsColdRowsAreExempt checks rule policy-6.
func TestOnlyAPayoutsColdRowsAreExempt(t *testing.T) {
	vault, bob := market.Script("vault"), market.Script("bob")
	rows := []bitcoin.Payee{{Script: vault, Amount: 1000}, {Script: bob, Amount: 70}}
	payout := policy.Spend{Kind: policy.KindPayout, Payees: rows}
	payday := policy.Spend{Kind: policy.KindPayday, Payees: rows}
	restTo := func(script []byte) policy.Spend { return policy.Spend{Kind: policy.KindPayout, Rest: script} }
	batched := func(rows []bitcoin.Payee) policy.Spend {
		return policy.Spend{Kind: policy.KindPayout, Payees: rows, Batch: true}
	}
	tight := policy.Limits{Payee: 70, Spend: 70, Daily: 70 + policy.ColdRowFee, Allowed: [][]byte{bob}}

	cases := []struct {
		limits policy.Limits
		spend  policy.Spend
		want   error
	}{
		{tight, payout, nil},
		{policy.Limits{Payee: 69}, payout, policy.ErrPayeeLimit},
		{policy.Limits{Spend: 69}, payout, policy.ErrSpendLimit},
		{policy.Limits{Daily: 69 + policy.ColdRowFee}, payout, policy.ErrDailyLimit},
		{policy.Limits{Daily: policy.ColdRowFee - 1}, restTo(vault), policy.ErrDailyLimit},
		{policy.Limits{Allowed: [][]byte{vault}}, payout, policy.ErrNotAllowed},
		{tight, payday, policy.ErrPayeeLimit},
		{tight, restTo(vault), nil},
		{tight, restTo(bob), policy.ErrPayeeLimit},
		{policy.Limits{NoRest: true}, restTo(vault), policy.ErrRest},
		{policy.Limits{}, batched(rows[1:]), policy.ErrBatch},
		{policy.Limits{Batch: true}, batched(rows[1:]), nil},
		{policy.Limits{Batch: true}, batched(rows), policy.ErrBatch},
	}
	for _, c := range cases {
		c.limits.Cold = map[string]bool{string(vault): true}
		reactor := policy.NewReactor(policy.ReactorConfig{Network: bitcoin.Regtest, Limits: c.limits})
		if err := reactor.Check(c.spend); !errors.Is(err, c.want) {
			t.Errorf("limits %+v: Check(%+v) = %v, want %v", c.limits, c.spend, err, c.want)
		}
	}
	if rows[0].Amount != 1000 {
		t.Errorf("Check changed the rows to %v", rows)
	}
}

// TestColdPayoutsMeetEveryOtherObstacle checks rule policy-6.
func TestColdPayoutsMeetEveryOtherObstacle(t *testing.T) {
	cases := []struct {
		outflow bitcoin.Sat
		held    error
		vote    policy.Vote
		want    string
	}{
		{outflow: 101, vote: policy.Approve, want: policy.WaitDailyLimit},
		{held: wallet.ErrPaused, vote: policy.Approve, want: policy.WaitHeld},
		{outflow: 100, vote: policy.RetryLater, want: policy.WaitValidator},
	}
	limits := policy.Limits{Daily: 100 + policy.ColdRowFee, Cold: map[string]bool{string(market.Script("alice")): true}}
	for _, c := range cases {
		w := newWorld(t, limits, always(c.vote))
		w.outflow = c.outflow
		w.held = c.held

		w.wantWait(w.open("a", 50_000), c.want)

		if c.want == policy.WaitValidator && w.asked[0].Spend.Leaving() != 50_000 {
			t.Errorf("the validator sees %+v, want the cold row", w.asked[0].Spend)
		}
	}
}
