package replay

import (
	"fmt"

	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
	"github.com/frostfed/frostfed/protocols/module"
)

func poolProbeSetup(params [][]byte) []module.Module {
	modules := poolSetup(params)
	return append(modules, poolProbe{pool: modules[len(modules)-1].(*poolstate.Module)})
}

// A poolProbe's snapshot is the amount that the pool owes. It accepts the motions that are valid pool parameters.
type poolProbe struct {
	stateless
	pool *poolstate.Module
}

func (poolProbe) Name() string       { return "probe" }
func (p poolProbe) Snapshot() []byte { return fmt.Append(nil, int64(p.pool.Owed())) }

func (poolProbe) Check(_ module.View, motion module.Motion) error {
	_, err := poolstate.DecodeParams(motion.Body)
	return err
}
