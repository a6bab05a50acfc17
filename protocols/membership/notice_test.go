package membership

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols/module"
)

// TestFollowingANoticeEndsIt checks rule membership-9 for each problem and each remedy, at the committee sizes where a
// member can't leave without a vote or a replacement.
func TestFollowingANoticeEndsIt(t *testing.T) {
	culprit := []module.MemberID{idOf(1)}
	causes := map[string]func(*observer){
		"asked to leave":     func(o *observer) { o.leave(1) },
		"caught misbehaving": func(o *observer) { o.m.Convict(o.bench, idOf(1), "bad_dealing") },
		"been silent": func(o *observer) {
			o.talking = o.talking[1:]
			o.wait(3 * day)
		},
		"has blocked": func(o *observer) {
			o.awaitedNodes = culprit
			o.wait(3 * day)
		},
		"is blocking": func(o *observer) { o.awaitedNodes = culprit },
		"without a bond": func(o *observer) {
			o.m.SetGate(&fakeEscrow{unbonded: culprit})
			o.wait(7 * day)
		},
	}
	remedies := map[string]module.Motion{"replace": replaceAt(1, 1, 9), "remove": removeAt(1, 1)}

	for problem, cause := range causes {
		for remedy, change := range remedies {
			for _, n := range []int{4, 7} {
				t.Run(fmt.Sprint(problem, "/", remedy, "/", n), func(t *testing.T) {
					o := newObserver(newBench(t, n), 1, 2, 3, 4, 5, 6)
					if got := o.reactor.Notices(culprit, nil); len(got) != 1 || got[0].Due {
						t.Fatalf("notices of a short absence = %+v, want one that is not due", got)
					}

					cause(o)
					got := o.reactor.Notices(culprit, nil)
					if len(got) != 1 || !got[0].Due || !strings.Contains(got[0].Problem, problem) {
						t.Fatalf("notices = %+v, want one that is due", got)
					}

					o.decide(change)
					if got := o.reactor.Notices(culprit, nil); got != nil {
						t.Errorf("notices after the vote = %+v, want none", got)
					}
					o.wantWait(WaitTooFew)
					o.wantWait(WaitOverdue)

					o.complete()
					if got := o.reactor.Waits(o); got != nil {
						t.Errorf("waits after the handover = %+v, want none", got)
					}
				})
			}
		}
	}
}

// TestNoticeIsNotDueForASkippableMember checks rule membership-9 for a ceremony that can do without the member
// (spec keys-12).
func TestNoticeIsNotDueForASkippableMember(t *testing.T) {
	o := newObserver(newBench(t, 5), 2, 3, 4)
	absent := []module.MemberID{idOf(1)}
	o.awaitedNodes = absent

	if got := o.reactor.Notices(absent, nil); len(got) != 1 || !got[0].Due {
		t.Errorf("notices if the ceremony needs the member = %+v, want one that is due", got)
	}
	if got := o.reactor.Notices(absent, absent); len(got) != 1 || got[0].Due {
		t.Errorf("notices if the ceremony can skip the member = %+v, want one that isn't due", got)
	}
}

// TestNoticeOfAFounderOutlastsAReplacementThatCannotPay checks rule membership-9: before the first key there is no
// address for a deposit, so such a pending member neither enters nor times out.
func TestNoticeOfAFounderOutlastsAReplacementThatCannotPay(t *testing.T) {
	b := newBenchInSetup(t, 5)
	b.m.SetGate(&fakeEscrow{unbonded: []module.MemberID{idOf(9)}})
	b.decide(b.replace(1, 9))
	o := newObserver(b, 2, 3, 4)
	o.awaitedNodes = []module.MemberID{idOf(1)}

	if got := o.reactor.Notices(o.awaitedNodes, nil); len(got) != 1 || !got[0].Due || !got[0].Irreplaceable {
		t.Fatalf("notices = %+v, want one that is due and offers no replacement", got)
	}

	o.decide(o.remove(1))
	o.complete()
	if got := o.reactor.Notices([]module.MemberID{idOf(2)}, nil); len(got) != 1 || got[0].Irreplaceable {
		t.Errorf("notices after setup = %+v, want one that offers a replacement", got)
	}
}

// TestNoticeNamesASuccessorOnlyIfARemovalCanPass checks rule membership-9.
func TestNoticeNamesASuccessorOnlyIfARemovalCanPass(t *testing.T) {
	cases := map[string]struct {
		n         int
		admission module.Motion
		absent    []int
		want      []bool // whether each notice has a successor
	}{
		"an additional member":       {4, admitAt(1, 9), []int{1}, []bool{true}},
		"someone else's replacement": {4, replaceAt(1, 2, 9), []int{1}, []bool{false}},
		"two absent members":         {7, admitAt(1, 9), []int{1, 2}, []bool{true, false}},
		"too few for a removal":      {2, admitAt(1, 9), []int{1}, []bool{false}},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			b := newBench(t, c.n)
			b.decide(c.admission)

			notices := newObserver(b).reactor.Notices(xslices.Map(c.absent, idOf), nil)

			got := xslices.Map(notices, func(n Notice) bool { return n.Successor != nil })
			if !slices.Equal(got, c.want) {
				t.Errorf("notices with a successor = %v, want %v", got, c.want)
			}
		})
	}
}
