package replica

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols/module"
)

// checkEncoding fails the test if the log state changes when it's encoded and decoded (spec replica-9). A member that
// restarts from a snapshot would then diverge from its peers. The state hash can't reveal this, since it only covers
// what was encoded. The cluster and [apply] call it for each new state.
func checkEncoding(tb testing.TB, s *state) {
	tb.Helper()
	var decoded logState
	if !codec.Read(codec.Write(s.logState.layout), decoded.layout) {
		tb.Fatalf("failed to decode the state at slot %d", s.slot)
	}
	if got, want := dumpLogState(decoded), dumpLogState(s.logState); got != want {
		tb.Fatalf("a snapshot at slot %d changes the state:\n got %s\nwant %s", s.slot, got, want)
	}
}

// dumpLogState formats every field except the proposal bodies, which a snapshot stores separately by hash. It prints
// whole structs so that new fields are included automatically.
func dumpLogState(l logState) string {
	var open []proposal
	for _, p := range l.proposals.open {
		withoutBody := *p
		withoutBody.body.data = nil
		open = append(open, withoutBody)
	}
	byAuthor := make(map[module.MemberID][]module.ProposalID)
	for author, proposals := range l.proposals.byAuthor {
		for _, p := range proposals {
			byAuthor[author] = append(byAuthor[author], p.id)
		}
	}
	parts := make(map[module.MemberID][]module.Hash)
	for author, sent := range l.proposals.parts {
		parts[author] = sent.hashes
	}

	// These would be printed as addresses.
	l.proposals.open = nil
	l.proposals.byAuthor = nil
	l.proposals.parts = nil
	return fmt.Sprintf("%+v, open %+v, by author %v, parts %v", l, open, byAuthor, parts)
}

// busyEntries returns entries that use all parts of the state: proposals with votes, a system proposal, a proposal in
// parts, blobs, announcements, and a handover.
func busyEntries(tb testing.TB) []opsByAuthor {
	large := openOps(vaultName, filler("large", 2*chunkSize+5), OpenOptions{Key: "key", Support: CosponsorAndVote})
	announce := announcement{{vaultName, 1, 2}}
	yes := func(id module.ProposalID) []Op { return []Op{proposalOp(OpYes, id)} }
	ack := []Op{newDirectOp(rosterName, rosterMessage{op: opAck, occasion: 1}.encode())}
	return []opsByAuthor{
		{0: {openOp(rosterName, removeProposal(idOf(0)))}, 1: {openList(tb, "rent", 2)}},
		{0: {vaultOp(vaultPut, "one"), large[0]}, 2: {large[0], newDirectOp(Name, codec.Write(announce.layout))}},
		{1: {vaultOp(vaultPropose, "draft"), proposalOp(OpNo, 2)}, 3: yes(2)},
		{0: yes(1), 1: yes(1), 2: yes(1)},
		{1: ack, 2: ack, 3: ack},
		{},
		{1: {large[1], large[2]}},
		{0: yes(4)},
	}
}

// TestSnapshotAtEverySlot checks rule replica-9: a snapshot from any slot, followed by the rest of the log, leads to
// the same state and the same events as the whole log.
func TestSnapshotAtEverySlot(t *testing.T) {
	entries := busyEntries(t)
	whole := newTestState(t)
	var events [][]module.Event
	for _, entry := range entries {
		events = append(events, apply(t, whole, entry))
	}
	if got := eventsOf[decided](events[len(events)-1]); len(got) != 1 || whole.committee.Number != 1 {
		t.Fatalf("the log has %d last decisions under committee %d, want 1 and 1", len(got), whole.committee.Number)
	}

	source := newTestState(t)
	for slot, entry := range entries {
		s := newTestState(t)
		if err := s.restore(source.hash, source.snapshot()); err != nil {
			t.Fatalf("restore(slot %d): %v", slot, err)
		}
		got := apply(t, s, entries[slot:]...)
		if !reflect.DeepEqual(got, slices.Concat(events[slot:]...)) || s.hash != whole.hash {
			t.Errorf("after a snapshot from slot %d: state %v, want %v with the same events", slot, s.hash, whole.hash)
		}
		apply(t, source, entry)
	}
}

// TestSnapshotCannotBeAltered checks rules replica-1 and replica-9: the state hash covers every blob of a snapshot, so
// no module sees altered bytes.
func TestSnapshotCannotBeAltered(t *testing.T) {
	source := newTestState(t)
	apply(t, source, busyEntries(t)[:3]...)
	genuine := source.snapshot()
	s := newTestState(t)
	for hash, content := range genuine {
		altered := maps.Clone(genuine)
		delete(altered, hash)
		altered.add(append(bytes.Clone(content), 0))
		if err := s.restore(source.hash, altered); err == nil {
			t.Errorf("restore with an altered %d-byte blob succeeded, want an error", len(content))
		}
	}
	s.seal()
	if got, want := s.hash, newTestState(t).hash; got != want {
		t.Errorf("state hash after the attempts = %v, want %v", got, want)
	}
}

// TestModuleSeesOnlyListedBlobs checks rule replica-9: the state holds a blob for exactly as long as its module lists
// it.
func TestModuleSeesOnlyListedBlobs(t *testing.T) {
	s := newTestState(t)
	hash := hashBlob([]byte("content"))
	apply(t, s, opsByAuthor{0: {vaultOp(vaultPut, "content")}})
	if got := (view{s, vaultName}).Blob(hash); string(got) != "content" {
		t.Errorf("listed blob = %q, want %q", got, "content")
	}
	if got := (view{s, payoutName}).Blob(hash); got != nil {
		t.Errorf("blob of another module = %q, want nil", got)
	}
	apply(t, s, opsByAuthor{0: {vaultOp(vaultClear, "")}})
	if got := (view{s, vaultName}).Blob(hash); got != nil || s.snapshot().has(hash) {
		t.Errorf("blob that is no longer listed = %q, want it gone from the view and the snapshot", got)
	}

	s.installed[vaultName].(*toyVault).blobs = []module.Hash{hash}
	if _, err := s.apply(nextEntry(s, opsByAuthor{0: nil}), nil); !errors.Is(err, ErrPanic) {
		t.Errorf("apply() with a listed blob that was never put = %v, want %v", err, ErrPanic)
	}
}

// A cachingVault implements module.BlobCache. It keeps its content in memory and stores it as a single blob.
type cachingVault struct {
	*toyVault
	content []byte
}

func newCachingState(t *testing.T) (*state, *cachingVault) {
	s := newTestState(t)
	vault := &cachingVault{toyVault: s.installed[vaultName].(*toyVault)}
	s.installed[vaultName] = vault
	return s, vault
}

func (v *cachingVault) Store(env module.Env) { v.blobs = []module.Hash{env.PutBlob(v.content)} }

func (v *cachingVault) Load(view module.View) error {
	for _, hash := range v.blobs {
		v.content = view.Blob(hash)
	}
	return nil
}

// TestSnapshotIncludesCachedBlobs checks rule replica-9, up to the size limit for a blob.
func TestSnapshotIncludesCachedBlobs(t *testing.T) {
	source, vault := newCachingState(t)
	vault.content = make([]byte, module.MaxBlobSize)
	apply(t, source, opsByAuthor{0: nil})

	s, restored := newCachingState(t)
	if err := s.restore(source.hash, source.snapshot()); err != nil {
		t.Fatalf("restore: %v", err)
	}
	if !bytes.Equal(restored.content, vault.content) {
		t.Errorf("restored %d bytes, want the original %d", len(restored.content), len(vault.content))
	}

	vault.content = append(vault.content, 0)
	if _, err := source.apply(nextEntry(source, opsByAuthor{0: nil}), nil); !errors.Is(err, ErrPanic) {
		t.Errorf("apply with an oversized blob = %v, want %v", err, ErrPanic)
	}
}
