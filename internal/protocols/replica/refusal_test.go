package replica

import (
	"errors"
	"maps"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/protocols/consensus"
	"github.com/frostfed/frostfed/internal/sim/drivetest"
	reasons "github.com/frostfed/frostfed/internal/testutil/refusal"
	"github.com/frostfed/frostfed/protocols/module"
)

// A secondReconfigurer takes the place of the vault.
type secondReconfigurer struct{ *toyRoster }

func (secondReconfigurer) Name() string { return vaultName }

// TestNewRefusesBadConfiguration checks rules upgrades-1 and upgrades-3: a node does not start with modules that
// contradict its charter.
func TestNewRefusesBadConfiguration(t *testing.T) {
	with := func(change func(*Config)) error {
		cfg := newCluster(t, 4, 1).config(0)
		change(&cfg)
		return reasons.Of(New(cfg, nil))
	}
	listing := func(name string, version uint32) error {
		return with(func(c *Config) { c.Charter = append(slices.Clone(c.Charter), ModuleVersion{name, version}) })
	}
	const lacking = "missing Sign, Verify, Date or Founders"
	reasons.Check(t, reasons.Table{
		{"a module that is not installed", listing("bonds", 1), "bonds"},
		{"a newer version", listing(Name, 2), "version 2"},
		{"version 0", listing("bonds", 0), "invalid name or version"},
		{"no name", listing("", 1), "invalid name or version"},
		{"a module listed twice", listing(vaultName, 1), "twice"},
		{"an unlisted module", with(func(c *Config) { c.Charter = c.Charter[:3] }), "not listed in the charter"},
		{"a module twice", with(func(c *Config) { c.Modules = append(c.Modules, c.Modules[1]) }), "is duplicated"},
		{"too many modules", with(func(c *Config) { c.Modules = slices.Repeat(c.Modules, maxModules) }), "more than"},
		{
			"two reconfigurers",
			with(func(c *Config) { c.Modules[3].Module = secondReconfigurer{} }),
			"reconfigurer modules",
		},
		{"no module", with(func(c *Config) { c.Modules[0].Module = nil }), "missing its module"},
		{"no reactor", with(func(c *Config) { c.Modules[0].Reactor = nil }), "or reactor"},
		{"no Sign", with(func(c *Config) { c.Sign = nil }), lacking},
		{"no Verify", with(func(c *Config) { c.Verify = nil }), lacking},
		{"no Date", with(func(c *Config) { c.Date = nil }), lacking},
		{"no founders", with(func(c *Config) { c.Founders.Members = nil }), lacking},
	})
}

// TestDamagedRecordsAreRefused checks rule replica-9: a member does not start from an incomplete history.
func TestDamagedRecordsAreRefused(t *testing.T) {
	c := newPruningCluster(t, 5, 1)
	c.leave(4)
	c.waitCommittee(0, 1, 2, 3)
	c.outrun(0)
	genuine := c.Nodes[0].Disk
	h := c.Nodes[0].M.history

	start := func(disk drivetest.Disk) error { return reasons.Of(New(c.config(0), disk.Shuffled(c.Rand))) }
	without := func(keys ...string) drivetest.Disk {
		disk := maps.Clone(genuine)
		maps.DeleteFunc(disk, func(k string, _ []byte) bool { return slices.Contains(keys, k) })
		return disk
	}
	with := func(key string, value []byte, replaced ...string) error {
		disk := without(replaced...)
		disk[key] = value
		return start(disk)
	}
	blob := c.keys(0, recordBlob)[0]
	snapshots := c.keys(0, recordCheckpoint)
	closing := c.keys(0, recordSuccession)[0]
	snapshotAt := func(slot uint64) error { return with(numberedKey(recordCheckpoint, slot), genuine[snapshots[0]]) }

	reasons.Check(t, reasons.Table{
		{"a missing entry", start(without(c.keys(0, recordEntry)[1])), `record "entry/`},
		{"a misplaced entry", with(numberedKey(recordEntry, h.newest()), h.proof(h.first)), "does not match"},
		{"a missing blob", start(without(blob)), `record "snapshot/`},
		{"an altered blob", with(blob, []byte("\x00other")), `record "blob/`},
		{"an empty blob", with(blob, []byte{}), `record "blob/`},
		{"no snapshots", start(without(snapshots...)), "before the first entry is missing"},
		{"a snapshot before the entries", snapshotAt(h.first - 1), `record "snapshot/`},
		{"a snapshot after the entries", snapshotAt(h.length()), `record "snapshot/`},
		{"a missing closing", start(without(closing)), "does not match"},
		{"a misplaced closing", with(numberedKey(recordSuccession, 1), genuine[closing], closing), `record "closing/`},
		{"truncated versions", with(versionsKey, []byte{1}), `record "versions"`},
		{"an unknown kind", with("other/0", []byte{1}), `record "other/`},
		{"a key without a number", with("entry/x", []byte{1}), `record "entry/x`},
	})
}

// A statelessModule restores nothing.
type statelessModule struct{ module.Module }

func (statelessModule) Restore([]byte) error { return nil }

func TestCertifiedSnapshotIsRefusedWithTheReason(t *testing.T) {
	source, stateless := newTestState(t), newTestState(t)
	source.installed["chain"].(*toyChain).feeRate++
	source.seal()
	stateless.installed["chain"] = statelessModule{stateless.installed["chain"]}
	blobs := source.snapshot()
	image := source.encoded.data
	recut := chunkedBytes{hashes: []module.Hash{blobs.add(image[:1]), blobs.add(image[1:])}}

	reasons.Check(t, reasons.Table{
		{"a malformed root", newTestState(t).restore(blobs.add([]byte{1}), blobs), errBadSnapshot.Error()},
		{"other chunks", newTestState(t).restore(blobs.add(recut.root()), blobs), errBadSnapshot.Error()},
		{"a module that loses state", stateless.restore(source.hash, blobs), `restore module "chain"`},
	})
}

func TestUpgradeIsRefusedWithTheReason(t *testing.T) {
	s := newTestState(t)
	next := ModuleVersion{vaultName, 2}
	s.versions.decided = []ModuleVersion{next}
	check := func(body []byte) error { return s.check(Name, module.Motion{Kind: module.Proposal, Body: body}) }

	reasons.Check(t, reasons.Table{
		{"a trailing byte", check(append(UpgradeProposal(next), 0)), ErrMalformed.Error()},
		{"a second upgrade in one entry", check(UpgradeProposal(next)), ErrNotNewer.Error()},
	})
}

// The node's knowledge can change between a snapshot's offer and its last blob.
func TestOvertakenSnapshotIsNotInstalled(t *testing.T) {
	const slot = 99
	c := newCluster(t, 4, 1)
	tests := map[string]struct {
		meanwhile    func(*Replica)
		gaps, faults int
	}{
		"nothing":       {func(*Replica) {}, 1, 0},
		"later entries": {func(r *Replica) { r.state.slot = slot + 1 }, 0, 0},
		"an earlier closing": {func(r *Replica) {
			r.committeeChain.append(succession{members: c.founders.Members})
		}, 0, 1},
	}
	for name, test := range tests {
		r, _ := c.newReplica(3, nil)
		test.meanwhile(r)
		source := newTestState(t)
		source.slot = slot
		source.committee = r.committeeChain.newest()
		source.seal()
		proof := certify(t, c.founders, slot, &Entry{PrevState: source.hash})
		r.downloader.downloads[idOf(0)] = &download{
			from:           idOf(0),
			slot:           slot,
			proof:          proof,
			root:           source.hash,
			blobs:          source.snapshot(),
			committeeChain: r.committeeChain,
		}

		var out Effects
		r.installSnapshot(c.Now, &out)

		if len(eventsOf[Gap](out.Out)) != test.gaps {
			t.Errorf("after %s: events = %v, want %d gaps", name, out.Out, test.gaps)
		}
		if len(out.Faults) != test.faults {
			t.Errorf("after %s: faults = %v, want %d", name, out.Faults, test.faults)
		}
		if r.stopErr != nil {
			t.Errorf("after %s: stopped by %v, want a running node", name, r.stopErr)
		}
	}
}

func TestGuestOpBehindAForgeryStaysWaiting(t *testing.T) {
	r, _ := newCluster(t, 4, 1).newReplica(0, nil)
	for err, want := range map[error]int{nil: 0, ErrAfterForgery: 1} {
		directOp := newRelayed(guestOp{guest: idOf(4)}, 0)
		r.relay.waiting = []relayedOp{directOp}
		r.onCommandApplied(0, idOf(1), &Command{Ops: []Op{directOp.relay}}, []receipt{{err: err}}, new(Effects))
		if got := len(r.relay.waiting); got != want {
			t.Errorf("after result %v, %d direct operations are waiting, want %d", err, got, want)
		}
	}
}

func TestObservationsBeyondTheLimitWait(t *testing.T) {
	rs := reactorSet{state: newTestState(t)}
	d := desiredOps{blobs: make(blobSet)}
	var problems problemSet
	for i := range uint64(MaxObservations + 2) {
		next := update{connect: []toyBlock{{Received: i}}}
		problems.add("chain", "observation", rs.addObservation(&d, "chain", codec.Write(next.layout)))
	}

	if len(d.observations) != MaxObservations || len(problems.order) != 1 {
		t.Fatalf("%d observations and the problems %v, want %d and one", len(d.observations), problems, MaxObservations)
	}
	reasons.Check(t, reasons.Table{{"too many observations", problems.first[problems.order[0]], "postponed because"}})

	for size, want := range map[int]error{module.MaxBlobSize: nil, module.MaxBlobSize + 1: ErrTooLarge} {
		if err := rs.addObservation(&d, "chain", make([]byte, size)); !errors.Is(err, want) {
			t.Errorf("an observation of %d bytes: error %v, want %v", size, err, want)
		}
	}
}

// newSeated returns the first of four founders, ready to vote on the first entry.
func newSeated(t *testing.T) *Replica {
	r, _ := newCluster(t, 4, 1).newReplica(0, nil)
	if err := r.takeSeat(0, new(Effects)); err != nil {
		t.Fatal(err)
	}
	return r
}

func TestVotesAreMissingOnlyForAValidObservationOfTheModule(t *testing.T) {
	r := newSeated(t)
	for _, test := range []struct {
		module string
		tip    byte
		want   int
	}{{"chain", 0, 3}, {"chain", 1, 0}, {vaultName, 0, 0}} {
		next := update{tip: module.Hash{test.tip}, connect: []toyBlock{{}}}
		observation := r.history.blobs.content.add(encodePayload("chain", codec.Write(next.layout)))
		r.state.observations[0] = []module.Hash{observation}
		if got := r.MissingVoters(test.module); len(got) != test.want {
			t.Errorf("%+v: the votes of %q are missing", test, got)
		}
	}
}

// More than f faulty members can certify any bytes.
func TestUndecodableDecisionStopsTheMember(t *testing.T) {
	r := newSeated(t)
	var out Effects
	r.handleConsensus(consensus.Effects{Out: []consensus.Event{consensus.Decided{Proof: []byte{1}}}}, &out)
	r.applyEntries(0, &out)
	if !errors.Is(r.stopErr, ErrDiverged) || r.history.length() != 0 {
		t.Errorf("stopped by %v with %d entries, want %v and none", r.stopErr, r.history.length(), ErrDiverged)
	}
}
