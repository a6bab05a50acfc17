package funds

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/funds/modules/bonds"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/policy"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
	"github.com/frostfed/frostfed/internal/funds/wiring"
	"github.com/frostfed/frostfed/internal/member"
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

// CheckTerms implements [member.Funds]. The zero Terms accept any charter. So does a zero birthday, which doesn't
// affect who gets paid and is usually only known to the charter's author.
func (c Config) CheckTerms(modules []membership.ModuleSpec) error {
	theirs, err := TermsOf(modules)
	if theirs == nil || c.Terms == (Terms{}) {
		return err
	}

	own := c.Terms
	var field string
	switch {
	case own.Birthday != 0 && own.Birthday != theirs.Birthday:
		field = "Birthday"
	case cmp.Or(own.GapLimit, chainstate.DefaultGapLimit) != cmp.Or(theirs.GapLimit, chainstate.DefaultGapLimit):
		field = "GapLimit"
	case !reflect.DeepEqual(own.Bonds, theirs.Bonds):
		field = "Bonds"
	case !reflect.DeepEqual(own.Pool, theirs.Pool):
		field = "Pool"
	default:
		return nil
	}
	return hint.Add(fmt.Errorf("%w, whose charter has a different Terms.%s", member.ErrFundsConfig, field),
		"read the charter's terms with funds.ParseTerms and, if you agree to them, use them in funds.Config.Terms")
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
