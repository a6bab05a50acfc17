package replica

import (
	"errors"
	"testing"

	"github.com/frostfed/frostfed/internal/protocols/consensus"
	"github.com/frostfed/frostfed/internal/sim/drivetest"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
)

// TestConsensusAbstentionIsDurable checks rules consensus-9 and consensus-10: the replica syncs the consensus records
// and passes them to each new consensus instance. Alice lost her database, and Bob is the only peer who can show her a
// forgotten vote.
func TestConsensusAbstentionIsDurable(t *testing.T) {
	const alice, bob, carol, dave = 0, 1, 2, 3
	c := newCluster(t, 4, 1)
	c.startAll()

	start := func(i int, disk drivetest.Disk) *Replica {
		r, _ := c.newReplica(i, disk.Records())
		r.Tick(c.Now)
		return r
	}
	synced := make(drivetest.Disk)
	exchangeStatus := func(from, to *Replica) {
		for _, envelope := range from.PeerUp(c.Now, to.cfg.Self).Send {
			out := to.Step(c.Now, from.cfg.Self, envelope.Body)
			if protocols.MustSync(out.Persist) {
				must.Do(t, synced.Commit(out.Persist))
			}
		}
	}
	wantAbstains := func(when string, r *Replica) {
		t.Helper()
		exchangeStatus(start(carol, nil), r)
		exchangeStatus(start(dave, nil), r)
		if got := r.seat.consensus.View().Abstains; !errors.Is(got, consensus.ErrMissingVote) {
			t.Errorf("%s: reason to abstain = %v, want %v", when, got, consensus.ErrMissingVote)
		}
	}

	r := start(alice, nil)
	exchangeStatus(c.Nodes[bob].M, r)
	wantAbstains("after Bob's status message", r)

	must.Do(t, r.takeSeat(c.Now, new(Effects)))
	wantAbstains("after rejoining consensus", r)

	wantAbstains("after a power failure", start(alice, synced))
}
