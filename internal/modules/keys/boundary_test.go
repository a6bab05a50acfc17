package keys

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/crypto/reshare"
	"github.com/frostfed/frostfed/crypto/rfc9591"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// wantIf checks that err is nil if isValid, and refusal otherwise.
func (s *stage) wantIf(isValid bool, what string, err, refusal error) {
	s.Helper()
	if isValid {
		refusal = nil
	}
	s.want(what, err, refusal)
}

// crowdedStage returns an empty stage with a committee of n members, which don't have real keys.
func crowdedStage(tb testing.TB, n int) *stage {
	var members []*member
	for i := range n {
		members = append(members, &member{id: module.MemberID(fmt.Sprintf("%03d", i)), card: new(membership.Card)})
	}
	return emptyStage(tb, members, n)
}

// TestNameBoundaries checks rule keys-1 with every byte in every position, and with names that only look suspicious.
func TestNameBoundaries(t *testing.T) {
	s := crowdedStage(t, 2)
	check := func(name string) error { return s.check(module.Proposal, NewKeyProposal(name, Bitcoin, Options{})) }
	for b := range 256 {
		c := string([]byte{byte(b)})
		canStart := 'a' <= b && b <= 'z' || '0' <= b && b <= '9'
		canFollow := canStart || strings.Contains("._-/", c)
		for i, name := range []string{c + "a", "a" + c + "a", "a" + c} {
			s.wantIf(canStart || canFollow && i > 0, fmt.Sprintf("NewKey(%q)", name), check(name), ErrName)
		}
	}
	for _, name := range []string{"keys/", "treasury/a", "Treasury/1", "é", "aé", strings.Repeat("a", MaxName+1)} {
		s.want(fmt.Sprintf("NewKey(%q)", name), check(name), ErrName)
	}

	for name := range strings.FieldsSeq(`a a/ a. a//b a/./b a/../b a/.. a..b a--b a__b a-b a_b a.b ab a/b a/.b a/0 a/01
		a/1 a/b/c/d/e/f/g/h/i/j 0 007 0x1 treasury treasury1 treasury-1 treasury.1 a/treasury/1 keys keys1 keys-a key/a
		a/keys/b default all none latest current bitcoin pool bonds members/a proposals/1 v1/a frostfed/a`) {
		s.want(fmt.Sprintf("NewKey(%q)", name), s.proposal(9, NewKeyProposal(name, Bitcoin, Options{})), nil)
	}
	hexName := strings.Repeat("0f", MaxName/2)
	s.want("NewKey with the longest name", s.proposal(9, NewKeyProposal(hexName, Bitcoin, Options{})), nil)
}

// TestProposalEncodingBoundaries checks which actions, suites and options exist (spec keys-1, keys-10).
func TestProposalEncodingBoundaries(t *testing.T) {
	s := crowdedStage(t, 2)
	for _, suite := range []byte{0, 1, 2, 3, 4, 5, 6, 255} {
		for _, options := range [][]byte{{0, 0}, {0, 1}, {1, 0}, {1, 1}, {2, 0}, {0, 2}} {
			body := fmt.Appendf(slices.Concat([]byte{byte(NewKey), suite}, options), "key%d-%x", suite, options)
			err := s.proposal(9, body)
			if want := suite <= 4 && options[0]+options[1] <= 1; (err == nil) != want {
				t.Errorf("NewKey in suite %d with options %v = %v, want success: %t", suite, options, err, want)
			}
		}
	}

	valid := NewKeyProposal("a", Bitcoin, Options{})
	s.state.keys = []Key{{Name: "a", Kind: Application}}
	for _, body := range [][]byte{nil, valid[:3], {0, 'a'}, {3, 'a'}} {
		s.want(fmt.Sprintf("proposal %x", body), s.proposal(9, body), ErrMalformed)
	}
	for _, name := range []string{"", "A", "a ", "a/", "keys/a"} {
		s.want(fmt.Sprintf("Retire(%q)", name), s.proposal(9, RetireProposal(name)), ErrUnknown)
	}
	for _, kind := range []module.Kind{0, 3, 4} {
		s.want("an unknown kind", s.decide(module.Motion{Kind: kind, Body: RetireProposal("a")}), ErrMalformed)
	}
	for _, op := range []byte{0, 6} {
		s.want("an unknown operation", s.apply(0, []byte{op, 8: 0}), ErrMalformed)
	}
	s.want("an empty operation", s.apply(0, nil), ErrMalformed)
	s.wantIgnored("the record of ceremony 0", 0, directOp{op: opKeyRecord}.encode())
}

// TestSeriesBoundaries checks rule keys-10 for every pair of names. Only double-sign protection has to match.
func TestSeriesBoundaries(t *testing.T) {
	series := [][]string{
		{"pay", "pay/0", "pay/9", "pay/007", "pay/1/2", "pay/1/2/3/4/5", "pay/123456789012345678901234567890"},
		{"pay/", "pay//1"}, {"pay/1/"}, {"pay/1a", "pay/1a/1"}, {"pay/a1"}, {"pay/-1"}, {"pay/1.5"}, {"pay/1/a"},
		{"pay/v2"}, {"pay/eu", "pay/eu/1"}, {"pay2"}, {"pay-2"}, {"pay.2"}, {"pay_2"}, {"1", "1/2"}, {"2"},
	}
	protected := Options{DoubleSignProtection: true}
	s := crowdedStage(t, 2)
	propose := func(name string, options Options) error {
		return s.check(module.Proposal, NewKeyProposal(name, rfc9591.P256, options))
	}

	for _, names := range series {
		for _, first := range []Key{{Name: names[0]}, {Name: names[len(names)-1], Options: protected}} {
			request := []KeygenRequest{first.keygenRequest()}
			same := Options{Majority: !first.DoubleSignProtection, DoubleSignProtection: first.DoubleSignProtection}
			other := Options{DoubleSignProtection: !first.DoubleSignProtection}
			first.Kind = Application
			for _, s.state.state = range []state{{keys: []Key{first}}, {queue: request}, {everRetired: request}} {
				for _, name := range slices.Concat(series...) {
					if name != first.Name {
						err := propose(name, other)
						s.wantIf(!slices.Contains(names, name), name+" after "+first.Name, err, ErrName)
					}
				}
				s.want("a successor of "+first.Name, propose(names[0]+"/5", same), nil)
			}
		}
	}

	// Treasury keys form a series too.
	s.state.keys = []Key{{Name: "treasury/1", Kind: Treasury}}
	s.want("a protected key named treasury", propose("treasury", protected), ErrName)
}

// TestKeyLimitCountsLiveAndQueuedKeys checks rule keys-8. Retired keys don't count, and their names are kept forever.
func TestKeyLimitCountsLiveAndQueuedKeys(t *testing.T) {
	for _, live := range []int{0, MaxKeys / 2, MaxKeys - 1} {
		s := crowdedStage(t, 2)
		for i := range 1100 {
			s.state.everRetired = append(s.state.everRetired, KeygenRequest{Name: fmt.Sprint("old", i)})
		}
		for i := range MaxKeys - 1 {
			key := Key{Name: fmt.Sprint("key", i), Kind: Application, Usable: i%2 == 0}
			if i < live {
				s.state.keys = append(s.state.keys, key)
			} else {
				s.state.queue = append(s.state.queue, key.keygenRequest())
			}
		}
		s.endEntry()

		s.want("the last key", s.proposal(9, NewKeyProposal("last", Bitcoin, Options{})), nil)
		s.want("one more", s.proposal(9, NewKeyProposal("key0/2", rfc9591.P256, Options{})), ErrLimit)
		s.wantIf(live > 0, "Retire", s.proposal(9, RetireProposal("key0")), ErrNotReady)
		s.want("Retire of a queued key", s.proposal(9, RetireProposal("last")), ErrNotReady)
		s.want("a retired name", s.proposal(9, NewKeyProposal("old0", rfc9591.P256, Options{})), ErrRetired)
		s.endEntry()
	}
}

// TestRetirementBoundaries checks rule keys-8 for each key, with every combination of usable treasury keys. Only the
// retirement of an application key restarts a ceremony, and only if that's a reconfiguration.
func TestRetirementBoundaries(t *testing.T) {
	s := crowdedStage(t, 2)
	for usable := range 1 << 4 {
		var live []Key
		for i := range 4 {
			key := Key{Name: fmt.Sprint(TreasuryPrefix, i+1), Kind: Treasury, Committee: uint32(i + 1)}
			key.Usable = usable>>i&1 == 1
			other := Key{Name: fmt.Sprint(i), Kind: Application, Committee: key.Committee, Usable: i > 1}
			live = append(live, key, other)
		}

		for i, key := range slices.Concat(live, live) {
			s.change.TargetCommittee = nil
			s.state.state = state{keys: slices.Clone(live), queue: []KeygenRequest{{Name: "new"}}}
			s.endEntry()
			isChanging := i >= len(live)
			if isChanging {
				s.reconfigure(s.committee.Members)
			}
			before := s.state.ceremonies

			hasSuccessor := usable>>key.Committee > 0
			err := s.proposal(9, RetireProposal(key.Name))
			s.wantIf(key.Kind == Application || hasSuccessor, "Retire of "+key.Name, err, ErrInUse)
			s.endEntry()
			if got, want := s.state.ceremonies > before, isChanging && key.Kind == Application; got != want {
				t.Errorf("retiring %s restarted the ceremony: %t, want %t", key.Name, got, want)
			}
		}
	}
}

// TestRetirementRestartsACompleteCeremony checks rule keys-8 in the entry that completes a reconfiguration.
func TestRetirementRestartsACompleteCeremony(t *testing.T) {
	s := newStage(t)
	s.complete()
	s.ready = 0
	s.want("Retire", s.proposal(9, RetireProposal("ssh")), nil)
	s.endEntry()
	if s.ready != 0 || s.state.running.number != 4 {
		t.Errorf("got Ready(%d) and ceremony %d, want only ceremony 4", s.ready, s.state.running.number)
	}
}

// TestCommitteeSizeBoundaries checks the thresholds, the session size and the skip limit in every size of committee
// (spec keys-3, keys-10, keys-12).
func TestCommitteeSizeBoundaries(t *testing.T) {
	s := crowdedStage(t, protocols.MaxMembers)
	everyone := s.committee.Members
	skip := func(members ...module.MemberID) error {
		return s.observe(codec.Write((&skipObservation{ceremony: s.state.running.number, members: members}).layout))
	}
	wantSkipped := func(want ...module.MemberID) {
		t.Helper()
		if got := s.state.running.skipped; !slices.Equal(got, want) {
			t.Fatalf("skipped %q of %d members, want %q", got, len(s.committee.Members), want)
		}
	}

	for n := 3; n <= protocols.MaxMembers; n++ {
		s.committee = module.NewCommittee(s.committee.Federation, uint32(n), everyone[:n])
		s.change.TargetCommittee = nil
		s.state.state = state{queue: []KeygenRequest{{Name: "new", Options: Options{Majority: n%4 == 0}}}}
		s.endEntry()

		limit := min(n/3, 128/n)
		s.want("skipping the last member", skip(everyone[n-1]), nil)
		s.wantIf(limit > 1, "filling the list", skip(everyone[:limit-1]...), ErrMalformed)
		wantSkipped(append([]module.MemberID{everyone[n-1]}, everyone[:limit-1]...)...)
		s.want("skipping one more", skip(everyone[limit]), nil)
		wantSkipped(everyone[limit])

		// Retired treasury keys are all inherited. A majority key has its own session, even if the thresholds match.
		s.state.keys = slices.Repeat([]Key{{Kind: Treasury, Usable: true, Retired: true}}, n)
		s.state.keys = append(s.state.keys, Key{Kind: Application, Options: Options{Majority: true}})
		s.reconfigure(everyone[:2])
		want := append(slices.Repeat([]int{(2*n + 2) / 3}, (n+31)/32), n/2+1)
		got := xslices.Map(s.state.running.sessions, func(s *session) int { return s.threshold })
		if !slices.Equal(got, want) {
			t.Errorf("with %d members and keys, the sessions' thresholds are %v, want %v", n, got, want)
		}
	}
}

// TestSkippingNeverGivesUp checks rule keys-12: there's no limit on restarts, and members can be skipped again.
func TestSkippingNeverGivesUp(t *testing.T) {
	s := crowdedStage(t, 3)
	s.want("NewKey", s.proposal(9, NewKeyProposal("new", Bitcoin, Options{})), nil)
	s.endEntry()
	for i := range 300 {
		s.skip(i % 3)
		s.endEntry()
	}
	if got := s.state.running.restarts; got != 300 {
		t.Errorf("restarts = %d, want 300", got)
	}
}

// TestDealingBoundaries checks which signed dealings and complaints pass the public checks (spec keys-3, keys-4).
func TestDealingBoundaries(t *testing.T) {
	const n, dealer, victim = 3, 2, 0
	members := newMembers(t, n)
	for _, suite := range append(rfc9591.Suites(), Bitcoin) {
		s := emptyStage(t, members, n)
		for _, name := range []string{"a", "b"} {
			s.want("NewKey", s.proposal(9, NewKeyProposal(name, suite, Options{})), nil)
			s.endEntry()
			s.want("the key record", s.apply(0, s.keyRecord().encode()), nil)
		}
		other := s.prove(s.state.keys[0])
		proof := other.encode()
		other.subject = s.state.keys[1].challenge(s)
		s.want("another key's proof", s.apply(0, other.encode()), module.ErrForged)
		s.want("a padded key proof", s.apply(0, append(bytes.Clone(proof), 0)), module.ErrForged)
		s.want("the key proof", s.apply(0, proof), nil)

		s.reconfigure(s.committee.Members)
		start := s.state.Snapshot()
		_, params := s.session(0)
		honest := s.dealing(0, dealer)
		size := len(s.state.keys[0].Public)
		commitment, share := 33, 33+size // the offsets of the first key's fields
		ones := bytes.Repeat([]byte{0xff}, 33)
		cases := []struct {
			name    string
			offset  int
			value   []byte
			isValid bool
		}{
			{"a nonce at infinity", 0, make([]byte, 33), false},
			{"a commitment to zero", commitment, make([]byte, size), false},
			{"a commitment that isn't a point", commitment, ones[:size], false},
			{"a commitment to one, or the identity", commitment, append([]byte{1}, make([]byte, size-1)...), false},
			{"the key as a commitment", commitment, s.state.keys[0].Public, true},
			{"a repeated commitment", commitment, honest.body[share+32*n:][:size], true},
			{"a share of zero", share, make([]byte, 32), true},
			{"a repeated share", share, honest.body[share+32:][:32], true},
			{"a share that's out of range", share, ones[:32], false},
		}
		for _, c := range cases {
			s.want("Restore", s.state.Restore(start), nil)
			msg := members[dealer].edit(params, honest, dealer, func(body []byte) { copy(body[c.offset:], c.value) })
			s.wantIf(c.isValid, suiteName(suite)+": "+c.name, s.apply(dealer, msg.encode()), module.ErrForged)
			if c.isValid {
				complaint := s.complaint(msg, dealer, members[victim].id)
				s.want("a complaint about "+c.name, s.apply(1, complaint.encode()), nil)
			}
		}

		s.want("Restore", s.state.Restore(start), nil)
		for _, body := range [][]byte{nil, honest.body[:len(honest.body)-1], append(bytes.Clone(honest.body), 0)} {
			msg := members[dealer].signDealing(params, directOp{op: opDealing, ceremony: honest.ceremony, body: body})
			s.want("a dealing of the wrong size", s.apply(dealer, msg.encode()), module.ErrForged)
		}

		// Complaints number the receivers first, and then the dealers.
		s.deal(0, dealer, 0)
		forged := module.ErrForged
		wants := []error{ErrMalformed, ErrMalformed, ErrMalformed, forged, ErrStale, forged, ErrMalformed}
		for accused, want := range wants {
			for _, receiver := range []byte{n - 1, n} {
				msg := directOp{op: opComplaint, ceremony: honest.ceremony, body: make([]byte, reshare.ComplaintSize)}
				msg.body[3], msg.body[7] = receiver, byte(accused)
				s.want("a complaint without a proof", s.apply(0, msg.encode()), want)
				want = ErrMalformed
			}
		}

		// The log leaves it to the voters to check a transcript.
		session, _ := s.session(0)
		o := transcriptObservation{ceremony: honest.ceremony, dealingsID: session.dealingsID()}
		s.want("an empty transcript", s.observe(codec.Write(o.layout)), nil)
		s.want("its acknowledgement", s.apply(0, s.ack(0, 0).encode()), errRecord)
	}
}

// TestCheatedSkippedMemberRestartsTheCeremony checks rule keys-13 for a complaint from any receiver. Unlike in a
// reconfiguration, the dealer isn't barred from dealing.
func TestCheatedSkippedMemberRestartsTheCeremony(t *testing.T) {
	level.Need(t, level.CI)
	const cheat = 1
	first := newSkipStage(t)
	_, params := first.session(0)
	honest := first.dealing(0, cheat)
	for victim, receiver := range first.members {
		s := newSkipStage(t)
		msg := s.members[cheat].spoil(params, honest, cheat, victim)
		s.want("a bad dealing", s.apply(cheat, msg.encode()), nil)
		s.want("the complaint", s.apply(victim, s.complaint(msg, cheat, receiver.id).encode()), nil)
		if !s.state.running.skips(s.members[cheat].id) || len(s.convicts) != 1 || len(s.state.convicted) != 0 {
			t.Errorf("after node %d's complaint, the state is %+v, want the dealer only skipped", victim, s.state.state)
		}
		if !s.recorder.IsGuest(s.state, s, s.members[cheat].id) {
			t.Error("the skipped member isn't a guest")
		}
	}
}

// TestLateStepsAreIgnored checks that steps that are no longer needed aren't verified, whoever sends them.
func TestLateStepsAreIgnored(t *testing.T) {
	const cheat, pending = 3, 4
	s := newStage(t)
	bad := s.badDealing(0, cheat, pending)
	complaint := s.complaint(bad, cheat, s.members[pending].id)
	s.deal(0, 0, 1, 2)
	s.wantIgnored("an empty dealing after the last one", cheat, directOp{op: opDealing, ceremony: 3}.encode())
	s.want("a pending member's dealing after the last one", s.apply(pending, bad.encode()), ErrSender)

	s.complete()
	s.state.convicted = []module.MemberID{s.members[cheat].id}
	for _, msg := range []directOp{bad, complaint, {op: opAck, ceremony: 3}, {op: opKeyRecord, ceremony: 3}} {
		for _, from := range []int{0, cheat, pending} {
			s.wantIgnored("a step of a complete ceremony", from, msg.encode())
		}
	}

	s.handOver()
	s.upgrade()
	s.wantIgnored("a record without a ceremony", 0, directOp{op: opKeyRecord, ceremony: 3}.encode())
	s.want("a record of the next ceremony", s.apply(0, directOp{op: opKeyRecord, ceremony: 4}.encode()), ErrStale)
	s.want("a complaint without a ceremony", s.apply(pending, complaint.encode()), ErrStale)
}

// TestRetiredTreasuryKeyCanBecomeUsable checks rules keys-6 and keys-8 for a proof that arrives after its successor's.
func TestRetiredTreasuryKeyCanBecomeUsable(t *testing.T) {
	s := steadyStage(t)
	s.state.keys[0].Usable = false
	s.want("the successor's proof", s.apply(0, s.keyProof.encode()), nil)
	s.want("Retire", s.proposal(9, RetireProposal("treasury/1")), nil)
	s.want("the late proof", s.apply(0, s.prove(s.state.keys[0]).encode()), nil)
	if current, _ := s.state.Treasury(); !s.state.keys[0].Usable || current.Name != "treasury/2" {
		t.Errorf("keys = %+v, want all of them usable, and treasury/2 current", s.state.keys)
	}
}

// TestSkipsDuringResharing checks rule keys-13 with two members that were skipped in descending order. The threshold
// is that of the whole committee, and only another skip restarts the ceremony.
func TestSkipsDuringResharing(t *testing.T) {
	level.Need(t, level.CI)
	s := emptyStage(t, newMembers(t, 7), 7)
	s.state.keys = []Key{{Name: "old", Kind: Application}}
	s.want("NewKey", s.proposal(9, NewKeyProposal("new", Bitcoin, Options{Majority: true})), nil)
	s.endEntry()
	s.skip(4)
	s.skip(1)
	record := s.keyRecord().encode()
	s.want("the key record", s.apply(1, record), nil)
	s.deal(0, 6)

	s.wantIgnored("the key record again", 0, record)
	s.want("Retire", s.proposal(9, RetireProposal("old")), nil)
	s.endEntry()
	if session, _ := s.session(0); session.threshold != 4 || session.dealingOf(4) == nil {
		t.Errorf("session = %+v, want a threshold of 4 and a dealing from dealer 4", session)
	}
	s.skip(6) // It doesn't matter that this member has dealt.
}
