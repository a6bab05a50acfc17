package replica

import (
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols/module"
)

// A release is the newest version of the vault that a node can run.
type release = uint32

// newReleaseCluster returns four running founders whose nodes run the releases in the map, by index.
func newReleaseCluster(tb testing.TB, releases map[int]release) *cluster {
	c := newCluster(tb, 4, 1)
	c.configure = func(i int, _ *Config) { c.members[i].vault.newest = releases[i] }
	c.startAll()
	return c
}

func (c *cluster) vaultVersion(i int) uint32 { return c.members[i].vault.version }

// TestUpgradeFollowsLastAnnouncement checks rules upgrades-1 and upgrades-2: a version takes effect without any
// operator once all members run it, and the next release can take over from there.
func TestUpgradeFollowsLastAnnouncement(t *testing.T) {
	releases := map[int]release{0: 1, 1: 1, 2: 1, 3: 1}
	c := newReleaseCluster(t, releases)
	for version := uint32(2); version <= 3; version++ {
		for i := range 4 {
			if got := c.vaultVersion(0); got != version-1 {
				t.Fatalf("version with %d new releases = %d, want %d", i, got, version-1)
			}
			if i > 0 {
				if got, want := c.wantWait(0, WaitUpgrade).Members, c.founders.Members[i:]; !slices.Equal(got, want) {
					t.Errorf("members that the upgrade waits for = %q, want %q", got, want)
				}
				versions := c.status(0).Versions
				if got, want := versions[len(versions)-1].Unready, c.founders.Members[i:]; !slices.Equal(got, want) {
					t.Errorf("Unready = %q, want %q", got, want)
				}
			}

			releases[i] = version
			c.start(i)
			c.waitIdle()
		}

		c.vote(c.open(0, vaultName, []byte("body")), true, 0, 1, 2)
		c.waitIdle()
		for i, m := range c.members {
			last := eventsOf[decided](m.events)
			if got := last[len(last)-1].version; got != version || m.vault.upgrades != version-1 {
				t.Fatalf("member %d: version %d after %d calls of Upgrade, want %d after %d",
					i, got, m.vault.upgrades, version, version-1)
			}
		}
	}

	want := VersionStatus{ModuleVersion: ModuleVersion{vaultName, 3}, Newest: 3, Unready: c.founders.Members}
	got := c.status(0).Versions
	if got[0].ModuleVersion != (ModuleVersion{Name, 1}) || !reflect.DeepEqual(got[len(got)-1], want) {
		t.Errorf("Versions = %v, want the built-in module first and %v last", got, want)
	}

	// A new node catches up, although the charter's version is two releases old.
	releases[4] = 3
	joiner := c.addPendingMember(0)
	c.waitCaughtUp()
	if got := c.vaultVersion(joiner); got != 3 {
		t.Errorf("version at the new node = %d, want 3", got)
	}
}

// TestMemberWithoutVersionStops checks rules upgrades-2 and upgrades-3: operators can upgrade a module once t members
// run it. The remaining member stops, says why, and resumes with the new release.
func TestMemberWithoutVersionStops(t *testing.T) {
	const behind = 3
	const older, newer = 1, 2
	releases := map[int]release{0: newer, 1: newer, 2: older, behind: older}
	c := newReleaseCluster(t, releases)
	c.faulty[behind] = true

	v := ModuleVersion{vaultName, newer}
	r := c.Nodes[0].M
	if _, err := r.Open(c.Now, Name, UpgradeProposal(v), OpenOptions{}); !errors.Is(err, ErrNotAnnounced) {
		t.Fatalf("Open(upgrade) with two new releases = %v, want %v", err, ErrNotAnnounced)
	}

	releases[2] = newer
	c.start(2)
	c.waitIdle()
	id := c.open(0, Name, UpgradeProposal(v))
	proposal := r.Proposals()[0]
	c.vote(id, true, 0, 1, 2)
	c.waitEnded(id, Approved)
	if got, want := r.Describe(proposal), "run version"; !strings.HasPrefix(got, want) {
		t.Errorf("Describe() = %q, want it to begin with %q", got, want)
	}
	c.state(0, vaultPut, "under the new version")
	c.Run(minute)

	var lacks *VersionError
	halted := eventsOf[Halted](c.members[behind].events)
	if len(halted) != 1 || !errors.As(halted[0].Err, &lacks) || lacks.ModuleVersion != v {
		t.Fatalf("Halted events = %v, want one for %v", halted, v)
	}
	if got := c.wantWait(behind, WaitStopped).Until; !strings.Contains(got, lacks.Error()) {
		t.Errorf("wait = %q, want it to contain %q", got, lacks)
	}
	if _, err := c.Nodes[behind].M.Submit(c.Now, payoutName, nil); !errors.As(err, &lacks) {
		t.Errorf("Submit() at the stopped member = %v, want its VersionError", err)
	}

	releases[behind] = newer
	c.faulty[behind] = false
	c.start(behind)
	c.waitCaughtUp()
	c.waitIdle()

	// The stored snapshot now has the new version, so the old release must not start from it.
	releases[behind] = older
	if _, _, err := New(c.config(behind), c.Nodes[behind].Disk.Shuffled(c.Rand)); !errors.As(err, &lacks) {
		t.Errorf("New() with the old release = %v, want a VersionError", err)
	}
}

// TestUpgradeNeedsAnnouncements checks rule upgrades-2: what the built-in module accepts as an observation and as a
// proposal.
func TestUpgradeNeedsAnnouncements(t *testing.T) {
	tests := []struct {
		name       string
		announcers int
		kind       module.Kind
		version    ModuleVersion
		want       error
	}{
		{
			name:       "observation of all",
			announcers: 4,
			kind:       module.Observation,
			version:    ModuleVersion{vaultName, 2},
			want:       nil,
		},
		{
			name:       "observation of t",
			announcers: 3,
			kind:       module.Observation,
			version:    ModuleVersion{vaultName, 2},
			want:       ErrNotAnnounced,
		},
		{
			name:       "proposal of t",
			announcers: 3,
			kind:       module.Proposal,
			version:    ModuleVersion{vaultName, 2},
			want:       nil,
		},
		{
			name:       "proposal of fewer",
			announcers: 2,
			kind:       module.Proposal,
			version:    ModuleVersion{vaultName, 2},
			want:       ErrNotAnnounced,
		},
		{
			name:       "version in force",
			announcers: 4,
			kind:       module.Proposal,
			version:    ModuleVersion{vaultName, 1},
			want:       ErrNotNewer,
		},
		{
			name:       "skipped version",
			announcers: 4,
			kind:       module.Proposal,
			version:    ModuleVersion{vaultName, 3},
			want:       ErrNotNewer,
		},
		{
			name:       "new module by proposal",
			announcers: 3,
			kind:       module.Proposal,
			version:    ModuleVersion{"bonds", 1},
			want:       ErrUnknownModule,
		},
		{
			name:       "new module by observation",
			announcers: 4,
			kind:       module.Observation,
			version:    ModuleVersion{"bonds", 1},
			want:       ErrUnknownModule,
		},
	}
	for _, tt := range tests {
		s := newTestState(t)
		a := announcement{{vaultName, 1, 3}, {"bonds", 1, 1}}
		for i := range tt.announcers {
			apply(t, s, opsByAuthor{i: {newDirectOp(Name, codec.Write(a.layout))}})
		}

		proposal := module.Motion{Kind: tt.kind, Body: UpgradeProposal(tt.version)}
		if got := s.check(Name, proposal); !errors.Is(got, tt.want) {
			t.Errorf("%s: Check() = %v, want %v", tt.name, got, tt.want)
		}
	}
}

// TestFaultyMemberCannotFakeAnUpgrade checks rule upgrades-2: a member on the older release reports an upgrade only
// after more than f members have announced it.
func TestFaultyMemberCannotFakeAnUpgrade(t *testing.T) {
	releases := map[int]release{0: 1, 1: 1, 2: 1, 3: 2}
	c := newReleaseCluster(t, releases)
	c.waitIdle()
	if got := c.reasons(0); slices.Contains(got, WaitUpgrade) {
		t.Errorf("waits after one announcement = %q, want no upgrade among them", got)
	}

	releases[2] = 2
	c.start(2)
	c.waitIdle()
	c.wantWait(0, WaitUpgrade)
}

// TestUpgradeWaitAlwaysNamesAMember checks that no one is told to install a release once everyone has announced it.
func TestUpgradeWaitAlwaysNamesAMember(t *testing.T) {
	releases := map[int]release{0: 2, 1: 2, 2: 2, 3: 1}
	c := newReleaseCluster(t, releases)
	releases[3] = 2
	c.start(3)

	c.waitFor("the upgrade", func(m *member) bool {
		for _, wait := range c.status(0).Waits {
			if wait.Reason == WaitUpgrade && len(wait.Members) == 0 {
				t.Fatalf("wait = %+v, want it to name a member", wait)
			}
		}
		return m.vault.version == 2
	})
}
