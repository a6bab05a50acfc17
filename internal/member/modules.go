package member

import (
	"errors"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/internal/member/datadir"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
	"github.com/frostfed/frostfed/protocols/replica"
)

// ErrModules means that this program's modules do not fit the federation.
var ErrModules = errors.New("wrong modules")

// ApplicationSpecs lists the application's modules in their newest versions.
func (c Config) ApplicationSpecs() (specs []membership.ModuleSpec, _ error) {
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
		if !isOwn && !slices.Contains(c.ExtensionModules, spec.Name) {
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
