package sign

import (
	"testing"

	"github.com/frostfed/frostfed/crypto/rfc9591"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols"
)

// queueJobs makes each member run its jobs one at a time, each taking the given time.
func (w *world) queueJobs(each protocols.Time) {
	freeAt := make([]protocols.Time, len(w.nodes))
	w.Alter = func(i int, fx *effects) {
		for _, job := range fx.Work {
			freeAt[i] = max(freeAt[i], w.Now) + each
			w.After(freeAt[i]-w.Now, i, func() { w.Do(i, w.nodes[i].M.Done(w.Now, job.ID, job.Run())) })
		}
		fx.Work = nil
	}
}

// A burst takes many times longer than an idle member's timeouts. It needs one session per request, even if the members
// first have to give up on a silent coordinator.
func TestOverloadOpensNoFurtherSessions(t *testing.T) {
	level.Need(t, level.CI)
	const requests = 4
	schemes := map[string][]Key{"bitcoin": dealBitcoin(1, 2, 3, all(3))}
	for _, suite := range rfc9591.Suites() {
		schemes[suite.String()] = dealSuite(t, suite, 2, 3)
	}

	for scheme, keys := range schemes {
		for _, isSilent := range []bool{false, true} {
			w := newKeyWorld(t, 1, keys, func(m *Machine) { m.inlineLimit = 0 })
			w.queueJobs(1_000)
			witness := 0
			if isSilent {
				w.Stop(0)
				witness = 1
			}

			for i := range byte(requests) {
				w.approveWithCoordinator(reqID(i), w.items(1), 0)
			}
			w.Until(100_000, func() bool { return len(w.nodes[witness].signed) == requests })

			sessions := 0
			for i := range byte(requests) {
				w.mustSign(reqID(i), witness)
				for _, nd := range w.nodes {
					sessions += nd.sessions[reqID(i)]
				}
			}
			if sessions != requests {
				t.Errorf("%s, silent coordinator %t: %d sessions, want %d", scheme, isSilent, sessions, requests)
			}
		}
	}
}

// A member that was frozen during a job has no backlog afterwards, so it must not wait for hours for a coordinator.
func TestOneStalledJobDelaysTheNextCoordinatorOnlyForMinutes(t *testing.T) {
	const minute, stall = 60_000, 3_600_000
	w := newKeyWorld(t, 1, dealBitcoin(1, 2, 3, all(3)), func(m *Machine) { m.inlineLimit = 0 })
	w.queueJobs(stall)
	w.Stop(0)
	w.approveWithCoordinator(reqID(0), w.items(1), 0)
	w.queueJobs(1)
	w.Until(stall+20*minute, func() bool { return len(w.nodes[1].signed) > 0 })
	w.mustSign(reqID(0), 1)
}
