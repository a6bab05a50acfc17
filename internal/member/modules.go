package member

import (
	"errors"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/internal/member/datadir"
	"github.com/frostfed/frostfed/modules/approval"
	"github.com/frostfed/frostfed/modules/bonds"
	"github.com/frostfed/frostfed/modules/chain"
	"github.com/frostfed/frostfed/modules/hub"
	"github.com/frostfed/frostfed/modules/treasury"
	"github.com/frostfed/frostfed/modules/wallet"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
	"github.com/frostfed/frostfed/protocols/replica"
)

// ErrModules means that this program's modules do not fit the federation.
var ErrModules = errors.New("wrong modules")

// moneyModules names the modules that package core creates if a charter lists them.
var moneyModules = []string{chain.Name, wallet.Name, approval.Name, treasury.Name, bonds.Name, hub.Name}

// A WalletModule is a module of the application that builds on the modules for money.
type WalletModule struct {
	Name    string
	Version uint32
	New     func(*membership.Charter, chain.Node, *core.Bitcoin) module.Instance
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
			return nil, fmt.Errorf("%w: module %q lacks its function New", ErrModules, m.Name)
		}
		specs = append(specs, membership.ModuleSpec{Name: m.Name, Version: max(1, m.Version)})
	}
	for i, instance := range c.Modules {
		if err := core.CheckInstance(instance); err != nil {
			return nil, fmt.Errorf("%w: instance %d: %w", ErrModules, i+1, err)
		}
		spec := membership.ModuleSpec{Name: instance.Module.Name(), Version: 1}
		if versioned, ok := instance.Module.(module.Versioned); ok {
			_, spec.Version = versioned.Versions()
		}
		specs = append(specs, spec)
	}
	return specs, nil
}

// CheckModules returns an error if this program lacks one of a federation's modules.
func (c Config) CheckModules(needed []membership.ModuleSpec) error {
	own, err := c.ApplicationSpecs()
	if err != nil {
		return err
	}
	own = append(own, core.BuiltinModules()...)
	for _, spec := range needed {
		isOwn := slices.ContainsFunc(own, func(s membership.ModuleSpec) bool { return s.Name == spec.Name })
		if !isOwn && !slices.Contains(moneyModules, spec.Name) {
			return fmt.Errorf("%w: the federation runs module %q, which this program lacks", ErrModules, spec.Name)
		}
	}
	return nil
}

// StoredVersions returns the module versions that are in force according to the database in dir, or according to the
// charter if there is no database. It changes nothing, and is safe beside a running member.
func StoredVersions(dir datadir.Dir) ([]replica.ModuleVersion, error) {
	charter, err := dir.Charter()
	if err != nil {
		return nil, err
	}
	records, err := dir.Records(charter)
	if err != nil {
		return nil, err
	}
	return core.StoredVersions(charter, records)
}
