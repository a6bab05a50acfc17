package replay

import (
	"fmt"

	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/protocols/module"
)

// holdSetup is treasurySetup with a holdProbe.
func holdSetup(params [][]byte) []module.Module {
	modules := treasurySetup(params)
	return append(modules, holdProbe{treasury: modules[len(modules)-1].(*treasury.Module)})
}

// A holdProbe's snapshot says whether the treasury holds membership changes.
type holdProbe struct {
	stateless
	treasury *treasury.Module
}

func (holdProbe) Name() string       { return "hold" }
func (p holdProbe) Snapshot() []byte { return fmt.Append(nil, p.treasury.CheckSweeps() != nil) }
