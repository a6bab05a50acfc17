package keys

import (
	"bytes"
	"fmt"
	"runtime"
	"slices"
	"testing"
	"weak"

	"github.com/frostfed/frostfed/crypto/reshare"
	"github.com/frostfed/frostfed/crypto/rfc9591"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/recording"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/evidence"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// TestSessionsContainUpTo32KeysOfOneSuite checks rules keys-3 and keys-10. With four members both thresholds are 3, but
// they may differ in the next committee.
func TestSessionsContainUpTo32KeysOfOneSuite(t *testing.T) {
	keys := make([]Key, 37)
	keys[1].Suite, keys[34].Suite = rfc9591.P256, rfc9591.P256
	keys[2].DoubleSignProtection, keys[36].Majority = true, true
	first := []int{0}
	for i := 2; i <= 32; i++ {
		first = append(first, i)
	}
	got := xslices.Map(planSessions(keys, 4), func(s *session) []int { return s.keys })
	if want := [][]int{first, {1, 34}, {33, 35}, {36}}; !slices.EqualFunc(got, want, slices.Equal) {
		t.Errorf("planSessions = %v, want %v", got, want)
	}
}

// TestLargestSessionFitsTheLog checks rule keys-3: with 128 members, a dealing fits in a command and a record fits in a
// blob.
func TestLargestSessionFitsTheLog(t *testing.T) {
	const n = protocols.MaxMembers
	threshold := protocols.Threshold(n)
	params := reshare.Params{OldThreshold: threshold, NewThreshold: threshold}
	var key reshare.Key
	for i := range n {
		_, x := evenKey([32]byte{1, byte(i)})
		key.Public = append([]byte{2}, x...)
		key.PublicShares = append(key.PublicShares, key.Public)
		params.Receivers = append(params.Receivers, [33]byte(key.Public))
	}
	params.Keys = slices.Repeat([]reshare.Key{key}, keysPerSession)
	session, err := reshare.NewSession(params)
	if err != nil {
		t.Fatalf("NewSession: %v", err)
	}
	dealing := directOp{op: opDealing, body: make([]byte, session.DealingSize())}.encode()
	if len(dealing) > replica.MaxDirectOpSize {
		t.Errorf("the largest dealing has %d bytes, want at most %d", len(dealing), replica.MaxDirectOpSize)
	}

	// Besides a dealing, a record contains each key and, per member, at most a host key, a nonce and an
	// acknowledgement.
	data := make([]byte, session.DealingSize()+33*keysPerSession+n*(33+37+reshare.AckSize))
	if size := len(record{keys: params.Keys, data: data}.encode()); size+1024 > module.MaxBlobSize {
		t.Errorf("the largest record has %d bytes, want at most %d", size, module.MaxBlobSize-1024)
	}
	if size := len(directOp{op: opComplaint, body: make([]byte, reshare.ComplaintSize)}.encode()); size > 128 {
		t.Errorf("a complaint has %d bytes, want at most 128", size)
	}
}

// TestKeysBeyondOneSessionAreInherited checks rule keys-3: 33 Bitcoin keys go through two sessions, twice.
func TestKeysBeyondOneSessionAreInherited(t *testing.T) {
	level.Need(t, level.CI)
	c := createFederation(t, 2)
	for i := range keysPerSession {
		c.decide(Name, NewKeyProposal(fmt.Sprint("key", i), Bitcoin, Options{}))
	}
	c.waitUsable(fmt.Sprint("key", keysPerSession-1))
	before := c.witness().state.Keys()
	for _, next := range []string{"treasury/2", "treasury/3"} {
		c.decide(membership.Name, membership.RotateProposal(c.witness().replica.Committee().Number))
		c.waitUsable(next)
	}
	for _, i := range []int{0, 1, keysPerSession - 1, keysPerSession} {
		c.mustSign(before[i])
	}
	if got := len(c.witness().state.Blobs()); got != 3 {
		t.Errorf("the state lists %d blobs, want the records of two sessions and of the fresh key", got)
	}
	if got, keys := len(c.witness().state.Snapshot()), len(before)+2; got > 135*keys {
		t.Errorf("the snapshot of %d keys has %d bytes, want at most 135 for each", keys, got)
	}
}

// TestMajorityKeyKeepsItsThreshold checks rule keys-10, from key generation through resharing: 3 of 5 sign, then 4 of
// 6, then 4 of 7.
func TestMajorityKeyKeepsItsThreshold(t *testing.T) {
	level.Need(t, level.CI)
	c := createFederation(t, 5)
	c.decide(Name, NewKeyProposal("a", Bitcoin, Options{Majority: true}))
	c.decide(Name, NewKeyProposal("b", rfc9591.Ed25519, Options{Majority: true}))
	for i, want := range []int{3, 4} {
		if i > 0 {
			c.join("")
		}
		c.mustSign(c.waitUsable("treasury/1"))
		for _, name := range []string{"a", "b"} {
			key := c.waitUsable(name)
			if got := key.Threshold(5 + i); got != want {
				t.Errorf("key %s has %+v and needs %d of %d, want %d", name, key.Options, got, 5+i, want)
			}
			c.mustSign(key)
		}
	}
}

// TestOnlyTheFirstValidDealingsOfMembersCount checks rule keys-3.
func TestOnlyTheFirstValidDealingsOfMembersCount(t *testing.T) {
	s := newStage(t)
	session, params := s.session(0)
	good := s.dealing(0, 1)
	s.want("a dealing from a pending member", s.apply(4, good.encode()), ErrSender)
	s.want("another member's dealing", s.apply(2, good.encode()), module.ErrForged)
	stolen := s.members[2].signDealing(params, good)
	s.want("a stolen, re-signed dealing", s.apply(2, stolen.encode()), module.ErrForged)

	unsigned := good
	otherSession := good
	otherCeremony := good
	noSession := good
	unsigned.signature[0] ^= 1
	otherSession.session = 1
	noSession.session = 2
	otherCeremony.ceremony--
	s.want("a dealing without its signature", s.apply(1, unsigned.encode()), module.ErrForged)
	s.want("a dealing for another session", s.apply(1, otherSession.encode()), module.ErrForged)
	s.want("a dealing for an unknown session", s.apply(1, noSession.encode()), ErrStale)
	s.want("a dealing for another ceremony", s.apply(1, otherCeremony.encode()), ErrStale)

	s.deal(0, 3, 1)
	s.wantIgnored("a second dealing from one member", 1, s.badDealing(0, 1, 4).encode())
	s.deal(0, 0)
	s.wantIgnored("dealing number t+1", 2, s.dealing(0, 2).encode())
	got := xslices.Map(session.dealings, func(d *dealing) int { return d.dealer })
	if want := []int{3, 1, 0}; !slices.Equal(got, want) {
		t.Errorf("dealers = %v, want %v", got, want)
	}
}

// TestTranscriptIsDecidedOnceForItsDealings checks rule keys-3: the observation identifies the dealings that it
// aggregates.
func TestTranscriptIsDecidedOnceForItsDealings(t *testing.T) {
	other := newStage(t)
	other.deal(0, 0, 1, 3)
	s := newStage(t)
	s.deal(0, 0, 1, 2)
	s.want("the transcript of other dealings", s.observe(other.respond(0, 0).observation), ErrStale)
	observation := s.respond(0, 0).observation
	s.want("the transcript as a proposal", s.proposal(9, observation), ErrMalformed)
	s.want("the transcript", s.observe(observation), nil)
	s.want("the transcript again", s.observe(observation), ErrStale)
}

// TestStepsOutOfOrderAreRefused sends transcripts and an acknowledgement that no session is waiting for. Any member can
// send these, so they must not crash the node or change its state (spec keys-3).
func TestStepsOutOfOrderAreRefused(t *testing.T) {
	s := newStage(t)
	ceremony := s.state.running.number
	session, _ := s.session(0)
	observe := func(ceremony uint64, index int) error {
		o := transcriptObservation{ceremony: ceremony, session: index, dealingsID: session.dealingsID()}
		return s.observe(codec.Write(o.layout))
	}

	s.deal(0, 0, 1)
	s.want("a transcript of too few dealings", observe(ceremony, 0), ErrStale)

	s.deal(0, 2)
	s.want("a transcript for an earlier ceremony", observe(ceremony-1, 0), ErrStale)
	s.want("a transcript for an unknown session", observe(ceremony, 2), ErrStale)
	s.want("an acknowledgement before the transcript", s.apply(0, s.ack(0, 0).encode()), ErrStale)

	s.acknowledge(0, 0, 1, 2, 3, 4)
	s.want("a transcript for a complete session", observe(ceremony, 0), ErrStale)
}

// TestDealerThatCheatsAnOfflineMemberIsConvicted checks rules keys-4 and keys-5: the handover waits for the victim,
// which complains when it comes back. The ceremony then completes with another dealing, and the cheater is removed.
func TestDealerThatCheatsAnOfflineMemberIsConvicted(t *testing.T) {
	const cheat, victim = 0, 3
	c := createFederation(t, 4)
	key := c.newKey("bridge", Bitcoin)

	// The victim takes part in key generation, but goes offline before anyone deals.
	for i := range 4 {
		c.setTamper(i, withhold(opDealing))
	}
	c.start(c.addNode())
	c.admit(4, "")
	c.waitFor(timeLimit, "the key record", func(n *node) bool {
		return n.state.running != nil && n.state.running.record != noBlob
	})

	c.stop(victim)
	c.members[victim].tamper = nil
	c.setTamper(1, nil)
	c.setTamper(2, nil)
	c.members[cheat].isFaulty = true
	c.setTamper(cheat, func(n *node, local module.Local, directOps [][]byte) [][]byte {
		for i, raw := range directOps {
			if msg := decode(raw); msg.op == opDealing {
				params, _ := n.state.sessionParams(local, n.state.running.sessions[msg.session])
				directOps[i] = n.spoil(params, msg, cheat, victim).encode()
			}
		}
		return directOps
	})

	c.waitUntilAwaited(victim)
	c.witness().wantWait(WaitAcks, victim)
	c.wantMembers(0, 1, 2, 3)

	c.start(victim)
	c.waitUsable("treasury/2")
	c.wantEvidence(cheat, evidence.KindBadDealing)
	c.wantMembers(1, 2, 3, 4)
	c.mustSign(key)
}

// TestConvictionVoidsTheDealingInAllIncompleteSessions checks rule keys-4.
func TestConvictionVoidsTheDealingInAllIncompleteSessions(t *testing.T) {
	const cheat, victim = 2, 4
	for index := range 2 { // in either suite
		s := newStage(t)
		s.want("a bad dealing", s.apply(cheat, s.badDealing(index, cheat, victim).encode()), nil)
		s.deal(index, 0, 1)
		s.deal(1-index, 0, 1, cheat)
		s.acknowledge(index, 0, 1, 2, 3)
		s.acknowledge(1-index, 0, 1)
		lateAck := s.ack(1-index, 3)

		s.want("a true complaint", s.apply(victim, s.respond(index, victim).complaint), nil)
		if want := []module.MemberID{s.members[cheat].id}; !slices.Equal(s.convicts, want) {
			t.Fatalf("convicted = %q, want %q", s.convicts, want)
		}
		for i, session := range s.state.running.sessions {
			if len(session.dealings) != 2 || session.transcript != noBlob || len(session.acks) != 0 {
				t.Fatalf("session %d = %+v, want two dealings and nothing else", i, session)
			}
			s.want("a new dealing from the cheater", s.apply(cheat, s.dealing(i, cheat).encode()), ErrSender)
			s.deal(i, 3)
			s.acknowledge(i, 0)
		}
		s.want("an acknowledgement of the void transcript", s.apply(3, lateAck.encode()), ErrStale)
		s.acknowledge(index, 1, 2, 3, 4)
	}
}

// TestDecodedDealingsAreFreed checks that a session doesn't keep decoded dealings in memory while it waits for an
// absent participant, and that the participant can still complain when it returns.
func TestDecodedDealingsAreFreed(t *testing.T) {
	const cheat, absent = 2, 4
	s := newStage(t)
	session, _ := s.session(0)
	acknowledgeAndCheck := func(when string) {
		t.Helper()
		decoded := xslices.Map(session.dealings, func(d *dealing) weak.Pointer[reshare.Dealing] {
			return weak.Make(d.parsed)
		})

		s.acknowledge(0, 0, 1, 2, 3)
		runtime.GC()

		for i, pointer := range decoded {
			if pointer.Value() != nil {
				t.Errorf("%s: decoded dealing %d is still in memory", when, i)
			}
		}
	}

	s.want("a bad dealing", s.apply(cheat, s.badDealing(0, cheat, absent).encode()), nil)
	s.deal(0, 0, 1)
	acknowledgeAndCheck("first transcript")

	s.want("a late complaint", s.apply(absent, s.respond(0, absent).complaint), nil)
	s.deal(0, 3)
	acknowledgeAndCheck("second transcript")

	s.acknowledge(0, absent)
	if !session.isComplete() {
		t.Error("the session is incomplete after the last acknowledgement")
	}
}

// TestTwoDealersAreConvictedAcrossRestarts checks that a second conviction doesn't replace the first (spec keys-4).
func TestTwoDealersAreConvictedAcrossRestarts(t *testing.T) {
	cheats := []struct{ dealer, victim int }{{dealer: 2, victim: 4}, {dealer: 3, victim: 0}}
	s := newStage(t)
	s.deal(0, 1)
	for _, c := range cheats {
		s.want("a bad dealing", s.apply(c.dealer, s.badDealing(0, c.dealer, c.victim).encode()), nil)
	}
	var complaints [][]byte
	for _, c := range cheats {
		complaints = append(complaints, s.respond(0, c.victim).complaint)
	}

	for i, c := range cheats {
		s.restart()
		s.want("a true complaint", s.apply(c.victim, complaints[i]), nil)
	}

	for _, c := range cheats {
		s.want("a convicted dealer's dealing", s.apply(c.dealer, s.dealing(0, c.dealer).encode()), ErrSender)
		var want module.Event = DealerConvicted{Ceremony: s.state.running.number, Dealer: s.members[c.dealer].id}
		if !slices.Contains(s.events, want) {
			t.Errorf("missing DealerConvicted event for node %d", c.dealer)
		}
	}
}

// TestMissingDealingsLeaveOutConvictedDealers checks rule keys-4 for the status: of four members, the reconfiguration
// can do without one convicted dealer, but not without two.
func TestMissingDealingsLeaveOutConvictedDealers(t *testing.T) {
	s := newStage(t)
	s.deal(1, 0, 1, 2)
	s.acknowledge(1, 0, 1, 2, 3, 4)
	s.deal(0, 0, 1)
	cheatAndGetCaught := func(dealer int) MissingDealings {
		s.want("a bad dealing", s.apply(dealer, s.badDealing(0, dealer, 4).encode()), nil)
		s.want("a true complaint", s.apply(4, s.respond(0, 4).complaint), nil)
		return s.state.MissingDealings(s.Committee())
	}

	last := []module.MemberID{s.members[3].id}
	if got := cheatAndGetCaught(2); got.Count != 1 || !slices.Equal(got.Dealers, last) {
		t.Errorf("after one conviction, the missing dealings are %+v, want one from %v", got, last)
	}
	if got := cheatAndGetCaught(3); !got.IsImpossible() {
		t.Errorf("after two convictions, the missing dealings are %+v, want too few dealers", got)
	}
}

// TestMissingDealingsAcrossThresholds checks rule keys-10 for the status: a majority key's session must not hide that
// the treasury key can't be reshared, even if it lacks more dealings.
func TestMissingDealingsAcrossThresholds(t *testing.T) {
	committee := module.Committee{Members: []module.MemberID{"a", "b", "c", "d", "e", "f", "g"}}
	dealings := []*dealing{{dealer: 0}, {dealer: 1}, {dealer: 2}, {dealer: 3}}
	treasury := &session{threshold: 5, dealings: dealings}
	majority := &session{threshold: 4, dealings: dealings[:2]}

	for _, sessions := range [][]*session{{treasury, majority}, {majority, treasury}} {
		var m Module
		m.running = &ceremony{reconfiguration: 1, sessions: sessions}
		m.convicted = committee.Members[4:]

		if got := m.MissingDealings(committee); !got.IsImpossible() {
			t.Errorf("with three of seven convicted, the missing dealings are %+v, want too few dealers", got)
		}
	}
}

// TestConvictionsOutlastRestarts checks rule keys-4 for the status, which says that a ceremony can never finish. None
// of the ways to restart it may prove that wrong, not even retiring the only key that's left to reshare.
func TestConvictionsOutlastRestarts(t *testing.T) {
	restarts := map[string]func(*stage){
		"a rotation": func(s *stage) { s.change.Number++ },
		"an upgrade": func(s *stage) { s.upgrade() },
		"a snapshot": (*stage).restart,
		"retirement": func(s *stage) { s.want("Retire", s.proposal(9, RetireProposal("ssh")), nil) },
		"a new target committee": func(s *stage) {
			s.change.Number++
			s.change.TargetCommittee = s.committee.Members[:2]
		},
	}
	for name, restart := range restarts {
		t.Run(name, func(t *testing.T) {
			s := newStage(t)
			s.deal(0, 0, 1, 2)
			s.acknowledge(0, 0, 1, 2, 3, 4)
			s.deal(1, 0, 1)
			for _, dealer := range []int{2, 3} {
				s.want("a bad dealing", s.apply(dealer, s.badDealing(1, dealer, 4).encode()), nil)
				s.want("a true complaint", s.apply(4, s.respond(1, 4).complaint), nil)
			}

			restart(s)
			s.endEntry()

			if got := s.state.MissingDealings(s.Committee()); !got.IsImpossible() {
				t.Errorf("the missing dealings are %+v, want too few dealers", got)
			}
		})
	}
}

// TestCompleteSessionSurvivesAConviction checks rule keys-4: all shares of a complete session have been verified.
func TestCompleteSessionSurvivesAConviction(t *testing.T) {
	s := newStage(t)
	s.deal(1, 0, 1, 2)
	s.acknowledge(1, 0, 1, 2, 3, 4)
	s.want("a bad dealing", s.apply(2, s.badDealing(0, 2, 4).encode()), nil)
	s.deal(0, 0, 1)
	s.want("a true complaint", s.apply(4, s.respond(0, 4).complaint), nil)
	if !s.state.running.sessions[1].isComplete() {
		t.Error("the conviction reopened a complete session")
	}
}

// TestConvictionLastsUntilTheHandover checks rule keys-4: a cheater can't delay a restarted ceremony again.
func TestConvictionLastsUntilTheHandover(t *testing.T) {
	s := newStage(t)
	s.want("a bad dealing", s.apply(3, s.badDealing(0, 3, 4).encode()), nil)
	s.deal(0, 0, 1)
	s.want("a true complaint", s.apply(4, s.respond(0, 4).complaint), nil)

	restarted := newStage(t)
	restarted.want("Restore", restarted.state.Restore(s.state.Snapshot()), nil)
	restarted.change.Number++
	restarted.endEntry()
	restarted.want("the cheater in ceremony 4", restarted.apply(3, restarted.dealing(0, 3).encode()), ErrSender)

	s.complete()
	s.handOver()
	if len(s.state.convicted) != 0 {
		t.Errorf("convicted after the handover = %q, want nobody", s.state.convicted)
	}
}

// TestFailedComplaintConvictsNobody checks rule keys-4, for forged and for late complaints.
func TestFailedComplaintConvictsNobody(t *testing.T) {
	cheated := newStage(t)
	cheated.want("a bad dealing", cheated.apply(2, cheated.badDealing(0, 2, 4).encode()), nil)
	cheated.deal(0, 0, 1)
	complaint := cheated.respond(0, 4).complaint
	for _, offset := range []int{20, 60, len(complaint) - 1} {
		forged := bytes.Clone(complaint)
		forged[offset] ^= 1
		cheated.want("a modified complaint", cheated.apply(4, forged), module.ErrForged)
	}
	cheated.want("the true complaint", cheated.apply(4, complaint), nil)
	cheated.want("the true complaint again", cheated.apply(4, complaint), ErrStale)

	// This time the dealer is honest. The complaint reveals the right key, which proves that the share is valid.
	s := newStage(t)
	s.deal(0, 0, 1, 2)
	s.want("a complaint about a good dealing", s.apply(4, complaint), module.ErrForged)

	s.change.Number++
	s.endEntry()
	s.deal(0, 0, 1, 2)
	s.want("a complaint from an earlier ceremony", s.apply(4, complaint), ErrStale)
	renumbered := decode(complaint)
	renumbered.ceremony++
	s.want("a renumbered complaint", s.apply(0, renumbered.encode()), module.ErrForged)
	if len(s.convicts) != 0 || len(cheated.convicts) != 1 {
		t.Errorf("convictions: %d without cheating and %d with, want 0 and 1", len(s.convicts), len(cheated.convicts))
	}
}

// TestNextCommitteeIsReadyOnlyWithEveryAcknowledgement checks rule keys-5: each of the steps is needed.
func TestNextCommitteeIsReadyOnlyWithEveryAcknowledgement(t *testing.T) {
	for _, last := range []string{"key record", "acknowledgement"} {
		s := newStage(t)
		s.deal(0, 0, 1, 2)
		s.deal(1, 1, 2, 3)
		s.acknowledge(0, 4, 3, 2, 1, 0)
		s.acknowledge(1, 0, 1, 2, 3)
		s.wantIgnored("a repeated acknowledgement", 3, s.ack(1, 3).encode())
		s.want("another node's acknowledgement", s.apply(4, s.ack(1, 3).encode()), module.ErrForged)

		steps := [][]byte{s.keyRecords[3].encode(), s.ack(1, 4).encode()}
		if last == "key record" {
			slices.Reverse(steps)
		}
		for i, want := range []uint64{0, s.change.Number} {
			s.want("a step", s.apply(4, steps[i]), nil)
			s.endEntry()
			if s.ready != want {
				t.Errorf("with the %s last: Ready(%d) after step %d, want %d", last, s.ready, i, want)
			}
		}
	}
}

// TestCorruptBlobFailsTheStep checks that resharing returns an error instead of panicking if a stored blob doesn't
// decode.
func TestCorruptBlobFailsTheStep(t *testing.T) {
	recording.Discard(t) // The blobs don't match their hashes.
	const cheat, victim = 2, 4
	s := newStage(t)
	s.want("a bad dealing", s.apply(cheat, s.badDealing(0, cheat, victim).encode()), nil)
	s.deal(0, 0, 1)
	s.acknowledge(0)
	session, _ := s.session(0)
	treasury, _ := s.state.Key("treasury/1")
	ssh, _ := s.state.Key("ssh")
	complaint := s.respond(0, victim).complaint
	ack := s.ack(0, 0).encode()

	cases := map[string]struct {
		step    []byte
		blob    module.Hash
		content []byte
	}{
		"dealing with an empty key record":   {step: s.dealing(1, 0).encode(), blob: ssh.Record},
		"complaint with an empty key record": {step: complaint, blob: treasury.Record},
		"complaint with an empty dealing":    {step: complaint, blob: session.dealingOf(cheat).blob},
		"ack with an empty transcript":       {step: ack, blob: session.transcript},
		"ack with an invalid transcript":     {step: ack, blob: session.transcript, content: s.Blob(ssh.Record)},
	}
	for name, c := range cases {
		intact := s.blobs[c.blob]
		s.blobs[c.blob] = c.content
		s.restart()

		s.want(name, s.apply(0, c.step), errRecord)

		s.blobs[c.blob] = intact
	}
}

// TestNobodyAcknowledgesAnotherTranscript checks rule keys-5: a node relies on its own sum, not on the vote.
func TestNobodyAcknowledgesAnotherTranscript(t *testing.T) {
	s := newStage(t)
	s.deal(0, 0, 1, 2)
	session, _ := s.session(0)
	p := &part{
		ceremony:   3,
		dealingsID: session.dealingsID(),
		response:   &future[response]{isDone: true, value: s.respond(0, 4)},
	}
	if got := p.responseOp(s, session, 4); got != nil {
		t.Errorf("verdict before the vote = %x, want none", got)
	}
	s.acknowledge(0)
	if got, want := p.responseOp(s, session, 4), s.ack(0, 4).encode(); !bytes.Equal(got, want) {
		t.Errorf("verdict on the right transcript = %x, want %x", got, want)
	}
	session.transcript = s.PutBlob([]byte("another transcript"))
	if got := p.responseOp(s, session, 4); got != nil {
		t.Errorf("verdict on another transcript = %x, want none", got)
	}
}

// TestOldCommitteeSignsWhileAPendingMemberBlocks checks rules keys-2 and keys-5: a pending member that doesn't
// acknowledge is reported and dropped, and the next ceremony completes without it.
func TestOldCommitteeSignsWhileAPendingMemberBlocks(t *testing.T) {
	level.Need(t, level.CI)
	c := createFederation(t, 4)
	key, _ := c.witness().state.Treasury()
	c.start(c.addNode())
	c.setTamper(4, withhold(opAck))
	c.admit(4, "")
	c.waitUntilAwaited(4)
	c.mustSign(key)

	c.stop(4)
	c.Run(stepTimeout)
	c.waitUsable("treasury/2")
	c.wantMembers(0, 1, 2, 3)
	if got := c.witness().state.ceremonies; got != 3 {
		t.Errorf("%d ceremonies started, want 3: setup, the blocked one and its restart", got)
	}
	c.mustSign(key)
}
