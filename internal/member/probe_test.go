package member

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

func TestProbeNeedsVotesAndNotOnlyConnections(t *testing.T) {
	level.Need(t, level.CI)
	inFederation(t, func(t *testing.T, f *federation) {
		must.Do(t, f.nodes[0].Probe(f.context()))
		mute := func(isMute bool) {
			for _, n := range f.nodes[2:4] {
				n.Set(func() { n.IsMute = isMute })
			}
		}
		mute(true)
		for range 3 {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			err := f.nodes[0].Probe(ctx)
			cancel()
			if !errors.Is(err, context.DeadlineExceeded) {
				t.Fatalf("Probe while two of four members do not vote = %v, want a timeout", err)
			}
		}
		mute(false)
		must.Do(t, f.nodes[0].Probe(f.context()))
	})
}

func TestReportIsHealthyOnlyWhileTheLogMakesProgress(t *testing.T) {
	level.Need(t, level.CI)
	inFederation(t, func(t *testing.T, f *federation) {
		report := func(when, wantReason string) Report {
			t.Helper()
			r, err := f.nodes[0].Report(f.context())
			if err != nil || r.HealthWait.Reason != wantReason {
				t.Fatalf("%s: health wait = %+v, %v; want the reason %q", when, r.HealthWait, err, wantReason)
			}
			return r
		}
		mute := func(isMute bool) {
			for _, n := range f.nodes[2:4] {
				n.Set(func() { n.IsMute = isMute })
			}
			f.pass()
		}
		f.pass()
		first := report("after an idle minute", "")
		if again := report("immediately afterward", ""); again.Log.Slot != first.Log.Slot {
			t.Errorf("the second report advanced the log from slot %d to %d", first.Log.Slot, again.Log.Slot)
		}

		f.pass() // a peer with an outstanding acknowledgement would count as silent
		mute(true)
		r := report("while two connected members do not vote", replica.WaitCommand)
		if connected := xslices.Count(r.Members, func(p Peer) bool { return p.Connected }); connected != 4 {
			t.Fatalf("%d members are connected, want 4", connected)
		}
		for i, n := range f.nodes[:4] {
			if got := slices.Contains(r.Log.Awaited, n.Card.NodeID()); got != (i >= 2) {
				t.Errorf("waiting for node%d = %t, want the log to wait for node2 and node3", i, got)
			}
		}
		start := time.Now()
		report("later in the same stall", replica.WaitCommand)
		if time.Since(start) > 0 {
			t.Errorf("the second report of a stall took %v, want no wait", time.Since(start))
		}

		mute(false)
		report("after the stall", "")
		for _, n := range f.nodes[2:4] {
			f.nodes[0].Incoming <- p2p.PeerDown{ID: n.Card.NodeID()}
		}
		mute(true)
		report("without a quorum", replica.WaitQuorum)
		start = time.Now()
		if err := f.nodes[0].ProbeNow(f.context()); !errors.Is(err, errNoQuorum) || time.Since(start) > 0 {
			t.Errorf("ProbeNow without a quorum = %v after %v, want an immediate failure", err, time.Since(start))
		}
	})
}

// TestMemberThatSawAForkIsNeverCurrent checks rule replica-14: the operators may give up its branch.
func TestMemberThatSawAForkIsNeverCurrent(t *testing.T) {
	inFederation(t, func(t *testing.T, f *federation) {
		n := f.nodes[3]
		n.stopLoop()
		forkedGuard := slices.Concat([]byte{1}, make([]byte, 18), []byte{1}) // see consensus/records.go
		for _, record := range n.Disk.Records() {
			if prefix, ok := strings.CutSuffix(record.Key, "/ballot"); ok {
				n.Disk[prefix+"/guard"] = forkedGuard
			}
		}
		f.start(3, nil)
		f.pass()

		if got := n.do(f.context(), LoopContext.CheckCurrent); !errors.Is(got, ErrNotCurrent) {
			t.Errorf("CheckCurrent = %v, want %v", got, ErrNotCurrent)
		}
	})
}

// TestReconnectedMemberIsOnlyCurrentAfterAProbe checks rule replica-14.
func TestReconnectedMemberIsOnlyCurrentAfterAProbe(t *testing.T) {
	inFederation(t, func(t *testing.T, f *federation) {
		self, peers := f.nodes[0], f.nodes[2:4]
		want := func(when string, want error) {
			t.Helper()
			f.pass()
			if got := self.do(f.context(), LoopContext.CheckCurrent); !errors.Is(got, want) {
				t.Errorf("%s: CheckCurrent = %v, want %v", when, got, want)
			}
		}
		want("at first", nil)

		for _, n := range peers {
			n.Set(func() { n.IsMute = true })
			self.Incoming <- p2p.PeerDown{ID: n.Card.NodeID()}
		}
		want("without a quorum", ErrNotCurrent)

		reconnected := make(chan error)
		go func() {
			reconnected <- self.Await(f.context(), func(lc LoopContext) (bool, error) {
				if lc.lacksQuorum() {
					return false, nil
				}
				return true, lc.CheckCurrent()
			})
		}()
		f.pass()
		for _, n := range peers {
			n.Set(func() { n.IsMute = false })
			self.Incoming <- p2p.PeerUp{ID: n.Card.NodeID()}
		}
		if err := <-reconnected; !errors.Is(err, ErrNotCurrent) {
			t.Errorf("as the quorum returns: CheckCurrent = %v, want %v", err, ErrNotCurrent)
		}
		want("once the log has advanced", nil)
	})
}

func TestReportWithoutProbeTellsAnIdleLogFromAStalledOne(t *testing.T) {
	level.Need(t, level.CI)
	inFederation(t, func(t *testing.T, f *federation) {
		n := f.nodes[0]
		f.pass()
		idle := must.Get(n.ReportWithoutProbe(f.context()))
		f.pass()
		if r := must.Get(n.ReportWithoutProbe(f.context())); r.HealthWait.Reason != "" || r.Log.Slot != idle.Log.Slot {
			t.Errorf("while idle: health wait = %+v at slot %d, want none at slot %d",
				r.HealthWait, r.Log.Slot, idle.Log.Slot)
		}

		for _, peer := range f.nodes[2:4] {
			peer.Set(func() { peer.IsMute = true })
		}
		must.Get(n.Report(f.context())) // leaves a command waiting
		if r := must.Get(n.ReportWithoutProbe(f.context())); r.HealthWait.Reason == "" {
			t.Error("while a command is stuck: the member is healthy, want a health wait")
		}
	})
}

// TestOldEntriesDoNotMakeAMemberHealthy checks rule replica-10 after each frame that a returning member receives.
func TestOldEntriesDoNotMakeAMemberHealthy(t *testing.T) {
	level.Need(t, level.CI)
	inFederation(t, func(t *testing.T, f *federation) {
		n := f.nodes[3]
		n.Set(func() { n.IsCut = true })
		f.pass()
		for range 2 * maxLag { // too much for one response
			_ = f.nodes[0].SubmitUntil(f.context(), membership.Name, make([]byte, module.MaxDirectOpSize),
				func(LoopContext, bool) (bool, error) { return false, nil }) // the log records and then refuses it
		}
		first := must.Get(n.currentReport(f.context())).Log.Slot
		last := must.Get(f.nodes[0].currentReport(f.context())).Log.Slot

		delivered, held := n.Incoming, make(chan p2p.Event, cap(n.Incoming))
		n.Set(func() { n.IsCut, n.Incoming = false, held })
		wasPartway := false
		for slot := first; slot+1 < last; {
			delivered <- <-held
			synctest.Wait()

			r := must.Get(n.currentReport(f.context()))
			slot = r.Log.Slot
			wasPartway = wasPartway || (first < slot && r.IsLagging)
			if r.IsLagging && r.HealthWait.Reason == "" {
				t.Fatalf("the member is healthy at slot %d of %d, want it to be catching up", slot, last)
			}
		}
		if !wasPartway {
			t.Error("the member caught up in one step, so the test needs more entries")
		}
	})
}

// TestMonitoringDoesNotCrowdOutLogEntries checks rule replica-9: members share their probes, and ten probes count as
// one entry.
func TestMonitoringDoesNotCrowdOutLogEntries(t *testing.T) {
	level.Need(t, level.CI)
	const kept = 2
	eagerPruning := func(cfg *LoopConfig) { cfg.Core.Tuning = core.Tuning{KeepEntries: kept, KeepTime: 1} }
	inFederationWith(t, nil, eagerPruning, func(t *testing.T, f *federation) {
		monitor := func(minutes int) (r Report) {
			for range minutes {
				f.pass()
				for _, n := range f.nodes[:4] {
					synctest.Wait()
					var err error
					if r, err = n.Report(f.context()); err != nil || r.HealthWait.Reason != "" {
						t.Fatalf("health wait = %+v, %v; want none", r.HealthWait, err)
					}
				}
			}
			return r
		}
		first := monitor(1).Log.Slot
		if log := monitor(6).Log; log.Slot != first+6 || log.Oldest >= first {
			t.Errorf("the log has the slots %d to %d, want slot %d and six probes", log.Oldest, log.Slot, first-1)
		}
		if log := monitor(15).Log; log.Oldest < first {
			t.Errorf("the log has the slots %d to %d, want at most %d probes", log.Oldest, log.Slot, 10*kept)
		}
	})
}

func TestKeyUsageExcludesTreasuryKeys(t *testing.T) {
	level.Need(t, level.CI)
	inFederation(t, func(t *testing.T, f *federation) {
		f.each(f.nodes[:4], func(ctx context.Context, n *testNode) error {
			_, err := n.Keys().Ensure(ctx, "key", KeySpec{})
			return err
		})
		r, err := f.nodes[0].Report(f.context())
		if want := (Usage{Bound: "keys", Used: 1, Limit: keys.MaxKeys}); err != nil || !slices.Contains(r.Usage, want) {
			t.Errorf("usage with one application key = %+v, %v; want it to include %+v", r.Usage, err, want)
		}
	})
}

// TestAbandonedProbeProvesNothing checks rule replica-14. A member that skips a handover by installing a snapshot
// abandons its probe, and may still be behind.
func TestAbandonedProbeProvesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		p.settle()
		p.setOffline(true)
		p.settle()

		delivered, held := p.alice.Incoming, make(chan p2p.Event, cap(p.alice.Incoming))
		p.alice.Set(func() { p.alice.Incoming = held })
		p.setOffline(false)
		var probe replica.Ticket
		for probe == 0 {
			delivered <- <-held
			synctest.Wait()
			p.inspect(p.alice, func(lc LoopContext) { probe = lc.loop.prober.pending })
		}

		p.inspect(p.alice, func(lc LoopContext) {
			lc.loop.handle(replica.Confirmed{Ticket: probe, Err: replica.ErrResultUnknown}, false)
			if err := lc.CheckCurrent(); !errors.Is(err, ErrNotCurrent) {
				t.Errorf("CheckCurrent = %v, want ErrNotCurrent", err)
			}
		})
	})
}

// TestOnlyCommitteeMembersWaitToBeCurrent checks rule keys-11. API tokens from before the start depend on this wait.
func TestOnlyCommitteeMembersWaitToBeCurrent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newStoppedFederation(t, nil, nil)
		f.start(0, nil)
		if _, err := f.nodes[0].AwaitCurrent(f.context()); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("AwaitCurrent on a founder without a quorum = %v, want a timeout", err)
		}
		f.start(4, nil)
		if isCurrent, err := f.nodes[4].AwaitCurrent(f.context()); isCurrent || err != nil {
			t.Errorf("AwaitCurrent outside the committee = %t, %v; want false, nil", isCurrent, err)
		}
	})
}
