package replica

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/protocols/consensus"
	"github.com/frostfed/frostfed/internal/sim/drivetest"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// keptEntries is the KeepEntries of a pruning cluster, which therefore takes a snapshot every four entries.
const keptEntries = 16

// newPruningCluster returns n running founders that keep few entries.
func newPruningCluster(tb testing.TB, n int, seed uint64) *cluster {
	c := newCluster(tb, n, seed)
	c.configure = func(_ int, cfg *Config) { cfg.KeepEntries, cfg.KeepTime = keptEntries, 1 }
	c.startAll()
	return c
}

// outrun makes the running members prune everything that a stopped member has.
func (c *cluster) outrun(author int) {
	c.Helper()
	c.addEntries(author, 2*keptEntries)
	c.waitIdle()
}

// waitCaughtUp waits until all running honest nodes have applied all entries, and returns how long that took.
func (c *cluster) waitCaughtUp() protocols.Time {
	c.Helper()
	return c.waitFor("the last entry", func(m *member) bool {
		return c.Nodes[slices.Index(c.members, m)].M.state.slot == uint64(len(c.states))
	})
}

// keys returns the keys of one kind on a node's disk.
func (c *cluster) keys(i int, kind string) []string {
	all := slices.Sorted(maps.Keys(c.Nodes[i].Disk))
	return slices.DeleteFunc(all, func(key string) bool { return !strings.HasPrefix(key, kind) })
}

// filler returns bytes that do not repeat, so that no two chunks are the same.
func filler(seed string, size int) []byte {
	var data []byte
	for i := 0; len(data) < size; i++ {
		data = fmt.Appendf(data, "%s %d, ", seed, i)
	}
	return data[:size]
}

// TestRestartReplaysOnlyRecentEntries checks rule replica-9: a member restarts from its newest snapshot, and the slots
// in Applied tell which events are repeated.
func TestRestartReplaysOnlyRecentEntries(t *testing.T) {
	c := newPruningCluster(t, 4, 1)
	c.state(0, vaultPut, "kept")
	id := c.pay(1, "open", 5*autoLimit)
	c.vote(id, true, 0, 1)
	c.outrun(0)
	before := c.status(0)

	c.start(0)
	c.Do(0, c.Nodes[0].M.Tick(c.Now))
	replayed := eventsOf[Applied](c.members[0].events)
	if len(replayed) == 0 || len(replayed) > keptEntries/4 || replayed[len(replayed)-1].Slot != before.Slot-1 {
		t.Fatalf("replayed entries = %v, want at most %d that end with slot %d", replayed, keptEntries/4, before.Slot-1)
	}
	if got := c.status(0).State; got != before.State {
		t.Errorf("state after the restart = %v, want %v", got, before.State)
	}
	if got := c.Nodes[0].M.Local(c.Now, vaultName).Blob(c.members[0].vault.blobs[0]); string(got) != "kept" {
		t.Errorf("blob after the restart = %q, want %q", got, "kept")
	}
	c.vote(id, true, 2)
	c.waitPaid("open")
}

// TestDiskAndMemoryDoNotGrowWithHistory checks rule replica-9: entries, snapshots, observations, blobs and the records
// of ended proposals are all deleted.
func TestDiskAndMemoryDoNotGrowWithHistory(t *testing.T) {
	level.Need(t, level.CI)
	c := newPruningCluster(t, 4, 1)
	// Each round uses every kind of record. The number of entries varies between rounds, so only compare the peaks.
	peaks := func(rounds int) (records, held int) {
		for range rounds {
			c.state(0, vaultPut, fmt.Sprint("blob ", c.Now))
			c.state(1, vaultClear, "")
			id := c.open(2, vaultName, fmt.Append(nil, "proposal ", c.Now))
			c.vote(id, true, 0, 1, 2)
			for i := range c.members {
				c.showBlocks(i, "main", 1)
			}
			c.waitIdle()
			r := c.Nodes[0].M
			records = max(records, len(c.Nodes[0].Disk))
			held = max(held, len(r.history.proofs)+len(r.history.blobs.content)+len(r.reviewer.seen)+len(r.state.blobs))
		}
		return records, held
	}
	earlyRecords, earlyHeld := peaks(10)
	peaks(20)
	lateRecords, lateHeld := peaks(10)
	if slack := keptEntries / 4; lateRecords > earlyRecords+slack || lateHeld > earlyHeld+slack {
		t.Errorf("after %d entries: %d records and %d values in memory, want about %d and %d as at first",
			len(c.states), lateRecords, lateHeld, earlyRecords, earlyHeld)
	}
}

// TestEntriesAreKeptForBothLimits checks rule replica-9: an entry is only deleted once it exceeds both the count limit
// and the age limit.
func TestEntriesAreKeptForBothLimits(t *testing.T) {
	c := newCluster(t, 4, 1)
	c.configure = func(_ int, cfg *Config) { cfg.KeepEntries = keptEntries }
	c.startAll()
	c.outrun(0)
	if got := c.status(0).Oldest; got != 0 {
		t.Fatalf("oldest entry within the first hour = %d, want 0", got)
	}
	c.Run(hour)
	c.addEntries(0, keptEntries/4)
	if s := c.status(0); s.Oldest == 0 || s.Committed-s.Oldest < keptEntries {
		t.Errorf("entries after an hour = %d to %d, want the last %d or so", s.Oldest, s.Committed, keptEntries)
	}
}

// TestMemberCatchesUpByRanges checks rule replica-9: a member that is behind gets many entries with one answer,
// although f peers claim far slots and never answer.
func TestMemberCatchesUpByRanges(t *testing.T) {
	const absent = 6
	c := newCluster(t, 7, 1)
	c.startAll()
	c.stop(absent)
	c.addEntries(2, 30)
	c.waitIdle()
	c.faulty[0], c.faulty[1] = true, true
	c.drop = func(from, to int, m message) bool { return c.faulty[from] && to == absent && m.kind != msgExtent }

	c.Delay = func(from, _ int) protocols.Time { return protocols.Time(10 + 20*from) } // The faulty peers are first.
	c.start(absent)
	far := extent{length: 1 << 40}
	for bad := range 2 {
		c.Carry(bad, absent, encode(message{kind: msgExtent, body: codec.Write(far.layout)}))
	}
	if got, limit := c.waitCaughtUp(), second; got > limit {
		t.Errorf("catching up took %d ms, want at most %d ms", got, limit)
	}
	if got := eventsOf[Gap](c.members[absent].events); len(got) > 0 {
		t.Errorf("gaps = %v, want none", got)
	}
}

// TestMemberFarBehindTakesSnapshot checks rule replica-9: the snapshot comes in parts, with the open proposals and the
// blobs of the state, and the member reports the gap in its events.
func TestMemberFarBehindTakesSnapshot(t *testing.T) {
	const absent = 3
	c := newPruningCluster(t, 4, 1)
	from := c.status(absent).Slot
	c.stop(absent)
	body, blob := filler("proposal", 5*chunkSize+1), filler("blob", 100<<10)
	id := c.open(0, vaultName, body)
	c.state(1, vaultPut, string(blob))
	c.state(1, vaultPut, "")
	c.outrun(2)

	c.start(absent)
	c.waitCaughtUp()

	gaps := eventsOf[Gap](c.members[absent].events)
	applied := eventsOf[Applied](c.members[absent].events)
	if len(gaps) != 1 || gaps[0].From != from || gaps[0].To <= from {
		t.Fatalf("gaps = %v, want one from slot %d", gaps, from)
	}
	isInGap := func(a Applied) bool { return a.Slot >= from && a.Slot < gaps[0].To }
	isAfterGap := func(a Applied) bool { return a.Slot == gaps[0].To }
	if slices.ContainsFunc(applied, isInGap) || !slices.ContainsFunc(applied, isAfterGap) {
		t.Errorf("applied entries = %v, want them to resume at the end of %v", applied, gaps[0])
	}
	if got := c.sent[msgBlobs].bytes / c.sent[msgBlobs].messages; got > answerSize+chunkSize {
		t.Errorf("mean size of a part = %d bytes, want at most %d", got, answerSize+chunkSize)
	}

	for range 2 { // as installed, and after a restart
		r := c.Nodes[absent].M
		if got := r.Proposals(); len(got) != 1 || !bytes.Equal(got[0].Body, body) {
			t.Fatalf("%d open proposals, want one with its whole body", len(got))
		}
		local := r.Local(c.Now, vaultName)
		hashes := c.members[absent].vault.blobs
		if !bytes.Equal(local.Blob(hashes[0]), blob) || local.Blob(hashes[1]) == nil {
			t.Fatal("a blob of the state is missing")
		}
		c.start(absent)
		c.waitIdle()
	}

	c.stop(0)
	c.vote(id, true, 1, 2, absent)
	c.waitEnded(id, Approved)
}

// TestMemberLeadsRightAfterSnapshot checks rule replica-9: a snapshot alone, without later entries, makes a member
// ready to propose and vote again.
func TestMemberLeadsRightAfterSnapshot(t *testing.T) {
	const absent = 3
	c := newPruningCluster(t, 4, 1)
	c.stop(absent)
	c.outrun(0)
	for h := c.Nodes[1].M.history; h.newest() != h.length()-1; c.waitIdle() {
		c.addEntries(1, 1)
	}
	c.drop = func(from, _ int, m message) bool { return from == absent && m.kind == msgCommand }
	c.start(absent)
	c.waitCaughtUp()

	r := c.Nodes[absent].M
	if got, want := r.seat.consensus.View().Slot, uint64(len(c.states)); got != want {
		t.Errorf("open consensus slot = %d, want %d", got, want)
	}
	cmd := c.forge(0, nil)
	r.mempool.add(c.Now, &cmd, true)
	if !slices.ContainsFunc(r.mempool.batch(c.Now), func(cmd Command) bool { return cmd.Author == 0 }) {
		t.Error("the next command of member 0 is not in the batch, want it proposed")
	}
}

// TestNewNodeVerifiesChainOfClosingEntries checks rules replica-9 and membership-6: a node that knows only the founders
// accepts a snapshot of a committee without any of them. Of past committees, members keep only the closing entries.
func TestNewNodeVerifiesChainOfClosingEntries(t *testing.T) {
	level.Need(t, level.CI)
	for seed := range seeds(2) {
		c := newPruningCluster(t, 4, seed)
		for founder := range 4 {
			joiner := c.addPendingMember(founder)
			c.change(admitProposal(idOf(joiner), idOf(founder)), indexes(founder, founder+4)...)
			if seed%2 == 1 {
				c.crashOnce([]int{joiner})
			}
			c.waitCommittee(indexes(founder+1, joiner+1)...)
			c.outrun(founder + 1)
			c.Crash = nil
		}

		observer := c.addPendingMember(7)
		c.waitCaughtUp()

		if got := len(eventsOf[Gap](c.members[observer].events)); got != 1 {
			t.Errorf("seed %d: gaps of the new node = %d, want 1", seed, got)
		}
		for _, i := range []int{4, observer} {
			if got := len(c.keys(i, recordSuccession)); got != 4 {
				t.Errorf("seed %d: closing entries at node %d = %d, want 4", seed, i, got)
			}
		}
		if got, want := c.keys(4, recordConsensus), c.keys(4, voteKey(4, "")); !slices.Equal(got, want) {
			t.Errorf("seed %d: consensus records = %q, want only %q", seed, got, want)
		}
	}
}

// TestDepartedMemberIsReleasedWithoutASnapshot checks rules replica-12 and replica-6: a member that was removed while
// it was away is released, and learns nothing definite about what its operator did meanwhile.
func TestDepartedMemberIsReleasedWithoutASnapshot(t *testing.T) {
	const removed = 4
	c := newPruningCluster(t, 5, 1)
	c.stop(removed)
	c.change(removeProposal(idOf(removed)), 0, 1, 2, 3)
	c.waitCommittee(0, 1, 2, 3)
	c.outrun(0)

	c.start(removed)
	ticket := c.submit(removed, vaultName, []byte("late"))
	if got := c.confirmed(removed, ticket).Err; !errors.Is(got, ErrResultUnknown) {
		t.Errorf("result of the operation = %v, want %v", got, ErrResultUnknown)
	}
	c.waitIdle()
	if !c.members[removed].isReleased {
		t.Error("the removed member is still running, want it released")
	}
	if gaps := eventsOf[Gap](c.members[removed].events); len(gaps) > 0 {
		t.Errorf("the removed member installed a snapshot: %v", gaps)
	}
}

// TestFaultyPeerCannotStallSnapshot checks rule replica-9: a faulty peer offers a genuine snapshot that is newer than
// any other and that nobody keeps, and answers with garbage.
func TestFaultyPeerCannotStallSnapshot(t *testing.T) {
	const bad, absent = 0, 3
	c := newPruningCluster(t, 4, 1)
	c.stop(absent)
	c.outrun(1)
	h := c.Nodes[bad].M.history
	for h.newest() == h.length()-1 {
		c.addEntries(bad, 1)
	}

	c.faulty[bad] = true
	falseAnswers := 0
	c.drop = func(from, to int, m message) bool {
		if from != absent || to != bad || (m.kind != msgSnapshotRequest && m.kind != msgBlobRequest) {
			return false
		}
		o := offer{slot: h.length() - 1, proof: h.proof(h.length() - 1)}
		answer := message{kind: msgSnapshot, body: codec.Write(o.layout)}
		c.Do(absent, c.Nodes[absent].M.Step(c.Now, idOf(bad), encode(answer)))
		garbage := byteList{[]byte("garbage")}
		c.Carry(bad, absent, encode(message{kind: msgBlobs, body: codec.Write(garbage.layout)}))
		falseAnswers++
		return true
	}
	c.Delay = func(from, _ int) protocols.Time { return protocols.Time(10 + 20*from) } // The faulty peer is first.

	c.start(absent)
	took := c.waitCaughtUp()

	if took > second {
		t.Errorf("catching up took %d ms, want at most %d ms", took, second)
	}
	if falseAnswers < 2 {
		t.Errorf("false answers = %d, want at least 2", falseAnswers)
	}
}

// TestFaultyPeerCannotForceGap checks rule replica-9: one peer's claim that entries are pruned does not make a member
// skip entries that others keep.
func TestFaultyPeerCannotForceGap(t *testing.T) {
	const bad, absent = 0, 3
	c := newCluster(t, 4, 1)
	c.configure = func(i int, cfg *Config) {
		if i == bad {
			cfg.KeepEntries, cfg.KeepTime = keptEntries, 1
		}
	}
	c.startAll()
	c.stop(absent)
	c.outrun(1)
	c.Delay = func(from, to int) protocols.Time {
		if from == bad || to == bad {
			return 1
		}
		return second
	}
	c.start(absent)
	c.Run(second / 2)
	c.wantWait(absent, WaitSnapshot)
	c.waitCaughtUp()
	if got := eventsOf[Gap](c.members[absent].events); len(got) > 0 {
		t.Errorf("gaps = %v, want none", got)
	}
}

// TestFaultyPeersCannotMakeAMemberLookFarBehind checks rule replica-10.
func TestFaultyPeersCannotMakeAMemberLookFarBehind(t *testing.T) {
	c := newCluster(t, 4, 1)
	c.startAll()
	c.waitCaughtUp()
	for i, want := range []bool{false, true} {
		c.Nodes[0].M.peers[idOf(1+i)].extent = extent{first: 1000, length: 2000}
		if got := c.reasons(0); slices.Contains(got, WaitSnapshot) != want {
			t.Errorf("waits after %d claims = %q, want one for a snapshot: %t", 1+i, got, want)
		}
	}
}

// TestLonePeerServesSnapshot checks rule replica-9: a node that isn't getting any entries eventually accepts a snapshot
// from a single peer.
func TestLonePeerServesSnapshot(t *testing.T) {
	c := newPruningCluster(t, 4, 1)
	c.outrun(0)
	for i := range 3 {
		c.stop(i)
	}
	c.addPendingMember(3)
	if got, want := c.waitCaughtUp(), snapshotDelay*minFetchTimeout; got < want {
		t.Errorf("catching up took %d ms, want at least %d ms", got, want)
	}
}

// TestPrunedObservationIsOvercomeBySnapshot checks rules replica-5, replica-9 and replica-10: a member that's missing a
// decided observation reports it, and installs a snapshot once everyone has deleted the observation.
func TestPrunedObservationIsOvercomeBySnapshot(t *testing.T) {
	const blind = 3
	c := newPruningCluster(t, 4, 1)
	c.drop = func(_, to int, m message) bool { return to == blind && m.kind == msgBlobs }
	for i := range 3 {
		c.showBlocks(i, "main", 1)
	}
	c.Run(5 * second)
	if got, want := c.wantWait(blind, WaitBlob).Members, c.founders.Members[:3]; !slices.Equal(got, want) {
		t.Errorf("members that the observation is expected from = %q, want the voters %q", got, want)
	}
	if got := c.status(blind).NotVoting; !errors.Is(got, ErrBehind) || c.Nodes[blind].M.UpToDate() {
		t.Errorf("NotVoting = %v, want %v", got, ErrBehind)
	}
	c.addEntries(0, 2*keptEntries)
	c.drop = nil
	c.waitHeight(2)
	c.waitIdle()
	c.stop(0)
	c.pay(blind, "rent", 100)
	c.waitPaid("rent")
}

// certify returns a proof that the first t members of a committee decided an entry. It runs the real consensus protocol
// on an entry of the test's choice.
func certify(tb testing.TB, committee module.Committee, slot uint64, entry *Entry) []byte {
	var proof []byte
	w := drivetest.New[*consensus.Machine, consensus.Event](tb, 1, committee.Members...)
	w.Restore = func(i int, _ []protocols.Record) (*consensus.Machine, consensus.Effects) {
		self := committee.Members[i]
		cfg := consensus.Config{
			Self:    self,
			Members: committee.Members,
			Log:     committee.ID,
			Verify:  drivetest.Verify,
			Entries: fixedSource{entry},
			Sign:    func(preimage []byte) (signature, error) { return signature(drivetest.Sign(self, preimage)), nil },
		}
		m, effects, err := consensus.New(cfg, slot, nil, nil)
		if err != nil {
			tb.Fatalf("consensus.New: %v", err)
		}
		return m, effects
	}
	w.Out = func(_ int, event consensus.Event) {
		if d, ok := event.(consensus.Decided); ok && d.Slot == slot {
			proof = d.Proof
		}
	}

	for i := range w.Nodes {
		w.Start(i)
	}
	for i, node := range w.Nodes {
		for _, id := range committee.Members {
			w.Do(i, node.M.PeerUp(0, id))
		}
	}
	w.Until(minute, func() bool { return proof != nil })
	return proof
}

// A fixedSource proposes one entry and accepts any.
type fixedSource struct{ entry *Entry }

func (s fixedSource) Propose(protocols.Time) []byte                   { return codec.Write(s.entry.layout) }
func (s fixedSource) Valid(protocols.Time, []byte) consensus.Validity { return consensus.Yes }
func (s fixedSource) Split(entry []byte) [][]byte                     { return entrySource{}.Split(entry) }
func (s fixedSource) Find([32]byte) []byte                            { return nil }

// TestSuccessionNeedsNewestCommittee checks rule replica-9: only the newest known committee can name its successor,
// even if all keys of an earlier committee have been stolen.
func TestSuccessionNeedsNewestCommittee(t *testing.T) {
	founders := newCommittee(4)
	next := module.NewCommittee(founders.Federation, 1, xslices.Map(indexes(4, 8), idOf))
	last := module.NewCommittee(founders.Federation, 2, xslices.Map(indexes(8, 12), idOf))
	link := func(signers module.Committee, slot uint64, to module.Committee) succession {
		proof := certify(t, signers, slot, &Entry{NextCommittee: to.ID})
		return succession{slot: slot, proof: proof, members: to.Members}
	}
	l := &committeeChain{verify: drivetest.Verify, committees: []module.Committee{founders}}
	l.append(link(founders, 10, next))
	otherMembers := link(next, 20, last)
	otherMembers.members = founders.Members

	tests := []struct {
		name string
		link succession
		want bool
	}{
		{"genuine", link(next, 20, last), true},
		{"other members than the entry names", otherMembers, false},
		{"past committee, in a later slot", link(founders, 20, last), false},
		{"past committee, in a slot of its time", link(founders, 5, last), false},
		{"past committee, in its last slot", link(founders, 10, last), false},
		{"past committee, in the slot after that", link(founders, 11, last), false},
		{"genuine, in its first slot", link(next, 11, last), true},
	}
	for _, tt := range tests {
		if got := l.continues(tt.link); got != tt.want {
			t.Errorf("%s: continues() = %t, want %t", tt.name, got, tt.want)
		}
	}
}

// TestOfferNeedsCertificates checks rule replica-9: a node doesn't download a snapshot whose entry has no certificate.
func TestOfferNeedsCertificates(t *testing.T) {
	c := newPruningCluster(t, 4, 1)
	c.outrun(0)
	outsiders := module.NewCommittee(c.founders.Federation, 1, xslices.Map(indexes(10, 14), idOf))
	forged := certify(t, outsiders, 99, &Entry{NextCommittee: outsiders.ID})
	for _, o := range []offer{
		{slot: 99, proof: forged},
		{successions: []succession{{99, forged, outsiders.Members}}},
	} {
		r, _ := c.newReplica(c.addNode(), nil)
		for _, id := range c.founders.Members[:2] {
			r.PeerUp(c.Now, id)
			r.Step(c.Now, id, encode(c.Nodes[0].M.server.extent(r.cfg.Self)))
		}
		r.Tick(c.Now)
		faults := r.Step(c.Now, idOf(0), encode(message{kind: msgSnapshot, body: codec.Write(o.layout)})).Faults
		if len(faults) != 1 || faults[0].Kind != consensus.FaultBadCertificate {
			t.Errorf("faults = %v, want %s", faults, consensus.FaultBadCertificate)
		}
		if got := len(r.downloader.downloads) + len(r.committeeChain.successions); got != 0 {
			t.Errorf("downloads and successions = %d, want 0", got)
		}
	}
}

// TestEveryCertificateOfAListIsChecked checks rule replica-9 for each way in which a node receives several entries at
// once.
func TestEveryCertificateOfAListIsChecked(t *testing.T) {
	const count = 3
	c := newPruningCluster(t, 4, 1)
	c.outrun(0)
	node := c.addNode()
	outsiders := module.NewCommittee(c.founders.Federation, 0, xslices.Map(indexes(10, 14), idOf))

	for bad := range count + 1 { // the last list is genuine
		prove := func(signers module.Committee, slot int, entry *Entry) []byte {
			if slot == bad {
				signers = outsiders
			}
			return certify(t, signers, uint64(slot), entry)
		}
		var entries byteList
		var o offer
		committee := c.founders
		for slot := range count {
			next := module.NewCommittee(committee.Federation, committee.Number+1, committee.Members)
			closing := prove(committee, slot, &Entry{NextCommittee: next.ID})
			o.successions = append(o.successions, succession{slot: uint64(slot), proof: closing, members: next.Members})
			committee = next
			entries = append(entries, prove(c.founders, slot, new(Entry)))
		}

		// Each way delivers its list, and returns how many entries the node has accepted.
		ways := map[string]func(*Replica) int{
			"a range of entries": func(r *Replica) int {
				r.handleEntries(c.Now, idOf(0), message{body: codec.Write(entries.layout)}, new(Effects))
				return int(r.history.length())
			},
			"an offer": func(r *Replica) int {
				r.PeerUp(c.Now, idOf(0))
				c.stepWith(r, 0, c.Nodes[0].M.server.extent(r.cfg.Self))
				c.stepWith(r, 0, message{kind: msgSnapshot, body: codec.Write(o.layout)})
				return len(r.committeeChain.successions)
			},
			"LearnSuccessions": func(r *Replica) int {
				r.LearnSuccessions(codec.Write(o.layout))
				return len(r.committeeChain.successions)
			},
		}
		for way, accepted := range ways {
			r, _ := c.newReplica(node, nil)
			if got := accepted(r); got != bad {
				t.Errorf("%s: the node accepts %d entries, want the first %d", way, got, bad)
			}
		}
	}
}

// TestPeerCannotDownloadWithoutLimit checks rule replica-9: each peer has its own budget for answers.
func TestPeerCannotDownloadWithoutLimit(t *testing.T) {
	c := newCluster(t, 4, 1)
	c.startAll()
	c.state(0, vaultPut, string(filler("blob", 200<<10)))
	served := func(peer int) (size int) {
		for range 200 {
			for _, envelope := range c.Nodes[0].M.Step(c.Now, idOf(peer), encode(message{kind: msgEntryRequest})).Send {
				size += len(envelope.Body)
			}
		}
		return size
	}
	for peer := 1; peer <= 2; peer++ {
		if got := served(peer); got < serveBurst/2 || got > serveBurst+answerSize {
			t.Errorf("bytes served to peer %d at once = %d, want about %d", peer, got, serveBurst)
		}
	}
}

// TestCrashesWhilePruning checks rule replica-9: whatever a crash leaves on the disk is a complete history, even during
// the installation of a snapshot.
func TestCrashesWhilePruning(t *testing.T) {
	level.Need(t, level.CI)
	const victim = 3
	for seed := range seeds(3) {
		c := newPruningCluster(t, 4, seed)
		for round := range 6 {
			if round%3 == 2 {
				c.stop(victim)
				c.outrun(0)
				c.start(victim)
			}
			c.crashOnce([]int{victim})
			c.state(0, vaultPut, fmt.Sprint(round))
			for i := range victim {
				c.showBlocks(i, "main", 1)
			}
			c.addEntries(1, 3)
			c.waitIdle()
			c.Crash = nil
			c.waitCaughtUp()
		}
	}
}

// TestLongChainOfClosingEntriesComesInParts checks rule replica-9: an offer has a bounded size, and names a snapshot
// only with the last part of the chain.
func TestLongChainOfClosingEntriesComesInParts(t *testing.T) {
	c := newPruningCluster(t, 4, 1)
	c.outrun(0)
	r := c.Nodes[0].M
	for slot := range uint64(5) {
		r.committeeChain.append(succession{slot: slot, proof: make([]byte, answerSize/2), members: c.founders.Members})
	}
	var counts []int
	for known, hasSnapshot := 0, false; !hasSnapshot && len(counts) < 5; {
		var o offer
		if !codec.Read(r.server.offer(idOf(1), uint64(known)).body, o.layout) {
			t.Fatalf("the offer from committee %d does not decode", known)
		}
		counts = append(counts, len(o.successions))
		known, hasSnapshot = known+len(o.successions), len(o.proof) > 0
	}
	if want := []int{2, 2, 1}; !slices.Equal(counts, want) {
		t.Errorf("closing entries in the offers up to the snapshot = %v, want %v", counts, want)
	}
}

// TestSnapshotWithUnknownVersionStopsNode checks rules upgrades-3 and replica-9: a node does not install a snapshot
// that it cannot run.
func TestSnapshotWithUnknownVersionStopsNode(t *testing.T) {
	c := newCluster(t, 4, 1)
	c.configure = func(i int, cfg *Config) {
		cfg.KeepEntries, cfg.KeepTime = keptEntries, 1
		if i < 4 {
			c.members[i].vault.newest = 2
		}
	}
	c.startAll()
	c.outrun(0)
	c.faulty[4] = true
	outdated := c.addPendingMember(0)
	c.waitIdle()
	var lacks *VersionError
	if s := c.status(outdated); !errors.As(s.Stopped, &lacks) || lacks.Version != 2 || s.Slot != 0 {
		t.Errorf("node is at slot %d and stopped with %v, want slot 0 and a VersionError", s.Slot, s.Stopped)
	}
}
