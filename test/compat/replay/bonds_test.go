package replay

import (
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/bonds"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// wiredBondsSetup is bondsSetup with the treasury's hold on membership changes, and a pool that always owes its miners.
func wiredBondsSetup(params [][]byte) []module.Module {
	modules := bondsSetup(params)
	findModule[*membership.Module](modules).SetHold(findModule[*treasury.Module](modules).CheckSweeps)
	findModule[*bonds.Module](modules).SetPool(func() bitcoin.Sat { return 100_000_000 })
	return modules
}

func findModule[M module.Module](modules []module.Module) M {
	for _, m := range modules {
		if found, ok := m.(M); ok {
			return found
		}
	}
	panic("the setup lacks a module")
}

func bondsParamsSetup([][]byte) []module.Module { return []module.Module{bondsParamsChecker{}} }

// A bondsParamsChecker accepts a motion if its body is valid settings for package bonds.
type bondsParamsChecker struct{ stateless }

func (bondsParamsChecker) Name() string { return "params" }

func (bondsParamsChecker) Check(_ module.View, p module.Motion) error {
	_, err := bonds.DecodeParams(p.Body)
	return err
}
