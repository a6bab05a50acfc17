package sim

import (
	"bytes"
	"errors"
	"maps"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/crypto/reshare"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/modules/signer"
	"github.com/frostfed/frostfed/internal/protocols/channels"
	"github.com/frostfed/frostfed/internal/protocols/consensus"
	"github.com/frostfed/frostfed/internal/protocols/overlay"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/acked"
	"github.com/frostfed/frostfed/protocols/echo"
	"github.com/frostfed/frostfed/protocols/evidence"
	"github.com/frostfed/frostfed/protocols/frost/dkg"
	"github.com/frostfed/frostfed/protocols/frost/sign"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// TestLivenessUnderDelayingAttacks checks rules replica-8 and replica-9: every kind of work meets its deadline while
// one of four members uses every tactic that doesn't leave evidence.
func TestLivenessUnderDelayingAttacks(t *testing.T) {
	needMockCrypto(t)
	w := createFederation(t, Config{Founders: 4, Tuning: eagerPruning})
	faulty, leaver := w.Nodes[0], w.Nodes[1]
	w.Corrupt(faulty, filter(DelayingTactics(), func(t Tactic) bool { return !t.isCostly })...)

	for range 4 {
		w.Publish(1000, 20*Second)
		w.Sign(w.Author(), "k")
	}
	w.Post(w.Author(), 300_000)
	joiner := w.Join(leaver)
	w.Settle()

	wantSignature(t, joiner, "k")
	if !faulty.IsMember() {
		t.Errorf("members = %v, want %v to stay", w.Members(), faulty)
	}
	if proofs := len(w.Evidence()); proofs > 0 {
		t.Errorf("honest nodes have %d proofs, want none", proofs)
	}
}

// TestFalseBundlesStallNoKeyGeneration checks rule keys-2. In one of the four ceremonies, the faulty member is also
// first in line to submit the key record.
func TestFalseBundlesStallNoKeyGeneration(t *testing.T) {
	needMockCrypto(t)
	w := createFederation(t, Config{Founders: 4})
	w.Corrupt(w.Nodes[0], ForgeBundles, HideBehindBundles)

	for range 4 {
		next := w.Committee().Number + 1
		w.Rotate()
		w.Until("the next committee has its key", Minute, func() bool { return w.Committee().Number == next })
		w.Settle()
	}

	if len(w.Members()) != 4 {
		t.Errorf("members = %v, want all four", w.Members())
	}
	if w.ledger.faults[echo.FaultMalformed] > 0 {
		t.Errorf("honest nodes reported faults %v, want well-formed lies", w.ledger.faults)
	}
}

// TestFalseNoticesNeitherStallNorLoadALeader checks rule replica-8 with two faulty members out of seven. Honest
// members' large commands don't depend on their notices, and their notices can't make an honest leader propose a
// version that only it has.
func TestFalseNoticesNeitherStallNorLoadALeader(t *testing.T) {
	needMockCrypto(t)
	w := createFederation(t, Config{Founders: 7})
	notices := 0
	watch := Tactic{Name: "watch", receive: func(_ *agent, m channels.Received) {
		if notice, ok := parseLog(m.Protocol, m.Body, logHold); ok && !w.Members()[notice.body[0]].IsHonest() {
			notices++
		}
		if part, _ := parsePart(m.Protocol, m.Body); len(part) > largeCommand && w.byID[m.From].IsHonest() {
			t.Errorf("%v uploads a large part, want it to propose only what a quorum holds", w.byID[m.From])
		}
	}}
	neverPropose := Tactic{Name: "never propose", propose: func(*agent, []command) []command { return nil }}
	w.Corrupt(w.Nodes[0], SplitHolders, KeepBusy, neverPropose, watch)
	w.Corrupt(w.Nodes[1], SplitHolders, KeepBusy, neverPropose, watch)

	w.Run(10 * Second)
	if notices == 0 {
		t.Error("no notice about a faulty member's command, want the attack to cause some")
	}

	// A forged notice can be true by chance, so one of the two withholds its notices.
	w.Corrupt(w.Nodes[0], ForgeNotices)
	w.Corrupt(w.Nodes[1], Tactic{Name: "withhold notices", send: func(_ *agent, m *message) {
		if _, ok := parseLog(m.protocol, m.body, logHold); ok {
			m.body = nil
		}
	}})
	for _, n := range w.Nodes[2:] {
		w.Post(n, 2*largeCommand)
	}
	w.Settle()

	if w.ledger.faults[replica.FaultBadMessage] > 0 {
		t.Errorf("honest nodes reported faults %v, want well-formed lies", w.ledger.faults)
	}
}

// TestSpoiledFloodsCutNobodyOff puts the honest members on a line. The faulty member is linked to everyone and drops
// whatever is routed through it. The line stalls for a while, so floods start and the forged copies arrive first.
func TestSpoiledFloodsCutNobodyOff(t *testing.T) {
	needMockCrypto(t)
	w := createFederation(t, Config{Founders: 5, Line: true})
	w.Corrupt(w.Nodes[0], SpoilFloods)
	w.Run(10 * Second)

	w.Stall(w.Nodes[2], w.Nodes[3], 10*Second)
	w.Rotate()
	w.Settle()

	wantSignature(t, w.Nodes[1], "k")
	if w.ledger.faults[overlay.FaultSignature] == 0 {
		t.Errorf("honest nodes reported faults %v, want a changed flood among them", w.ledger.faults)
	}
}

// TestBusyFaultyMemberDelaysNoCommand checks rule replica-8: when only one large command fits in an entry, members take
// turns, even though the faulty member censors the others and always has a large command of its own.
func TestBusyFaultyMemberDelaysNoCommand(t *testing.T) {
	needMockCrypto(t)
	w := createFederation(t, Config{Founders: 4})
	w.Corrupt(w.Nodes[0], FillEntries, KeepBusy, Censor)
	w.Run(Second)

	for _, n := range w.Nodes[1:] {
		w.Post(n, 1<<20)
	}
	w.Settle()
}

// TestMessagesThatFewApproveAreNotSigned checks rule signer-3: a faulty proposer gets a signature if and only if t-f
// honest validators approve, however slowly they answer.
func TestMessagesThatFewApproveAreNotSigned(t *testing.T) {
	level.Need(t, level.CI)
	w := createFederation(t, Config{Founders: 4, Validators: Range{Second, 3 * Minute}})
	faulty := w.Nodes[0]
	w.Corrupt(faulty)

	byOne := w.propose(faulty, "k", w.newMessage(approvedBy(1)))
	byTwo := w.propose(faulty, "k", w.newMessage(approvedBy(1, 2)))
	w.Run(5 * Minute)

	if byOne.State != signer.Refused {
		t.Errorf("one honest approval gave %v, want refused", byOne.State)
	}
	if byTwo.State != signer.Signed {
		t.Errorf("two honest approvals gave %v, want signed", byTwo.State)
	}
}

// TestLeaderThatVotesTwiceCannotForkAHandover checks rules consensus-1 and membership-6: the honest members stay on one
// log even though the leader sends each of them a different entry with its precommit, and the network delays their
// votes to each other.
func TestLeaderThatVotesTwiceCannotForkAHandover(t *testing.T) {
	needMockCrypto(t)
	w := createFederation(t, Config{Founders: 4})
	cheat := w.Nodes[0]
	w.Corrupt(cheat, VoteTwice, KeepBusy)

	rotation := w.Rotate()
	w.Until("the rotation begins", Minute, rotation.IsDone)
	for range 10 {
		w.Stall(w.Nodes[1], w.Nodes[2], Second/2)
		w.Stall(w.Nodes[3], w.Nodes[2], Second/2)
		w.Run(Second)
	}

	w.Until("the double votes are proved", 5*Minute, func() bool { return len(w.Evidence()) > 0 })
	w.Join(cheat)
	w.Until("the cheat is replaced", 5*Minute, func() bool { return !cheat.IsMember() })
	w.Settle()
}

// TestEachTacticHasItsEffect makes sure the adversary hasn't become harmless, which would happen if honest nodes
// dropped its messages after a format change. Each case also checks that its signatures and messages are well formed.
func TestEachTacticHasItsEffect(t *testing.T) {
	needMockCrypto(t)
	skipped := func(reason error) func(*World, []replica.Skipped) bool {
		return func(_ *World, events []replica.Skipped) bool {
			return slices.ContainsFunc(events, func(e replica.Skipped) bool { return errors.Is(e.Err, reason) })
		}
	}
	received := func(kind byte) func(*World, []replica.Skipped) bool {
		return func(w *World, _ []replica.Skipped) bool {
			return slices.ContainsFunc(w.Nodes[0].agent.received, func(r channels.Received) bool {
				m, ok := parseLog(r.Protocol, r.Body, logConsensus)
				return ok && m.body[0] == kind
			})
		}
	}

	cases := []struct {
		tactics   []Tactic
		hasEffect func(*World, []replica.Skipped) bool
	}{
		{[]Tactic{AddRandomOps, Censor}, func(w *World, events []replica.Skipped) bool {
			proposals := slices.Collect(maps.Values(w.Nodes[0].agent.proposals))
			isRewritten := func(e entry) bool {
				return slices.ContainsFunc(proposals, func(raw []byte) bool { return bytes.Equal(raw, e.encode()) })
			}
			return len(events) > 0 && slices.ContainsFunc(w.ledger.entries, isRewritten)
		}},
		{[]Tactic{WithholdParts, VaryCommands}, received(kindWant)},
		{[]Tactic{WantAllParts}, received(kindPart)},
		{[]Tactic{ForgeCompactEntries}, received(kindWant)},
		{[]Tactic{ForgePolls}, func(w *World, _ []replica.Skipped) bool {
			return w.ledger.faults[acked.FaultBadAck] > 0 && w.ledger.faults[acked.FaultMalformed] == 0
		}},
		{[]Tactic{FillQuotas}, skipped(replica.ErrOverQuota)},
		{[]Tactic{ForgeComplaints}, skipped(reshare.ErrComplaint)},
		{[]Tactic{Replay}, func(w *World, _ []replica.Skipped) bool {
			return w.ledger.faults[consensus.FaultInvalidEntry] > 0
		}},
		{[]Tactic{ClaimFarSlots}, func(w *World, _ []replica.Skipped) bool {
			return w.Nodes[1].waitsFor(replica.WaitEntries, replica.WaitSnapshot)
		}},
		{[]Tactic{SeekFewApprovals, FlipVotes}, func(w *World, _ []replica.Skipped) bool {
			hasState := func(state signer.State) bool {
				return slices.ContainsFunc(w.signings, func(s *Signing) bool { return s.State == state })
			}
			return hasState(signer.Signed) && hasState(signer.Refused) && w.ledger.opened[w.Nodes[0]] > 3
		}},
	}

	for _, c := range cases {
		t.Run(c.tactics[0].Name, func(t *testing.T) {
			w := createFederation(t, Config{Founders: 4, Jobs: Range{0, 2 * Second}})
			events := collect[replica.Skipped](w, w.Nodes[1])
			w.Corrupt(w.Nodes[0], append(c.tactics, KeepBusy)...)

			for i := 0; i == 0 || !c.hasEffect(w, *events); i++ {
				if i == 20 {
					t.Fatalf("%v had no effect in %d entries", c.tactics, w.Entries())
				}
				w.Rotate()
				w.Settle()
			}

			malformed := w.ledger.faults[consensus.FaultBadSignature] + w.ledger.faults[replica.FaultBadCommand] +
				w.ledger.faults[replica.FaultBadMessage] + w.ledger.faults[consensus.FaultMalformed]
			if malformed > 0 && c.tactics[0].Name != Replay.Name {
				t.Errorf("honest nodes reported faults %v, want well-formed messages", w.ledger.faults)
			}
		})
	}
}

// TestEvidenceOfRealCheatingVerifiesForAnOutsider checks rule membership-3: each kind of cheating produces a file that
// an outsider can verify without other data. The cheating member is removed, and the key can still sign.
func TestEvidenceOfRealCheatingVerifiesForAnOutsider(t *testing.T) {
	needMockCrypto(t)
	cases := []struct {
		tactic Tactic
		kind   string
	}{
		{CheatInResharing, evidence.KindBadDealing},
		{CheatInKeyGeneration, dkg.FaultShare},
		{BroadcastTwice, echo.FaultEquivocation},
		{SignBadly, sign.FaultBadPartial},
		{VoteTwice, consensus.FaultRepeatedDoubleVote},
	}

	for _, c := range cases {
		t.Run(c.tactic.Name, func(t *testing.T) {
			w := createFederation(t, Config{Founders: 5, Jobs: Range{200, 300}, Validators: Range{Second, Second}})
			cheat := w.Nodes[0]
			w.Corrupt(cheat, c.tactic)
			w.Run(Second)

			w.Sign(w.Nodes[1], "k")
			w.Rotate()
			if c.kind == consensus.FaultRepeatedDoubleVote {
				w.Until("the double votes are proved", 5*Minute, func() bool { return len(w.Evidence()) > 0 })
				w.Join(cheat) // The log leaves this decision to the operators.
			}
			w.Until("the cheat has gone", 5*Minute, func() bool { return !cheat.IsMember() })
			wantSignature(t, w.Author(), "k")

			file := w.Evidence()[0].PEM()
			verdict, err := verifyFile(file)
			must.Succeed(t, "verify the file as an outsider", err)
			if verdict.Culprit != cheat.ID {
				t.Errorf("the culprit is %v, want %v", w.byID[verdict.Culprit], cheat)
			}
			if verdict.Kind != c.kind {
				t.Errorf("the offense is %s, want %s", verdict.Kind, c.kind)
			}
			if verdict.Federation != w.Charter.ID() {
				t.Errorf("the federation is %x, want %x", verdict.Federation, w.Charter.ID())
			}
		})
	}
}

// TestCheatedReceiverThatIsOfflineComplainsWhenItReturns checks rules keys-4 and keys-5: the handover waits for every
// receiver, so a bad share is detected no matter how late its victim checks.
func TestCheatedReceiverThatIsOfflineComplainsWhenItReturns(t *testing.T) {
	needMockCrypto(t)
	w := createFederation(t, Config{Founders: 5, Jobs: Range{100, 200}})
	cheat, victim := w.Nodes[0], w.Nodes[3]
	convictions := collect[keys.DealerConvicted](w, victim)
	w.Corrupt(cheat, CheatInResharing)

	rotation := w.Rotate()
	w.Until("the rotation begins", Minute, rotation.IsDone)
	victim.Stop()
	w.Run(Hour)
	victim.Start()
	w.Settle()

	if len(*convictions) != 1 {
		t.Fatalf("the convictions are %v, want one", *convictions)
	}
	if cheat.IsMember() {
		t.Fatalf("members = %v, want %v removed", w.Members(), cheat)
	}

	w.Nodes[1].SwitchOff() // The victim's share is needed from now on.
	wantSignature(t, victim, "k")
}

// TestBlockerIsNamedAndOverdueAfterThreeDays checks rule membership-3: a member that keeps sending but never
// acknowledges is identified immediately and replaced by the operators after three days, while signing continues.
func TestBlockerIsNamedAndOverdueAfterThreeDays(t *testing.T) {
	needMockCrypto(t)
	hour, day, tuning := timeouts()
	w := createFederation(t, Config{Founders: 5, Tuning: tuning})
	blocker, honest := w.Nodes[0], w.Nodes[1]
	w.Corrupt(blocker, NeverAcknowledge, Censor)

	w.Rotate()
	w.Run(Minute)

	waits := honest.Core.Waits(honest.Now())
	wait := xslices.Find(waits, func(wait module.Wait) bool { return wait.Reason == keys.WaitAcks })
	if !slices.Equal(wait.Members, []module.MemberID{blocker.ID}) {
		t.Errorf("%v waits for the acknowledgements of %v, want only %v", honest, w.nodes(wait.Members), blocker)
	}
	wantSignature(t, honest, "k")

	took := w.Until("the blocker has gone", 4*day, func() bool { return !blocker.IsMember() })
	if took < 3*day-hour || took > 3*day+hour+logLimit {
		t.Errorf("the blocker was removed after %v, want three days", duration(took))
	}
}

// TestFaultyPendingMembersDelayAnHonestPendingMemberByHours checks rules membership-3 and membership-5: each blocking
// pending member is dropped after six hours, and the honest one in the same next committee gets its seat.
func TestFaultyPendingMembersDelayAnHonestPendingMemberByHours(t *testing.T) {
	needMockCrypto(t)
	hour, _, tuning := timeouts()
	w := createFederation(t, Config{Founders: 4, Tuning: tuning})
	dropped := collect[membership.Dropped](w, w.Nodes[0])
	for _, tactic := range []Tactic{NeverAcknowledge, BroadcastToFew} {
		w.JoinFaulty(nil, tactic)
		w.Run(Minute)
	}

	joiner := w.Join(nil)
	took := w.Until("the honest pending member is seated", 13*hour, joiner.IsMember)

	if len(*dropped) != 2 {
		t.Errorf("%d pending members were dropped, want two", len(*dropped))
	}
	if len(w.Members()) != 5 {
		t.Errorf("members = %v, want five", w.Members())
	}
	if took < 5*hour {
		t.Errorf("the honest pending member was seated after %v, want at least %v", duration(took), duration(5*hour))
	}
}

// TestWithheldBlobComesFromOtherVoters checks rules replica-5 and replica-9: a member that hasn't seen a decided
// observation fetches it even though the first voter won't serve it.
func TestWithheldBlobComesFromOtherVoters(t *testing.T) {
	level.Need(t, level.CI)
	w := createFederation(t, Config{Founders: 4})
	w.Corrupt(w.Nodes[0], WithholdBlobs)

	w.Publish(100_000, Minute)
	w.Settle()
	if !slices.ContainsFunc(w.Nodes, func(n *Node) bool { return n.newsSeen == 0 }) {
		t.Error("all nodes saw the item themselves, want one that had to fetch it")
	}
}

// TestLeaverStaysUntilTheNextCommitteeHasDecided checks rule membership-7. Only the leaving member sees the precommits
// for the closing entry, because its own frames are lost and the faulty member withholds its precommit. The others
// depend on it to catch up.
func TestLeaverStaysUntilTheNextCommitteeHasDecided(t *testing.T) {
	level.Need(t, level.CI)
	w := createFederation(t, Config{Founders: 4})
	faulty, leaver, others := w.Nodes[0], w.Nodes[1], w.Nodes[2:4]
	isClosing := func(n *Node) bool { return n.Core.Membership.NextMembers() != nil }
	hasHandedOver := func(n *Node) bool { return n.Core.Replica.Committee().Number == 2 }
	w.Corrupt(faulty, Tactic{Name: "strand", send: func(_ *agent, m *message) {
		v, _ := parseVote(m.protocol, m.body)
		if (isClosing(faulty) || hasHandedOver(faulty)) && v.kind != prevote && v.kind != kindRoundChange {
			m.body = nil
		}
	}})

	joiner := w.Join(leaver)
	w.Until("the closing entry is due", Minute, func() bool { return isClosing(leaver) })
	for _, n := range append(slices.Clone(others), joiner) {
		w.Stall(leaver, n, Minute)
	}
	w.Until("the leaver has applied the closing entry", Minute, func() bool { return hasHandedOver(leaver) })
	w.Partition([]*Node{leaver}, Minute)
	w.Run(Minute)
	if slices.ContainsFunc(others, hasHandedOver) {
		t.Fatal("a remaining member handed over without the leaving one, want the attack to block it")
	}

	w.Settle()
	wantSignature(t, joiner, "k")
}

// approvedBy returns the first byte of a message that the nodes at these positions approve; see Node.approves.
func approvedBy(positions ...int) byte { return bitsAt(positions) }

// certificateHeader encodes the start of a certificate for round 0: the round, and the bit set of the signers. These
// are given by their positions in the committee, from 0 to 7. The caller appends their signatures.
func certificateHeader(signers ...int) []byte {
	const roundSize = 4
	header := make([]byte, roundSize+protocols.MaxMembers/8)
	header[roundSize] = bitsAt(signers)
	return header
}

// bitsAt returns the byte in which the bits at these positions, from 0 to 7, are set.
func bitsAt(positions []int) byte {
	var set byte
	for _, i := range positions {
		set |= 1 << i
	}
	return set
}
