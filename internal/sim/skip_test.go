package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/crypto/reshare"
	"github.com/frostfed/frostfed/crypto/rfc9591"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/recovery"
	"github.com/frostfed/frostfed/internal/sim/drivetest"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// These scenarios create application keys without every member (spec keys-12, keys-13).

func hasKey(w *World, name string) func() bool {
	return func() bool { _, ok := w.Key(name); return ok }
}

// requestKey has the operators approve a Bitcoin key named "new".
func requestKey(w *World) {
	w.Until("the key is approved", 10*Minute, w.NewKey("new", keys.Bitcoin, keys.Options{}).IsDone)
}

// wantKey waits for the key named "new", allowing for the given multiple of the first delay.
func wantKey(t *testing.T, w *World, delays Time) {
	t.Helper()
	took := w.Until("the key is usable", delays*keys.SkipAfter+45*Second, hasKey(w, "new"))
	t.Logf("took %v", duration(took))
}

// recoveryRecord returns the record of the key named "new" from the recovery file for a node's state.
func recoveryRecord(n *Node) recovery.Record {
	f := must.Get(recovery.Parse(must.Get(must.Get(n.Core.Recovery(n.Now())).Encode())))
	i := slices.IndexFunc(f.Keys, func(key recovery.Key) bool { return key.Name == "new" })
	return f.Records[f.Keys[i].Record]
}

// wantNoConvictions fails the test if an honest member is ever convicted or accused.
func wantNoConvictions(t *testing.T, w *World) {
	convictions := collect[keys.DealerConvicted](w, nil)
	t.Cleanup(func() {
		for _, c := range *convictions {
			if w.byID[c.Dealer].IsHonest() {
				t.Errorf("the honest dealer %v was convicted", w.byID[c.Dealer])
			}
		}
		for _, e := range w.Evidence() {
			if verdict, err := e.Verify(protocols.VerifyIdentity); err != nil || w.byID[verdict.Culprit].IsHonest() {
				t.Errorf("evidence = %+v, %v, want valid evidence against a faulty member", verdict, err)
			}
		}
	})
}

// wantAbsent checks how many holders are absent from the record of the key named "new".
func wantAbsent(t *testing.T, n *Node, want int) {
	t.Helper()
	if absent := must.Get(reshare.OpenRecord(recoveryRecord(n).Data)).Absent(); len(absent) != want {
		t.Errorf("%v has a record with the absent holders %v, want %d of them", n, absent, want)
	}
}

// waitForSkip runs until the ceremony skips a member.
func waitForSkip(w *World) {
	w.Until("a member is skipped", Hour, func() bool { return len(w.ledger.ceremony.Skipped) > 0 })
}

// TestKeyIsCreatedWithoutOfflineMembers checks rules keys-12 and keys-13. The skipped members then catch up by
// replaying the log, and sign in place of others.
func TestKeyIsCreatedWithoutOfflineMembers(t *testing.T) {
	type scenario struct {
		members, offline int
		suite            keys.Suite
		options          keys.Options
	}
	scenarios := []scenario{
		{members: 4, offline: 1, suite: keys.Bitcoin},
		{members: 3, offline: 1, suite: keys.Bitcoin},
		{members: 5, offline: 1, suite: keys.Bitcoin, options: keys.Options{Majority: true}},
		{members: 6, offline: 2, suite: keys.Bitcoin, options: keys.Options{DoubleSignProtection: true}},
		{members: 7, offline: 2, suite: keys.Bitcoin},
	}
	for _, suite := range rfc9591.Suites() {
		scenarios = append(scenarios, scenario{members: 3, offline: 1, suite: suite})
	}

	for i, c := range scenarios {
		t.Run(fmt.Sprintf("%d of %d with suite %d", c.offline, c.members, c.suite), func(t *testing.T) {
			if i > 0 {
				needMockCrypto(t)
			}
			w := createFederation(t, Config{Founders: c.members, IgnoreAlerts: true})
			away, present := w.Nodes[:c.offline], w.Nodes[c.offline:]
			for _, n := range away {
				n.Stop()
			}

			w.Until("the key is approved", Minute, w.NewKey("new", c.suite, c.options).IsDone)
			wantKey(t, w, 1)

			// The key's threshold is the whole committee's, and enough members have it in their recovery files.
			threshold := c.options.Threshold(c.members)
			for _, n := range present {
				wantAbsent(t, n, c.offline)
				if got := must.Get(reshare.OpenRecord(recoveryRecord(n).Data)).NewThreshold(); got != threshold {
					t.Errorf("%v has a record with the threshold %d, want %d", n, got, threshold)
				}
			}

			// Only a threshold of members keeps running, so the signature needs every skipped member's share.
			for _, n := range away {
				n.Start()
			}
			w.Run(Minute)
			for _, n := range w.Nodes[threshold:] {
				n.Stop()
			}
			wantSignature(t, away[0], "new")
		})
	}
}

// TestKeyWithoutAThirdOfTheMembersIsOnTime checks that rule keys-12 yields a usable key within 90 seconds of the vote.
// Computation takes no virtual time here, so the test sets 15 seconds aside for checking the proofs.
func TestKeyWithoutAThirdOfTheMembersIsOnTime(t *testing.T) {
	needMockCrypto(t)
	const limit = 90*Second - 15*Second
	for _, members := range []int{4, 16} {
		offline := protocols.MaxFaulty(members)
		t.Run(fmt.Sprintf("%d of %d", offline, members), func(t *testing.T) {
			t.Parallel()
			w := New(t, Config{Founders: members, IgnoreAlerts: true, Latency: Range{50, 50}, Trace: *trace})
			w.Settle()
			w.OnEvent = func(n *Node, event module.Event) {
				if event, ok := event.(replica.Opened); ok {
					n.review(event.Proposal) // Vote at once, instead of after the operator's retry delay.
				}
			}
			usable := collect[keys.KeyUsable](w, nil)
			for _, n := range w.Nodes[:offline] {
				n.Stop()
			}

			w.NewKey("new", keys.Bitcoin, keys.Options{})
			took := w.Until("all running members can use the key", Hour, func() bool {
				return len(*usable) == members-offline
			})

			t.Logf("took %v", duration(took))
			if took > limit {
				t.Errorf("the key took %v, want at most %v", duration(took), duration(limit))
			}
		})
	}
}

func TestCommitteeOfTwoSkipsNobody(t *testing.T) {
	needMockCrypto(t)
	w := createFederation(t, Config{Founders: 2, IgnoreAlerts: true, Jobs: Range{Second, Second}})
	away, other := w.Nodes[0], w.Nodes[1]
	requestKey(w)
	w.Run(Second / 2) // Both have applied the vote, but neither has dealt.
	away.Stop()

	if w.run(Hour, hasKey(w, "new")) {
		t.Fatal("one member created the key, want it to wait")
	}
	waits := other.Core.Waits(other.Now())
	wait := xslices.Find(waits, func(wait module.Wait) bool { return wait.Reason == keys.WaitGeneration })
	if !slices.Contains(wait.Members, away.ID) {
		t.Errorf("waits = %v, want key generation to wait for %v", waits, away)
	}

	away.Start()
	wantKey(t, w, 0)
}

// TestSetupSkipsNobody checks that rule keys-12 doesn't apply to the first treasury key.
func TestSetupSkipsNobody(t *testing.T) {
	needMockCrypto(t)
	w := New(t, Config{Founders: 4, IgnoreAlerts: true, Trace: *trace})
	away := w.Nodes[0]
	away.Stop()

	w.Run(10 * keys.SkipAfter)
	if c := w.ledger.ceremony; c.Number != 1 || w.Committee().Number != 0 {
		t.Fatalf("ceremony = %+v in committee %d, want the first one to wait", c, w.Committee().Number)
	}

	away.Start()
	w.Settle()
}

func TestSkippedMemberReturns(t *testing.T) {
	needMockCrypto(t)
	for _, how := range []string{"by a snapshot", "restored"} {
		t.Run(how, func(t *testing.T) {
			w := createFederation(t, Config{Founders: 4, IgnoreAlerts: true, Tuning: eagerPruning})
			away := w.Nodes[3]
			gaps := collect[replica.Gap](w, away)
			away.Stop()
			requestKey(w)
			wantKey(t, w, 1)
			for range 30 {
				w.Post(w.Nodes[0], 100)
				w.Run(10 * Second)
			}

			if how == "restored" {
				away.Restore(drivetest.Disk{}, Declared)
			}
			away.Start()
			w.Run(2 * Minute)
			w.Nodes[0].SwitchOff()
			wantSignature(t, away, "new")
			if len(*gaps) == 0 {
				t.Error("the member replayed the log, want a snapshot")
			}
		})
	}
}

func TestSkippedMemberIsReplaced(t *testing.T) {
	needMockCrypto(t)
	w := createFederation(t, Config{Founders: 4, IgnoreAlerts: true})
	dead := w.Nodes[0]
	dead.SwitchOff()
	requestKey(w)
	wantKey(t, w, 1)
	joiner := w.Join(dead)
	w.Settle()
	w.Nodes[1].SwitchOff()
	wantSignature(t, joiner, "new")
}

func TestSkippedMemberDealsInTheNextHandover(t *testing.T) {
	needMockCrypto(t)
	w := createFederation(t, Config{Founders: 4, IgnoreAlerts: true})
	away, dead := w.Nodes[0], w.Nodes[1]
	away.Stop()
	requestKey(w)
	wantKey(t, w, 1)

	dead.SwitchOff()
	away.Start()
	joiner := w.Join(dead)
	w.Settle()
	wantSignature(t, joiner, "new")
	wantAbsent(t, joiner, 0)
}

func TestHandoverSkipsNobodyAndInterruptsAKey(t *testing.T) {
	needMockCrypto(t)
	w := createFederation(t, Config{Founders: 4, IgnoreAlerts: true, Jobs: Range{10 * Second, 10 * Second}})
	away := w.Nodes[0]
	away.Stop()
	requestKey(w)
	w.Until("the key is being reshared", Hour, func() bool { return w.Nodes[1].waitsFor(keys.WaitDealings) })
	w.Rotate()
	if w.run(Hour, func() bool { return w.Committee().Number > 1 || hasKey(w, "new")() }) {
		t.Fatal("a ceremony finished, want both to wait for the offline member")
	}

	away.Start()
	w.Settle()
	if kind := recoveryRecord(away).Kind; kind != recovery.ChillDKG {
		t.Errorf("the key has a %s record, want one that everyone generated", kind)
	}
}

// withhold returns a tactic that never sends one kind of direct operation.
func withhold(kind uint8) Tactic {
	return Tactic{Name: "withhold a step", directOp: func(_ *agent, s *keysOp) bool { return s.kind != kind }}
}

// afterSkip returns a tactic that only modifies messages once a member has been skipped.
func afterSkip(tactic Tactic) Tactic {
	send := tactic.send
	tactic.send = func(a *agent, m *message) {
		if len(a.world.ledger.ceremony.Skipped) > 0 {
			send(a, m)
		}
	}
	return tactic
}

// withholdSignature never broadcasts the node's signature on the result of key generation.
var withholdSignature = Tactic{Name: "withhold the signature", send: func(_ *agent, m *message) {
	b, ok := parseBroadcast(m.protocol, m.body)
	if ok && b.kind == echoSend && strings.HasSuffix(b.topic, "/signature") {
		m.body = nil
	}
}}

// damage returns a tactic that flips a bit in one kind of direct operation, which invalidates its signature.
func damage(kind uint8) Tactic {
	return Tactic{Name: "damage a step", directOp: func(_ *agent, s *keysOp) bool {
		if s.kind == kind {
			s.body = slices.Clone(s.body)
			s.body[len(s.body)-1] ^= 1
		}
		return true
	}}
}

// withholdVotesAfterSkip stops voting for observations once a member has been skipped.
var withholdVotesAfterSkip = Tactic{Name: "withhold votes", withholdsObservation: func(a *agent, _ module.Hash) bool {
	return len(a.world.ledger.ceremony.Skipped) > 0
}}

// attackAfterSkip creates a key in a federation of four. An honest member is skipped and returns at once, which leaves
// room on the list for a faulty one. The honest member's share must work without the faulty member. A skip renumbers
// the members after it, so the faulty member gets a turn on each side. check inspects the end of each run.
func attackAfterSkip(t *testing.T, tactic Tactic, check func(t *testing.T, w *World, faulty *Node)) {
	for _, seat := range []int{0, 2} {
		t.Run(fmt.Sprint("faulty=", seat), func(t *testing.T) {
			w := createFederation(t, Config{Founders: 4, IgnoreAlerts: true, Jobs: Range{Second, Second}})
			w.checkOnlySafety()
			wantNoConvictions(t, w)
			faulty := w.Nodes[seat]
			away := w.Nodes[1]
			w.Corrupt(faulty, tactic)

			requestKey(w)
			away.Stop()
			waitForSkip(w)
			away.Start()
			wantKey(t, w, 2)

			faulty.SwitchOff()
			wantSignature(t, away, "new")
			check(t, w, faulty)
		})
	}
}

// TestDealerWithABadProofIsSkipped checks rule keys-13: the dealer is skipped, but not convicted.
func TestDealerWithABadProofIsSkipped(t *testing.T) {
	attackAfterSkip(t, SpoilEncryption, func(t *testing.T, w *World, faulty *Node) {
		if skipped := w.nodes(w.ledger.ceremony.Skipped); !slices.Equal(skipped, []*Node{faulty}) {
			t.Errorf("skipped = %v, want the dealer of the bad proof, %v", skipped, faulty)
		}
		if len(w.Evidence()) > 0 {
			t.Errorf("evidence = %v, want none", w.Evidence())
		}
	})
}

// TestFaultyMemberCannotBlockAKeyAfterASkip checks rules keys-12 and keys-13 with each step withheld or spoiled in
// turn.
func TestFaultyMemberCannotBlockAKeyAfterASkip(t *testing.T) {
	needMockCrypto(t)
	attacks := map[string]struct {
		tactic Tactic

		// isHarmless is true if the key may be created without skipping the faulty member.
		isHarmless, leavesEvidence bool
	}{
		"no broadcast":         {tactic: afterSkip(BroadcastToFew)},
		"two broadcasts":       {tactic: afterSkip(BroadcastTwice), isHarmless: true},
		"bad generated share":  {tactic: afterSkip(CheatInKeyGeneration), leavesEvidence: true},
		"no signature":         {tactic: afterSkip(withholdSignature)},
		"no direct operations": {tactic: Tactic{Name: "submit nothing", silences: keys.Name}},
		"no dealing":           {tactic: withhold(keysDealing)},
		"damaged dealing":      {tactic: damage(keysDealing)},
		"bad reshared share":   {tactic: CheatInResharing, leavesEvidence: true},
		"no transcript vote":   {tactic: withholdVotesAfterSkip, isHarmless: true},
		"false complaints":     {tactic: ForgeComplaints, isHarmless: true},
		"no acknowledgement":   {tactic: withhold(keysAck)},
		"bad acknowledgement":  {tactic: damage(keysAck)},
	}
	for name, attack := range attacks {
		t.Run(name, func(t *testing.T) {
			attackAfterSkip(t, attack.tactic, func(t *testing.T, w *World, faulty *Node) {
				if skipped := w.nodes(w.ledger.ceremony.Skipped); skipped[0] != faulty && !attack.isHarmless {
					t.Errorf("skipped = %v, want %v", skipped, faulty)
				}
				if attack.leavesEvidence && len(w.Evidence()) == 0 {
					t.Error("there is no evidence of the bad share")
				}
			})
		})
	}
}

// A dealer that is convicted while creating a key keeps its seat among four members. Unlike a conviction during a
// reconfiguration, this must not bar it from dealing, because the next handover may be months away.
func TestConvictionDuringAKeyDoesNotBlockALaterHandover(t *testing.T) {
	needMockCrypto(t)
	w := createFederation(t, Config{Founders: 4, IgnoreAlerts: true, Jobs: Range{Second, Second}})
	w.checkOnlySafety()
	cheat, away := w.Nodes[0], w.Nodes[1]
	convictions := collect[keys.DealerConvicted](w, w.Nodes[2])
	w.Corrupt(cheat, Tactic{Name: "cheat once", directOp: func(a *agent, s *keysOp) bool {
		return len(*convictions) > 0 || CheatInResharing.directOp(a, s)
	}})
	requestKey(w)
	away.Stop()
	w.Until("the dealer is convicted", Hour, func() bool { return len(*convictions) > 0 })
	away.Start()
	wantKey(t, w, 1)

	away.SwitchOff()
	joiner := w.Join(away)
	w.Run(Minute)
	cheat.try(func() (replica.Ticket, error) {
		return cheat.Core.Replica.Vote(cheat.Now(), w.ledger.lastProposal, true)
	})
	w.Until("the joiner is seated", Hour, joiner.IsMember)
}

// One faulty member sends its broadcast to three honest members, and the other claims that it was restored and can't
// echo (spec keys-2).
func TestFalseRestoreCannotBlockAKey(t *testing.T) {
	needMockCrypto(t)
	w := createFederation(t, Config{Founders: 7, IgnoreAlerts: true})
	w.checkOnlySafety()
	w.Corrupt(w.Nodes[0], Tactic{Name: "broadcast to three", send: func(_ *agent, m *message) {
		b, ok := parseBroadcast(m.protocol, m.body)
		if ok && b.kind == echoSend && strings.HasSuffix(b.topic, "/dealing") && !slices.Contains(w.Nodes[2:5], m.to) {
			m.body = nil
		}
	}})
	w.Corrupt(w.Nodes[1], Tactic{Name: "claim a restore", send: func(a *agent, m *message) {
		if b, ok := parseBroadcast(m.protocol, m.body); ok && b.kind == echoSend {
			claim := m.body[:len(named(keys.Name))+8] // the module and the ceremony number
			a.transmit(message{to: m.to, protocol: m.protocol, body: append(slices.Clone(claim), 0)})
		}
	}})
	requestKey(w)
	wantKey(t, w, 1)
}

// The faulty members take turns, so that each one only blocks once the other has been skipped.
func TestFaultyMembersCannotBlockAKeyInTurn(t *testing.T) {
	needMockCrypto(t)
	w := createFederation(t, Config{Founders: 7, IgnoreAlerts: true, Jobs: Range{Second, Second}})
	w.checkOnlySafety()
	wantNoConvictions(t, w)
	w.Corrupt(w.Nodes[0], SpoilEncryption, NeverAcknowledge)
	w.Corrupt(w.Nodes[1], Tactic{Name: "block second", directOp: func(_ *agent, s *keysOp) bool {
		return s.kind != keysAck || !slices.Contains(w.ledger.ceremony.Skipped, w.Nodes[0].ID)
	}})
	requestKey(w)
	w.Partition(w.Nodes[5:], keys.SkipAfter+30*Second)
	w.Until("two members are skipped", Hour, func() bool { return len(w.ledger.ceremony.Skipped) == 2 })
	wantKey(t, w, 6)
	if skipped := w.nodes(w.ledger.ceremony.Skipped); !slices.Equal(skipped, w.Nodes[:2]) {
		t.Errorf("skipped = %v, want the faulty members", skipped)
	}
}

// TestKeySurvivesRestartsAtEveryStep checks rule keys-13. A member that deals twice makes two different proofs, which
// must not count as cheating. The upgrade is for another module, because the keys module only has one version so far.
func TestKeySurvivesRestartsAtEveryStep(t *testing.T) {
	needMockCrypto(t)

	// Each step lists the wait reasons that a dealer goes through after the skip to get there.
	steps := map[string][]string{
		"key generation":   {keys.WaitGeneration},
		"before dealing":   {keys.WaitDealings},
		"after dealing":    {keys.WaitDealings, replica.WaitCommand},
		"transcript":       {keys.WaitTranscript},
		"acknowledgements": {keys.WaitAcks},
		"key proof":        {keys.WaitKeyProof},
	}
	restarts := map[string]func(w *World, dealer *Node){
		"crash": func(_ *World, dealer *Node) {
			dealer.Crash()
			dealer.Start()
		},
		"crash of all": func(w *World, _ *Node) {
			running := filter(w.Nodes, func(n *Node) bool { return n.process != nil })
			for _, n := range running {
				n.Crash()
			}
			for _, n := range running {
				n.Start()
			}
		},
		"upgrade": func(w *World, _ *Node) { w.Upgrade(0) },
	}

	for step, reasons := range steps {
		for how, restart := range restarts {
			t.Run(how+" at "+step, func(t *testing.T) {
				w, away, dealer := startKeyWithoutAMember(t)
				for _, reason := range reasons {
					w.Until("the step is due", Hour, func() bool { return dealer.waitsFor(reason) })
				}

				restart(w, dealer)
				wantKey(t, w, 0)

				w.Until("any upgrade is in force", Hour, w.hasUpgradedBoard)
				away.Start()
				w.Nodes[2].SwitchOff()
				wantSignature(t, away, "new")
			})
		}
	}
}

// TestDealerCanLoseItsDiskAtAnyStep checks rule keys-13 with a dealer that goes back to before it dealt, without saying
// so.
func TestDealerCanLoseItsDiskAtAnyStep(t *testing.T) {
	needMockCrypto(t)
	for _, reason := range []string{replica.WaitCommand, keys.WaitTranscript, keys.WaitAcks} {
		t.Run(reason, func(t *testing.T) {
			w, away, dealer := startKeyWithoutAMember(t)
			w.Until("the resharing starts", Hour, func() bool { return dealer.waitsFor(keys.WaitDealings) })
			backup := dealer.Backup()
			w.Until("the step is due", Hour, func() bool { return dealer.waitsFor(reason) })

			dealer.Restore(backup, Undeclared)
			dealer.Start()
			wantKey(t, w, 0)

			away.Start()
			w.Nodes[2].SwitchOff()
			wantSignature(t, away, "new")
		})
	}
}

// startKeyWithoutAMember runs a federation of four until one of the running members has seen the offline one skipped.
func startKeyWithoutAMember(t *testing.T) (w *World, away, dealer *Node) {
	w = createFederation(t, Config{Founders: 4, IgnoreAlerts: true, Jobs: Range{Second, Second}})
	w.checkOnlySafety()
	wantNoConvictions(t, w)
	away, dealer = w.Nodes[0], w.Nodes[1]
	started := collect[keys.CeremonyStarted](w, dealer)

	away.Stop()
	requestKey(w)
	w.Until("the ceremony restarts", Hour, func() bool { return len(*started) == 2 })
	return w, away, dealer
}

// TestRestoredMemberHelpsToSkipAnother checks rules keys-2 and keys-12. The restored member can't echo in the first
// ceremony, so while a faulty member doesn't either, nobody's broadcast is delivered.
func TestRestoredMemberHelpsToSkipAnother(t *testing.T) {
	needMockCrypto(t)
	w := createFederation(t, Config{Founders: 4, IgnoreAlerts: true})
	w.checkOnlySafety()
	wantNoConvictions(t, w)
	faulty, restored := w.Nodes[0], w.Nodes[1]
	w.Corrupt(faulty, WithholdEchoes, BroadcastToFew)
	requestKey(w)

	restored.Restore(drivetest.Disk{}, Declared)
	restored.Start()
	wantKey(t, w, 3)

	faulty.SwitchOff()
	wantSignature(t, restored, "new")
}

// TestPausedMembersCreateAKey checks that a pause (spec signer-17) doesn't affect rules keys-12 and keys-13.
func TestPausedMembersCreateAKey(t *testing.T) {
	needMockCrypto(t)
	w := funded(t, Config{Founders: 4, IgnoreAlerts: true}, Funds{})
	away := w.Nodes[0]
	away.Stop()
	for _, n := range w.Nodes[1:] {
		w.Pause(n, 5*Minute)
	}
	w.Run(10 * Second)

	requestKey(w)
	wantKey(t, w, 1)
	wantAbsent(t, w.Nodes[1], 1)

	away.Start()
	w.Run(5 * Minute)
	w.Nodes[1].SwitchOff()
	wantSignature(t, away, "new")
}

// TestKeyIsCreatedWhileTheFederationCloses checks rules keys-12 and bonds-14. The world checks that the skipped member
// gets its whole bond back.
func TestKeyIsCreatedWhileTheFederationCloses(t *testing.T) {
	needMockCrypto(t)
	w := funded(t, Config{Founders: 4, IgnoreAlerts: true}, Funds{Bonds: true})
	w.PayRest()
	away := w.Nodes[0]
	away.Sleep(5 * keys.SkipAfter)

	w.NewKey("new", keys.Bitcoin, keys.Options{})
	w.Close()

	wantAbsent(t, w.Nodes[1], 1)
	w.Nodes[1].SwitchOff()
	wantSignature(t, away, "new")
}

// TestSpareReplacesASkippedMember checks rules keys-12 and membership-11 with bonds. Being skipped doesn't get a member
// replaced, but staying silent does. The world checks that the spare has no share before then.
func TestSpareReplacesASkippedMember(t *testing.T) {
	needMockCrypto(t)
	t.Parallel()
	u := newUnattended(t, 4, 1, &Funds{Bonds: true})
	dead, spare := u.founders[0], u.spares[0]
	dead.SwitchOff()

	requestKey(u.World)
	wantKey(t, u.World, 1)
	u.wantNoPromotion(shortDay)

	u.wantReplaced(dead)
	u.Run(Minute)
	u.founders[1].SwitchOff()
	wantSignature(t, spare, "new")
}

// With a fixed delay, slow members would take turns being skipped, and every restart would lose all progress.
func TestSlowMembersCreateAKey(t *testing.T) {
	needMockCrypto(t)
	for name, jobs := range map[string]Range{"slow": {3 * Minute, 3 * Minute}, "erratic": {Second, 10 * Minute}} {
		t.Run(name, func(t *testing.T) {
			w := createFederation(t, Config{Founders: 4, IgnoreAlerts: true})
			w.checkOnlySafety()
			started := collect[keys.CeremonyStarted](w, w.Nodes[0])
			w.cfg.Jobs = jobs
			requestKey(w)
			isLive := func() bool { _, ok := w.Nodes[0].Core.Keys.Key("new"); return ok }
			took := w.Until("the key is live", Day, isLive)
			t.Logf("took %v and %d ceremonies", duration(took), len(*started))
		})
	}
}

// With one member offline and another withholding its echoes, no broadcast is delivered and everyone looks late.
func TestRestartsSlowDownWithTooManyFaults(t *testing.T) {
	needMockCrypto(t)
	w := createFederation(t, Config{Founders: 4, IgnoreAlerts: true})
	w.checkOnlySafety()
	started := collect[keys.CeremonyStarted](w, w.Nodes[2])
	w.Corrupt(w.Nodes[0], WithholdEchoes)
	requestKey(w)
	w.Nodes[1].Stop()

	// The tenth restart is due after 1 + 2 + … + 10 = 55 minutes.
	w.Run(Hour)
	if restarts := len(*started) - 1; restarts != 10 {
		t.Errorf("the ceremony restarted %d times in an hour, want 10", restarts)
	}

	w.Nodes[1].Start()
	wantKey(t, w, 11)
}

// A member can't take itself off the list, so being on it must not make the member overdue (spec membership-3).
func TestSkippedMemberOwesNothing(t *testing.T) {
	needMockCrypto(t)
	w := createFederation(t, Config{Founders: 4, IgnoreAlerts: true, Jobs: Range{5 * Second, 5 * Second}})
	away := w.Nodes[0]
	away.Stop()
	requestKey(w)
	waitForSkip(w)
	away.Start()
	w.Run(Second)
	w.Until("the key is usable", Hour, func() bool {
		for _, wait := range w.Nodes[1].Core.Waits(w.Nodes[1].Now()) {
			isStep := slices.Contains([]string{keys.WaitGeneration, keys.WaitDealings, keys.WaitAcks}, wait.Reason)
			if isStep && slices.Contains(wait.Members, away.ID) {
				t.Fatalf("the skipped member owes the step %q", wait.Reason)
			}
		}
		return hasKey(w, "new")()
	})
}

// A member can start a reconfiguration on its own if the committee is above the floor (spec membership-2). New keys
// then wait for every other member, as they do during any reconfiguration.
func TestLeavingMemberMakesAKeyWait(t *testing.T) {
	needMockCrypto(t)
	w := createFederation(t, Config{Founders: 5, IgnoreAlerts: true})
	w.checkOnlySafety()
	departures := collect[membership.Departing](w, w.Nodes[2])
	w.Nodes[0].Stop()
	requestKey(w)
	w.Leave(w.Nodes[1])
	if w.run(Hour, hasKey(w, "new")) || len(*departures) != 1 {
		t.Fatalf("departures = %v, want one that the key waits for", *departures)
	}
	w.Nodes[0].Start()
	wantKey(t, w, 1)
}

// With a delay that's shorter than a job, skips race with every step, with the next queued key and with a handover.
func TestSkipsRaceWithOtherSteps(t *testing.T) {
	needMockCrypto(t)
	for seed := *start; seed < *start+*seeds; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			cfg := Config{Seed: seed, Founders: 4, IgnoreAlerts: true, Jobs: Range{0, 2 * Second}, Tuning: eagerPruning}
			cfg.Tuning.SkipAfter = func(module.MemberID) Time { return Second / 4 }
			w := createFederation(t, cfg)
			w.checkOnlySafety()
			wantNoConvictions(t, w)
			started := collect[keys.CeremonyStarted](w, w.Nodes[1])

			names := []string{"a", "b", "c"}
			for _, name := range names {
				w.NewKey(name, keys.Bitcoin, keys.Options{Majority: name == "b"})
			}
			w.Until("a member is skipped", Hour, func() bool {
				return slices.ContainsFunc(*started, func(c keys.CeremonyStarted) bool { return len(c.Skipped) > 0 })
			})
			w.Run(w.draw(Range{0, Minute}))
			w.Rotate()
			w.Until("the handover is complete", Hour, func() bool { return w.Committee().Number == 2 })
			for _, name := range names {
				w.Until("the key is usable", Hour, hasKey(w, name))
			}

			w.Nodes[0].SwitchOff()
			for _, name := range names {
				wantSignature(t, w.Nodes[1], name)
			}
		})
	}
}

// The faulty members block and cheat at random, while honest members crash or are cut off for long enough to be
// skipped. The world checks that every honest member can compute its share.
func TestRandomWorldsWithSkips(t *testing.T) {
	needMockCrypto(t)
	for seed := *start; seed < *start+*seeds; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			founders := []int{4, 7, 4, 6}[seed%4]
			cfg := Config{Seed: seed, Founders: founders, IgnoreAlerts: true, Jobs: Range{0, 5 * Second}}
			w := createFederation(t, cfg)
			w.checkOnlySafety()
			wantNoConvictions(t, w)
			blocking := []Tactic{
				BroadcastToFew, BroadcastSelectively, WithholdEchoes, HideBehindBundles, SpoilEncryption,
				NeverAcknowledge, withhold(keysDealing), ForgeComplaints,
			}
			if founders == 3*protocols.MaxFaulty(founders)+1 { // Otherwise, a conviction starts a reconfiguration.
				blocking = append(blocking, CheatInResharing, afterSkip(CheatInKeyGeneration))
			}
			delaying := filter(DelayingTactics(), func(tactic Tactic) bool { return !tactic.isCostly })
			for _, i := range w.random.Perm(founders)[:protocols.MaxFaulty(founders)] {
				w.Corrupt(w.Nodes[i], pick(w, blocking), pick(w, blocking), pick(w, delaying))
			}
			honest := filter(w.Nodes, (*Node).IsHonest)

			requestKey(w)
			for range 8 {
				w.restartStream()
				n, d := pick(w, honest), w.draw(Range{Second, 4 * Minute})
				if w.chance(2) {
					w.Partition([]*Node{n}, d)
					w.Run(d)
				} else {
					n.Crash()
					w.Run(d)
					n.Start()
				}
				w.Run(w.draw(Range{0, 20 * Second}))
			}
			w.Until("the key is usable", 2*Hour, hasKey(w, "new"))
			t.Logf("%d ceremonies, the last without %v", w.ledger.ceremony.Number-2, w.nodes(w.ledger.ceremony.Skipped))
			wantSignature(t, honest[0], "new")
		})
	}
}
