package core

import (
	"errors"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/modules/approval"
	"github.com/frostfed/frostfed/modules/chain"
	"github.com/frostfed/frostfed/modules/keys"
	"github.com/frostfed/frostfed/modules/treasury"
	"github.com/frostfed/frostfed/modules/wallet"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// ErrNoNode is returned by [New] if the federation holds bitcoin and the member has no Bitcoin node.
var ErrNoNode = errors.New("the federation holds bitcoin, so each member needs a Bitcoin node")

// BitcoinConfig holds one member's own settings for a federation that holds bitcoin.
type BitcoinConfig struct {
	// Node, FeeMax and Poll are described in chain.ReactorConfig.
	Node   chain.Node
	FeeMax bitcoin.SatPerKWU
	Poll   protocols.Time

	// Limits and HasValidator are described in approval.ReactorConfig.
	Limits       approval.Limits
	HasValidator bool

	// Modules returns the application's modules that build on the wallet, in their initial state. It may be nil.
	Modules func(*Bitcoin) []module.Instance
}

// Bitcoin holds the modules for money with this member's reactors. The fields never change.
type Bitcoin struct {
	Keys *keys.Module // the same as Core.Keys, for the modules of the application

	Chain        *chain.Module
	ChainReactor *chain.Reactor

	Wallet        *wallet.Module
	WalletReactor *wallet.Reactor

	Approval *approval.Reactor

	Treasury        *treasury.Module
	TreasuryReactor *treasury.Reactor
}

// BitcoinModules returns the modules that the charter of a federation with bitcoin lists after [BuiltinModules]. Bonds,
// the hub and the application's modules may follow, in that order.
func BitcoinModules(params chain.Params) []membership.ModuleSpec {
	return []membership.ModuleSpec{
		{Name: chain.Name, Version: 1, Params: params.Encode()},
		{Name: wallet.Name, Version: 1},
		{Name: approval.Name, Version: 1},
		{Name: treasury.Name, Version: 1},
	}
}

// bitcoinModules creates the modules for money that the charter lists, and sets c.Bitcoin if there are any.
func (c *Core) bitcoinModules() ([]module.Instance, error) {
	params, ok, err := paramsOf(c.cfg.Charter, chain.Name, chain.DecodeParams)
	if !ok || err != nil {
		return nil, err
	}
	cfg := c.cfg.Bitcoin
	if cfg == nil || cfg.Node == nil {
		return nil, ErrNoNode
	}
	if err := cfg.Limits.Validate(); err != nil {
		return nil, err
	}
	network, err := bitcoin.ParseNetwork(c.cfg.Charter.Network)
	if err != nil {
		return nil, err
	}

	b := &Bitcoin{Keys: c.Keys}
	b.Chain = chain.New(c.Keys, network, params)
	b.ChainReactor = chain.NewReactor(b.Chain, chain.ReactorConfig{Node: cfg.Node, FeeMax: cfg.FeeMax, Poll: cfg.Poll})
	b.Wallet = wallet.New(c.Keys, b.Chain)
	b.WalletReactor = wallet.NewReactor(b.Wallet, wallet.ReactorConfig{Chain: b.ChainReactor, Node: cfg.Node})
	b.Approval = approval.NewReactor(approval.ReactorConfig{
		Network: network, Wallet: b.Wallet, Guard: b.WalletReactor, Limits: cfg.Limits, HasValidator: cfg.HasValidator,
	})
	b.Treasury = treasury.New(b.Chain, b.Wallet)
	b.TreasuryReactor = treasury.NewReactor(b.Treasury, treasury.ReactorConfig{
		Approval: b.Approval, Wallet: b.WalletReactor,
	})
	instances := []module.Instance{
		{Module: b.Chain, Reactor: b.ChainReactor},
		{Module: b.Wallet, Reactor: b.WalletReactor},
		{Module: approval.Module{}, Reactor: b.Approval},
		{Module: b.Treasury, Reactor: b.TreasuryReactor},
	}
	if cfg.Modules != nil {
		instances = append(instances, cfg.Modules(b)...)
	}
	c.Bitcoin = b
	return instances, nil
}

// paramsOf returns the settings of a module, or false if the charter does not list that module.
func paramsOf[P any](charter *membership.Charter, name string, decode func([]byte) (P, error)) (P, bool, error) {
	i := slices.IndexFunc(charter.Modules, func(spec membership.ModuleSpec) bool { return spec.Name == name })
	if i < 0 {
		return *new(P), false, nil
	}
	params, err := decode(charter.Modules[i].Params)
	if err != nil {
		err = fmt.Errorf("the charter's settings for module %q: %w", name, err)
	}
	return params, true, err
}
