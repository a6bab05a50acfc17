package replica

import (
	"errors"
	"maps"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/protocols/consensus"
	"github.com/frostfed/frostfed/internal/sim/drivetest"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// TestPastCommitteeGetsNothingFromARestoredMember checks rule replica-11. The running founders play former members that
// carry on their own history. A command in that history would end the member's abstention in the genuine committee.
func TestPastCommitteeGetsNothingFromARestoredMember(t *testing.T) {
	const restored = 3
	c := newCluster(t, 4, 1)
	c.startAll()
	c.configure = func(_ int, cfg *Config) {
		cfg.Recent = module.NewCommittee(c.founders.Federation, 1, xslices.Map(indexes(3, 7), idOf))
	}
	c.drop = func(from, _ int, m message) bool {
		if from == restored && slices.Contains([]messageKind{msgConsensus, msgCommand, msgRelay}, m.kind) {
			t.Fatalf("the restored member sends a message of kind %d, want only requests for the log", m.kind)
		}
		return false
	}

	c.restore(restored, drivetest.Disk{})
	id := c.pay(0, "bait", 5*autoLimit)
	c.waitCaughtUp()
	c.Run(minute)

	r := c.Nodes[restored].M
	if r.IsTrusted() || !r.IsRestored() {
		t.Errorf("trusted = %t, restored = %t; want false and true", r.IsTrusted(), r.IsRestored())
	}
	if _, err := r.Vote(c.Now, id, true); !errors.Is(err, ErrBehind) {
		t.Errorf("Vote = %v, want %v", err, ErrBehind)
	}
	if _, err := r.ForceVoting(c.Now); !errors.Is(err, ErrBehind) {
		t.Errorf("ForceVoting = %v, want %v", err, ErrBehind)
	}
	got := c.wantWait(restored, WaitSnapshot).Members
	want := xslices.Map(indexes(4, 7), idOf)
	if !slices.Equal(got, want) {
		t.Errorf("the member waits for %q, want %q", got, want)
	}
}

// TestRestoredMemberHelpsToDecideTheEntryThatItWillTrust checks rule replica-11 in a committee of two that has no entry
// yet.
func TestRestoredMemberHelpsToDecideTheEntryThatItWillTrust(t *testing.T) {
	c := newCluster(t, 2, 1)
	c.startAll()
	c.drop = func(_, _ int, m message) bool { return m.kind == msgConsensus && m.number == 1 }
	c.change(admitProposal(idOf(c.addPendingMember(0)), idOf(0)), 0, 1)
	c.waitCommittee(1, 2)
	c.configure = func(_ int, cfg *Config) { cfg.Recent = c.Nodes[2].M.Committee() }
	c.restore(1, drivetest.Disk{})
	c.waitCaughtUp()
	if c.Nodes[1].M.IsTrusted() {
		t.Fatal("the member trusts a state that only the founders have certified")
	}
	c.drop, c.configure = nil, nil
	c.start(2)
	c.waitIdle()
	c.pay(2, "rent", 100)
	c.waitPaid("rent")
}

// TestTrustNeedsTheMembersOfTheRecentCommittee checks rule replica-11. The founders' history has a committee 1 too, but
// not the one that the invitation names.
func TestTrustNeedsTheMembersOfTheRecentCommittee(t *testing.T) {
	c := newCluster(t, 5, 1)
	c.startAll()
	c.change(removeProposal(idOf(4)), 0, 1, 2, 3)
	c.waitCommittee(0, 1, 2, 3)
	c.pay(0, "rent", 100)
	c.waitIdle()
	c.configure = func(_ int, cfg *Config) {
		cfg.Recent = module.NewCommittee(c.founders.Federation, 1, xslices.Map(indexes(3, 7), idOf))
	}
	c.restore(3, drivetest.Disk{})
	c.Run(minute)
	if r := c.Nodes[3].M; r.IsTrusted() || r.Committee().Number != 1 {
		t.Errorf("trusted = %t in committee %d, want false and 1", r.IsTrusted(), r.Committee().Number)
	}
}

// TestSnapshotMustNameItsCertifiers checks rule replica-9 with snapshots that the founders have certified.
func TestSnapshotMustNameItsCertifiers(t *testing.T) {
	const slot = 99
	for name, forge := range map[string]func(*logState){
		"genuine":                 func(*logState) {},
		"another ID":              func(l *logState) { l.committee.ID[0]++ },
		"another number":          func(l *logState) { l.committee.Number++ },
		"another federation":      func(l *logState) { l.committee.Federation[0]++ },
		"other members":           func(l *logState) { l.committee.Members = xslices.Map(indexes(3, 7), idOf) },
		"another committee chain": func(l *logState) { l.committeeChainHash[0]++ },
		"another slot":            func(l *logState) { l.slot += 5 },
	} {
		c := newCluster(t, 4, 1)
		forger, _ := c.newReplica(0, nil)
		forger.state.slot = slot
		forge(&forger.state.logState)
		forger.state.seal()
		var blobs byteList
		for _, blob := range forger.state.snapshot() {
			blobs = append(blobs, blob)
		}
		o := offer{slot: slot, proof: certify(t, c.founders, slot, &Entry{PrevState: forger.state.hash})}

		r, _ := c.newReplica(3, nil)
		for peer := range 2 {
			r.PeerUp(c.Now, idOf(peer))
			c.stepWith(r, peer, message{kind: msgExtent, body: codec.Write((&extent{slot, slot + 1}).layout)})
		}
		c.stepWith(r, 0, message{kind: msgSnapshot, body: codec.Write(o.layout)})
		out := c.stepWith(r, 0, message{kind: msgBlobs, body: codec.Write(blobs.layout)})
		isInstalled, want := len(eventsOf[Gap](out.Out)) > 0, name == "genuine"
		if isInstalled != want || (len(out.Faults) == 0) != want {
			t.Errorf("%s: installed = %t with faults %v, want installed = %t", name, isInstalled, out.Faults, want)
		}
	}
}

// TestUntrustedNodeStoresOnlyTheIssuersEntries checks rule replica-11 with an entry that nobody has asked for.
func TestUntrustedNodeStoresOnlyTheIssuersEntries(t *testing.T) {
	const issuer = 1
	c := newCluster(t, 4, 1)
	c.configure = func(_ int, cfg *Config) {
		cfg.Recent = module.NewCommittee(c.founders.Federation, 1, xslices.Map(indexes(0, 4), idOf))
		cfg.Issuer = idOf(issuer)
		cfg.Restored = true
	}

	for peer := range 3 {
		r, _ := c.newReplica(3, nil)
		proofs := byteList{certify(t, c.founders, 0, &Entry{PrevState: r.state.hash})}
		c.stepWith(r, peer, message{kind: msgEntries, body: codec.Write(proofs.layout)})
		if got, want := r.history.length() > 0, peer == issuer; got != want {
			t.Errorf("the entry of member %d is stored = %t, want %t", peer, got, want)
		}
	}
}

// TestPastCommitteeCannotNameTheSuccessorOfTheRecentOne checks rule replica-11. The founders certify a closing entry
// for a state of committee 1. If the committee chain took it, their own committee 2 could certify any state.
func TestPastCommitteeCannotNameTheSuccessorOfTheRecentOne(t *testing.T) {
	c := newCluster(t, 4, 1)
	c.configure = func(_ int, cfg *Config) { cfg.KeepEntries = 4 } // A checkpoint precedes each entry.
	c.startAll()
	c.change(admitProposal(idOf(c.addPendingMember(0)), ""), 0, 1, 2)
	c.waitCommittee(0, 1, 2, 3, 4)
	c.change(removeProposal(idOf(4)), 0, 1, 2, 3)
	c.waitCommittee(0, 1, 2, 3)
	c.waitIdle()
	log, chain := c.Nodes[0].M.history, c.Nodes[0].M.committeeChain
	first, second := chain.successions[0], chain.successions[1]
	blobs := byteList(slices.Collect(maps.Values(log.blobs.content)))

	var r *Replica
	restore := func(recent module.Committee) {
		c.configure = func(_ int, cfg *Config) { cfg.Recent, cfg.Restored = recent, true }
		r, _ = c.newReplica(3, nil)
	}
	send := func(certifiers module.Committee, slot uint64, entry *Entry) {
		proofs := byteList{certify(t, certifiers, slot, entry)}
		c.stepWith(r, 0, message{kind: msgEntries, number: slot, body: codec.Write(proofs.layout)})
	}
	sendOffer := func(o offer) {
		for peer := range 2 {
			r.PeerUp(c.Now, idOf(peer))
			pruned := extent{first: second.slot, length: log.length()}
			c.stepWith(r, peer, message{kind: msgExtent, body: codec.Write(pruned.layout)})
		}
		c.stepWith(r, 0, message{kind: msgSnapshot, body: codec.Write(o.layout)})
	}
	sendBlobs := func() { c.stepWith(r, 0, message{kind: msgBlobs, body: codec.Write(blobs.layout)}) }
	wantRefusal := func(attack string) {
		send(chain.newest(), second.slot+1, decodeProof(log.proof(second.slot+1)))
		if r.IsTrusted() || len(r.Committees()) != 2 || !errors.Is(r.stopErr, ErrDiverged) {
			t.Errorf("%s: trusted = %t with %d committees, stopped by %v; want false, 2 and %v",
				attack, r.IsTrusted(), len(r.Committees()), r.stopErr, ErrDiverged)
		}
	}

	recent := module.NewCommittee(c.founders.Federation, 1, xslices.Map([]int{0, 3, 8, 9}, idOf))
	restore(recent)
	late := succession{slot: 999, members: recent.Members}
	late.proof = certify(t, c.founders, late.slot, &Entry{NextCommittee: recent.ID})
	sendOffer(offer{successions: []succession{late}})
	for slot := range second.slot + 1 {
		send(c.founders, slot, decodeProof(log.proof(slot)))
		sendBlobs()
	}
	wantRefusal("two handovers in the founders' time")

	// A missing observation keeps the founders' entries queued until a genuine snapshot is installed before the
	// last one.
	restore(chain.committees[1])
	for slot := range second.slot + 1 {
		entry := decodeProof(log.proof(slot))
		if slot == first.slot {
			entry = new(Entry) // Entries aren't queued behind a closing entry.
		}
		send(c.founders, slot, entry)
	}
	sendOffer(offer{successions: []succession{first}, slot: second.slot, proof: second.proof})
	sendBlobs()
	wantRefusal("an entry that is queued behind a snapshot")
}

// TestOutsiderCannotMisleadARestoredMember checks rule replica-11. A stored closing entry with a false slot would make
// the member refuse the genuine log forever.
func TestOutsiderCannotMisleadARestoredMember(t *testing.T) {
	c := newCluster(t, 5, 1)
	c.startAll()
	c.change(removeProposal(idOf(4)), 0, 1, 2, 3)
	c.waitCommittee(0, 1, 2, 3)
	c.waitIdle()
	recent := c.Nodes[0].M.Committee()
	c.configure = func(_ int, cfg *Config) { cfg.Recent = recent }
	c.restore(3, drivetest.Disk{})

	r := c.Nodes[3].M
	early := succession{members: recent.Members, proof: certify(t, c.founders, 0, &Entry{NextCommittee: recent.ID})}
	c.Do(3, r.LearnSuccessions(codec.Write((&offer{successions: []succession{early}}).layout)))
	c.waitFor("the end of the restore", func(*member) bool { return !r.IsRestored() })
}

// TestPastCommitteeCannotContinueTheStateOfALaterOne checks rule replica-11 with an ordinary entry that the founders
// certify for the first slot of committee 1.
func TestPastCommitteeCannotContinueTheStateOfALaterOne(t *testing.T) {
	c := newCluster(t, 5, 1)
	c.configure = func(_ int, cfg *Config) { cfg.KeepEntries = 4 } // A checkpoint precedes each entry.
	c.startAll()
	c.change(removeProposal(idOf(4)), 0, 1, 2, 3)
	c.waitCommittee(0, 1, 2, 3)
	c.waitIdle()
	log := c.Nodes[0].M.history
	closing := c.Nodes[0].M.committeeChain.successions[0]
	first := closing.slot + 1
	forged := certify(t, c.founders, first, &Entry{PrevState: decodeProof(log.proof(first)).PrevState})
	blobs := byteList(slices.Collect(maps.Values(log.blobs.content)))

	// Each attack below starts a new replica r, on which these helpers act.
	var r *Replica
	disk := make(drivetest.Disk)
	step := func(peer int, kind messageKind, number uint64, layout func(*codec.Codec)) {
		out := c.stepWith(r, peer, message{kind: kind, number: number, body: codec.Write(layout)})
		if err := disk.Commit(out.Persist); err != nil {
			t.Fatalf("Commit: %v", err)
		}
	}
	send := func(slot uint64, proofs byteList) { step(0, msgEntries, slot, proofs.layout) }
	sendOffer := func(o offer) {
		for peer := range 2 {
			r.PeerUp(c.Now, idOf(peer))
			step(peer, msgExtent, 0, (&extent{first, log.length()}).layout)
		}
		step(0, msgSnapshot, 0, o.layout)
	}
	sendBlobs := func() { step(0, msgBlobs, 0, blobs.layout) }
	replay := func(end uint64) {
		for slot := range end {
			send(slot, byteList{log.proof(slot)})
			sendBlobs()
		}
	}

	wantRefusal := func(attack string) {
		r.Tick(c.Now)
		if r.state.slot != first || !errors.Is(r.stopErr, ErrDiverged) {
			t.Errorf("%s: at slot %d, stopped by %v; want %d and %v",
				attack, r.state.slot, r.stopErr, first, ErrDiverged)
		}
	}

	r, _ = c.newReplica(3, nil)
	send(0, log.proofs[:closing.slot]) // A missing observation keeps these entries queued.
	send(closing.slot, byteList{certify(t, c.founders, closing.slot, new(Entry)), forged})
	sendOffer(offer{successions: []succession{closing}, slot: first, proof: log.proof(first)})
	sendBlobs()
	wantRefusal("queued behind a snapshot")

	r, _ = c.newReplica(3, disk.Records())
	wantRefusal("loaded after a restart")

	r, _ = c.newReplica(3, nil)
	replay(closing.slot)
	decisions := []consensus.Event{consensus.Decided{Proof: closing.proof}, consensus.Decided{Proof: forged}}
	r.handleConsensus(consensus.Effects{Out: decisions}, new(Effects))
	wantRefusal("decided behind the closing entry")

	c.configure = func(_ int, cfg *Config) { cfg.Recent = c.Nodes[0].M.Committee() }
	r, _ = c.newReplica(3, nil)
	late := succession{slot: 999, members: closing.members}
	late.proof = certify(t, c.founders, late.slot, decodeProof(closing.proof))
	sendOffer(offer{successions: []succession{late}})
	replay(first)
	if r.seat != nil {
		t.Error("the member joined committee 1's consensus in a slot that its committee chain assigns to the founders")
	}
	send(first, byteList{forged})
	wantRefusal("a succession with a false slot")
}

// TestForceVotingDoesNotHideTheRestoreFromReactors checks rules replica-11 and consensus-11 in a committee that needs
// the restored member for its first entry.
func TestForceVotingDoesNotHideTheRestoreFromReactors(t *testing.T) {
	c := newCluster(t, 5, 1)
	c.startAll()
	c.drop = func(_, _ int, m message) bool { return m.kind == msgConsensus && m.number == 1 }
	c.change(removeProposal(idOf(4)), 0, 1, 2, 3)
	c.waitCommittee(0, 1, 2, 3)
	c.stop(2)
	c.drop, c.configure = nil, func(_ int, cfg *Config) { cfg.Recent = c.Nodes[0].M.Committee() }
	c.restore(3, drivetest.Disk{})
	c.waitCaughtUp()
	effects, err := c.Nodes[3].M.ForceVoting(c.Now)
	if err != nil || c.Nodes[3].M.IsTrusted() {
		t.Fatalf("ForceVoting = %v, trusted = %t; want nil and false", err, c.Nodes[3].M.IsTrusted())
	}
	c.Do(3, effects)
	c.start(3)
	c.configure = nil
	c.start(0) // Members 0 and 1 repeat the messages that were dropped.

	r := c.Nodes[3].M
	c.waitFor("trust", func(*member) bool { return r.IsTrusted() })
	if !r.IsRestored() {
		t.Error("the restore ended before any reactor could run")
	}
	var out Effects
	r.handleConsensus(consensus.Effects{Out: []consensus.Event{consensus.MissingVote{}}}, &out)
	if out.Out[0].(consensus.MissingVote).ProvesRollback() {
		t.Error("a forgotten vote proves a rollback, although the restore has not ended")
	}
	c.waitFor("the end of the restore", func(*member) bool { return !r.IsRestored() })
}

// TestSeatedNodeRefusesThePastCommittee checks rule replica-11 for a node that has a seat but no trusted state, and
// therefore listens to members other than the issuer.
func TestSeatedNodeRefusesThePastCommittee(t *testing.T) {
	for _, forgery := range []string{"entry", "snapshot", "succession"} {
		c := newCluster(t, 5, 1)
		c.startAll()
		c.drop = func(_, _ int, m message) bool { return m.kind == msgConsensus && m.number == 1 }
		c.change(removeProposal(idOf(4)), 0, 1, 2, 3)
		c.waitCommittee(0, 1, 2, 3)
		c.configure = func(_ int, cfg *Config) {
			cfg.Recent = c.Nodes[0].M.Committee()
			cfg.Issuer = idOf(0)
		}
		c.restore(3, drivetest.Disk{})
		c.waitCaughtUp()
		r := c.Nodes[3].M
		if r.seat == nil || r.IsTrusted() {
			t.Fatal("want a seat and no trust")
		}

		slot := r.state.slot
		next := succession{slot: slot, members: c.founders.Members[:4]}
		next.proof = certify(t, c.founders, slot, &Entry{NextCommittee: r.committeeChain.successor(next).ID})
		handover := offer{successions: []succession{next}}
		proofs := byteList{certify(t, c.founders, slot, &Entry{PrevState: r.state.hash})}
		snapshot := offer{slot: slot + 5, proof: certify(t, c.founders, slot+5, new(Entry))}

		c.stepWith(r, 1, message{kind: msgExtent, body: codec.Write((&extent{slot + 5, slot + 6}).layout)})
		if !r.downloader.offerFetch.isOutstanding(idOf(1)) {
			t.Fatal("the node didn't ask member 1, and would ignore any offer")
		}
		messages := map[string]message{
			"entry":      {kind: msgEntries, number: slot, body: codec.Write(proofs.layout)},
			"snapshot":   {kind: msgSnapshot, number: 1, body: codec.Write(snapshot.layout)},
			"succession": {kind: msgSnapshot, number: 1, body: codec.Write(handover.layout)},
		}
		c.stepWith(r, 1, messages[forgery])

		if r.Committed() != slot || len(r.Committees()) != 2 || len(r.downloader.downloads) > 0 || r.stopErr != nil {
			t.Errorf("the node accepted a forged %s", forgery)
		}
	}
}

// TestMisledMemberBlamesNoHonestPeer checks rule replica-11. The first issuer has the founders' keys, and sends a
// closing entry with a false slot. The member then restarts with the invitation of an honest issuer.
func TestMisledMemberBlamesNoHonestPeer(t *testing.T) {
	const faulty, honest, restored = 0, 1, 3
	c := newCluster(t, 6, 1)
	c.startAll()
	for last := 5; last >= 4; last-- {
		c.change(removeProposal(idOf(last)), indexes(0, last)...)
		c.waitCommittee(indexes(0, last)...)
		c.Run(5 * second)
	}

	source := c.Nodes[honest].M
	log := source.history
	blobs := byteList(slices.Collect(maps.Values(log.blobs.content)))
	restore := func(issuer int, records []protocols.Record) *Replica {
		c.configure = func(_ int, cfg *Config) {
			cfg.Recent = source.Committee()
			cfg.Issuer = idOf(issuer)
			cfg.Restored = true
		}
		r, _ := c.newReplica(restored, records)
		pruned := extent{log.newest(), log.length()}
		for peer := range restored {
			r.PeerUp(c.Now, idOf(peer))
			c.stepWith(r, peer, message{kind: msgExtent, body: codec.Write(pruned.layout)})
		}
		return r
	}

	tests := map[string]struct {
		falseSlot uint64
		answer    message
		want      error
	}{
		"entries":         {0, source.server.entries(idOf(restored), 0), nil},
		"a closing entry": {999, source.server.offer(idOf(restored), 1), nil},
		"a snapshot":      {0, source.server.offer(idOf(restored), 1), ErrDiverged},
	}
	for name, test := range tests {
		lie := source.committeeChain.successions[0]
		lie.slot = test.falseSlot
		lie.proof = certify(t, c.founders, test.falseSlot, decodeProof(lie.proof))
		o := offer{successions: []succession{lie}}
		disk := make(drivetest.Disk)
		out := c.stepWith(restore(faulty, nil), faulty, message{kind: msgSnapshot, body: codec.Write(o.layout)})
		if err := disk.Commit(out.Persist); err != nil {
			t.Fatalf("Commit: %v", err)
		}

		r := restore(honest, disk.Records())
		out = c.stepWith(r, honest, test.answer)
		out.Append(c.stepWith(r, honest, message{kind: msgBlobs, body: codec.Write(blobs.layout)}))

		if r.IsTrusted() {
			t.Errorf("%s: trusted = true, want false", name)
		}
		if len(out.Faults) > 0 {
			t.Errorf("%s: faults = %v, want none", name, out.Faults)
		}
		if !errors.Is(r.stopErr, test.want) {
			t.Errorf("%s: stopped by %v, want %v", name, r.stopErr, test.want)
		}
	}
}

// TestSelfIssuedRestoreAcceptsAnyPeer checks rule replica-11. The member can't fetch the log from itself.
func TestSelfIssuedRestoreAcceptsAnyPeer(t *testing.T) {
	c := newCluster(t, 4, 1)
	c.configure = func(_ int, cfg *Config) {
		cfg.Recent = module.NewCommittee(c.founders.Federation, 1, c.founders.Members)
		cfg.Issuer = cfg.Self
		cfg.Restored = true
	}
	r, _ := c.newReplica(3, nil)

	proofs := byteList{certify(t, c.founders, 0, &Entry{PrevState: r.state.hash})}
	c.stepWith(r, 0, message{kind: msgEntries, body: codec.Write(proofs.layout)})

	if got := r.Committed(); got != 1 {
		t.Errorf("committed entries = %d, want 1", got)
	}
}

// TestWhichBadSnapshotsStopANode checks rules replica-9 and replica-11 with snapshots certified by the founders. A
// false committee chain in such a snapshot doesn't show that the node's own committee chain is wrong, so the node keeps
// running.
func TestWhichBadSnapshotsStopANode(t *testing.T) {
	const slot = 99
	forged := newTestState(t)
	forged.slot = slot
	forged.committeeChainHash[0]++
	forged.seal()
	blobs := forged.snapshot()
	undecodable := blobs.add([]byte{1})
	list := byteList(slices.Collect(maps.Values(blobs)))

	tests := map[string]struct {
		recent uint32 // the number of Config.Recent
		root   module.Hash
		want   error
	}{
		"false committee chain, trusted node":   {0, forged.hash, nil},
		"false committee chain, untrusted node": {1, forged.hash, nil},
		"unknown format":                        {0, undecodable, errBadSnapshot},
	}
	for name, tt := range tests {
		c := newCluster(t, 4, 1)
		c.configure = func(_ int, cfg *Config) {
			cfg.Recent = module.NewCommittee(c.founders.Federation, tt.recent, c.founders.Members)
			cfg.Restored = true
		}
		r, _ := c.newReplica(3, nil)
		for peer := range 2 {
			r.PeerUp(c.Now, idOf(peer))
			c.stepWith(r, peer, message{kind: msgExtent, body: codec.Write((&extent{slot, slot + 1}).layout)})
		}

		o := offer{slot: slot, proof: certify(t, c.founders, slot, &Entry{PrevState: tt.root})}
		c.stepWith(r, 0, message{kind: msgSnapshot, body: codec.Write(o.layout)})
		out := c.stepWith(r, 0, message{kind: msgBlobs, body: codec.Write(list.layout)})

		if len(eventsOf[Gap](out.Out)) > 0 {
			t.Errorf("%s: the snapshot was installed", name)
		}
		if got := r.Status(c.Now).Stopped; !errors.Is(got, tt.want) {
			t.Errorf("%s: stopped by %v, want %v", name, got, tt.want)
		}
	}
}
