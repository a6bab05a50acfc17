package keys

import (
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// TestKeyGenerationEndsWithOneRestoredMember checks rule keys-2, and its exemption for small committees.
func TestKeyGenerationEndsWithOneRestoredMember(t *testing.T) {
	for _, n := range []int{2, 4} {
		c := newCluster(t, n, 1)
		c.members[0].isRestored = true
		c.startAll()
		c.waitUsable("treasury/1")
	}
}

// TestRestoredMembersEchoOnlyInLaterCeremonies checks rule keys-2. Two out of four members can't deliver on their own,
// so the ceremony reveals whether the restored members echo.
func TestRestoredMembersEchoOnlyInLaterCeremonies(t *testing.T) {
	c := createFederation(t, 4)
	c.members[0].isRestored, c.members[1].isRestored = true, true
	c.decide(Name, NewKeyProposal("k", Bitcoin, Options{}))
	c.Run(5 * second)
	c.members[0].isRestored, c.members[1].isRestored = false, false
	for range 2 { // The second process loads the bound that the first one stored.
		c.stop(0)
		c.start(0)
		c.Run(15 * second)
	}
	for i := range 4 {
		c.node(i).wantWait(WaitEchoes, 0, 1)
		c.node(i).wantWait(WaitGeneration) // no sender is to blame
	}
	c.decide(membership.Name, membership.RotateProposal(c.witness().replica.Committee().Number))
	c.waitUsable("k")
}

// TestEchoesStayBarredAcrossRestoresAndRestarts restores a node twice and restarts it after every step. A backup's
// state can be several ceremonies behind, so all echoes are barred until the node has caught up (spec keys-2).
func TestEchoesStayBarredAcrossRestoresAndRestarts(t *testing.T) {
	const lastChecked = 9
	steps := []struct {
		name       string
		isRestored bool
		newest     uint64 // the latest ceremony in the node's state
		lastBarred uint64
	}{
		{name: "never restored", newest: 2, lastBarred: 0},
		{name: "restored", isRestored: true, newest: 1, lastBarred: lastChecked},
		{name: "caught up", newest: 3, lastBarred: 3},
		{name: "later ceremony", newest: 5, lastBarred: 3},
		{name: "restored again", isRestored: true, newest: 4, lastBarred: lastChecked},
		{name: "caught up again", newest: 7, lastBarred: 7},
	}
	committee := module.NewCommittee(module.Hash{}, 1, []module.MemberID{"a", "b", "c", "d"})
	var disk []protocols.Record
	var votes lostVotes

	for _, step := range steps {
		var out module.Effects
		votes.update(step.isRestored, step.newest, &out)
		if len(out.Persist) > 0 {
			disk = out.Persist
		}

		votes = lostVotes{}
		must.Get(votes.load(disk))

		for ceremony := uint64(1); ceremony <= lastChecked; ceremony++ {
			want := ceremony <= step.lastBarred
			if got := votes.mustSkipEchoes(ceremony, committee); got != want {
				t.Errorf("%s: mustSkipEchoes(%d) = %t, want %t", step.name, ceremony, got, want)
			}
		}
	}
}

// TestOnlyAPairEchoesAfterARestore checks rule keys-2. With three honest members, a second echo would let a pending
// member deliver two dealings to the restored one, and then get it convicted for signing both results.
func TestOnlyAPairEchoesAfterARestore(t *testing.T) {
	members := []module.MemberID{"a", "b", "c", "d"}
	votes := lostVotes{last: allCeremonies}
	for size, want := range map[int]bool{2: false, 3: true, 4: true} {
		if got := votes.mustSkipEchoes(1, module.NewCommittee(module.Hash{}, 1, members[:size])); got != want {
			t.Errorf("mustSkipEchoes with %d members = %t, want %t", size, got, want)
		}
	}
}
