package poolstate

import "github.com/frostfed/frostfed/protocols/module"

// smallMinersVersion lets a share below the minimum credit open an account (spec pool-7).
const smallMinersVersion = 2

// NewestVersion implements [module.Versioned].
func (*Module) NewestVersion() uint32 { return smallMinersVersion }

// SetVersion implements [module.Versioned].
func (m *Module) SetVersion(version uint32) { m.version = version }

// Upgrade has nothing to convert. Members compute an undecided reward's table again after each block, so they come to
// agree on it even if some had used the old rule.
func (*Module) Upgrade(module.Env) {}
