package replica

import (
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/protocols/module"
)

// A brokenVault restores a snapshot with blobs wrongly.
type brokenVault struct {
	*toyVault
	mistake func(*toyVault) error
}

func (v brokenVault) Restore(snapshot []byte) error {
	if err := v.toyVault.Restore(snapshot); err != nil || len(v.blobs) == 0 {
		return err
	}
	return v.mistake(v.toyVault)
}

// R9: a snapshot that cannot be restored never replaces the log.
func TestMembersRestartAlthoughAModuleCannotRestoreItsSnapshot(t *testing.T) {
	for name, mistake := range map[string]func(*toyVault) error{
		"loss":  func(v *toyVault) error { v.blobs = nil; return nil },
		"error": func(*toyVault) error { return errVault },
		"panic": func(*toyVault) error { panic("a bug") },
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 4, 1)
			c.configure = func(i int, cfg *Config) {
				cfg.KeepEntries, cfg.KeepTime = keptEntries, 1
				vault := &cfg.Modules[len(cfg.Modules)-1]
				vault.Module = brokenVault{c.members[i].vault, mistake}
				vault.Blank = func() module.Module { return brokenVault{new(toyVault), mistake} }
			}
			c.startAll()
			c.stop(3)
			c.outrun(0)
			c.state(0, vaultPut, "poison")
			poisoned := c.status(0).Slot
			c.outrun(0)
			for i := range 3 {
				c.stop(i)
			}
			for i := range 4 {
				c.start(i) // the last one needs a snapshot of its peers
			}
			c.addEntries(3, 1)
			c.waitCaughtUp()
			if wait := c.wantWait(0, WaitProblem); !strings.Contains(wait.Until, `"vault"`) {
				t.Errorf("wait = %q, want the module's name", wait.Until)
			}

			c.state(0, vaultClear, "")
			c.outrun(0)
			if s := c.status(0); s.Oldest <= poisoned || slices.Contains(c.reasons(0), WaitProblem) {
				t.Errorf("oldest entry = %d, waits = %v; want a log pruned beyond %d", s.Oldest, s.Waits, poisoned)
			}
		})
	}
}
