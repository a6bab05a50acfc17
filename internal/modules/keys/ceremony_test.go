package keys

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/crypto/rfc9591"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/sim/drivetest"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/frost/dkg"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// TestFoundersMakeTheFirstTreasuryKey checks rule keys-2: setup is a reconfiguration, and it generates a working key.
func TestFoundersMakeTheFirstTreasuryKey(t *testing.T) {
	sizes := []int{2, 3, 4}
	if level.AtLeast(level.Long) {
		sizes = append(sizes, 7, 16)
	}
	for _, n := range sizes {
		c := createFederation(t, n)
		key, ok := c.witness().state.Treasury()
		isBitcoinTreasury := key.Kind == Treasury && key.Suite == Bitcoin
		if !ok || !isBitcoinTreasury || key.Name != "treasury/1" || key.Committee != 1 {
			t.Fatalf("%d founders: Treasury = %+v, %t, want the Bitcoin key treasury/1 of committee 1", n, key, ok)
		}
		c.mustSign(key)
	}
}

// TestDifferentKeysDifferAcrossBranchesOfTheLog checks rule keys-1. After a rollback, the same members can reuse a
// ceremony number for a different key. If the result were the same, an application key could spend from the treasury.
func TestDifferentKeysDifferAcrossBranchesOfTheLog(t *testing.T) {
	branches := []struct {
		module   string
		proposal []byte
		key      string
	}{
		{membership.Name, membership.RotateProposal(1), "treasury/2"},
		{Name, NewKeyProposal("notary", Bitcoin, Options{}), "notary"},
		{Name, NewKeyProposal("notary", Bitcoin, Options{DoubleSignProtection: true}), "notary"},
		{Name, NewKeyProposal("notary", Bitcoin, Options{Majority: true}), "notary"},
		{Name, NewKeyProposal("other", Bitcoin, Options{}), "other"},
	}

	seen := make(map[string]int)
	for i, branch := range branches {
		c := createFederation(t, 2) // Clusters are deterministic, so all branches start from the same log.
		c.decide(branch.module, branch.proposal)
		public := string(c.waitUsable(branch.key).Public)
		if other, ok := seen[public]; ok {
			t.Errorf("branches %d and %d generated the same key", other, i)
		}
		seen[public] = i
	}
}

// TestKeysOfAllSuitesOutliveAllFounders checks rule keys-3: every founder is replaced in turn, and the last committee
// signs under the same public keys and chain codes.
func TestKeysOfAllSuitesOutliveAllFounders(t *testing.T) {
	level.Need(t, level.CI)
	founders := 3
	if level.AtLeast(level.Long) {
		founders = 7
	}
	c := createFederation(t, founders)
	for _, suite := range append(rfc9591.Suites(), Bitcoin) {
		c.mustSign(c.newKey(fmt.Sprint("suite", int(suite)), suite))
	}
	before := c.witness().state.Keys()
	for founder := range founders {
		c.join(c.members[founder].id)
	}
	for founder := range founders {
		if c.witness().replica.Committee().Has(c.members[founder].id) {
			t.Fatalf("founder %d is still a member", founder)
		}
	}
	for _, old := range before {
		key, _ := c.witness().state.Key(old.Name)
		if !bytes.Equal(key.Public, old.Public) || key.ChainCode != old.ChainCode || !key.Usable {
			t.Errorf("key in the last committee = %+v, want the same public key and chain code as %+v", key, old)
		}
		c.mustSign(old)
	}
}

// TestJoinMakesAFreshKey checks rules keys-2 and keys-6: a join alone produces a new treasury key, which becomes the
// current one.
func TestJoinMakesAFreshKey(t *testing.T) {
	c := createFederation(t, 4)
	old, _ := c.witness().state.Treasury()
	c.join("")
	fresh, _ := c.node(4).state.Treasury()
	if fresh.Name != "treasury/2" || bytes.Equal(fresh.Public, old.Public) {
		t.Fatalf("treasury key after a join = %q (%x), want a new key named treasury/2", fresh.Name, fresh.Public)
	}
	c.mustSign(fresh)
	c.mustSign(old)

	started := eventsOf[CeremonyStarted](c.members[0])
	if got := started[len(started)-1]; got.Number != 2 || got.Inherited != 1 || len(got.Participants) != 5 {
		t.Errorf("last CeremonyStarted = %+v, want ceremony 2 with 5 participants and 1 inherited key", got)
	}
}

// TestKeyRecordOfAnotherCeremonyIsRefused checks rule keys-2: a faulty member cannot pass off an old key as the fresh
// key, even if the participants are the same.
func TestKeyRecordOfAnotherCeremonyIsRefused(t *testing.T) {
	level.Need(t, level.CI)
	s := newStage(t)
	s.change.Number++
	s.endEntry()
	replayed := s.keyRecords[3]
	s.wantIgnored("the record of ceremony 3 during ceremony 4", 0, replayed.encode())
	replayed.ceremony = 4
	s.want("the same record, renumbered", s.apply(0, replayed.encode()), module.ErrForged)
	replayed.ceremony = 5
	s.want("a record of a future ceremony", s.apply(0, replayed.encode()), ErrStale)
}

// TestDepartingMemberSeesWhoBlocks checks rule keys-2: a departing member observes the key generation without taking
// part.
func TestDepartingMemberSeesWhoBlocks(t *testing.T) {
	level.Need(t, level.CI)
	c := createFederation(t, 5)
	c.stop(3)
	c.decide(membership.Name,
		membership.RemoveProposal(c.witness().replica.Committee().Number, c.members[4].id, membership.MinMembers))
	c.waitUntilAwaited(3)
	c.node(4).wantWait(WaitGeneration, 3)

	// The late member opens the ceremony after all messages were sent.
	c.start(3)
	c.waitUsable("treasury/2")
	c.wantMembers(0, 1, 2, 3)
}

// TestNodeThatOpensACeremonyLateGetsItsMessages checks rule keys-2: peers resend on request, without a new connection.
func TestNodeThatOpensACeremonyLateGetsItsMessages(t *testing.T) {
	c := createFederation(t, 4)
	var held []drivetest.Event
	c.Send = func(from, to int, e protocols.Envelope) {
		if to == 3 && string(e.Body[:1]) == ofReplica {
			held = append(held, drivetest.Event{From: from, To: to, Body: e.Body})
		} else {
			c.Carry(from, to, e.Body)
		}
	}
	c.members[3].isFaulty = true // The test does not wait for it.
	c.decide(Name, NewKeyProposal("late", Bitcoin, Options{}))
	c.waitUntilAwaited(3)

	c.members[3].isFaulty, c.Send = false, nil
	for _, m := range held {
		c.Carry(m.From, m.To, m.Body)
	}
	c.waitUsable("late")
}

// TestNoResendIsRequestedWithoutALoss checks rule keys-2. A resend request would make every peer send its dealing
// twice.
func TestNoResendIsRequestedWithoutALoss(t *testing.T) {
	c := createFederation(t, 4)
	c.Delay = func(int, int) protocols.Time { return 50 }
	request := ofKeys + string(codec.Write((&message{ceremony: 2}).layout))
	c.Send = func(from, to int, e protocols.Envelope) {
		if string(e.Body) == request {
			t.Errorf("node %d asked node %d to resend, want no request", from, to)
		}
		c.Carry(from, to, e.Body)
	}
	c.decide(Name, NewKeyProposal("prompt", Bitcoin, Options{}))
	c.waitUsable("prompt")
}

// TestDeliveryDoesNotDependOnPendingMembers checks rule keys-2: with one member down, a silent pending member can't
// block delivery of the other dealings, so it's the only one reported.
func TestDeliveryDoesNotDependOnPendingMembers(t *testing.T) {
	c := createFederation(t, 4)
	c.stop(3)
	c.admit(c.addNode(), c.members[3].id)
	c.waitUntilAwaited(4)
}

// TestEchoesAreRestoredFromDisk checks rule keys-2: a node that restarts alone still knows whose dealings it has
// delivered.
func TestEchoesAreRestoredFromDisk(t *testing.T) {
	c := createFederation(t, 4)
	c.stop(3)
	c.decide(Name, NewKeyProposal("stuck", Bitcoin, Options{}))
	c.waitUntilAwaited(3)
	for i := range 3 {
		c.stop(i)
	}
	c.start(0)
	c.waitUntilAwaited(3)
}

// TestRequestsToResendAreLimited checks rule keys-2: only a few of a flood of requests are answered, but the last one
// isn't lost.
func TestRequestsToResendAreLimited(t *testing.T) {
	c := createFederation(t, 4)
	c.stop(3)
	c.decide(membership.Name, membership.RotateProposal(1))
	c.Run(resendBurst * resendSeconds * second)

	answers := make(map[protocols.Time]bool)
	c.Send = func(from, to int, e protocols.Envelope) {
		if from == 0 && to == 2 && string(e.Body[:1]) == ofKeys {
			answers[c.Now] = true
		}
		c.Carry(from, to, e.Body)
	}
	request := module.Message{From: c.members[2].id, Body: codec.Write((&message{ceremony: 2}).layout)}
	for range 100 {
		c.Do(0, c.node(0).handle(request))
		c.Run(10)
	}
	if len(answers) != resendBurst {
		t.Errorf("100 requests in a second got %d answers, want %d", len(answers), resendBurst)
	}
	c.Run(6 * resendSeconds * second)
	if len(answers) != resendBurst+1 {
		t.Errorf("a minute later they had %d answers, want %d", len(answers), resendBurst+1)
	}
}

// TestCeremoniesSurviveCrashes checks rules keys-2 and keys-9: nodes crash mid-batch during setup and during a join. No
// node contradicts itself, and the reactors leave nothing on disk afterward.
func TestCeremoniesSurviveCrashes(t *testing.T) {
	level.Need(t, level.CI)
	for seed := range level.Seeds(level.Pick(2, 2, 50)) {
		c := newCluster(t, 4, seed)
		crashes := 0
		isDown := false
		c.Crash = func(i int, e module.Effects) int {
			concernsKeys := func(e protocols.Envelope) bool { return string(e.Body[:1]) == ofKeys }
			isBusy := slices.ContainsFunc(e.Send, concernsKeys) || len(e.Work) > 0
			if crashes == 0 || isDown || !isBusy || c.Rand.IntN(8) > 0 {
				return -1
			}
			crashes--
			isDown = true
			c.After(0, -1, func() { c.stop(i) })
			c.After(protocols.Time(100+c.Rand.IntN(200)), -1, func() {
				c.start(i)
				isDown = false
			})
			return c.Rand.IntN(len(e.Send) + 2)
		}

		survive := func(name string) Key {
			crashes = 6
			c.waitUsable(name)
			if crashes == 6 {
				t.Fatalf("seed %d: no node crashed while generating %s", seed, name)
			}
			crashes = 0
			c.Run(second)
			return c.waitUsable(name)
		}

		c.startAll()
		key := survive("treasury/1")
		c.start(c.addNode())
		c.admit(4, "")
		survive("treasury/2")

		c.mustSign(key)
		for i, n := range c.Nodes {
			for name := range n.Disk {
				if strings.HasPrefix(name, ofKeys) {
					t.Fatalf("seed %d: node %d still stores %q", seed, i, name)
				}
			}
		}
	}
}

// TestNewKeyIsUsableOnlyAfterItHasSigned checks rule keys-6.
func TestNewKeyIsUsableOnlyAfterItHasSigned(t *testing.T) {
	s := newStage(t)
	s.complete()
	s.wantIgnored("the key proof before the handover", 0, s.keyProof.encode())
	if key, ok := s.state.Key("treasury/2"); ok {
		t.Fatalf("key before the handover = %+v, want none", key)
	}
	s.handOver()

	wantCurrent := func(name string, isFreshUsable bool) {
		t.Helper()
		current, _ := s.state.Treasury()
		if fresh, _ := s.state.Key("treasury/2"); current.Name != name || fresh.Usable != isFreshUsable {
			t.Fatalf("current key = %q and treasury/2 = %+v, want %q and Usable %t",
				current.Name, fresh, name, isFreshUsable)
		}
	}
	forged := s.keyProof
	forged.body = bytes.Clone(forged.body)
	forged.body[40] ^= 1
	s.want("a forged key proof", s.apply(0, forged.encode()), module.ErrForged)
	forged.body = nil
	s.want("an empty key proof", s.apply(0, forged.encode()), module.ErrForged)
	wantCurrent("treasury/1", false)
	s.want("the key proof", s.apply(0, s.keyProof.encode()), nil)
	wantCurrent("treasury/2", true)
	s.wantIgnored("a forged proof for a usable key", 0, forged.encode())
}

// TestApplicationKeyNeedsItsProofToo checks rule keys-6, including across a handover.
func TestApplicationKeyNeedsItsProofToo(t *testing.T) {
	c := createFederation(t, 2)
	c.muteSigning = true
	c.decide(Name, NewKeyProposal("ssh", rfc9591.Ed25519, Options{}))
	c.Run(20 * second)
	if key, ok := c.witness().state.Key("ssh"); !ok || key.Usable {
		t.Fatalf("Key(ssh) before any signature = %+v, %t, want a key that is not usable", key, ok)
	}
	c.witness().wantWait(WaitKeyProof)

	c.decide(membership.Name, membership.RotateProposal(c.witness().replica.Committee().Number))
	c.waitFor(timeLimit, "the handover", func(n *node) bool { return n.replica.Committee().Number == 2 })
	c.muteSigning = false
	c.waitUsable("ssh")
}

// TestEachNewKeyNeedsItsOwnProof has two keys waiting for their proofs, and proves only the newer one (spec keys-6).
func TestEachNewKeyNeedsItsOwnProof(t *testing.T) {
	c := createFederation(t, 2)
	c.muteSigning = true
	c.decide(Name, NewKeyProposal("older", Bitcoin, Options{}))
	c.decide(Name, NewKeyProposal("newer", Bitcoin, Options{}))
	c.Run(20 * second)
	n := c.witness()
	tasks := n.reactor.Signing(n.local(Name))
	if len(tasks) != 2 {
		t.Fatalf("got %d signing tasks, want one for each new key", len(tasks))
	}
	older, newer := tasks[0], tasks[1]

	proof := c.signWith(newer.Key, newer.Items[0].Message, c.running())
	n.reactor.Signed(n.local(Name), newer.ID, [][]byte{proof})
	if got := n.reactor.Signatures(newer.ID); len(got) != 1 || !bytes.Equal(got[0], proof) {
		t.Errorf("signatures for the newer key = %x, want only %x", got, proof)
	}
	if got := n.reactor.Signatures(older.ID); got != nil {
		t.Errorf("signatures for the older key = %x, want none", got)
	}

	c.Do(n.index, n.Tick(c.Now))
	c.waitUsable("newer")
	if key, _ := n.state.Key("older"); key.Usable {
		t.Error("the older key became usable without a proof")
	}
	announced := xslices.Map(eventsOf[KeyUsable](n.member), func(e KeyUsable) string { return e.Key.Name })
	if want := []string{"treasury/1", "newer"}; !slices.Equal(announced, want) {
		t.Errorf("KeyUsable events = %q, want %q", announced, want)
	}
}

// TestChallengeCoversFederationSuiteAndKey pins the message that a new key signs. Nodes that computed it differently
// would disagree about which keys are usable (spec keys-6).
func TestChallengeCoversFederationSuiteAndKey(t *testing.T) {
	s := newStage(t)
	for _, key := range s.state.Keys() {
		preimage := slices.Concat(s.committee.Federation[:], []byte{byte(key.Suite)}, key.Public)
		if got, want := key.challenge(s), module.Sum("frostfed/v1/keys/proof", preimage); got != want {
			t.Errorf("challenge for %s = %v, want %v", key.Name, got, want)
		}
	}
}

// TestChainCodeDependsOnFederationAndKeyAlone checks rule keys-6.
func TestChainCodeDependsOnFederationAndKeyAlone(t *testing.T) {
	s := newStage(t)
	key, _ := s.state.Key("treasury/1")
	if want := memberkey.Hash("frostfed/v1/chain code", s.committee.Federation[:], key.Public); key.ChainCode != want {
		t.Errorf("chain code = %x, want %x", key.ChainCode, want)
	}
	if key, _ := s.state.Key("ssh"); key.ChainCode != [32]byte{} {
		t.Errorf("chain code of an Ed25519 key = %x, want zeros", key.ChainCode)
	}
}

// TestTwoProposalsForOneNameGiveOneKey checks rule keys-7.
func TestTwoProposalsForOneNameGiveOneKey(t *testing.T) {
	c := createFederation(t, 2)
	first := c.open(c.node(0), Name, NewKeyProposal("bridge", Bitcoin, Options{}))
	again := c.open(c.node(1), Name, NewKeyProposal("bridge", Bitcoin, Options{}))
	c.Run(20 * second)
	if len(c.witness().state.Queued())+len(c.witness().state.Keys()) != 1 {
		t.Fatal("a key was generated or queued without the operators' votes")
	}
	for _, n := range c.running() {
		for _, id := range []module.ProposalID{first, again} {
			if _, err := n.replica.Vote(c.Now, id, true); err != nil {
				t.Fatalf("Vote(%d): %v", id, err)
			}
		}
	}
	c.waitUsable("bridge")
	ended := eventsOf[replica.Ended](c.members[0])
	if len(ended) != 2 || ended[0].Err != nil || !errors.Is(ended[1].Err, ErrExists) {
		t.Errorf("the proposals ended as %+v, want a success and ErrExists", ended)
	}
	if got := c.witness().state.ceremonies; got != 2 {
		t.Errorf("%d ceremonies started, want setup and one more", got)
	}
}

// TestReconfigurationInterruptsNewKeys checks rule keys-7: the new committee generates the queued keys afterward, in
// order.
func TestReconfigurationInterruptsNewKeys(t *testing.T) {
	level.Need(t, level.CI)
	c := createFederation(t, 4)
	c.stop(3)
	c.decide(Name, NewKeyProposal("first", Bitcoin, Options{}))
	c.decide(Name, NewKeyProposal("second", Bitcoin, Options{}))
	c.waitUntilAwaited(3)
	c.witness().wantWait(WaitQueued)

	c.join(c.members[3].id)
	c.mustSign(c.waitUsable("second"))
	got := xslices.Map(eventsOf[CeremonyStarted](c.members[0]), func(e CeremonyStarted) string { return e.Key.Name })
	if want := []string{"treasury/1", "first", "treasury/2", "first", "second"}; !slices.Equal(got, want) {
		t.Errorf("ceremonies were started for %q, want %q", got, want)
	}
}

// TestMemberThatBlocksANewKeyIsRemoved checks rule keys-7: the member participates in the log, but not in the ceremony.
func TestMemberThatBlocksANewKeyIsRemoved(t *testing.T) {
	level.Need(t, level.CI)
	c := createFederation(t, 5)
	c.members[4].isFaulty = true
	c.members[4].intercept = func(*node, module.Input, *module.Effects) bool { return true }
	c.decide(Name, NewKeyProposal("bridge", Bitcoin, Options{}))
	c.waitUntilAwaited(4)
	c.witness().wantWait(WaitGeneration, 4)

	c.decide(membership.Name, membership.RemoveProposal(c.witness().replica.Committee().Number, c.members[4].id, 4))
	c.mustSign(c.waitUsable("bridge"))
	c.wantMembers(0, 1, 2, 3)
}

// TestMemberThatCheatsInANewKeyIsRemoved checks rule keys-7: the evidence gets the member removed without waiting for a
// timeout.
func TestMemberThatCheatsInANewKeyIsRemoved(t *testing.T) {
	level.Need(t, level.CI)
	c := createFederation(t, 5)
	c.members[4].isFaulty = true
	c.members[4].intercept = func(n *node, input module.Input, out *module.Effects) bool {
		// The dealing job's ID has the same prefix as the dealing's topic.
		done, ok := input.(module.JobDone)
		g := n.reactor.currentGeneration()
		if !ok || g == nil || !strings.HasPrefix(done.ID, "dkg/") {
			return false
		}
		broadcast := dkg.Broadcast{Topic: done.ID[:len("dkg/")+64] + "/dealing", Payload: []byte("no dealing")}
		g.routeMachine(c.Now, dkg.Effects{Out: []dkg.Event{broadcast}}, out)
		return true
	}
	c.decide(Name, NewKeyProposal("bridge", Bitcoin, Options{}))
	c.mustSign(c.waitUsable("bridge"))
	c.wantEvidence(4, dkg.FaultDealing)
	c.wantMembers(0, 1, 2, 3)
}

// TestUpgradeRestartsAnIncompleteCeremony checks rules keys-7 and upgrades-2.
func TestUpgradeRestartsAnIncompleteCeremony(t *testing.T) {
	s := newStage(t)
	s.deal(0, 0, 1)
	s.upgrade()
	s.endEntry()
	if c := s.state.running; c.number != 4 || len(c.sessions[0].dealings) != 0 {
		t.Errorf("ceremony after an upgrade = %+v, want number 4 without dealings", c)
	}

	// A complete ceremony is always followed by the closing entry, which needs its records.
	s = newStage(t)
	s.complete()
	s.upgrade()
	s.handOver()
	if _, ok := s.state.Key("treasury/2"); !ok {
		t.Error("an upgrade just before the handover lost the fresh key")
	}
}
