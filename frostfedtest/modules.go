package frostfedtest

import (
	"slices"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/protocols/module"
)

// watchSnapshots makes a member restore the application's modules after every entry. A real member does that only every
// 500 entries, which a test would never reach.
func (c *Cluster) watchSnapshots(cfg *frostfed.Config) {
	watch := func(m module.Instance) module.Instance {
		m.BadSnapshot = func(err error) { c.badSnapshot.CompareAndSwap(nil, &err) }
		return m
	}
	cfg.Modules, cfg.WalletModules = slices.Clone(cfg.Modules), slices.Clone(cfg.WalletModules)
	for i, m := range cfg.Modules {
		cfg.Modules[i] = watch(m)
	}
	for i, m := range cfg.WalletModules {
		if m.New != nil {
			cfg.WalletModules[i].New = func(below frostfed.Modules) module.Instance { return watch(m.New(below)) }
		}
	}
}
