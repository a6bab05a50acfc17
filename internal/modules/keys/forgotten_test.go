package keys

import (
	"testing"

	"github.com/frostfed/frostfed/protocols/membership"
)

// TestKeyGenerationEndsWithOneRestoredMember checks rule K2, and its exemption for small committees.
func TestKeyGenerationEndsWithOneRestoredMember(t *testing.T) {
	for _, n := range []int{2, 4} {
		c := newCluster(t, n, 1)
		c.members[0].isRestored = true
		c.startAll()
		c.waitUsable("treasury/1")
	}
}

// TestRestoredMembersEchoOnlyInLaterCeremonies checks rule K2. Two of four cannot deliver alone, so the ceremony shows
// whether the restored members echo.
func TestRestoredMembersEchoOnlyInLaterCeremonies(t *testing.T) {
	c := found(t, 4)
	c.members[0].isRestored, c.members[1].isRestored = true, true
	c.decide(Name, NewKeyProposal("k", Bitcoin, Options{}))
	c.Run(5 * second)
	c.members[0].isRestored, c.members[1].isRestored = false, false
	for range 2 { // The second process finds the bound that the first has stored.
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
