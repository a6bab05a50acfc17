package funds

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/wiring"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/modules/approval"
	"github.com/frostfed/frostfed/modules/bonds"
	"github.com/frostfed/frostfed/modules/chain"
	"github.com/frostfed/frostfed/modules/hub"
	"github.com/frostfed/frostfed/modules/treasury"
	"github.com/frostfed/frostfed/modules/wallet"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// moneyModules names the modules that package core creates if a charter lists them.
var moneyModules = []string{chain.Name, wallet.Name, approval.Name, treasury.Name, bonds.Name, hub.Name}

// A WalletModule is a module of the application that builds on the modules for money.
type WalletModule struct {
	Name    string
	Version uint32
	New     func(*membership.Charter, chain.Node, *wiring.Bitcoin) module.Instance
}

// Terms are what the founders of a federation that holds bitcoin agree on. Package frostfed documents the fields.
type Terms struct {
	Birthday bitcoin.Height
	Margin   uint32
	Bonds    *bonds.Params
	Pool     *hub.Params
}

// TermsOf returns the terms in a charter's list of modules, or nil if the federation holds no bitcoin.
func TermsOf(specs []membership.ModuleSpec) (*Terms, error) {
	params, err := ParamsOf(specs, chain.Name, chain.DecodeParams)
	if params == nil {
		return nil, err
	}
	terms := &Terms{Birthday: params.Birthday, Margin: params.Margin}
	if terms.Bonds, err = ParamsOf(specs, bonds.Name, bonds.DecodeParams); err != nil {
		return nil, err
	}
	if terms.Pool, err = ParamsOf(specs, hub.Name, hub.DecodeParams); err != nil {
		return nil, err
	}
	return terms, nil
}

// ParamsOf returns the settings of a module, or nil if the list lacks that module.
func ParamsOf[P any](specs []membership.ModuleSpec, name string, decode func([]byte) (P, error)) (*P, error) {
	i := slices.IndexFunc(specs, func(spec membership.ModuleSpec) bool { return spec.Name == name })
	if i < 0 {
		return nil, nil
	}
	params, err := decode(specs[i].Params)
	if err != nil {
		return nil, fmt.Errorf("the settings of module %q: %w", name, err)
	}
	return &params, nil
}

// ApplicationSpecs lists the application's modules in their newest versions.
func (c Config) ApplicationSpecs() (specs []membership.ModuleSpec, _ error) {
	for _, m := range c.WalletModules {
		if m.New == nil {
			return nil, fmt.Errorf("%w: module %q lacks its function New", member.ErrModules, m.Name)
		}
		specs = append(specs, membership.ModuleSpec{Name: m.Name, Version: max(1, m.Version)})
	}
	others, err := c.Config.ApplicationSpecs()
	return append(specs, others...), err
}

// CheckModules returns an error if this program lacks one of a federation's modules.
func (c Config) CheckModules(needed []membership.ModuleSpec) error {
	base, err := c.base()
	return cmp.Or(err, base.CheckModules(needed))
}

func (c Config) base() (member.Config, error) {
	_, err := c.ApplicationSpecs()
	names := protocols.Map(c.WalletModules, func(m WalletModule) string { return m.Name })
	c.ExtensionModules, c.WatchLoop = append(names, moneyModules...), len(names) > 0
	return c.Config, err
}
