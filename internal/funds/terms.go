package funds

import (
	"reflect"
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/bonds"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/policy"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
	"github.com/frostfed/frostfed/internal/funds/wiring"
	"github.com/frostfed/frostfed/protocols/membership"
)

// HasModule implements [member.Funds].
func (Config) HasModule(name string) bool {
	names := []string{chainstate.Name, wallet.Name, policy.Name, treasury.Name, bonds.Name, poolstate.Name}
	return slices.Contains(names, name)
}

// HasTerms implements [member.Funds].
func (c Config) HasTerms(modules []membership.ModuleSpec) bool {
	terms, err := TermsOf(modules)
	return err == nil && reflect.DeepEqual(terms, &c.Terms)
}

// Terms are the Bitcoin settings that the founders agree on. See the public funds package for field documentation.
type Terms struct {
	Birthday bitcoin.Height
	GapLimit uint32
	Bonds    *bonds.Params
	Pool     *poolstate.Params
}

// TermsOf extracts the terms from a charter's module list. It returns nil for a signing-only federation.
func TermsOf(specs []membership.ModuleSpec) (*Terms, error) {
	params, err := wiring.ParamsOf(specs, chainstate.Name, chainstate.DecodeParams)
	if params == nil {
		return nil, err
	}

	terms := &Terms{Birthday: params.Birthday, GapLimit: params.GapLimit}
	terms.Bonds, err = wiring.ParamsOf(specs, bonds.Name, bonds.DecodeParams)
	if err != nil {
		return nil, err
	}
	terms.Pool, err = wiring.ParamsOf(specs, poolstate.Name, poolstate.DecodeParams)
	if err != nil {
		return nil, err
	}
	return terms, nil
}
