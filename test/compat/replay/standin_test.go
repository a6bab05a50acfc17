package replay

import (
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/policy"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/modules/signer"
	"github.com/frostfed/frostfed/internal/sim/standin"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/module"
)

// The setups in this file are for tests of a single module, whose neighbors come from package standin.

// chainAloneSetup's parameter is the chain module's settings.
func chainAloneSetup(params [][]byte) []module.Module {
	ring := standin.Keys{Live: new([]keys.Key)}
	chain := chainstate.New(ring, bitcoin.Regtest, must.Get(chainstate.DecodeParams(params[0])))
	return []module.Module{ring, chain, standin.NewChainUser(chain)}
}

func signerAloneSetup([][]byte) []module.Module {
	ring := standin.Keys{Live: new([]keys.Key)}
	return []module.Module{ring, signer.New(ring, 0)}
}

func blobmapSetup([][]byte) []module.Module { return []module.Module{standin.NewMapOwner()} }

func policySetup(params [][]byte) []module.Module {
	_, modules := newBase(params)
	return append(modules, policy.Module{})
}
