package consensus

import (
	"errors"
	"testing"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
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
		prevote:     own.prevote,
		precommit:   own.precommit,
		roundChange: own.roundChange,
	}
}

// checkDurable simulates a power failure after the step that returned out. It loads a second machine from the synced
// records, and fails the test unless both machines have the same durable state (spec consensus-9 to consensus-11 and
// consensus-13).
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

// TestCorruptRecordIsRejected checks rule consensus-9. Skipping a damaged record could drop a vote or an abstention.
func TestCorruptRecordIsRejected(t *testing.T) {
	laterVote := signed(1, kindPrevote, 1, 0, entryA.hash)
	empty := func(*codec.Codec) {}
	var slot uint64
	var round uint32
	records := map[string]protocols.Record{
		"an unknown key":        record("other", empty),
		"an unknown peer key":   record(peerKey("other", 2), empty),
		"a negative member":     record(peerKey(keyLatest, -1), laterVote.layout),
		"a member out of range": record(peerKey(keyLatest, 4), laterVote.layout),
		"itself as a peer":      record(peerKey(keyLatest, 1), laterVote.layout),
		"a truncated guard":     record(keyGuard, empty),
		"a vote from another slot": record(keyBallot, func(c *codec.Codec) {
			codec.Int(c, 8, &slot)
			codec.Int(c, 4, &round)
			laterVote.layout(c)
		}),
		"an uncertified lock": record(keyPrepared, func(c *codec.Codec) {
			codec.Int(c, 8, &slot)
			entryA.layout(c)
		}),
	}
	for what, r := range records {
		if _, _, err := New(alone(t).config(), slot, nil, []protocols.Record{r}); !errors.Is(err, ErrRecord) {
			t.Errorf("New with %s: %v, want %v", what, err, ErrRecord)
		}
	}
}
