package policy_test

import (
	"testing"

	"github.com/frostfed/frostfed/internal/funds/modules/policy"
	"github.com/frostfed/frostfed/internal/sim/moduletest"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/recording"
	"github.com/frostfed/frostfed/protocols/module"
)

func TestLogRefusesEverythingForThePolicy(t *testing.T) {
	level.Need(t, level.CI)
	cfg := moduletest.Config{Recording: recording.Setup{Name: "policy"}}
	m := moduletest.New(t, cfg, func(*moduletest.Base) (struct{}, []module.Instance) {
		return struct{}{}, []module.Instance{{Module: policy.Module{}}}
	}).Members[0]
	for _, body := range [][]byte{nil, {1}} {
		if m.Submit(policy.Name, body) == nil || m.Check(policy.Name, module.Proposal, body) == nil {
			t.Errorf("the operation or proposal %x was accepted", body)
		}
	}
}
