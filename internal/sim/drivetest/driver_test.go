package drivetest

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/member/drive"
	"github.com/frostfed/frostfed/protocols"
)

var batch = protocols.Effects[string]{
	Persist: []protocols.Record{{Key: "vote"}},
	Send:    []protocols.Envelope{{To: "alice"}, {To: "bob"}},
	Work:    []protocols.Job{{ID: "job"}},
	Out:     []string{"decision"},
	Faults:  []protocols.Fault{{Kind: "fault"}},
}

func do(e protocols.Effects[string], disk error) (done []string, err error) {
	note := func(what any) { done = append(done, fmt.Sprint(what)) }
	err = drive.Driver[string]{
		Commit: func(records []protocols.Record) error { note(len(records)); return disk },
		Send:   func(e protocols.Envelope) { note(e.To) },
		Fault:  func(f protocols.Fault) { note(f.Kind) },
		Work:   func(j protocols.Job) { note(j.ID) },
		Out:    func(s string) { note(s) },
	}.Do(e)
	return done, err
}

func TestCommitPrecedesAllOtherEffects(t *testing.T) {
	done, err := do(batch, nil)
	if err != nil || !slices.Equal(done, []string{"1", "alice", "bob", "fault", "job", "decision"}) {
		t.Errorf("order of effects = %v, %v; want the commit, alice, bob, fault, job, decision", done, err)
	}
	broken := errors.New("disk full")
	if done, err := do(batch, broken); !errors.Is(err, broken) || len(done) != 1 {
		t.Errorf("effects after a failed write = %v, %v; want only the commit, and its error", done, err)
	}
}

func TestTornBatchEndsAfterItsSteps(t *testing.T) {
	for steps, want := range [][]string{{"0"}, {"1"}, {"1", "alice"}, {"1", "alice", "bob"}, {"1", "alice", "bob"}} {
		if done, err := do(Torn(batch, steps), nil); err != nil || !slices.Equal(done, want) {
			t.Errorf("effects after %d steps = %v, %v; want %v", steps, done, err, want)
		}
	}
}

func TestQueueOrdersByTimeAndThenByInsertion(t *testing.T) {
	var q Queue[string]
	for i, at := range []protocols.Time{5, 1, 5, 3, 1} {
		q.Plan(at, fmt.Sprint(at, "-", i))
	}
	var got []string
	for len(q) > 0 {
		got = append(got, q.Next().Event)
		if len(got) == 2 {
			q.Plan(2, "late")
		}
	}
	if want := []string{"1-1", "1-4", "late", "3-3", "5-0", "5-2"}; !slices.Equal(got, want) {
		t.Errorf("order of events = %q, want %q", got, want)
	}
}
