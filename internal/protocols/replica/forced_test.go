package replica

import (
	"errors"
	"maps"
	"testing"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/protocols/consensus"
)

// TestOnlyACertificateBlocksForcedVoting checks rule consensus-11. A restored member has missed entries that its peers
// have pruned, and only hears from one of them, which never sends the snapshot.
func TestOnlyACertificateBlocksForcedVoting(t *testing.T) {
	const peer, restored = 0, 3
	send := func(c *cluster, m message) { c.Do(restored, c.stepWith(c.Nodes[restored].M, peer, m)) }
	sendOffer := func(c *cluster, slotError uint64) {
		h := c.Nodes[peer].M.history
		o := offer{slot: h.length() - 1 + slotError, proof: h.proof(h.length() - 1)}
		send(c, message{kind: msgSnapshot, body: codec.Write(o.layout)})
	}
	tests := map[string]struct {
		play func(*cluster)
		want error
	}{
		"an announced length":      {func(*cluster) {}, nil},
		"a false certificate":      {func(c *cluster) { sendOffer(c, 1) }, nil},
		"a snapshot's certificate": {func(c *cluster) { sendOffer(c, 0) }, ErrBehind},
		"an abandoned download": {func(c *cluster) {
			sendOffer(c, 0)
			c.Run(2 * downloadStallLimit * minFetchTimeout)
		}, ErrBehind},
		"a completed download": {func(c *cluster) {
			sendOffer(c, 0)
			c.drop = nil
			c.start(1)
			c.start(2)
			c.waitCaughtUp()
			c.Run(minute)
		}, nil},
	}
	for title, test := range tests {
		t.Run(title, func(t *testing.T) {
			c := newPruningCluster(t, 4, 1)
			c.faulty[peer] = true
			c.stop(restored)
			backup := maps.Clone(c.Nodes[restored].Disk)
			c.outrun(1)
			c.drop = func(from, to int, m message) bool {
				return to == restored && (from != peer || m.kind != msgExtent)
			}
			c.restore(restored, backup)
			c.Run(second)

			test.play(c)

			if _, err := c.Nodes[restored].M.ForceVoting(c.Now); !errors.Is(err, test.want) {
				t.Errorf("ForceVoting = %v, want %v", err, test.want)
			}
		})
	}
}

// TestUnappliedEntriesBlockForcedVoting checks rule consensus-11 for a member that has fetched an entry, or has seen
// its committee's closing entry in an offer.
func TestUnappliedEntriesBlockForcedVoting(t *testing.T) {
	const peer, behind = 0, 3
	tests := map[string]func(c *cluster, r *Replica){
		"an entry": func(c *cluster, r *Replica) {
			proofs := byteList{c.Nodes[peer].M.history.proof(r.Slot())}
			m := message{kind: msgEntries, number: r.Slot(), body: codec.Write(proofs.layout)}
			r.Step(c.Now, idOf(peer), encode(m))
		},
		"a closing entry": func(c *cluster, r *Replica) {
			r.downloader.extendCommitteeChain(
				r.committeeChain, idOf(peer), c.Nodes[peer].M.committeeChain.successions, new(Effects))
		},
	}
	for title, supply := range tests {
		t.Run(title, func(t *testing.T) {
			c := newCluster(t, 5, 1)
			c.startAll()
			c.drop = func(_, to int, _ message) bool { return to == behind }
			c.change(removeProposal(idOf(behind)), 0, 1, 2, 4)
			c.waitCommittee(0, 1, 2, 4)
			r := c.Nodes[behind].M

			supply(c, r)

			if _, err := r.ForceVoting(c.Now); !errors.Is(err, ErrBehind) {
				t.Errorf("ForceVoting = %v, want %v", err, ErrBehind)
			}
		})
	}
}

// TestForcedVotingCoversALaterCommittee checks rule consensus-11 for a member that's forced before it hears of a
// handover. Its lost disk may have held votes in the new committee.
func TestForcedVotingCoversALaterCommittee(t *testing.T) {
	const restored = 3
	c := newCluster(t, 5, 1)
	c.startAll()
	backup := maps.Clone(c.Nodes[restored].Disk)
	c.change(removeProposal(idOf(4)), 0, 1, 2, 3)
	c.waitCommittee(0, 1, 2, 3)
	c.waitIdle()
	c.stop(2)
	c.drop = func(_, to int, _ message) bool { return to == restored }
	c.restore(restored, backup)
	c.Run(second)
	effects, err := c.Nodes[restored].M.ForceVoting(c.Now)
	if err != nil {
		t.Fatalf("ForceVoting: %v", err)
	}
	c.Do(restored, effects)

	c.drop = nil
	c.start(restored)
	c.Until(minute, func() bool { return errors.Is(c.status(restored).NotVoting, consensus.ErrForced) })

	if s := c.status(restored); s.Committee.Number != 1 || !errors.Is(s.NotVoting, consensus.ErrForced) {
		t.Fatalf("in committee %d, NotVoting = %v; want 1 and %v", s.Committee.Number, s.NotVoting, consensus.ErrForced)
	}
	c.waitFor("the end of the restore", func(*member) bool { return !c.Nodes[restored].M.IsRestored() })
}

// TestOwnCommandEndsAForcedMembersWait checks rule consensus-11. One member sends the forced one nothing, so it learns
// every entry from a peer, and only its own command shows that no forgotten vote lies further ahead.
func TestOwnCommandEndsAForcedMembersWait(t *testing.T) {
	const forced, withholder = 0, 3
	c := newCluster(t, 4, 1)
	c.startAll()
	c.drop = func(from, _ int, _ message) bool { return from == forced }
	c.restore(forced, maps.Clone(c.Nodes[forced].Disk))
	c.start(forced)
	c.Run(second)
	effects, err := c.Nodes[forced].M.ForceVoting(c.Now)
	if err != nil {
		t.Fatalf("ForceVoting: %v", err)
	}
	c.Do(forced, effects)

	c.drop = func(from, to int, _ message) bool { return from == withholder && to == forced }
	c.start(forced)
	c.waitFor("the end of the restore", func(*member) bool { return !c.Nodes[forced].M.IsRestored() })
	c.addEntries(1, 5)
	c.waitCaughtUp()

	// From here on, the log needs the forced member's votes.
	c.stop(withholder)
	began := c.Now
	c.addEntries(1, 1)

	if took := c.Now - began; took > 5*second {
		t.Errorf("the next entry took %d ms, want the forced member to vote without skipping rounds", took)
	}
}
