package core

import (
	"errors"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/modules/approval"
	"github.com/frostfed/frostfed/modules/bonds"
	"github.com/frostfed/frostfed/modules/chain"
	"github.com/frostfed/frostfed/modules/hub"
	"github.com/frostfed/frostfed/modules/keys"
	"github.com/frostfed/frostfed/modules/treasury"
	"github.com/frostfed/frostfed/modules/wallet"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// Errors that [New] returns if the configuration lacks something that the charter's modules need.
var (
	ErrNoNode      = errors.New("the federation holds bitcoin, so each member needs a Bitcoin node")
	ErrNoPublisher = errors.New("the federation runs a pool, so each member needs a folder for the public files")
)

// BitcoinConfig holds one member's own settings for a federation that holds bitcoin.
type BitcoinConfig struct {
	// Node, FeeMax and Poll are described in chain.ReactorConfig.
	Node   chain.Node
	FeeMax bitcoin.SatPerKWU
	Poll   protocols.Time

	// Limits and HasValidator are described in approval.ReactorConfig.
	Limits       approval.Limits
	HasValidator bool

	// Ledger exchanges rows of the ledger with other members (W23). It sees what the wallet's reactor sees, but has its
	// own messages and workers, so that it delays no payment. It may be nil.
	Ledger module.Service

	// Pool is used only if the charter lists the module hub.
	Pool PoolConfig

	// Modules returns the application's modules that build on the wallet, in their initial state. It may be nil.
	Modules func(*Bitcoin) []module.Instance
}

// PoolConfig holds one member's own settings for a mining pool. They are described in hub.ReactorConfig.
type PoolConfig struct {
	Source       hub.Source
	Publisher    hub.Publisher // required
	MaxAccounts  int
	PublishDelay protocols.Time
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

	// Bonds and BondsReactor are nil unless the charter lists the module bonds.
	Bonds        *bonds.Module
	BondsReactor *bonds.Reactor

	// Hub and HubReactor are nil unless the charter lists the module hub.
	Hub        *hub.Module
	HubReactor *hub.Reactor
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
	b.Wallet = wallet.New(b.Chain)
	b.Wallet.SetNames(c.memberName)
	b.WalletReactor = wallet.NewReactor(b.Wallet, wallet.ReactorConfig{
		Chain: b.ChainReactor, Node: cfg.Node, Pauses: c.Pauses, Name: c.memberName,
	})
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
	for _, optional := range []func(*Bitcoin) ([]module.Instance, error){c.bondsModule, c.hubModule} {
		added, err := optional(b)
		if err != nil {
			return nil, err
		}
		instances = append(instances, added...)
	}
	if cfg.Modules != nil {
		for _, instance := range cfg.Modules(b) {
			if err := CheckInstance(instance); err != nil {
				return nil, fmt.Errorf("a wallet module: %w", err)
			}
			instances = append(instances, instance)
		}
	}
	c.Bitcoin = b
	return instances, nil
}

// bondsModule creates the module bonds if the charter lists it.
func (c *Core) bondsModule(b *Bitcoin) ([]module.Instance, error) {
	params, ok, err := paramsOf(c.cfg.Charter, bonds.Name, bonds.DecodeParams)
	if !ok || err != nil {
		return nil, err
	}
	b.Bonds = bonds.New(c.cfg.Charter, c.Membership, c.Keys, b.Chain, b.Wallet, b.Treasury, params)
	b.BondsReactor = bonds.NewReactor(b.Bonds, bonds.ReactorConfig{Chain: b.ChainReactor, Host: &c.cfg.Keys.Host})
	return []module.Instance{{Module: b.Bonds, Reactor: b.BondsReactor}}, nil
}

// hubModule creates the module hub if the charter lists it.
func (c *Core) hubModule(b *Bitcoin) ([]module.Instance, error) {
	params, ok, err := paramsOf(c.cfg.Charter, hub.Name, hub.DecodeParams)
	if !ok || err != nil {
		return nil, err
	}
	pool := c.cfg.Bitcoin.Pool
	if pool.Publisher == nil {
		return nil, ErrNoPublisher
	}
	b.Hub = hub.New(c.cfg.Charter, b.Chain, b.Wallet, params)
	if b.Bonds != nil {
		b.Bonds.SetPool(b.Hub.Owed)
	}
	b.HubReactor = hub.NewReactor(b.Hub, hub.ReactorConfig{
		Chain: b.ChainReactor, Wallet: b.WalletReactor, Approval: b.Approval, Node: c.cfg.Bitcoin.Node, Sign: c.sign,
		Source: pool.Source, Publisher: pool.Publisher, MaxAccounts: pool.MaxAccounts, PublishDelay: pool.PublishDelay,
	})
	return []module.Instance{{Module: b.Hub, Reactor: b.HubReactor}}, nil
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

// memberName returns the name on a node's card, or "" if the state does not have the card.
func (c *Core) memberName(id module.MemberID) string {
	if card := c.Membership.Card(id); card != nil {
		return card.Name
	}
	return ""
}
