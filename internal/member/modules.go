package member

import (
	"errors"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/internal/member/datadir"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/protocols/membership"
)

// ErrFundsConfig means that Config.Funds is set in a signing-only federation, or missing in one that holds bitcoin.
// It's also used when a new member's terms differ from the charter's, or a server doesn't have the funds service.
var ErrFundsConfig = errors.New("the configuration doesn't match the federation")

// CheckModules verifies that this configuration can run a federation with the given modules.
func (c Config) CheckModules(needed []membership.ModuleSpec) error {
	builtin := core.BuiltinModules()
	fundsModules := slices.DeleteFunc(slices.Clone(needed), func(spec membership.ModuleSpec) bool {
		return slices.ContainsFunc(builtin, func(s membership.ModuleSpec) bool { return s.Name == spec.Name })
	})

	switch {
	case len(fundsModules) > 0 && c.Funds == nil:
		return hint.Add(fmt.Errorf("%w, which holds bitcoin", ErrFundsConfig),
			"set Config.Funds to funds.New(funds.Config{Chain: node})")
	case len(fundsModules) == 0 && c.Funds != nil:
		return hint.Add(fmt.Errorf("%w, which is signing-only", ErrFundsConfig), "remove Config.Funds")
	}

	for _, spec := range fundsModules {
		if !c.Funds.HasModule(spec.Name) {
			return fmt.Errorf("%w: the federation runs module %q, which this binary doesn't include",
				replica.ErrVersion, spec.Name)
		}
	}
	return nil
}

// StoredVersions returns the active module versions according to the database in dir, or according to the charter if
// there's no database. It's read-only and safe to call while the member is running.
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
