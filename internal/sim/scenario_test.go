package sim

import (
	"bytes"
	"flag"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/crypto/rfc9591"
	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/modules/signer"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

var trace = flag.Bool("journal", false, "log each line of a world's journal")

// timeouts returns the length of an hour and a day in tests of timeouts, and the tuning to match. An idle network
// signs and verifies link states, so below level long an hour lasts two minutes.
func timeouts() (hour, day Time, tuning core.Tuning) {
	if level.AtLeast(level.Long) {
		return Hour, Day, core.Tuning{}
	}
	hour, day = 2*Minute, 48*Minute
	tuning.Timeouts = membership.Timeouts{Silence: 3 * day, MemberSteps: 3 * day, PendingMemberSteps: 6 * hour}
	tuning.Heartbeat = 6 * hour
	return hour, day, tuning
}

// eagerPruning makes nodes prune their logs after a few entries.
var eagerPruning = core.Tuning{KeepEntries: 8, KeepTime: 1}

// createFederation creates a federation with the Bitcoin key "k", and returns its world. It makes the test parallel.
func createFederation(t *testing.T, cfg Config) *World {
	t.Helper()
	t.Parallel()
	cfg.Trace = *trace
	w := New(t, cfg)
	w.Settle()
	w.NewKey("k", keys.Bitcoin, keys.Options{})
	w.Settle()
	return w
}

// wantSignature has a member request a signature, which the world verifies.
func wantSignature(t *testing.T, proposer *Node, name string) *Signing {
	t.Helper()
	s := proposer.world.Sign(proposer, name)
	proposer.world.Until("the request has ended", Day, func() bool { return s.State != signer.Open })
	if s.State != signer.Signed {
		t.Fatalf("signing with %q at %v ended as %v, want a signature", name, proposer, s.State)
	}
	return s
}

// collect returns a list that accumulates the events of type E reported by only, or by any honest node if only is nil.
func collect[E any](w *World, only *Node) *[]E {
	events := new([]E)
	next := w.OnEvent
	w.OnEvent = func(n *Node, event module.Event) {
		if event, ok := event.(E); ok && (n == only || (only == nil && n.IsHonest())) {
			*events = append(*events, event)
		}
		if next != nil {
			next(n, event)
		}
	}
	return events
}

func TestSigningAndChangesOnALineOfForwarders(t *testing.T) {
	needMockCrypto(t)
	w := createFederation(t, Config{Founders: 4, Line: true})
	end, middle := w.Nodes[0], w.Nodes[1]
	wantSignature(t, end, "k")

	joiner := w.Join(middle)
	w.Settle()
	if !joiner.IsMember() {
		t.Fatalf("members = %v, want %v among them", w.Members(), joiner)
	}
	if !middle.IsGone() {
		t.Fatalf("the replaced %v still runs, want it switched off", middle)
	}

	wantSignature(t, joiner, "k")
	for _, peer := range joiner.Core.Peers.Status() {
		if peer.Peer == end.ID && len(peer.Via) < 2 {
			t.Errorf("the route between the ends has the forwarders %v, want two or more", w.nodes(peer.Via))
		}
	}
}

// TestForwardedSessionsUseFreshNonces has a faulty member spoil the first session, so that the second needs new nonces.
// The coordinator's only honest neighbor doesn't approve, so all the honest signers' messages are forwarded.
func TestForwardedSessionsUseFreshNonces(t *testing.T) {
	needMockCrypto(t)
	w := createFederation(t, Config{Founders: 7, Line: true})
	w.Corrupt(w.Nodes[6], WithholdSignatures)
	w.Run(Minute)

	const neighbor = 1 << 1
	s := w.propose(w.Nodes[0], "k", w.newMessage(everybody&^neighbor))

	w.Until("the message is signed", Minute, func() bool { return s.State == signer.Signed })
}

// TestSameKeySignsAfterEveryFounderIsReplaced checks rules keys-3 and keys-9: keys are inherited, and a former member's
// seed can't open records created after it left.
func TestSameKeySignsAfterEveryFounderIsReplaced(t *testing.T) {
	needMockCrypto(t)
	w := createFederation(t, Config{Founders: 4, Tuning: eagerPruning})
	w.NewKey("ed", rfc9591.Ed25519, keys.Options{Majority: true})
	w.Settle()
	founders := w.Members()
	before := w.applicationKeys()

	for _, founder := range founders {
		w.Join(founder)
		w.Sign(w.Author(), "k")
		w.Settle()
	}
	if slices.ContainsFunc(founders, func(n *Node) bool { return n.IsMember() || !n.IsGone() }) {
		t.Fatalf("members = %v, want none of the founders %v", w.Members(), founders)
	}

	n := w.Author()
	for _, key := range before {
		if s := wantSignature(t, n, key.Name); !bytes.Equal(s.Key.Public, key.Public) {
			t.Errorf("the key %q is %x, want %x as under the founders", key.Name, s.Key.Public, key.Public)
		}
	}

	w.NewKey("later", keys.Bitcoin, keys.Options{})
	w.Settle()
	for _, key := range n.Core.Keys.Keys() {
		record := must.Get(decodeKeyRecord(n.Core.Replica.Local(n.Now(), keys.Name).Blob(key.Record)))
		for _, holder := range w.Nodes {
			if err := record.open(holder); (err == nil) != holder.IsMember() {
				t.Errorf("opening the record of %q with the seed of %v gives %v, want a share only for members",
					key.Name, holder, err)
			}
		}
	}
}

// TestOldDiskCatchesUpByASnapshot checks rule replica-9: a member whose disk is two committees old gets a snapshot with
// the state's blobs, and then votes and signs. The others have pruned their logs, which contained a multi-part proposal
// and system proposals.
func TestOldDiskCatchesUpByASnapshot(t *testing.T) {
	needMockCrypto(t)
	w := createFederation(t, Config{Founders: 4, Tuning: eagerPruning})
	n := w.Nodes[0]
	backup := n.Backup()
	gaps := collect[replica.Gap](w, n)
	opened := collect[replica.Opened](w, n)

	large := w.Post(n, 600_000)
	for range 2 {
		w.Rotate()
		w.Publish(100_000, Second)
		w.Publish(10, Second)
		w.Settle()
	}

	isSystem := func(e replica.Opened) bool { return e.Author == "" }
	if large.Outcome != replica.Approved {
		t.Fatalf("the large notice is %q, want it approved", large.Outcome)
	}
	if !slices.ContainsFunc(*opened, isSystem) {
		t.Fatalf("none of %d proposals is a system proposal, want one", len(*opened))
	}

	n.Restore(backup, Declared)
	n.Start()
	w.Settle()
	w.Run(Minute)
	if len(*gaps) == 0 {
		t.Fatalf("%v caught up without a gap, want a snapshot", n)
	}

	w.Nodes[1].SwitchOff() // The restored member is needed from now on.
	w.Publish(10, Second)
	wantSignature(t, n, "k")
	w.Settle()
}

// TestMemberSignsNothingDuringASlowDownload checks rule keys-11. The snapshot may contain a pause or a retirement.
func TestMemberSignsNothingDuringASlowDownload(t *testing.T) {
	needMockCrypto(t)
	w := createFederation(t, Config{Founders: 4, Tuning: eagerPruning})
	n := w.Nodes[0]
	gaps := collect[replica.Gap](w, n)
	n.Stop()
	for range 20 {
		w.Publish(100_000, Second)
		w.Run(10 * Second)
	}

	w.cfg.Uplink = Mbit / 10
	n.Start()
	took := w.Until("the member may sign", 20*Minute, func() bool { return !n.Core.IsCatchingUp() })

	if len(*gaps) == 0 {
		t.Error("the member may sign without a snapshot, want one first")
	}
	if took < 6*Second {
		t.Errorf("the member may sign after %v, want a download of at least 6s", duration(took))
	}
}

// TestOutagesCountAgainstNobody checks rule membership-3: neither a month-long total outage nor four days without a
// quorum makes anyone overdue, even though the absent members have reconfiguration steps outstanding.
func TestOutagesCountAgainstNobody(t *testing.T) {
	needMockCrypto(t)
	hour, day, tuning := timeouts()
	w := createFederation(t, Config{Founders: 5, Tuning: tuning})
	late := w.Nodes[:2]
	overdue := collect[membership.Overdue](w, nil)
	late[0].Stop()
	rotation := w.Rotate()
	w.Until("the rotation begins", Minute, rotation.IsDone)

	for _, n := range w.Nodes {
		n.Crash()
	}
	w.Run(30 * Day)

	for _, n := range w.Nodes[2:] {
		n.Start()
	}
	w.Run(4 * day)
	for _, n := range slices.Backward(late) {
		n.Start()
		w.Run(hour)
	}
	w.Settle()

	if len(*overdue) > 0 {
		t.Errorf("%d timeouts expired, want none", len(*overdue))
	}
	if len(w.Members()) != 5 {
		t.Errorf("members = %v, want all five", w.Members())
	}
	if got := w.Committee().Number; got != 2 {
		t.Errorf("the committee has number %d, want 2 after the rotation", got)
	}
}

// TestOnlyTheDeadMemberIsSilent checks rules membership-3 and replica-6: in an idle federation, the six-hourly commands
// keep running members in good standing, and operators are alerted to a dead member after three days.
func TestOnlyTheDeadMemberIsSilent(t *testing.T) {
	needMockCrypto(t)
	hour, day, tuning := timeouts()
	w := createFederation(t, Config{Founders: 5, Tuning: tuning, IgnoreAlerts: true})
	dead := w.Nodes[2]
	dead.SwitchOff()
	overdue := collect[membership.Overdue](w, nil)

	took := w.Until("the dead member is overdue", 4*day, func() bool { return len(*overdue) > 0 })
	w.Remove(dead)
	w.Settle()

	if took < 3*day-Minute || took > 3*day+hour {
		t.Errorf("the dead member is overdue after %v, want three days", duration(took))
	}
	if len(w.Members()) != 4 {
		t.Errorf("members = %v, want all but %v", w.Members(), dead)
	}
	wantSignature(t, w.Author(), "k")
}

func TestASeedRepeatsItsWorld(t *testing.T) {
	t.Parallel()
	play := func() *World {
		w := New(t, Config{Founders: 4, Seed: 7, Jobs: Range{0, 100}})
		w.Corrupt(w.Nodes[0], Censor, SendSelectively, KeepBusy, AddRandomOps, DamageMessages, Replay)
		w.Nodes[1].CrashInNextBatch(Second)
		w.Settle()
		return w
	}

	a, b := play(), play()

	if !slices.Equal(a.ledger.outcomes, b.ledger.outcomes) {
		t.Errorf("two runs have different logs, of %d and %d entries, want the same", a.Entries(), b.Entries())
	}
	if a.Bytes != b.Bytes {
		t.Errorf("two runs sent %d and %d bytes, want the same", a.Bytes, b.Bytes)
	}
	if a.Now() != b.Now() {
		t.Errorf("two runs took %v and %v, want the same", duration(a.Now()), duration(b.Now()))
	}
}

// TestOfflineMemberWithOneNeighborIsReleased checks rule membership-7 for a removed member with one neighbor, which has
// pruned its log. One member's word is not enough, so only a later closing entry can release it.
func TestOfflineMemberWithOneNeighborIsReleased(t *testing.T) {
	needMockCrypto(t)
	w := createFederation(t, Config{Founders: 4, Line: true, Tuning: eagerPruning})
	sleeper := w.Nodes[0]
	sleeper.Sleep(10 * Minute)
	w.Join(sleeper)
	w.Run(2 * Minute)

	for range 2 {
		w.Rotate()
		w.Run(2 * Minute)
	}
	w.Until("the sleeper is released", 10*Minute, sleeper.IsGone)
}
