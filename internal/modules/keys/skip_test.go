package keys

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/crypto/reshare"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/frost/dkg"
	"github.com/frostfed/frostfed/protocols/module"
)

var theSkipScript *script

// recordSkipScript runs a federation of four without member 3, until the others have generated the key "new".
func recordSkipScript(tb testing.TB) *script {
	c := createFederation(tb, 4)
	s := &script{members: c.members, blobs: make(map[module.Hash][]byte)}
	for _, m := range c.members {
		m.tamper = withhold(opDealing)
	}

	c.stop(3)
	c.decide(Name, NewKeyProposal("new", Bitcoin, Options{}))
	c.waitFor(timeLimit, "the key record", func(n *node) bool { return len(n.state.running.sessions) > 0 })

	n := c.witness()
	s.committee = n.replica.Committee()
	s.snapshot = n.state.Snapshot()
	for _, hash := range n.state.Blobs() {
		s.blobs[hash] = n.local(Name).Blob(hash)
	}
	return s
}

// newSkipStage returns a stage that's between the two steps of rule keys-13. Members 0 to 2 have generated the key
// "new" in ceremony 3, and member 3 is skipped.
func newSkipStage(tb testing.TB) *stage {
	if theSkipScript == nil {
		theSkipScript = recordSkipScript(tb)
	}
	return theSkipScript.newStage(tb)
}

// skip decides an observation that skips members of the running ceremony.
func (s *stage) skip(members ...int) {
	s.Helper()
	o := skipObservation{ceremony: s.state.running.number}
	for _, i := range members {
		o.members = append(o.members, s.members[i].id)
	}
	slices.Sort(o.members)
	s.want("a skip", s.observe(codec.Write(o.layout)), nil)
}

// TestSkipLimitBoundsRecords checks the limit in rule keys-12. The recovery file has records for 64 live and 64 retired
// keys, and the federation stops if it reaches 64 MiB.
func TestSkipLimitBoundsRecords(t *testing.T) {
	const bundleBase, bundlePerReceiver = 990, 993 // in bytes (spec resharing-12)
	for n := 2; n <= reshare.MaxMembers; n++ {
		threshold := protocols.Threshold(n)
		skipped := maxSkipped(n)
		if want := n - threshold; n <= 20 && skipped != want {
			t.Errorf("maxSkipped(%d) = %d, want %d", n, skipped, want)
		}
		if n > 2 && skipped < 1 {
			t.Errorf("maxSkipped(%d) = %d, want at least 1", n, skipped)
		}
		if size := threshold * (bundleBase + bundlePerReceiver*skipped); size > 167<<10 {
			t.Errorf("with %d members, the bundles take %d bytes, want at most 167 KiB", n, size)
		}
	}
}

// TestSkipIsOnlyForApplicationKeys checks which observations rule keys-12 accepts.
func TestSkipIsOnlyForApplicationKeys(t *testing.T) {
	type ids = []module.MemberID
	four := []dkg.Member{{ID: "b"}, {ID: "d"}, {ID: "f"}, {ID: "h"}}
	plain := &ceremony{number: 5, participants: four}
	changing := &ceremony{number: 5, participants: four, reconfiguration: 2}
	withoutD := &ceremony{number: 5, participants: four, skipped: ids{"d"}}
	cases := map[string]struct {
		running *ceremony
		members ids
		want    error
	}{
		"an application key":       {plain, ids{"b"}, nil},
		"everyone":                 {plain, ids{"b", "d", "f", "h"}, nil},
		"no ceremony":              {nil, ids{"b"}, ErrStale},
		"another ceremony":         {&ceremony{number: 6, participants: four}, ids{"b"}, ErrStale},
		"a reconfiguration":        {changing, ids{"b"}, ErrMalformed},
		"two members":              {&ceremony{number: 5, participants: four[:2]}, ids{"b"}, ErrMalformed},
		"nobody":                   {plain, nil, ErrMalformed},
		"a stranger first":         {plain, ids{"a", "b", "d"}, ErrMalformed},
		"a stranger in the middle": {plain, ids{"b", "c", "d"}, ErrMalformed},
		"a stranger last":          {plain, ids{"b", "d", "e"}, ErrMalformed},
		"a repeated member":        {plain, ids{"b", "b"}, ErrMalformed},
		"the wrong order":          {plain, ids{"b", "f", "d"}, ErrMalformed},
		"a skipped member":         {withoutD, ids{"b", "d", "f"}, ErrMalformed},
	}
	s := newStage(t)
	for name, c := range cases {
		s.state.state = state{running: c.running}
		o := skipObservation{ceremony: 5, members: c.members}
		err := s.check(module.Observation, codec.Write(o.layout))
		if !errors.Is(err, c.want) {
			t.Errorf("%s: Check = %v, want %v", name, err, c.want)
		}
	}
}

// TestFirstSkippedMemberTakesPartAgain checks rule keys-12 when the list is full.
func TestFirstSkippedMemberTakesPartAgain(t *testing.T) {
	s := newSkipStage(t)
	s.skip(1)
	s.restart()

	c := s.state.running
	if want := []module.MemberID{s.members[1].id}; !slices.Equal(c.skipped, want) {
		t.Errorf("skipped = %q, want %q", c.skipped, want)
	}
	if c.restarts != 2 {
		t.Errorf("restarts = %d, want 2", c.restarts)
	}

	s.skip(0, 2, 3)
	if got := s.state.running.skipped; len(got) != 1 {
		t.Errorf("skipped = %q after a vote to skip three of four members, want one", got)
	}
}

// TestOverflowKeepsOneSkippedMember checks rule keys-12 in a committee of ten. If two members stayed on the list,
// faulty dealers could keep honest members there forever by copying their public shares (ADR 8).
func TestOverflowKeepsOneSkippedMember(t *testing.T) {
	c := createFederation(t, 10)
	order := xslices.Map(c.ids(0, 1, 2, 3, 4, 5, 6, 7, 8, 9), c.Index)
	wantSkipped := func(seats ...int) {
		t.Helper()
		want := xslices.Map(seats, func(seat int) module.MemberID { return c.members[order[seat]].id })
		c.waitFor(10*SkipAfter, fmt.Sprint("seats ", seats, " to be skipped"), func(n *node) bool {
			return n.state.running != nil && slices.Equal(n.state.running.skipped, want)
		})
	}

	var silent []int
	for seat, i := range order {
		c.members[i].intercept = func(n *node, input module.Input, _ *module.Effects) bool {
			done, ok := input.(module.JobDone)
			return ok && strings.HasSuffix(done.ID, "/deal") && slices.Contains(silent, seat)
		}
	}

	silent = []int{0, 1, 2}
	c.decide(Name, NewKeyProposal("bridge", Bitcoin, Options{}))
	c.Run(SkipAfter / 2)
	silent = []int{7, 8, 9}
	wantSkipped(0, 1, 2)
	wantSkipped(9)
	wantSkipped(9, 7, 8) // Three absent members still can't block the key.
}

// TestInterruptionResetsTheSkips checks rules keys-12, keys-13 and upgrades-2. At each step of the resharing, the key
// isn't live yet, and an upgrade or a reconfiguration starts over with every participant.
func TestInterruptionResetsTheSkips(t *testing.T) {
	s := newSkipStage(t)
	interruptions := map[string]func(*stage){
		"an upgrade": func(s *stage) { s.upgrade() },
		"a rotation": func(s *stage) {
			s.change.Number = 2
			s.change.TargetCommittee = s.committee.Members
		},
	}
	steps := []func(){
		func() { s.deal(0, 0) },
		func() { s.deal(0, 1, 2) },
		func() { s.acknowledge(0) },
		func() { s.acknowledge(0, 0, 1) },
		func() { s.want("a skipped member's acknowledgement", s.apply(3, s.ack(0, 2).encode()), ErrSender) },
		func() { s.acknowledge(0, 2) },
	}

	for i, step := range steps {
		if _, ok := s.state.Key("new"); ok {
			t.Fatalf("the key is live before step %d, want it to wait for the last acknowledgement", i)
		}
		for name, interrupt := range interruptions {
			interrupted := newSkipStage(t)
			interrupted.want("Restore", interrupted.state.Restore(s.state.Snapshot()), nil)
			interrupt(interrupted)
			interrupted.endEntry()

			c := interrupted.state.running
			if c.number != 4 || c.record != noBlob || len(c.skipped) > 0 || c.restarts > 0 {
				t.Errorf("%s before step %d led to ceremony %+v, want a fresh one with number 4", name, i, c)
			}
			if queued := interrupted.state.Queued(); len(queued) != 1 {
				t.Errorf("%s before step %d left the queue %v, want the key", name, i, queued)
			}
		}
		s.restart()
		step()
	}

	if _, ok := s.state.Key("new"); !ok {
		t.Error("the key isn't live after the last acknowledgement")
	}
}

// TestSkippedMemberHasNoSteps checks rule keys-13: the log rejects a skipped member's dealing and acknowledgement.
func TestSkippedMemberHasNoSteps(t *testing.T) {
	s := newSkipStage(t)
	for _, kind := range []op{opDealing, opAck} {
		msg := directOp{op: kind, ceremony: s.state.running.number}
		s.want("a skipped member's step", s.apply(3, msg.encode()), ErrSender)
	}
}

// TestBadProofYieldsNoTranscript checks rule keys-13 with the bad proof in each position.
func TestBadProofYieldsNoTranscript(t *testing.T) {
	honest := newSkipStage(t)
	dealings := []directOp{honest.dealing(0, 0), honest.dealing(0, 1), honest.dealing(0, 2)}

	for cheat := range dealings {
		s := newSkipStage(t)
		_, params := s.session(0)
		for dealer, msg := range dealings {
			if dealer == cheat {
				msg.body = bytes.Clone(msg.body)
				msg.body[len(msg.body)-1] ^= 1
				msg = s.members[dealer].signDealing(params, msg)
			}
			s.want("a dealing", s.apply(dealer, msg.encode()), nil)
		}

		r := s.respond(0, (cheat+1)%len(dealings))
		if !slices.Equal(r.unproven, []int{cheat}) {
			t.Errorf("unproven dealers = %v, want [%d]", r.unproven, cheat)
		}
		if r.observation != nil || r.ack != nil || r.complaint != nil {
			t.Errorf("dealer %d's bad proof got a vote, an acknowledgement or a complaint, want none", cheat)
		}
	}
}
