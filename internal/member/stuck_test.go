package member

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/frostfed/frostfed/internal/modules/signer"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/protocols/module"
)

// TestStuckCeremonyReportsWhoIsBlocking checks rule replica-10 for a member that has never been asked for a report.
func TestStuckCeremonyReportsWhoIsBlocking(t *testing.T) {
	level.Need(t, level.CI)
	inFederation(t, func(t *testing.T, f *federation) {
		n := f.nodes[3]
		n.Set(func() { n.IsMute = true })
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		for _, n := range f.nodes[:3] {
			// Unlike an application key, a rotation can't skip the member (spec keys-12).
			go func() { _ = n.Members().Rotate(ctx, 1) }() // the report shows how far it gets
		}
		f.pass()
		f.pass()
		r, err := f.nodes[0].Report(f.context())
		stuck := slices.Compact(slices.Concat(slices.Collect(maps.Values(r.Stuck))...))
		if err != nil || !slices.Equal(stuck, []module.MemberID{n.Card.NodeID()}) {
			t.Errorf("stuck = %q, %v; want only node3", r.Stuck, err)
		}
	})
}

// TestStalledLogSuggestsNoRemoval checks rule membership-9 when t members respond but one of them isn't voting.
func TestStalledLogSuggestsNoRemoval(t *testing.T) {
	level.Need(t, level.CI)
	inFederation(t, func(t *testing.T, f *federation) {
		for i, want := range []int{1, 0} {
			f.pass()
			n := f.nodes[3-i]
			n.Set(func() { n.IsMute = true })
			f.nodes[0].Incoming <- p2p.PeerDown{ID: f.nodes[3].Card.NodeID()}
			f.pass()
			if want > 0 {
				must.Do(t, f.nodes[0].Probe(f.context())) // the absent member may lead a round
			}
			r, err := f.nodes[0].Report(f.context())
			if err != nil || len(r.Notices) != want || (want == 0 && r.HealthWait.Reason != replica.WaitCommand) {
				t.Errorf("notices = %v beside %v, error %v; want %d", r.Notices, r.HealthWait, err, want)
			}
		}
	})
}

// TestLateFounderGetsANoticeAfterAMinute checks rule membership-9.
func TestLateFounderGetsANoticeAfterAMinute(t *testing.T) {
	level.Need(t, level.CI)
	synctest.Test(t, func(t *testing.T) {
		f := newStoppedFederation(t, nil, nil)
		for i := range 3 {
			f.start(i, nil)
		}

		for _, want := range []int{0, 1} {
			<-time.After(45 * time.Second)
			r, err := f.nodes[0].Report(f.context())
			must.Do(t, err)
			if len(r.Notices) != want {
				t.Errorf("notices = %v, want %d", r.Notices, want)
			}
		}
	})
}

// TestFailedValidatorIsDiagnosedUntilItAnswers checks that rule replica-10 holds after the request has ended.
func TestFailedValidatorIsDiagnosedUntilItAnswers(t *testing.T) {
	level.Need(t, level.CI)
	var step atomic.Int32
	configure := func(cfg *LoopConfig) {
		cfg.Validator = func(_ context.Context, v signer.Validate, _ string) signer.Verdict {
			if string(v.Request.Context) == "good" {
				return signer.Verdict{Vote: signer.Refuse}
			}
			switch step.Load() {
			case 0:
				panic("a bug")
			case 1:
				return signer.Verdict{Vote: signer.RetryLater, Reason: "not in my book yet"}
			}
			return signer.Verdict{Vote: signer.RetryLater, Cause: signer.CauseValidatorFailed}
		}
	}

	inFederationWith(t, nil, configure, func(t *testing.T, f *federation) {
		f.ensureKey("key")
		failures := func() float64 { return f.signingSeries(f.nodes[0])["verdicts_total key failed"] }
		for _, want := range []bool{true, false, true} {
			before := failures()
			_, _ = f.nodes[0].Signing().Sign(f.context(), signer.RequestParams{ // it expires
				Key:      "key",
				Payload:  signer.Payload{Kind: signer.BIP340, Data: make([]byte, 32)},
				Deadline: time.Now().Add(time.Minute).UnixMilli(),
			})

			r, err := f.nodes[0].Report(f.context())
			must.Do(t, err)
			if r.HasValidatorFailed != want {
				t.Errorf("step %d: HasValidatorFailed = %t, want %t", step.Load(), !want, want)
			}
			if added := failures() - before; (added > 0) != want {
				t.Errorf("step %d: the metric counts %v failures, want some = %t", step.Load(), added, want)
			}
			step.Add(1)
		}

		p := signer.RequestParams{Key: "key", Payload: signer.Payload{Kind: signer.BIP340, Data: make([]byte, 32)}}
		for _, requestContext := range [][]byte{nil, []byte("good")} {
			p.Context = requestContext
			_, err := f.nodes[0].Signing().Request(f.context(), p)
			must.Do(t, err)
			synctest.Wait()
		}
		if r, err := f.nodes[0].Report(f.context()); !r.HasValidatorFailed {
			t.Errorf("an answer hid the failure for another open request (error %v)", err)
		}
	})
}

// TestPauseIsPendingWhileAnyKeyCanSign checks rule signer-17.
func TestPauseIsPendingWhileAnyKeyCanSign(t *testing.T) {
	for hasMajorityKey, threshold := range map[bool]int{false: 4, true: 3} {
		for left := range 5 {
			if missing := pausesToStop(5, left, hasMajorityKey); (missing > 0) != (left >= threshold) {
				t.Errorf("%d members remain, and %d can sign, but %d pauses are missing", left, threshold, missing)
			}
		}
	}
}
