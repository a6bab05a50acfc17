package bonds_test

import (
	"errors"
	"math"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/internal/funds/modules/bonds"
	"github.com/frostfed/frostfed/internal/testutil/recording"
	"github.com/frostfed/frostfed/protocols/module"
)

// A paramsChecker accepts a motion if its body is valid settings, so that DecodeParams's results can be recorded.
type paramsChecker struct{ convicter }

func (paramsChecker) Check(_ module.View, p module.Motion) error {
	_, err := bonds.DecodeParams(p.Body)
	return err
}

type emptyView struct{ module.View }

func (emptyView) Committee() module.Committee { return module.Committee{} }

// TestParamsLimits checks each setting's range from both ends.
func TestParamsLimits(t *testing.T) {
	modules := func() []module.Module { return []module.Module{paramsChecker{}} }
	recorder := recording.NewRecorder(t, recording.Setup{Name: "bonds-params"}, modules, nil)
	want := func(name string, raw []byte, isValid bool) {
		err := recorder.Check(paramsChecker{}, emptyView{}, module.Motion{Body: raw})
		if isValid && err != nil || !isValid && !errors.Is(err, bond.ErrTerms) {
			t.Errorf("%s, encoded as %x: error %v, want valid: %t", name, raw, err, isValid)
		}
	}

	const (
		maxMoney  = int64(bitcoin.MaxMoney)
		maxBlocks = math.MaxUint16 // one more wraps around to 0
	)
	type params = bonds.Params
	tests := map[string]struct {
		lowest, highest int64
		set             func(p *params, v int64)
	}{
		"amount":        {100_000, maxMoney, func(p *params, v int64) { p.Amount, p.EntryFee = bitcoin.Sat(v), 0 }},
		"entry fee":     {0, maxMoney - int64(amount), func(p *params, v int64) { p.EntryFee = bitcoin.Sat(v) }},
		"delay":         {13, maxBlocks, func(p *params, v int64) { p.Delay, p.Renewal = uint16(v), 6 }},
		"deposit delay": {14, maxBlocks, func(p *params, v int64) { p.DepositDelay = uint16(v) }},
		"renewal":       {6, 54, func(p *params, v int64) { p.Renewal = uint16(v) }},
		"late renewal":  {6, maxBlocks - 6, func(p *params, v int64) { p.Renewal, p.Delay = uint16(v), maxBlocks }},
		"leave timeout": {1, maxBlocks, func(p *params, v int64) { p.LeaveTimeout = uint16(v) }},
		"downtime":      {0, 10_000, func(p *params, v int64) { p.Penalties.Downtime = uint16(v) }},
		"fault":         {0, 10_000, func(p *params, v int64) { p.Penalties.Fault = uint16(v) }},
		"equivocation":  {0, 10_000, func(p *params, v int64) { p.Penalties.Equivocation = uint16(v) }},
	}
	for name, test := range tests {
		for _, v := range []int64{test.lowest - 1, test.lowest, test.lowest + 1, test.highest, test.highest + 1} {
			p := testParams()
			test.set(&p, v)
			want(name, p.Encode(), test.lowest <= v && v <= test.highest)
		}
	}

	defaults := bonds.DefaultParams(bond.MinAmount).Encode()
	want("the defaults", defaults, true)
	want("nothing", nil, false)
	want("a missing byte", defaults[:len(defaults)-1], false)
	want("an extra byte", append(defaults, 0), false)
}
