package poolstate

import "github.com/frostfed/frostfed/protocols/module"

// version2 lets a share below the minimum credit open an account (spec pool-7), gives small UTXOs a fallback payout
// (pool-14), and counts conflicted paydays toward the daily limit (policy-3).
const version2 = 2

// NewestVersion implements [module.Versioned].
func (*Module) NewestVersion() uint32 { return version2 }

// SetVersion implements [module.Versioned].
func (m *Module) SetVersion(version uint32) { m.version = version }

// Upgrade starts a new statement, because small UTXOs gain a fallback payout, and members must not sign two statements
// with the same number. Undecided rewards need no conversion: members compute their tables again after each block, so
// they come to agree even if some had used the old rule.
func (m *Module) Upgrade(module.Env) {
	m.header.digest = module.Hash{}
	m.updateHeader()
	m.revision++

	m.changed = true // The next entry updates m.queued, before anyone can vote on a new spend.
}
