package keys

import (
	"bytes"
	"testing"

	"github.com/frostfed/frostfed/crypto/rfc9591"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// startAt starts four founders whose charter and release are at the given version. Only their processes' random
// numbers depend on the seed.
func startAt(t *testing.T, version uint32, seed uint64) *cluster {
	c := newClusterAt(t, version, 4, seed)
	for _, m := range c.members {
		m.isOld = version == 1
	}
	c.startAll()
	return c
}

// upgradeAll restarts the nodes on the newest release one at a time, and waits for version 2.
func (c *cluster) upgradeAll() {
	c.Helper()
	for i, m := range c.members {
		c.stop(i)
		m.isOld = false
		c.start(i)
	}
	c.waitFor(timeLimit, "version 2", func(n *node) bool { return n.state.version == 2 })
}

// TestRepeatedSetupGeneratesOtherKeys checks rule keys-1.
func TestRepeatedSetupGeneratesOtherKeys(t *testing.T) {
	tests := map[string]struct {
		version                               uint32
		upgrades                              bool // between the two keys
		wantSameTreasury, wantSameApplication bool
	}{
		"version 1": {version: 1, wantSameTreasury: true, wantSameApplication: true},
		"upgraded":  {version: 1, upgrades: true, wantSameTreasury: true},
		"version 2": {version: 2},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			var treasury, application [2][]byte
			for i := range 2 {
				c := startAt(t, test.version, uint64(i))
				treasury[i] = c.waitUsable("treasury/1").Public
				if test.upgrades {
					c.upgradeAll()
				}
				application[i] = c.newKey("once", rfc9591.Ed25519).Public
			}

			if got := bytes.Equal(treasury[0], treasury[1]); got != test.wantSameTreasury {
				t.Errorf("same treasury key: %t, want %t", got, test.wantSameTreasury)
			}
			if got := bytes.Equal(application[0], application[1]); got != test.wantSameApplication {
				t.Errorf("same application key: %t, want %t", got, test.wantSameApplication)
			}
		})
	}
}

// TestCeremonyThatIsOpenAtTheUpgradeFinishes checks rules keys-7 and upgrades-2.
func TestCeremonyThatIsOpenAtTheUpgradeFinishes(t *testing.T) {
	begin := map[string]func(*cluster){
		"ssh":        func(c *cluster) { c.decide(Name, NewKeyProposal("ssh", rfc9591.Ed25519, Options{})) },
		"treasury/2": func(c *cluster) { c.decide(membership.Name, membership.RotateProposal(1)) },
	}
	for key, begin := range begin {
		t.Run(key, func(t *testing.T) {
			c := startAt(t, 1, 1)
			before := c.waitUsable("treasury/1")
			slow := c.members[0]
			slow.intercept = func(*node, module.Input, *module.Effects) bool { return true }
			begin(c)
			open := c.witness().state.running.number

			c.upgradeAll()
			c.stop(0)
			slow.intercept = nil
			c.start(0)
			c.waitUsable(key)

			if got := c.witness().state.ceremonies; got != open+1 {
				t.Errorf("the key came from ceremony %d, want %d, a restart of the open one", got, open+1)
			}
			if after := c.waitUsable("treasury/1"); !bytes.Equal(after.Public, before.Public) {
				t.Errorf("treasury/1 changed from %x to %x", before.Public, after.Public)
			}
		})
	}
}
