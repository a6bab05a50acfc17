package replica

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// recordedCluster returns a cluster with a pruned history, an open proposal and a handover, and one message of each
// kind that its members have sent.
func recordedCluster(tb testing.TB) (*cluster, map[messageKind][]byte) {
	c := newPruningCluster(tb, 4, 1)
	messages := make(map[messageKind][]byte)
	c.drop = func(_, _ int, m message) bool {
		messages[m.kind] = encode(m)
		return false
	}

	c.open(1, vaultName, []byte("open"))
	c.outrun(0)
	c.change(admitProposal(idOf(c.addPendingMember(0)), idOf(0)), 1, 2, 3)
	c.waitCommittee(1, 2, 3, 4)
	c.waitIdle()
	return c, messages
}

// FuzzStep gives any message to a member and to a node that is waiting for a snapshot. Neither may panic or stop, and
// the member's state must stay as it is.
func FuzzStep(f *testing.F) {
	c, messages := recordedCluster(f)
	for _, kind := range slices.Sorted(maps.Keys(messages)) {
		f.Add(messages[kind])
	}
	f.Add(c.Nodes[1].M.Successions(idOf(1), 0, answerSize))

	want := c.status(1).State
	pruned := encode(c.Nodes[2].M.server.extent(idOf(1)))
	member := c.Nodes[1].Disk.Shuffled(c.Rand)

	// Add a compact entry for the member's open slot, and the part it's missing. Precommits are dropped so that no
	// message can change the state.
	const precommit = 2 // first byte of that consensus message
	c.drop = func(_, to int, m message) bool {
		if to == 1 && m.kind == msgConsensus && len(m.body) > 200 {
			f.Add(encode(m))
		}
		return m.kind == msgConsensus && m.body[0] == precommit
	}
	c.equivocate(2, 300)
	c.Run(2 * second)

	f.Fuzz(func(t *testing.T, data []byte) {
		for _, records := range [][]protocols.Record{member, nil} {
			r, _, err := New(c.config(1), records)
			if err != nil {
				t.Fatalf("New: %v", err)
			}
			for _, id := range []module.MemberID{idOf(2), idOf(3)} {
				r.PeerUp(0, id)
				r.Step(0, id, pruned)
			}
			r.Tick(0)

			r.Step(1, idOf(2), bytes.Clone(data))
			r.LearnSuccessions(data)
			r.Tick(1)

			status := r.Status(1)
			if status.Stopped != nil {
				t.Errorf("the message stopped the node: %v", status.Stopped)
			}
			if records != nil && status.State != want {
				t.Errorf("state after the message = %v, want %v", status.State, want)
			}
		}
	})
}

// FuzzRecords replaces one record of a member's disk. New must refuse the disk or return a replica that runs.
func FuzzRecords(f *testing.F) {
	c, _ := recordedCluster(f)
	disk := c.Nodes[1].Disk
	keys := slices.Sorted(maps.Keys(disk))
	kinds := []string{recordConsensus, recordBlob, recordCheckpoint, recordEntry, recordSeen, recordSuccession}
	for _, kind := range kinds {
		if ofKind := c.keys(1, kind); len(ofKind) > 0 {
			f.Add(uint8(slices.Index(keys, ofKind[0])), disk[ofKind[0]])
		}
	}

	f.Fuzz(func(_ *testing.T, index uint8, value []byte) {
		damaged := maps.Clone(disk)
		damaged[keys[int(index)%len(keys)]] = value
		maps.DeleteFunc(damaged, func(_ string, value []byte) bool { return len(value) == 0 })

		if r, _, err := New(c.config(1), damaged.Shuffled(c.Rand)); err == nil {
			r.PeerUp(0, idOf(2))
			r.Tick(0)
			r.Status(0)
		}
	})
}

// FuzzOperations applies any operations, each in an entry of its own. No entry may fail, a skipped operation must leave
// the modules and the open proposals unchanged, and the snapshot must restore to the same state.
func FuzzOperations(f *testing.F) {
	a := announcement{{vaultName, 1, 1}}
	g := guestOp{guest: idOf(4), payload: encodePayload(rosterName, nil)}
	corpus := [][]Op{
		{openList(f, "rent", 2), proposalOp(OpYes, 1), proposalOp(OpYes, 1), proposalOp(OpYes, 1)},
		{
			vaultOp(vaultPropose, "draft"), proposalOp(OpNo, 1), vaultOp(vaultWithdraw, "\x01"),
			vaultOp(vaultPut, "blob"),
		},
		{newDirectOp(Name, codec.Write(a.layout)), openOp(Name, UpgradeProposal(ModuleVersion{vaultName, 2}))},
		{openOp(rosterName, admitProposal(idOf(4), "")), newOp(OpRelay, g.layout), proposalOp(OpWithdraw, 1)},
	}
	for _, ops := range corpus {
		cmd := Command{Ops: ops}
		f.Add(codec.Write(cmd.signedLayout))
	}

	f.Fuzz(func(t *testing.T, data []byte) {
		var cmd Command
		if !codec.Read(data, cmd.signedLayout) || cmd.size() > MaxCommandSize {
			return
		}

		s := newTestState(t)
		visible := func() string {
			modules := xslices.Map(s.modules(), module.Module.Snapshot)
			return fmt.Sprint(modules, s.proposals.lastID, len(s.proposals.open))
		}

		for i, op := range cmd.Ops[:min(len(cmd.Ops), 64)] {
			if s.isClosing() {
				apply(t, s, opsByAuthor{})
			}
			before := visible()
			x, err := s.apply(nextEntry(s, opsByAuthor{i % len(s.seqs): {op}}), nil)
			if lacks := new(*VersionError); errors.As(err, lacks) {
				return // t members announced and approved a version that they don't have.
			}
			if err != nil {
				t.Fatalf("apply(operation %d): %v", i, err)
			}
			if err := x.receipts[0][0].err; err != nil && visible() != before {
				t.Fatalf("operation %d changed the state and was skipped with %v", i, err)
			}
		}

		if err := newTestState(t).restore(s.hash, s.snapshot()); err != nil {
			t.Errorf("restore: %v", err)
		}
	})
}

// FuzzImage restores any image, as if a release with other formats had certified it. That must fail without a panic, or
// give a state with the same hash.
func FuzzImage(f *testing.F) {
	source := newTestState(f)
	apply(f, source, busyEntries(f)[0])
	f.Add(source.encoded.data)

	f.Fuzz(func(t *testing.T, data []byte) {
		blobs := source.snapshot()
		encoded := newChunked(data)
		encoded.store(blobs)
		hash := blobs.add(encoded.root())

		s := newTestState(t)
		err := s.restore(hash, blobs)
		if err == nil && s.hash != hash {
			t.Errorf("state hash = %v, want %v", s.hash, hash)
		}
	})
}
