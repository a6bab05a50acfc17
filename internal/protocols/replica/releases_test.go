package replica

import (
	"maps"
	"slices"
	"testing"
)

// newPruningReleaseCluster is like newReleaseCluster, but the members keep few entries and the charter lists the given
// version of the vault.
func newPruningReleaseCluster(tb testing.TB, first uint32, releases map[int]release) *cluster {
	c := newCluster(tb, 4, 1)
	c.configure = func(i int, cfg *Config) {
		c.members[i].vault.newest = releases[i]
		cfg.KeepEntries, cfg.KeepTime = keptEntries, 1
		cfg.Charter = slices.Clone(cfg.Charter)
		cfg.Charter[indexOf(cfg.Charter, vaultName)].Version = first
	}
	c.startAll()
	return c
}

// wantVault checks every member's active version, and how many upgrades its state has been through.
func (c *cluster) wantVault(version, upgrades uint32) {
	c.Helper()
	for i, m := range c.members {
		if m.vault.version != version || m.vault.upgrades != upgrades {
			c.Fatalf("member %d: version %d after %d upgrades, want %d after %d",
				i, m.vault.version, m.vault.upgrades, version, upgrades)
		}
	}
}

// wantVoting checks that a member's votes count, by deciding a proposal while another member is down.
func (c *cluster) wantVoting(i int) {
	c.Helper()
	c.stop((i + 1) % 4)
	id := c.open(i, vaultName, []byte("body"))
	c.vote(id, true, i, (i+2)%4, (i+3)%4)
	c.waitEnded(id, Approved)
}

// TestModuleIsToldItsVersion checks rule upgrades-1 for each way of reaching a version other than an upgrade.
func TestModuleIsToldItsVersion(t *testing.T) {
	c := newPruningReleaseCluster(t, 2, map[int]release{0: 2, 1: 2, 2: 2, 3: 2})
	c.wantVault(2, 0) // from the charter

	c.outrun(0)
	c.start(0)
	c.wantVault(2, 0) // from its own snapshot

	c.stop(3)
	c.outrun(0)
	c.start(3)
	c.waitCaughtUp()
	c.wantVault(2, 0) // from a peer's snapshot
}

// TestMemberCanMissTwoUpgrades checks rules upgrades-2 and upgrades-3: it only needs the newest release.
func TestMemberCanMissTwoUpgrades(t *testing.T) {
	const late = 3
	tests := map[string]struct{ keepsRunning, isPruned, isRestored bool }{
		"switched off":                 {},
		"switched off, entries pruned": {isPruned: true},
		"halted":                       {keepsRunning: true},
		"halted, entries pruned":       {keepsRunning: true, isPruned: true},
		"old backup":                   {isRestored: true},
		"old backup, entries pruned":   {isRestored: true, isPruned: true},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			releases := map[int]release{0: 1, 1: 1, 2: 1, late: 1}
			c := newPruningReleaseCluster(t, 1, releases)
			c.outrun(0)
			backup := maps.Clone(c.Nodes[late].Disk)
			c.faulty[late] = test.keepsRunning // It may halt.
			if !test.keepsRunning {
				c.stop(late)
			}

			for version := release(2); version <= 3; version++ {
				for i := range late {
					releases[i] = version
					c.start(i)
					c.waitIdle()
				}
				id := c.open(0, Name, UpgradeProposal(ModuleVersion{vaultName, version}))
				c.vote(id, true, 0, 1, 2)
				c.waitIdle()
			}
			if test.isPruned {
				c.outrun(0)
			}

			releases[late] = 3
			c.faulty[late] = false
			if test.isRestored {
				c.restore(late, backup)
			} else {
				c.start(late)
			}
			c.waitCaughtUp()
			c.waitIdle()

			c.wantVault(3, 2)
			if gaps := eventsOf[Gap](c.members[late].events); (len(gaps) > 0) != test.isPruned {
				t.Errorf("skipped entries = %v, want some: %t", gaps, test.isPruned)
			}
			c.wantVoting(late)
		})
	}
}

// TestFederationCanMissTwoReleases checks rule upgrades-2: after being switched off, the members go through both
// upgrades by themselves.
func TestFederationCanMissTwoReleases(t *testing.T) {
	for name, entries := range map[string]int{"from the charter": 0, "from a snapshot": 2 * keptEntries} {
		t.Run(name, func(t *testing.T) {
			releases := map[int]release{0: 1, 1: 1, 2: 1, 3: 1}
			c := newPruningReleaseCluster(t, 1, releases)
			c.addEntries(0, entries)
			open := c.open(0, vaultName, []byte("from version 1"))
			c.waitIdle()
			for i := range 4 {
				c.stop(i)
				releases[i] = 3
			}

			for i := range 3 {
				c.start(i)
			}
			c.waitIdle()
			if got, want := c.wantWait(0, WaitUpgrade).Members, c.founders.Members[3:]; !slices.Equal(got, want) {
				t.Errorf("members that the upgrade waits for = %q, want %q", got, want)
			}
			c.start(3)
			c.waitIdle()

			c.wantVault(3, 2)
			c.vote(open, true, 1, 2, 3)
			c.waitEnded(open, Approved)
		})
	}
}

// TestNextReleaseStartsRightAfterAnUpgrade checks rule upgrades-3. A snapshot is only stored with the next entry, so in
// a quiet federation it's older than the versions that the preflight check reads.
func TestNextReleaseStartsRightAfterAnUpgrade(t *testing.T) {
	releases := map[int]release{0: 1, 1: 1, 2: 1, 3: 1}
	c := newPruningReleaseCluster(t, 1, releases)
	c.outrun(0)

	for version := release(2); version <= 4; version++ {
		for i := range 4 {
			releases[i] = version
			c.start(i)
			c.waitIdle()
		}
		c.wantVault(version, version-1)

		stored, err := StoredVersions(c.Nodes[0].Disk.Shuffled(c.Rand))
		if err != nil || !slices.Contains(stored, ModuleVersion{vaultName, version}) {
			t.Fatalf("StoredVersions() = %v, %v, want version %d of the vault", stored, err, version)
		}
	}
}
