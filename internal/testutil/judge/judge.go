// Package judge presents a function that verifies proofs as a module, so that package recording can save its verdicts
// and replay them. The log's rules depend on such functions, but a real module can only try a few proofs per test.
package judge

import (
	"fmt"
	"sync"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/recording"
	"github.com/frostfed/frostfed/protocols/module"
)

// A Func verifies a proof, and returns the parts of the result that members must agree on.
type Func func(proof []byte) (verdict []any, err error)

// Modules returns the modules that replay the output of [Record].
func Modules(verify Func) []module.Module { return []module.Module{&judge{verify: verify}} }

// A judge takes proofs as direct operations. Its state is the verdict on the last valid one.
type judge struct {
	module.Module // nil; the other methods are never called

	verify  Func
	verdict []byte
}

func (j *judge) Name() string     { return "judge" }
func (j *judge) Snapshot() []byte { return j.verdict }

func (j *judge) Restore(snapshot []byte) error {
	j.verdict = snapshot
	return nil
}

func (j *judge) Apply(_ module.Env, _ module.MemberID, proof []byte) error {
	verdict, err := j.verify(proof)
	if err == nil {
		j.verdict = fmt.Appendf(nil, "%x", verdict)
	}
	return err
}

type noCommittee struct{ module.Env }

func (noCommittee) Committee() module.Committee { return module.Committee{} }

// A trial is the log for one test and setup.
type trial struct {
	judge    judge
	recorder *recording.Recorder
}

type trialKey struct {
	t     testing.TB
	setup string
}

var trials sync.Map

// Record adds a proof and the result of verifying it to the test's log. The setup's [Func] must return the same result.
func Record(t testing.TB, setup recording.Setup, proof []byte, err error, verdict ...any) {
	key := trialKey{t, fmt.Sprintf("%#v", setup)}
	value, exists := trials.LoadOrStore(key, new(trial))
	tr := value.(*trial)
	if !exists {
		tr.recorder = recording.NewRecorder(t, setup, func() []module.Module { return []module.Module{&tr.judge} }, nil)
		t.Cleanup(func() { trials.Delete(key) })
	}

	tr.judge.verify = func([]byte) ([]any, error) { return verdict, err }
	_ = tr.recorder.Apply(&tr.judge, noCommittee{}, "", proof) // This is err, which the caller already has.
	tr.recorder.Compare()
}
