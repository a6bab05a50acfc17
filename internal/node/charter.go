package node

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// ErrModules means that this program's modules do not fit the federation.
var ErrModules = errors.New("wrong modules")

// A Founding is what founders agree on, apart from their cards.
type Founding struct {
	Name, Network string

	// Terms is nil for a federation that holds no bitcoin.
	Terms *Terms
}

// Found makes the member a founder of the federation of these cards. All founders must give the same values.
func (c Config) Found(ctx context.Context, p Founding, cards []*membership.Card) error {
	specs, err := c.moduleSpecs(ctx, p)
	if err != nil {
		return err
	}
	charter, err := membership.NewCharter(p.Name, p.Network, cards, specs)
	if err != nil {
		return err
	}
	return c.Dir.Found(charter)
}

// Adopt makes the member a founder of a charter that another founder has written.
func (c Config) Adopt(ctx context.Context, charter *membership.Charter) error {
	if err := c.checkModules(charter.Modules); err != nil {
		return err
	}
	if err := c.Bitcoin.checkBirthday(ctx, charter.Plan()); err != nil {
		return err
	}
	return c.Dir.Found(charter)
}

// Join makes the member a node of the invitation's federation. Repeating the call does nothing.
func (c Config) Join(invitation *membership.Invitation) error {
	if err := c.checkModules(invitation.Charter.Modules); err != nil {
		return err
	}
	if old, _ := c.Dir.Invitation(); old != nil && old.String() == invitation.String() {
		return nil
	}
	if err := c.checkFresh(invitation); err != nil {
		return err
	}
	return c.Dir.Join(invitation)
}

// moduleSpecs lists the modules of a new federation in their newest versions, as its charter names them.
func (c Config) moduleSpecs(ctx context.Context, p Founding) ([]membership.ModuleSpec, error) {
	var money []membership.ModuleSpec
	own, err := c.applicationSpecs()
	switch {
	case err != nil:
	case p.Terms != nil:
		money, err = c.Bitcoin.specs(ctx, p.Network, *p.Terms)
	case len(c.Bitcoin.Modules) > 0:
		err = fmt.Errorf("%w: module %q needs a federation that holds bitcoin", ErrModules, c.Bitcoin.Modules[0].Name)
	}
	return slices.Concat(core.BuiltinModules(), money, own), err
}

// applicationSpecs lists the application's modules in their newest versions.
func (c Config) applicationSpecs() (specs []membership.ModuleSpec, _ error) {
	for _, m := range c.Bitcoin.Modules {
		if m.New == nil {
			return nil, fmt.Errorf("%w: module %q lacks its function New", ErrModules, m.Name)
		}
		specs = append(specs, membership.ModuleSpec{Name: m.Name, Version: max(1, m.Version)})
	}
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
	own, err := c.applicationSpecs()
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
