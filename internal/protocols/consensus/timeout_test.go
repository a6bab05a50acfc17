package consensus

import (
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols"
)

// newEstimatingWorld returns a world in which rtt gives each member's measured round trip to each peer.
func newEstimatingWorld(t *testing.T, n int, rtt func(member, peer int) protocols.Time) *world {
	w := newWorld(t, 1, n)
	w.Delay = func(int, int) protocols.Time { return oneWay }
	for _, x := range w.nodes {
		x.estimate = func(id protocols.NodeID) protocols.Estimate {
			return protocols.Estimate{Measured: true, RTT: rtt(x.i, w.Index(id))}
		}
	}
	return w.start()
}

// TestLaggingLeadersCostOneMessageDelay checks rule consensus-6 for f leaders in a row that are connected but slow.
func TestLaggingLeadersCostOneMessageDelay(t *testing.T) {
	const n, slow = 16, 5
	w := newEstimatingWorld(t, n, func(_, peer int) protocols.Time {
		if peer < slow {
			return 20 * oneWay
		}
		return 2 * oneWay
	})
	for _, x := range w.nodes[:slow] {
		x.stop()
	}
	for slot := range 2*n + 1 {
		if got, most := w.timeToDecide(), protocols.Time(5*oneWay); got > most {
			t.Errorf("slot %d took %d ms, want at most %d ms", slot, got, most)
		}
	}
}

// TestSilentLeaderCannotInflateTheTimeout checks rule consensus-7: a member that acknowledges immediately but never
// proposes costs the same timeout every time it leads, and that timeout tracks the round-trip times.
func TestSilentLeaderCannotInflateTheTimeout(t *testing.T) {
	const timeout = 8 * oneWay
	w := newEstimatingWorld(t, 4, func(int, int) protocols.Time { return 2 * oneWay })
	w.nodes[0].stop()
	for slot := range 40 {
		if got, most := w.timeToDecide(), protocols.Time(timeout+2*timeout/4+5*oneWay); got > most {
			t.Errorf("slot %d took %d ms, want at most %d ms", slot, got, most)
		}
	}
}

// TestWrongEstimatesDoNotSilenceLeaders checks rule consensus-7. The estimates stay wrong forever, which faulty members
// or forwarders can arrange. Every member must still get its turn to choose an entry, or faulty leaders could censor
// commands.
func TestWrongEstimatesDoNotSilenceLeaders(t *testing.T) {
	const n = 4
	for name, c := range map[string]struct {
		delay protocols.Time
		rtt   func(member, peer int) protocols.Time
	}{
		"too short": {4 * oneWay, func(int, int) protocols.Time { return 1 }},
		"two members take each of two leaders for slow": {oneWay, func(member, peer int) protocols.Time {
			if (peer == 0 && member >= 2) || (peer == 2 && member < 2) {
				return 100 * oneWay
			}
			return 2 * oneWay
		}},
	} {
		w := newEstimatingWorld(t, n, c.rtt)
		w.Delay = func(int, int) protocols.Time { return c.delay }
		led := make(map[uint64]bool)
		for slot := range uint64(4 * n) {
			w.timeToDecide()
			if w.nodes[0].decidedRound(slot) == 0 {
				led[slot%n] = true
			}
		}
		if len(led) != n {
			t.Errorf("%s: %d of %d leaders had a first round that succeeded, want all", name, len(led), n)
		}
	}
}

// TestArbitraryEstimatesDoNotStopTheLog checks rules consensus-6 and consensus-7 while f members are silent, so that
// every round needs all honest members. The members disagree about whom to skip, and the network is slower than most
// estimates.
func TestArbitraryEstimatesDoNotStopTheLog(t *testing.T) {
	level.Need(t, level.CI)
	for seed := range uint64(40) {
		n := []int{4, 7}[seed%2]
		w := newWorld(t, seed, n)
		w.maxDelay = []int{5, 200, 3_000}[seed%3]
		estimates := make([]protocols.Estimate, n*n)
		for _, x := range w.nodes {
			x.estimate = func(id protocols.NodeID) protocols.Estimate { return estimates[x.i*n+w.Index(id)] }
		}
		w.start().Run(10_000)
		for _, i := range w.Rand.Perm(n)[:(n-1)/3] {
			w.nodes[i].stop()
		}
		for range 3 * n {
			for i := range estimates {
				estimates[i] = protocols.Estimate{
					Measured: true, RTT: []protocols.Time{1, 1, 1, 1_000}[w.Rand.IntN(4)],
					Owes: w.Rand.IntN(8) == 0, OwesSince: w.Now,
				}
			}
			w.timeToDecide()
		}
	}
}

// TestTimeoutForgetsOldFailures checks rule consensus-7, including for a slot that stays open because there's no work
// left.
func TestTimeoutForgetsOldFailures(t *testing.T) {
	n := alone(t)
	first := n.M.timeout()
	n.w.Now = 2 * forgetAfter
	n.M.Tick(n.w.Now)
	n.known = nil
	n.enter(2)
	for _, c := range []struct{ after, want protocols.Time }{{forgetAfter - 1, 4 * first}, {forgetAfter, first}} {
		n.M.Tick(n.w.Now + c.after)
		if n.M.timeout() != c.want {
			t.Errorf("timeout %d ms after two failed leaders = %d ms, want %d ms", c.after, n.M.timeout(), c.want)
		}
	}
}

// TestSilentLeaderIsSkippedDuringABackoff checks rule consensus-7: silent leaders in a row share one doubled timeout.
func TestSilentLeaderIsSkippedDuringABackoff(t *testing.T) {
	m := alone(t).M
	m.backoff.doublings = 2
	m.cfg.Estimate = func(id protocols.NodeID) protocols.Estimate {
		return protocols.Estimate{Measured: true, Owes: id == name(0)}
	}
	if got, want := m.skipFrom(0), protocols.Time(4*minTimeout); got != want {
		t.Errorf("the leader is skipped after %d ms, want %d ms", got, want)
	}
}
