package replica

import (
	"testing"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols/module"
)

// TestFormerMemberReadsOnlyItsReleaseUntilItIsAdmittedAgain checks rule replica-12.
func TestFormerMemberReadsOnlyItsReleaseUntilItIsAdmittedAgain(t *testing.T) {
	const former = 4
	c := newPruningCluster(t, 5, 1)
	c.Out = func(i int, event module.Event) {
		if _, is := event.(Released); !is { // The node doesn't shut down.
			c.record(i, event)
		}
	}
	c.change(removeProposal(idOf(former)), 0, 1, 2, 3)
	c.waitCommittee(0, 1, 2, 3)
	c.waitIdle()
	c.drop = func(_, to int, m message) bool {
		if to == former {
			t.Fatalf("the former member gets a message of kind %d, want none", m.kind)
		}
		return false
	}
	c.addEntries(0, keptEntries/2)
	server := c.Nodes[0].M
	release := server.state.firstSlot
	if r := c.Nodes[former].M; !r.IsReleased() || r.state.slot != release+1 {
		t.Errorf("released = %t after %d entries, want true after %d", r.IsReleased(), r.state.slot, release+1)
	}

	ask := func(kind messageKind, number uint64) (answer message) {
		out := server.Step(c.Now, idOf(former), encode(message{kind: kind, number: number}))
		codec.Read(out.Send[0].Body, answer.layout)
		return answer
	}
	var proofs byteList
	if !codec.Read(ask(msgEntryRequest, release).body, proofs.layout) || len(proofs) != 1 {
		t.Errorf("a request from the release on gets %d entries, want 1", len(proofs))
	}
	if got := ask(msgEntryRequest, release+1).kind; got != msgExtent {
		t.Errorf("a request for later entries gets a message of kind %d, want an extent", got)
	}
	var o offer
	if !codec.Read(ask(msgSnapshotRequest, 0).body, o.layout) || o.slot > release {
		t.Errorf("the offered snapshot is of slot %d, want at most %d", o.slot, release)
	}

	c.outrun(0)
	c.drop = nil
	c.change(admitProposal(idOf(former), ""), 0, 1, 2, 3)
	c.waitCommittee(0, 1, 2, 3, former)
}

// TestFaultyMemberCannotReleaseAFormerMember checks rule replica-12: a report that the release is pruned needs f+1
// members.
func TestFaultyMemberCannotReleaseAFormerMember(t *testing.T) {
	for _, q := range quorums {
		c := newCluster(t, q.n+1, 1)
		c.configure = func(_ int, cfg *Config) { // The node was restored after its removal.
			cfg.Restored = true
			cfg.Recent = module.NewCommittee(c.founders.Federation, 1, c.founders.Members[:q.n])
		}
		r, _ := c.newReplica(q.n, nil)
		r.committeeChain.append(succession{slot: 10, members: c.founders.Members[:q.n]})
		for member := range q.f + 1 {
			c.stepWith(r, member, message{kind: msgExtent, body: codec.Write((&extent{12, 12}).layout)})
			if want := member == q.f; r.IsReleased() != want {
				t.Errorf("released after %d of %d reports = %t, want %t", member+1, q.n, r.IsReleased(), want)
			}
		}
	}
}

func TestFaultyMembersCannotMakeANodeBelieveThatItLags(t *testing.T) {
	for _, q := range quorums {
		c := newCluster(t, q.n, 1)
		r, _ := c.newReplica(q.n-1, nil)
		for member := range q.f + 1 {
			if got := r.Lag(); got != 0 {
				t.Errorf("the lag after %d of %d reports is %d, want 0", member, q.n, got)
			}
			c.stepWith(r, member, message{kind: msgExtent, body: codec.Write((&extent{0, 100}).layout)})
		}
		if got := r.Lag(); got != 100 {
			t.Errorf("the lag after f+1 of %d reports is %d, want 100", q.n, got)
		}
	}
}
