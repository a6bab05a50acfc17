package membership

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// The test node numbers of the spares.
const erin, frank = 8, 9

func (b *bench) admitSpare(node int) module.Motion {
	return proposal(SpareProposal(b.committee.Number, cardOf(node), b.m.SpareSerial(idOf(node))))
}

// promote returns the observation that gives a spare the seat of a member.
func (b *bench) promote(spare, seat int) module.Motion {
	admission := b.m.findActive(idOf(spare)).Admission
	promotion := message{op: opPromote, node: idOf(spare), admission: admission, seat: idOf(seat)}
	return module.Motion{Kind: module.Observation, Body: promotion.encode()}
}

// newBenchWithSpares returns a federation with bonds, four members, and the spares erin and frank.
func newBenchWithSpares(t *testing.T) (*bench, *fakeEscrow) {
	b := newBench(t, 4)
	escrow := new(fakeEscrow)
	b.m.SetGate(escrow)
	b.decide(b.admitSpare(erin), b.admitSpare(frank))
	return b, escrow
}

func (b *bench) holdChanges() { b.m.SetHold(func() error { return errors.New("a sweep waits") }) }

// TestSpareEntersOnlyWhenItIsPromoted checks rule membership-11: a spare stays out of the next committee until the
// members decide to give it a seat.
func TestSpareEntersOnlyWhenItIsPromoted(t *testing.T) {
	b, escrow := newBenchWithSpares(t)
	b.wantTargetCommittee()
	b.decide(b.rotate())
	b.wantTargetCommittee(0, 1, 2, 3)
	b.complete()

	b.decide(b.promote(frank, 1))
	b.holdChanges() // A decided promotion still proceeds.
	b.endEntry()
	b.wantTargetCommittee(0, 2, 3, frank)
	b.complete()

	want := []string{"admitted node8", "admitted node9", "promoted node9", "removing node1 [replaced] true"}
	if !slices.Equal(escrow.calls, want) {
		t.Errorf("the escrow was told %q, want %q", escrow.calls, want)
	}
	b.wantRefusal("a late vote for the seated spare", b.admitSpare(frank), module.ErrDecided)
}

// TestLatePromotionChangesNothing checks rule membership-11. In each case, something happens before erin's promotion to
// node 1's seat is decided.
func TestLatePromotionChangesNothing(t *testing.T) {
	readmit := func(b *bench, _ *fakeEscrow) {
		b.decide(b.remove(erin))
		b.decide(b.admitSpare(erin))
	}
	cases := map[string]struct {
		overtake func(*bench, *fakeEscrow)
		want     error
	}{
		"the same promotion":          {func(b *bench, _ *fakeEscrow) { b.decide(b.promote(erin, 1)) }, ErrOutdated},
		"a promotion to another seat": {func(b *bench, _ *fakeEscrow) { b.decide(b.promote(erin, 2)) }, ErrOutdated},
		"another spare":               {func(b *bench, _ *fakeEscrow) { b.decide(b.promote(frank, 1)) }, ErrOutdated},
		"a replacement":               {func(b *bench, _ *fakeEscrow) { b.decide(b.replace(1, 4)) }, ErrOutdated},
		"the member's removal":        {func(b *bench, _ *fakeEscrow) { b.decide(b.remove(1)) }, ErrOutdated},
		"the spare's leave":           {func(b *bench, _ *fakeEscrow) { b.leave(erin) }, ErrUnknownNode},
		"a new admission":             {readmit, ErrOutdated},
		"the loss of the bond":        {func(b *bench, e *fakeEscrow) { e.unbonded = b.m.spares().ids() }, ErrOutdated},
		"a closing":                   {func(_ *bench, e *fakeEscrow) { e.isClosed = true }, errBadAdmission},
		"a hold":                      {func(b *bench, _ *fakeEscrow) { b.holdChanges() }, ErrHeld},
	}

	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			b, escrow := newBenchWithSpares(t)
			promotion := b.promote(erin, 1)
			c.overtake(b, escrow)
			b.wantRefusal("the promotion", promotion, c.want)
		})
	}
}

// TestLateVoteKeepsItsMeaning checks rule membership-11: a faulty member gains nothing by holding back the last vote.
func TestLateVoteKeepsItsMeaning(t *testing.T) {
	b := newBench(t, 4)
	admission := b.admit(erin)
	b.decide(b.admitSpare(erin))
	b.wantRefusal("an admission that would now be a promotion", admission, ErrLapsed)

	toFirst, toSecond := b.replace(1, erin), b.replace(2, erin)
	b.decide(b.promote(erin, 2))
	b.wantRefusal("a promotion that would now be a redirection", toFirst, ErrLapsed)
	b.wantRefusal("a promotion that has happened", toSecond, module.ErrDecided)

	b.decide(b.overdue(erin, Stalled))
	b.wantRefusal("a promotion that would now be a second admission", toFirst, ErrLapsed)

	b.decide(b.admitSpare(erin))
	b.wantRefusal("a promotion from the first admission", toFirst, ErrLapsed)
}

// TestLateVoteBringsNoDroppedSpareBack checks rule membership-11. Two operators have voted for a second proposal to
// admit a node that then becomes a spare. A faulty member casts the third vote after that spare is gone.
func TestLateVoteBringsNoDroppedSpareBack(t *testing.T) {
	drops := map[string]func(*bench){
		"left":      func(b *bench) { b.leave(erin) },
		"voted out": func(b *bench) { b.decide(b.remove(erin)) },
		"cheated":   func(b *bench) { b.m.Convict(b, idOf(erin), "an offense") },
		"stalled":   func(b *bench) { b.decide(b.promote(erin, 1), b.overdue(erin, Stalled)) },
	}
	for name, drop := range drops {
		t.Run(name, func(t *testing.T) {
			b := newBench(t, 4)
			admission := b.admit(erin)
			asSpare := b.admitSpare(erin)
			b.decide(asSpare)
			promotion := b.admit(erin)

			drop(b)

			b.wantRefusal("the old admission", admission, ErrLapsed)
			b.wantRefusal("the old admission as a spare", asSpare, ErrLapsed)
			b.wantRefusal("the old promotion", promotion, ErrLapsed)
			b.decide(b.admit(erin))
			b.wantTargetCommittee(0, 1, 2, 3, erin)
		})
	}
}

// TestOperatorsPromoteAndRedirectSpares checks rule membership-11, during a hold.
func TestOperatorsPromoteAndRedirectSpares(t *testing.T) {
	b, _ := newBenchWithSpares(t)
	b.holdChanges()
	b.wantRefusal("a second admission as a spare", b.admitSpare(erin), module.ErrDecided)
	b.wantRefusal("a member as a spare", b.admitSpare(0), ErrAdmitted)
	renamed := AdmitProposal(1, namedCard(erin, "zoe"), "", b.m.SpareSerial(idOf(erin)))
	if err := b.m.Check(b, proposal(renamed)); err == nil {
		t.Error("a spare can be promoted under another name")
	}

	b.decide(b.replace(1, erin))
	b.wantTargetCommittee(0, 2, 3, erin)
	b.wantRefusal("the same promotion", b.replace(1, erin), module.ErrDecided)
	b.wantRefusal("a plain admission of a promoted spare", b.admit(erin), module.ErrDecided)

	b.decide(b.replace(2, erin))
	b.wantTargetCommittee(0, 1, 3, erin)

	b.decide(b.admit(frank))
	b.wantTargetCommittee(0, 1, 3, erin, frank)
	b.wantRefusal("a redirection to a seat with a successor", b.replace(2, frank), ErrAdmitted)

	b.complete()
	b.wantRefusal("a redirection after the handover", b.replace(3, erin), ErrAdmitted)
	if b.m.admissions != 2 {
		t.Errorf("two spares have had %d admissions, each of which costs an entry fee", b.m.admissions)
	}
}

// TestSpareIsNotPromotedWithAnotherRefundAddress checks that operators can't approve a refund address that won't be
// used, since a promotion keeps the stored card (spec membership-11).
func TestSpareIsNotPromotedWithAnotherRefundAddress(t *testing.T) {
	b, _ := newBenchWithSpares(t)
	card := must.Get(cardOf(erin).WithRefundAddress(keysOf(erin), "elsewhere", func() [32]byte { return [32]byte{} }))

	promotion := proposal(AdmitProposal(b.committee.Number, card, "", b.m.SpareSerial(idOf(erin))))

	b.wantRefusal("a promotion with another refund address", promotion, ErrKeyTaken)
}

// TestPromotedSpareStillNeedsItsBond checks that the operators' promotion doesn't bypass the gate, even if the spare
// had a bond earlier (spec membership-4, membership-11).
func TestPromotedSpareStillNeedsItsBond(t *testing.T) {
	b, escrow := newBenchWithSpares(t)
	b.events = nil
	escrow.unbonded = []module.MemberID{idOf(erin)}

	b.decide(b.replace(1, erin))
	b.wantEvents("Promoted node8")
	b.wantTargetCommittee()

	escrow.unbonded = nil
	b.endEntry()
	b.wantTargetCommittee(0, 2, 3, erin)
}

// hearReport delivers the report of a spare that has applied a number of entries.
func (o *observer) hearReport(spare int, entries uint64) {
	o.reactor.Handle(o, module.Message{From: idOf(spare), Body: binary.BigEndian.AppendUint64(nil, entries)})
	o.advance()
}

// wantPromotions fails unless the observer votes for these promotions in this order, such as "node8 for node1".
func (o *observer) wantPromotions(when string, want ...string) {
	o.t.Helper()
	_, observations := o.reactor.Desired(o)
	got := xslices.Map(observations, func(body []byte) string {
		promotion, _ := decodeMessage(body) // a malformed promotion has no names
		return fmt.Sprintf("%s for %s", o.reactor.names(promotion.node), o.reactor.names(promotion.seat))
	})
	if !slices.Equal(got, want) {
		o.t.Errorf("the promotions %s are %q, want %q", when, got, want)
	}
}

func hasWait(waits []module.Wait, reason string) bool {
	return slices.ContainsFunc(waits, func(w module.Wait) bool { return w.Reason == reason })
}

// TestMemberPairsSparesWithSilentAndWaitingMembers checks rule membership-11. Node 1 leaves, 2 stalls, and 3 is silent.
func TestMemberPairsSparesWithSilentAndWaitingMembers(t *testing.T) {
	b, _ := newBenchWithSpares(t)
	o := newObserver(b, 1, 2)
	o.awaitedNodes = []module.MemberID{idOf(2)}
	o.wait(3*day - 1)
	o.hearReport(erin, 0)
	o.hearReport(frank, 0)
	o.wantPromotions("just before the timeout")

	o.wait(1)
	o.leave(1)
	o.wantPromotions("at the timeout", "node8 for node3", "node9 for node3", "node8 for node1", "node9 for node1")

	o.reactor.NoteMessage(o.now, idOf(3))
	o.wantPromotions("after the silence", "node8 for node1", "node9 for node1")

	o.open = []module.OpenProposal{
		{Motion: o.remove(erin), Yes: []module.MemberID{o.Self()}},
		{Motion: o.remove(frank), Yes: []module.MemberID{idOf(2)}},
	}
	o.wantPromotions("after the operator's vote against erin", "node9 for node1")

	o.reactor.isPaused = func() bool { return true }
	o.wantPromotions("during a pause")

	o.reactor.isPaused = func() bool { return false }
	o.wantPromotions("after the pause", "node9 for node1")
}

// TestMemberPromotesOnlyAReadySpare checks rules membership-11 and replica-10: a member votes to seat a spare only if
// the spare is reachable, has paid, and has recently reported that it follows the log. Otherwise a wait gives the
// reason.
func TestMemberPromotesOnlyAReadySpare(t *testing.T) {
	const entries = 1000
	disconnect := func(o *observer) { o.reactor.Handle(o, module.PeerDown{Peer: idOf(erin)}) }
	cases := map[string]struct {
		reported uint64
		then     func(*observer)
		wait     string // why erin is not promoted, or empty if she is
	}{
		"ahead":           {reported: 1<<64 - 1},
		"slightly behind": {reported: entries - maxLag},
		"behind":          {reported: entries - maxLag - 1, wait: WaitSpare},
		"nearly expired":  {reported: entries, then: func(o *observer) { o.wait(reportLifetime - 1) }},
		"expired":         {reported: entries, then: func(o *observer) { o.wait(reportLifetime) }, wait: WaitSpare},
		"unreachable":     {reported: entries, then: disconnect, wait: WaitSpare},
		"unpaid":          {reported: entries, then: func(o *observer) { o.m.SetGate(listGate{}) }, wait: WaitGate},
		"on hold":         {reported: entries, then: (*observer).holdChanges, wait: WaitHeld},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			o := newObserver(newBench(t, 4), 1, 2, 3)
			o.reactor.condition = func() Condition { return Condition{Entries: entries} }
			o.decide(o.admitSpare(erin))
			o.leave(1)

			o.hearReport(erin, c.reported)
			if c.then != nil {
				c.then(o)
			}

			if c.wait == "" {
				o.wantPromotions("of a ready spare", "node8 for node1")
				waits := o.reactor.promotionWaits(o)
				if len(waits) != 1 || waits[0].Reason != WaitPromotionVotes || len(waits[0].Members) != 2 {
					t.Errorf("the waits are %v, want one for the votes of nodes 2 and 3", waits)
				}
				return
			}
			o.wantPromotions("of this spare")
			if waits := o.reactor.Waits(o); !hasWait(waits, c.wait) {
				t.Errorf("the waits are %v, want %s", waits, c.wait)
			}
		})
	}
}

// TestNoticeOffersOnlyASpareThatHelps checks rules membership-9 and membership-11 with the notice of node 1, which has
// left.
func TestNoticeOffersOnlyASpareThatHelps(t *testing.T) {
	report := func(o *observer) { o.hearReport(erin, 0) }
	promote := func(o *observer) { o.decide(o.promote(erin, 2)) }
	cases := map[string]struct {
		then   func(*observer)
		escrow fakeEscrow
		absent []int
		want   bool
	}{
		"ready":                            {then: report, want: true},
		"offline or restored":              {then: func(*observer) {}},
		"unpaid":                           {then: report, escrow: fakeEscrow{unbonded: []module.MemberID{idOf(erin)}}},
		"after a closing":                  {then: report, escrow: fakeEscrow{isClosed: true}},
		"promoted, and this seat blocks":   {then: promote, absent: []int{1}, want: true},
		"promoted, and that seat blocks":   {then: promote, absent: []int{2}},
		"promoted, and both seats block":   {then: promote, absent: []int{1, 2}},
		"promoted, and neither one blocks": {then: promote},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			b, escrow := newBenchWithSpares(t)
			*escrow = c.escrow
			o := newObserver(b, 1, 2, 3)
			o.leave(1)
			c.then(o)

			notices := o.reactor.Notices(xslices.Map(c.absent, idOf), nil)

			if len(notices) != 1 || (notices[0].Spare != nil) != c.want {
				t.Errorf("the notices are %+v, want one that suggests a spare: %t", notices, c.want)
			}
		})
	}
}

func TestMalformedReportIsAFault(t *testing.T) {
	b, _ := newBenchWithSpares(t)
	o := newObserver(b)
	for _, size := range []int{0, reportSize - 1, reportSize + 1} {
		effects := o.reactor.Handle(o, module.Message{From: idOf(erin), Body: make([]byte, size)})
		if len(effects.Faults) != 1 {
			t.Errorf("faults for a %d-byte report = %v, want one", size, effects.Faults)
		}
	}
	wantNodes(t, "unready spares", o.reactor.UnreadySpares(o), erin, frank)
}

// asErin is the module.Local of the spare erin.
type asErin struct{ *observer }

func (asErin) Self() module.MemberID { return idOf(erin) }

// TestSpareReportsOnlyWhileItCouldServe checks rules membership-11 and replica-10: a spare that could not take a seat
// stops telling the members that it is ready, and shows a wait instead.
func TestSpareReportsOnlyWhileItCouldServe(t *testing.T) {
	cases := map[string]struct {
		condition Condition
		isPaused  bool
		isClosed  bool
		reports   int
		wait      string
	}{
		"fit":             {reports: 2},
		"paused":          {isPaused: true, wait: WaitSpare},
		"slightly behind": {condition: Condition{Lag: maxLag}, reports: 2},
		"behind":          {condition: Condition{Lag: maxLag + 1}, wait: WaitSpare},
		"after a closing": {isClosed: true, wait: WaitSpare},
		"no Bitcoin node": {condition: Condition{LacksBlocks: true}, wait: WaitSpare},
		"restored":        {condition: Condition{IsRestored: true}, wait: WaitSpareRestored},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			b, escrow := newBenchWithSpares(t)
			escrow.isClosed = c.isClosed
			local := asErin{newObserver(b)}
			r := local.reactor
			r.condition = func() Condition { return c.condition }
			r.isPaused = func() bool { return c.isPaused }
			r.Handle(local, module.PeerUp{Peer: idOf(0)})
			r.Handle(local, module.PeerUp{Peer: idOf(frank)})

			reports := 0
			for _, step := range []protocols.Time{0, reportInterval - 1, 1} {
				local.now += step
				effects, _, _ := r.Advance(local)
				reports += len(effects.Send)
			}

			if reports != c.reports {
				t.Errorf("erin sent %d reports, want %d to the one reachable member", reports, c.reports)
			}
			var reasons string
			for _, wait := range r.Waits(local) {
				reasons += wait.Reason
			}
			if reasons != c.wait {
				t.Errorf("erin waits for %q, want %q", reasons, c.wait)
			}
		})
	}
}

func TestSpareKnowsThatAnotherSpareIsOff(t *testing.T) {
	b, _ := newBenchWithSpares(t)
	local := asErin{newObserver(b)}
	wantNodes(t, "unready spares while frank is offline", local.reactor.UnreadySpares(local), frank)

	local.reactor.Handle(local, module.PeerUp{Peer: idOf(frank)})
	wantNodes(t, "unready spares while frank runs", local.reactor.UnreadySpares(local))
}
