package consensus

import (
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/test/testutil/must"
)

// durableState is the part of a machine that must survive a crash. A member that lost any of it could contradict its
// earlier messages, or vote when it should abstain.
type durableState struct {
	guard              guard
	prevote, precommit vote
	roundChange        uint32
}

func durableStateOf(m *Machine) durableState {
	own := m.own()
	return durableState{
		guard:       m.guard,
		prevote:     own.prevote.vote,
		precommit:   own.precommit.vote,
		roundChange: own.roundChange,
	}
}

// checkDurable simulates a power failure after the step that returned out. It loads a second machine from the synced
// records, and fails the test unless both machines have the same durable state (spec A9 to A11 and A13).
//
// The world and [node.receive] call it after every step, so a missing or deferred write fails any test that reaches
// it, even if that test never restarts the member.
func (n *node) checkDurable(out Effects) {
	if n.w.Failed() {
		return // Report only the first loss, and let the test go on to show its consequences.
	}

	want := durableStateOf(n.M)
	if protocols.MustSync(out.Persist) {
		must.Do(n.w, n.synced.Commit(out.Persist))
	} else if want == n.reloaded {
		return // Neither the records nor the state changed since the last reload.
	}

	cfg := n.M.cfg
	cfg.Restored = false // The operator only declares a restore once.
	m, _, err := New(cfg, n.M.slot, nil, machineRecords(n.synced.Records()))
	if err != nil {
		n.w.Errorf("%s can't restart after this step: %v", n.ID, err)
		return
	}

	n.reloaded = durableStateOf(m)
	if n.reloaded != want {
		n.w.Errorf("%s would lose state in a crash:\n got %+v\nwant %+v", n.ID, n.reloaded, want)
	}
}
