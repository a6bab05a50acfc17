package sim

import (
	"fmt"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/protocols"
)

// failedTest is a test that has already failed. It collects cleanups and logs instead of passing them on.
type failedTest struct {
	testing.TB
	cleanups []func()
	log      string
}

func (f *failedTest) Failed() bool           { return true }
func (f *failedTest) Cleanup(cleanup func()) { f.cleanups = append(f.cleanups, cleanup) }
func (f *failedTest) Log(args ...any)        { f.log += fmt.Sprintln(args...) }

func TestFailedRunShowsDiagnosesAndBlame(t *testing.T) {
	t.Parallel()
	failed := &failedTest{TB: t}
	w := New(failed, Config{Founders: 4, IgnoreAlerts: true})
	w.Settle()
	culprit := w.Nodes[3]
	w.Corrupt(culprit)
	culprit.Stop()
	w.Run(Minute)
	fault := protocols.Fault{Culprit: culprit.ID, Kind: "bad_frame", Detail: "too short"}
	for range 2 {
		w.ledger.observe(w.Nodes[0], core.Effects{Faults: []protocols.Fault{fault}})
	}

	for _, cleanup := range failed.cleanups {
		cleanup()
	}

	for _, want := range []string{
		fmt.Sprintf("%v show member_away: ", w.Nodes[:3]),
		fmt.Sprintf("%v blamed %v for bad_frame (2 times, last at %v): too short",
			w.Nodes[:1], culprit, duration(w.Now())),
	} {
		if !strings.Contains(failed.log, want) {
			t.Errorf("the log is %q, want it to contain %q", failed.log, want)
		}
	}
}
