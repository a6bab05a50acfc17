package daemon

import (
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/internal/legacy/federation/ledger"
)

// A member without a pool has no metrics of one, and before the first payday there is no age of the last.
func TestPoolMetrics(t *testing.T) {
	reg := prometheus.NewPedanticRegistry()
	var m poolMetrics
	reg.MustRegister(&m)
	at := func(height bitcoin.Height) ledger.Output { return ledger.Output{Coin: bitcoin.Coin{Height: height}} }
	view := federation.PoolView{Balance: 700, Height: 1000, Coins: []federation.PoolCoin{
		{State: federation.PoolOpen, Output: at(990)}, {State: federation.PoolOpen, Output: at(960)}, {State: federation.PoolUnknown, Output: at(960)},
		{State: federation.PoolCredited, Output: at(950)}, {State: federation.PoolCredited, Output: at(940), Will: true, Outdated: true}}}
	for name, r := range map[string]struct {
		seen *poolSeen
		want map[string]float64
	}{
		"no pool":   {nil, nil},
		"no payday": {&poolSeen{PoolView: view}, map[string]float64{"balance_sat": 700, "rewards_open": 2, "open_blocks_max": 40, "coins_without_will": 1, "coins_old_address": 1}},
		"payday": {&poolSeen{PoolView: view, paid: 900}, map[string]float64{"balance_sat": 700, "rewards_open": 2, "open_blocks_max": 40, "coins_without_will": 1, "coins_old_address": 1,
			"payday_age_blocks": 100}},
	} {
		m.seen.Store(r.seen)
		families, err := reg.Gather()
		if err != nil {
			t.Fatal(err)
		}
		if len(families) != len(r.want) {
			t.Errorf("%s: %v", name, families)
		}
		for _, f := range families {
			if got := f.Metric[0].Gauge.GetValue(); got != r.want[f.GetName()[len("frostfed_pool_"):]] {
				t.Errorf("%s: %s is %v", name, f.GetName(), got)
			}
		}
	}
}
