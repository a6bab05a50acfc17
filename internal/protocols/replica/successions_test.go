package replica

import (
	"slices"
	"testing"
)

// TestAbsentMemberLearnsItsRemovalFromClosingEntries checks rule replica-9: closing entries from any node prove the
// latest committee, and damaged entries are ignored.
func TestAbsentMemberLearnsItsRemovalFromClosingEntries(t *testing.T) {
	c := newCluster(t, 4, 1)
	c.startAll()
	c.stop(0)
	for founder := range 3 {
		joiner := c.addPendingMember(1)
		c.change(admitProposal(idOf(joiner), idOf(founder)), indexes(max(1, founder), joiner)...)
		c.waitCommittee(indexes(founder+1, joiner+1)...)
		c.waitIdle()
	}
	source := c.Nodes[3].M
	absent, _ := c.newReplica(0, nil)

	all := source.Successions(idOf(0), 0, 1<<20)
	damaged := slices.Clone(all)
	damaged[len(damaged)/4] ^= 1
	later := source.Successions(idOf(0), 1, 1<<20)
	for name, data := range map[string][]byte{"damaged": damaged, "later": later, "no": nil} {
		if out := absent.LearnSuccessions(data); len(out.Persist) > 0 || len(absent.Committees()) != 1 {
			t.Fatalf("after %s entries the node knows %d committees, want 1", name, len(absent.Committees()))
		}
	}

	// One entry at a time. The first closing entry alone does not release the node (membership-7).
	for number, wantReleased := range []bool{false, true} {
		out := absent.LearnSuccessions(source.Successions(idOf(0), uint32(number), len(all)-1))
		if len(out.Persist) != 1 || absent.IsReleased() != wantReleased {
			t.Fatalf("closing entry %d: %d records, released = %t; want 1 record, released = %t",
				number, len(out.Persist), absent.IsReleased(), wantReleased)
		}
	}
	if got, want := absent.Committees()[2].ID, source.Committees()[2].ID; got != want {
		t.Errorf("newest committee = %v, want %v", got, want)
	}
	if rest := source.Successions(idOf(0), 2, 1<<20); rest != nil {
		t.Errorf("Successions after the release (replica-12) = %x, want nil", rest)
	}
}
