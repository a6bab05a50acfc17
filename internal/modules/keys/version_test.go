package keys

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/frostfed/frostfed/crypto/rfc9591"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// startAt starts n founders whose charter and release are at the given version. Only their processes' random
// numbers depend on the seed.
func startAt(t *testing.T, version uint32, n int, seed uint64) *cluster {
	c := newClusterAt(t, version, n, seed)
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
				c := startAt(t, test.version, 4, uint64(i))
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

// TestCeremonyThatIsOpenAtTheUpgradeFinishes checks rules keys-7 and upgrades-2. With two members, no late vote
// causes another entry after the upgrade.
func TestCeremonyThatIsOpenAtTheUpgradeFinishes(t *testing.T) {
	begin := map[string]func(*cluster){
		"ssh":        func(c *cluster) { c.decide(Name, NewKeyProposal("ssh", rfc9591.Ed25519, Options{})) },
		"treasury/2": func(c *cluster) { c.decide(membership.Name, membership.RotateProposal(1)) },
	}
	for _, founders := range []int{2, 4} {
		for key, begin := range begin {
			t.Run(fmt.Sprint(key, " with ", founders), func(t *testing.T) {
				c := startAt(t, 1, founders, 1)
				before := c.waitUsable("treasury/1")
				open := c.witness().state.ceremonies + 1
				c.members[0].intercept = func(_ *node, input module.Input, _ *module.Effects) bool {
					var m message
					received, ok := input.(module.Message)
					return ok && codec.Read(received.Body, m.layout) && m.ceremony == open
				}
				begin(c)

				c.upgradeAll()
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
}

// TestRestartFromASnapshotKeepsTheDealing checks rule keys-1. A member that lost the entry's hash would deal again, and
// the others would blame it.
func TestRestartFromASnapshotKeepsTheDealing(t *testing.T) {
	c := newCluster(t, 4, 1)
	c.keepEntries = 4 // a snapshot after every entry
	c.startAll()
	c.waitUsable("treasury/1")
	slow := c.members[0]
	slow.intercept = func(*node, module.Input, *module.Effects) bool { return true }
	c.decide(Name, NewKeyProposal("ssh", rfc9591.Ed25519, Options{}))
	c.decide(Name, NewKeyProposal("next", rfc9591.Ed25519, Options{}))
	open := c.witness().state.running.number

	slow.intercept = nil
	for i := range c.members {
		c.stop(i)
		c.start(i)
	}
	c.mustSign(c.waitUsable("ssh"))
	c.waitUsable("next")

	if got := c.witness().state.ceremonies; got != open+1 {
		t.Errorf("%d ceremonies started, want %d", got, open+1)
	}
}
