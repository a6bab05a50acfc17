package doctor

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/protocols"
)

func wantVerdicts(t *testing.T, what string, checks []Check, want ...Verdict) {
	t.Helper()
	if got := protocols.Map(checks, func(c Check) Verdict { return c.Verdict }); !slices.Equal(got, want) {
		t.Errorf("%s: the findings are %+v, want the verdicts %v", what, checks, want)
	}
	for _, c := range checks {
		if (c.Verdict == Warning || c.Verdict == Problem) && c.Action == "" {
			t.Errorf("%s: %+v has no next step", what, c)
		}
	}
}

func TestHangingCheckIsAProblemAndHidesNoOtherCheck(t *testing.T) {
	fine := probe{"fine", func(context.Context) []Check { return []Check{ok("fine", "fine")} }}
	hangs := probe{"hangs", func(context.Context) []Check {
		<-t.Context().Done()
		return nil
	}}
	wantVerdicts(t, "runAll", runAll(t.Context(), time.Second, []probe{fine, hangs, fine}), OK, Problem, OK)
}

func TestEveryWaitAndLimitOfTheAPIHasItsOwnNextStep(t *testing.T) {
	listed := make(map[pb.Wait_Reason]int)
	for _, r := range remedies {
		for _, reason := range r.reasons {
			listed[reason]++
		}
		if (r.verdict == OK) != (r.action == "") {
			t.Errorf("%v has the verdict %s and the next step %q", r.reasons, r.verdict, r.action)
		}
	}
	for number, name := range pb.Wait_Reason_name {
		if n := listed[pb.Wait_Reason(number)]; number != 0 && n != 1 {
			t.Errorf("the table remedies lists %s %d times, want once", name, n)
		}
	}
	for number, name := range pb.Usage_Bound_name {
		if number != 0 && limitActions[pb.Usage_Bound(number)] == "" {
			t.Errorf("the table limitActions lacks %s", name)
		}
	}
	wantVerdicts(t, "the wait of a newer daemon", rateWaits([]*pb.Wait{{Reason: 9999}}), Warning)
}

func TestAWaitNamesItsSubjectBeforeItsEnd(t *testing.T) {
	for _, subject := range []string{"for proposal 8", "proposal 8"} {
		wait := &pb.Wait{Reason: pb.Wait_REASON_VOTES, EndingEvent: subject + ": 4 members vote yes"}
		if got, want := rateWaits([]*pb.Wait{wait})[0].Seen, subject+", until 4 members vote yes"; got != want {
			t.Errorf("the finding is %q, want %q", got, want)
		}
	}
}

func TestLimitIsReportedBeforeItIsReached(t *testing.T) {
	for used, want := range map[int64]Verdict{79: OK, 80: Warning, 100: Problem} {
		wantVerdicts(t, "usage", rateUsage([]*pb.Usage{{Bound: pb.Usage_BOUND_KEYS, Used: used, Limit: 100}}), want)
	}
}

func TestFullDiskIsReportedBeforeAWriteFails(t *testing.T) {
	checks := []Check{rateSpace(2<<30, -1), rateSpace(500<<20, 1000), rateSpace(10<<20, 1000), rateSpace(2<<30, 5)}
	wantVerdicts(t, "space", checks, OK, Warning, Problem, Problem)
}

func TestClockIsComparedWithTheNewestBlocks(t *testing.T) {
	newest := time.Unix(1_800_000_000, 0)
	var times []time.Time
	for i := range medianSpan {
		times = append(times, newest.Add(-time.Duration(i)*10*time.Minute))
	}
	for _, c := range []struct {
		offset    time.Duration
		isRegtest bool
		want      Verdict
	}{
		{time.Hour, false, OK}, {-30 * time.Minute, false, OK}, {-time.Hour, false, Problem},
		{3 * time.Hour, false, Warning}, {3 * time.Hour, true, OK}, {-3 * time.Hour, true, Problem},
	} {
		wantVerdicts(t, c.offset.String(), []Check{rateClock(newest.Add(c.offset), times, c.isRegtest)}, c.want)
	}
}

func TestMembersOverruleTheBlocksAboutTheClock(t *testing.T) {
	of := func(reason pb.Wait_Reason) []Check {
		return settleClock(append(rateWaits([]*pb.Wait{{Reason: reason}}), ok("clock", "it fits the blocks")))
	}
	wantVerdicts(t, "own clock", of(pb.Wait_REASON_OWN_CLOCK), Problem)
	wantVerdicts(t, "another member's clock", of(pb.Wait_REASON_PEER_CLOCK), Warning, OK)
}

func TestMissingMembersAreAProblemOnlyAfterTheFounding(t *testing.T) {
	of := func(reachable int32, isReady bool) Check {
		committee := &pb.Committee{Threshold: 3, Members: make([]*pb.MemberRef, 4), ReachableCount: reachable}
		return rateQuorum(&pb.Status{Committee: committee, Ready: isReady})
	}
	checks := []Check{of(4, true), of(3, true), of(2, true), of(2, false)}
	wantVerdicts(t, "quorum", checks, OK, Warning, Problem, Warning)

	silent := []*target{{name: "bob", err: errors.New("connection refused")}}
	wantVerdicts(t, "nobody answers a new member", rateDials(silent, false), Warning, Warning)
	wantVerdicts(t, "nobody answers a member that has run", rateDials(silent, true), Warning, Problem)
}
