package node

import (
	"errors"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/internal/core"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// ErrModules means that this program's modules do not fit the federation.
var ErrModules = errors.New("wrong modules")

// Found makes the member a founder of the federation of these cards. All founders must give the same values.
func (c Config) Found(name, network string, cards []*membership.Card) error {
	specs, err := c.moduleSpecs()
	if err != nil {
		return err
	}
	charter, err := membership.NewCharter(name, network, cards, specs)
	if err != nil {
		return err
	}
	return c.Dir.Found(charter)
}

// Join makes the member a node of the invitation's federation.
func (c Config) Join(invitation *membership.Invitation) error {
	if err := c.checkModules(invitation.Charter.Modules); err != nil {
		return err
	}
	return c.Dir.Join(invitation)
}

// moduleSpecs lists the modules of this program in their newest versions, as a charter names them.
func (c Config) moduleSpecs() ([]membership.ModuleSpec, error) {
	specs := core.BuiltinModules()
	for i, instance := range c.Modules {
		if instance.Module == nil || instance.Reactor == nil {
			return nil, fmt.Errorf("%w: instance %d lacks its module or its reactor", ErrModules, i+1)
		}
		spec := membership.ModuleSpec{Name: instance.Module.Name(), Version: 1}
		if versioned, ok := instance.Module.(module.Versioned); ok {
			_, spec.Version = versioned.Versions()
		}
		specs = append(specs, spec)
	}
	return specs, nil
}

// checkModules returns an error if this program lacks one of a federation's modules.
func (c Config) checkModules(needed []membership.ModuleSpec) error {
	own, err := c.moduleSpecs()
	if err != nil {
		return err
	}
	for _, spec := range needed {
		if !slices.ContainsFunc(own, func(s membership.ModuleSpec) bool { return s.Name == spec.Name }) {
			return fmt.Errorf("%w: the federation runs module %q, which this program lacks", ErrModules, spec.Name)
		}
	}
	return nil
}
