package replica

import (
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/sim/drivetest"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// This file contains attacks that depend on an exact message order, which random runs don't find.

// receivers returns the recipients of the messages of one kind in the effects.
func receivers(out Effects, kind messageKind) []module.MemberID {
	var ids []module.MemberID
	for _, envelope := range out.Send {
		if messageKind(envelope.Body[0]) == kind {
			ids = append(ids, envelope.To)
		}
	}
	return ids
}

// stepWith gives a message to a replica and lets it react, without carrying out the effects.
func (c *cluster) stepWith(r *Replica, from int, m message) Effects {
	out := r.Step(c.Now, idOf(from), encode(m))
	out.Append(r.Tick(c.Now))
	return out
}

// TestHandoverIsAnnouncedAfterAWait checks rule replica-9: a member tells its peers of a handover even if the closing
// entry had to wait for an observation. If a faulty member has shown the certificate to nobody else, the others would
// wait forever.
func TestHandoverIsAnnouncedAfterAWait(t *testing.T) {
	const blind = 3
	c := newCluster(t, 5, 1)
	c.startAll()
	c.drop = func(_, to int, m message) bool { return to == blind && m.kind == msgBlobs }
	for _, i := range []int{0, 1, 2, 4} {
		c.showBlocks(i, "main", 1)
	}
	c.Run(5 * second)
	c.change(removeProposal(idOf(blind)), 0, 1, 2, 4)
	r := c.Nodes[blind].M
	c.Until(timeLimit, func() bool { return slices.ContainsFunc(r.unapplied, (*Entry).isClosing) })
	c.Do(blind, r.Tick(c.Now))

	blobs := byteList{c.Nodes[0].M.history.blobs.content[r.follower.missing[0].observation]}
	out := c.stepWith(r, 0, message{kind: msgBlobs, body: codec.Write(blobs.layout)})
	if got := receivers(out, msgExtent); r.Committee().Number != 1 || len(got) != 4 {
		t.Errorf("in committee %d the member announces its log to %q, want committee 1 and all peers",
			r.Committee().Number, got)
	}
}

// TestOutsidersCannotTakeAllRequests checks rule replica-9: any number of pending and former members may be faulty, so
// they don't count toward the f+1 peers that a node asks.
func TestOutsidersCannotTakeAllRequests(t *testing.T) {
	const absent = 3
	claims := map[string]extent{
		"entries":  {first: 0, length: 1 << 40},
		"snapshot": {first: 1 << 39, length: 1 << 40},
	}
	for name, claim := range claims {
		c := newCluster(t, 4, 1)
		if name == "snapshot" {
			c.configure = func(_ int, cfg *Config) { cfg.KeepEntries, cfg.KeepTime = keptEntries, 1 }
		}
		c.startAll()
		c.stop(absent)
		c.outrun(0)
		c.start(absent)

		// The outsiders claim to have what the member is missing, and never answer.
		c.Send = func(from, to int, envelope protocols.Envelope) {
			if to < len(c.founders.Members) {
				c.deliver(from, to, envelope)
			}
		}
		for range 16 {
			outsider := c.addNode()
			c.Do(absent, c.Nodes[absent].M.PeerUp(c.Now, idOf(outsider)))
			extent := message{kind: msgExtent, body: codec.Write(claim.layout)}
			c.Do(absent, c.stepWith(c.Nodes[absent].M, outsider, extent))
		}

		if got, limit := c.waitCaughtUp(), 2*second; got > limit {
			t.Errorf("%s: catching up took %d ms, want at most %d ms", name, got, limit)
		}
	}
}

// TestEarlyClaimCannotForceGap checks rule replica-9: a faulty peer claims to have pruned an entry long before that
// entry exists, and sends a snapshot as soon as the member is two entries behind. An outsider's claim does not help it.
func TestEarlyClaimCannotForceGap(t *testing.T) {
	const bad, victim = 0, 3
	c := newCluster(t, 4, 1)
	c.startAll()
	outsider := c.addPendingMember(0)
	c.waitIdle()
	c.drop = func(from, to int, m message) bool {
		return (from == victim && m.kind == msgSnapshotRequest) || (to == victim && m.kind == msgExtent)
	}
	far := extent{first: 1 << 39, length: 1 << 40}
	for _, faulty := range []int{bad, outsider} {
		c.Carry(faulty, victim, encode(message{kind: msgExtent, body: codec.Write(far.layout)}))
	}
	c.Run(snapshotDelay*minFetchTimeout + second)

	c.drop = func(_, to int, _ message) bool { return to == victim }
	c.addEntries(bad, 1)
	var snapshot byteList
	for _, blob := range c.Nodes[bad].M.state.snapshot() {
		snapshot = append(snapshot, blob)
	}
	c.addEntries(bad, 1)
	h, r := c.Nodes[bad].M.history, c.Nodes[victim].M
	o := offer{slot: h.length() - 1, proof: h.proof(h.length() - 1)}
	c.Do(victim, c.stepWith(r, bad, message{kind: msgSnapshot, body: codec.Write(o.layout)}))
	c.Do(victim, c.stepWith(r, bad, message{kind: msgBlobs, body: codec.Write(snapshot.layout)}))
	c.drop = nil
	c.addEntries(1, 1)
	c.Run(2 * snapshotDelay * minFetchTimeout)
	if got := eventsOf[Gap](c.members[victim].events); got != nil {
		t.Errorf("gaps = %v, want none", got)
	}
}

// TestFaultyPeerCannotSlowSnapshot checks rule replica-9: a faulty peer sends each part of a snapshot just before an
// honest peer does, and nothing otherwise. The honest peer is still asked for the next part immediately.
func TestFaultyPeerCannotSlowSnapshot(t *testing.T) {
	const bad, absent = 0, 3
	c := newPruningCluster(t, 4, 1)
	c.stop(absent)
	c.open(1, vaultName, filler("proposal", 6*chunkSize))
	c.outrun(1)
	c.drop = func(from, to int, m message) bool {
		if m.kind == msgBlobs && from != bad {
			c.Do(to, c.Nodes[to].M.Step(c.Now, idOf(bad), encode(m)))
		}
		return m.kind == msgBlobs && from == bad
	}
	c.start(absent)
	if got, limit := c.waitCaughtUp(), minFetchTimeout; got > limit {
		t.Errorf("catching up took %d ms, want at most %d ms", got, limit)
	}
}

// TestLargeEntriesAreDeletedSooner checks rule replica-9: faulty members cannot make a node keep an hour of full
// entries.
func TestLargeEntriesAreDeletedSooner(t *testing.T) {
	level.Need(t, level.CI)
	cfg := Config{}.withDefaults()
	h := newHistory()
	proof := make([]byte, MaxCommandSize)
	most := 0
	least := int(cfg.KeepEntries)

	for slot := range 3 * cfg.KeepEntries {
		var out Effects
		h.append(proof, &out)
		if slot > 0 && slot%(cfg.KeepEntries/4) == 0 {
			h.addCheckpoint(slot, startDate, nil, &out)
			h.prune(startDate, cfg, &out)
			least = min(least, len(h.proofs))
		}
		most = max(most, len(h.proofs))
	}

	if least < 500 || most > 1001 {
		t.Errorf("kept entries = %d to %d, want one or two intervals of 500", least, most)
	}
}

// TestBusyMemberDeletesItsOldObservations checks rule replica-5: a member forgets the observations that it no longer
// lists, even if it has a new command to send after each entry.
func TestBusyMemberDeletesItsOldObservations(t *testing.T) {
	c := newCluster(t, 4, 1)
	c.startAll()
	r := c.Nodes[0].M
	c.members[0].vaultReactor.desired = func() (directOps, observations [][]byte) {
		return [][]byte{[]byte(vaultWithdraw + "\x00")}, nil
	}
	for range 10 {
		for i := range c.members {
			c.showBlocks(i, "main", 1)
		}
		c.Run(3 * second)
	}
	if got := len(r.history.blobs.listed); got > 1 {
		t.Errorf("after 10 blocks the member keeps %d observations for its votes, want at most 1", got)
	}
}

// TestRepeatedGuestOpOutlastsItsFirstCopy checks rule replica-3: a guest sees an entry before the honest members do,
// and resends a direct operation that was refused in that entry. The members must not mistake the entry for the resent
// copy.
func TestRepeatedGuestOpOutlastsItsFirstCopy(t *testing.T) {
	const bad, member = 0, 3
	c := newCluster(t, 4, 1)
	c.startAll()
	guest := c.addNode()
	c.change(admitProposal(idOf(guest), ""), 0, 1, 2)
	c.Run(5 * second)
	g := guestOp{guest: idOf(guest), payload: encodePayload(rosterName, []byte("refused"))}
	g.signature = signature(drivetest.Sign(g.guest, g.preimage(c.founders.ID)))
	relay := message{kind: msgRelay, body: codec.Write(g.layout)}

	c.drop = func(_, to int, _ message) bool { return to == member }
	c.Carry(guest, bad, encode(relay))
	c.Run(5 * second)
	r := c.Nodes[member].M
	h := c.Nodes[bad].M.history
	relay.number = h.length()
	r.Step(c.Now, idOf(guest), encode(relay))
	c.stepWith(r, bad, c.Nodes[bad].M.server.entries(idOf(1), r.state.slot))

	if r.state.slot != h.length() {
		t.Errorf("slot = %d, want %d", r.state.slot, h.length())
	}
	want := Op{OpRelay, string(relay.body)}
	if cmd := r.seat.pending; cmd == nil || !slices.Contains(cmd.Ops, want) {
		t.Errorf("pending command = %+v, want one with the guest's direct operation", cmd)
	}
}

// TestStoppedNodeTakesNoEntries checks rule replica-10: a stopped node doesn't prune, so a peer must not be able to
// push the rest of the log into its memory.
func TestStoppedNodeTakesNoEntries(t *testing.T) {
	c := newCluster(t, 4, 1)
	c.startAll()
	r := c.Nodes[3].M
	r.stop(ErrDiverged, new(Effects))
	before := r.history.length()
	c.addEntries(0, 3)
	c.stepWith(r, 0, c.Nodes[0].M.server.entries(idOf(1), before))
	if got := r.history.length(); got != before {
		t.Errorf("length of the stopped node's log = %d, want %d as before", got, before)
	}
}

// TestLostRequestsAreRepeated checks rule replica-9: once PeerUp reports a loss, no request waits for its timeout.
func TestLostRequestsAreRepeated(t *testing.T) {
	const late = 3
	misses := func(entries int) func(*cluster) {
		return func(c *cluster) {
			c.stop(late)
			c.addEntries(0, entries)
			c.waitIdle()
			c.start(late)
		}
	}
	tests := map[string]struct {
		request    messageKind
		fallBehind func(*cluster)
	}{
		"entries":             {msgEntryRequest, misses(3)},
		"offer of a snapshot": {msgSnapshotRequest, misses(2 * keptEntries)},
		"blobs of a snapshot": {msgBlobRequest, misses(2 * keptEntries)},
		"observation": {msgBlobRequest, func(c *cluster) {
			for i := range late {
				c.showBlocks(i, "main", 1)
			}
		}},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			c := newPruningCluster(t, 4, 1)
			lost := 0
			c.drop = func(from, to int, m message) bool {
				if from == late && m.kind == test.request {
					lost++
					return true
				}
				return to == late && m.kind == msgConsensus && test.request == msgEntryRequest // it brings entries too
			}

			test.fallBehind(c)
			c.Until(timeLimit, func() bool { return lost > 0 })
			c.Run(minFetchTimeout / 4)

			open := lost
			for i := range late {
				c.Do(late, c.Nodes[late].M.PeerUp(c.Now, idOf(i)))
			}
			c.Run(minFetchTimeout / 4)

			if open == 0 || lost != 2*open {
				t.Errorf("%d of %d open requests were repeated", lost-open, open)
			}
		})
	}
}
