package funds

import (
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/modules/approval"
	"github.com/frostfed/frostfed/modules/bonds"
	"github.com/frostfed/frostfed/modules/chain"
	"github.com/frostfed/frostfed/modules/hub"
	"github.com/frostfed/frostfed/modules/treasury"
	"github.com/frostfed/frostfed/modules/wallet"
	"github.com/frostfed/frostfed/protocols/membership"
)

// HasModule implements [member.Funds].
func (Config) HasModule(name string) bool {
	return slices.Contains([]string{chain.Name, wallet.Name, approval.Name, treasury.Name, bonds.Name, hub.Name}, name)
}

// Terms are what the founders of a federation that holds bitcoin agree on. The public package documents the fields.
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
