package replay

import (
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/bonds"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/policy"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
	"github.com/frostfed/frostfed/internal/sim/moduletest"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// The setups in this file are for tests that use package moduletest. Their parameters are the charter, the chain
// module's settings, and the settings of the module under test, as far as each one needs them.

// newBase returns the modules that every moduletest.Cluster starts with.
func newBase(params [][]byte) (*moduletest.Base, []module.Module) {
	base := &moduletest.Base{Charter: charterOf(params[0])}
	return base, base.BuiltIn()
}

func newChain(base *moduletest.Base, params [][]byte) *chainstate.Module {
	return chainstate.New(base.Keys, bitcoin.Regtest, must.Get(chainstate.DecodeParams(params[1])))
}

func pauseSetup(params [][]byte) []module.Module {
	_, modules := newBase(params)
	return modules
}

func chainstateSetup(params [][]byte) []module.Module {
	base, modules := newBase(params)
	chain := newChain(base, params)
	chain.WatchBranch(treasury.Name, bitcoin.Receive, 1)
	return append(modules, chain)
}

func treasurySetup(params [][]byte) []module.Module {
	base, modules := newBase(params)
	chain := newChain(base, params)
	payments := wallet.New(chain)
	return append(modules, chain, payments, policy.Module{}, treasury.New(chain, payments))
}

func bondsSetup(params [][]byte) []module.Module {
	base, modules := newBase(params)
	chain := newChain(base, params)
	payments := wallet.New(chain)
	funds := treasury.New(chain, payments)
	terms := must.Get(bonds.DecodeParams(params[2]))
	escrow := bonds.New(base.Charter, base.Membership, base.Keys, chain, payments, funds, terms)
	return append(modules, chain, payments, funds, escrow, convicter{members: base.Membership})
}

func poolSetup(params [][]byte) []module.Module {
	base, modules := newBase(params)
	chain := newChain(base, params)
	payments := wallet.New(chain)
	chain.WatchBranch(treasury.Name, bitcoin.Receive, 1)
	pool := poolstate.New(base.Charter, chain, payments, must.Get(poolstate.DecodeParams(params[2])))
	return append(modules, chain, payments, policy.Module{}, pool)
}

// A stateless is a module without state, operations or motions, for stand-ins to embed.
type stateless struct{}

func (stateless) Apply(module.Env, module.MemberID, []byte) error { return membership.ErrMalformed }
func (stateless) Check(module.View, module.Motion) error          { return membership.ErrMalformed }
func (stateless) Decide(module.Env, module.Motion) error          { return membership.ErrMalformed }
func (stateless) EndEntry(module.Env)                             {}
func (stateless) Snapshot() []byte                                { return nil }
func (stateless) Restore([]byte) error                            { return nil }

// A convicter convicts nodes, as package keys does for a bad dealing. Its direct operation is the offender's ID
// followed by the offense.
type convicter struct {
	stateless
	members *membership.Module
}

func (convicter) Name() string { return "convicter" }

func (c convicter) Apply(env module.Env, from module.MemberID, directOp []byte) error {
	c.members.Convict(env, module.MemberID(directOp[:len(from)]), string(directOp[len(from):]))
	return nil
}
