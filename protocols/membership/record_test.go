package membership

import (
	"encoding/binary"
	"maps"
	"slices"
	"strings"

	"github.com/frostfed/frostfed/internal/testutil/recording"
	"github.com/frostfed/frostfed/protocols/module"
)

// A recordedModule is a Module whose calls go through a recorder; see package recording.
type recordedModule struct {
	*Module
	recorder *recording.Recorder // nil unless the log is being recorded
	env      module.Env
	settings string // as last recorded
}

func newRecordedModule(b *bench, m *Module) *recordedModule {
	setup := recording.Setup{Name: "membership", Params: [][]byte{b.charter.Bytes()}}
	modules := func() []module.Module { return []module.Module{m, neighbor{m}} }
	return &recordedModule{Module: m, recorder: recording.NewRecorder(b.t, setup, modules, nil), env: b}
}

func (m *recordedModule) Apply(env module.Env, from module.MemberID, directOp []byte) error {
	return m.synced().Apply(m.Module, env, from, directOp)
}

func (m *recordedModule) Check(view module.View, motion module.Motion) error {
	return m.synced().Check(m.Module, view, motion)
}

func (m *recordedModule) Decide(env module.Env, motion module.Motion) error {
	return m.synced().Decide(m.Module, env, motion)
}

func (m *recordedModule) OnHandover(env module.Env) { m.synced().OnHandover(m.Module, env) }

func (m *recordedModule) Convict(env module.Env, id module.MemberID, offense string) {
	_ = m.synced().Apply(neighbor{m.Module}, env, id, []byte("c"+offense)) // It can't fail.
}

func (m *recordedModule) Ready(number uint64) {
	_ = m.synced().Apply(neighbor{m.Module}, m.env, "", binary.BigEndian.AppendUint64([]byte("r"), number)) // Likewise.
	m.recorder.Compare()
}

func (m *recordedModule) EndEntry(env module.Env) {
	m.synced().EndEntry(m.Module, env)
	m.recorder.Compare()
}

// recordStanding records whether a node is a guest, and whether it's a peer.
func (m *recordedModule) recordStanding(id module.MemberID) {
	m.recorder.IsGuest(m.Module, m.env, id)
	_ = m.recorder.Apply(neighbor{m.Module}, m.env, id, []byte("p")) // Any result is allowed.
}

// synced returns the recorder, after recording any change that the test has made to the gate or the hold.
func (m *recordedModule) synced() *recording.Recorder {
	if m.recorder == nil {
		return nil
	}

	settings := "s"
	var listed module.MemberID
	switch gate := m.gate.(type) {
	case listGate:
		settings += " gate"
		for _, id := range slices.Sorted(maps.Keys(gate)) {
			if gate[id] {
				listed += id
			}
		}
	case *fakeEscrow:
		settings += " escrow"
		if gate.isClosed {
			settings += " closed"
		}
		for _, id := range gate.unbonded {
			listed += id
		}
	}
	if m.checkHold() != nil {
		settings += " held"
	} else if m.hold != nil {
		settings += " released"
	}

	if all := settings + string(listed); all != m.settings {
		m.settings = all
		_ = m.recorder.Apply(neighbor{m.Module}, m.env, listed, []byte(settings)) // It can't fail.
	}
	return m.recorder
}

// A neighbor turns what other modules do to a Module into direct operations, so that a replay can repeat it. An
// operation's author is the node that it's about, and its first byte is one of these:
//
//   - c convicts the node.
//   - r completes a key ceremony.
//   - p asks whether the node is a peer.
//   - s describes the gate and the hold. Only the replay acts on it.
type neighbor struct{ *Module }

func (neighbor) Name() string { return "neighbor" }

func (n neighbor) Apply(env module.Env, subject module.MemberID, directOp []byte) error {
	switch directOp[0] {
	case 'c':
		n.Convict(env, subject, string(directOp[1:]))
	case 'r':
		n.Ready(binary.BigEndian.Uint64(directOp[1:]))
	case 'p':
		if n.Card(subject) == nil {
			return ErrUnknownNode
		}
	}
	return nil
}

// Snapshot returns what the escrow has been told.
func (n neighbor) Snapshot() []byte {
	if escrow, ok := n.gate.(*fakeEscrow); ok {
		return []byte(strings.Join(escrow.calls, ""))
	}
	return nil
}
