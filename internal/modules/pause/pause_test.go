package pause_test

import (
	"encoding/binary"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/modules/pause"
	"github.com/frostfed/frostfed/internal/sim/moduletest"
	"github.com/frostfed/frostfed/internal/testutil/recording"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

func newCluster(t testing.TB) *moduletest.Cluster[struct{}] {
	cfg := moduletest.Config{Recording: recording.Setup{Name: "pause"}}
	return moduletest.New(t, cfg, func(*moduletest.Base) (struct{}, []module.Instance) {
		return struct{}{}, nil
	})
}

// directOp returns a pause operation, or a resume operation if the reason is empty.
func directOp(serial uint64, reason string) []byte {
	lengths := []byte{byte(min(1, len(reason))), byte(len(reason))}
	return slices.Concat(binary.BigEndian.AppendUint64(nil, serial), lengths, []byte(reason))
}

func wantReason(t *testing.T, when string, r *pause.Reactor, id module.MemberID, want string) {
	t.Helper()
	if reason, isPaused := r.Of(id); reason != want || isPaused != (want != "") {
		t.Errorf("%s: paused = %v with the reason %q, want the reason %q", when, isPaused, reason, want)
	}
}

// TestOrdersNeedEitherTheDiskOrTheLog checks rule signer-17.
func TestOrdersNeedEitherTheDiskOrTheLog(t *testing.T) {
	c := newCluster(t)
	other, m := c.Members[0], c.Members[1]
	m.Muted = true
	m.Pause("audit")
	m.Restart()
	wantReason(t, "after a restart without the log", m.Pauses, m.ID, "audit")
	wantReason(t, "at another member", other.Pauses, m.ID, "")

	m.Muted = false
	c.Settle()
	want := []pause.Changed{{Member: m.ID, Paused: true, Reason: "audit"}}
	if got := moduletest.Only[pause.Changed](c.Events); !slices.Equal(got, want) {
		t.Errorf("events = %v, want %v", got, want)
	}
	m.LoseDisk()
	wantReason(t, "after losing the disk", m.Pauses, m.ID, "audit")

	m.Muted = true
	m.Resume()
	m.Restart()
	wantReason(t, "after resuming without the log", m.Pauses, m.ID, "")
	wantReason(t, "at another member", other.Pauses, m.ID, "audit")
	c.Admit()
	c.Remove(m)
	wantReason(t, "after its departure", other.Pauses, m.ID, "")
}

// TestOnlyANewOrderEndsAPause checks rule signer-17.
func TestOnlyANewOrderEndsAPause(t *testing.T) {
	c := newCluster(t)
	m := c.Members[1]
	m.Resume()
	oldDisk := m.Records(pause.Name)
	m.Pause("audit")
	c.Settle()
	for _, serial := range []uint64{1, 1 << 60} { // a late operation, and a forgotten one made with a wrong clock
		if err := m.Submit(pause.Name, directOp(serial, "")); err != nil {
			t.Fatal(err)
		}
		c.Settle()
		wantReason(t, "after an old operation", c.Members[0].Pauses, m.ID, "audit")
	}
	m.Restart()
	if err := m.Pauses.Start(oldDisk); err != nil {
		t.Fatal(err)
	}
	c.Settle()
	wantReason(t, "with an old disk", m.Pauses, m.ID, "audit")
}

// TestReasonDoesNotDependOnTheGoRelease checks rule signer-17. Members whose releases have different Unicode tables
// would disagree about a character that only the newer table has, and their states would diverge.
func TestReasonDoesNotDependOnTheGoRelease(t *testing.T) {
	m := newCluster(t).Members[3]
	for reason, want := range map[string]error{
		"\U0001FAE9": nil, // assigned in Unicode 16
		"\U00040000": nil, // not assigned
		"\n":         pause.ErrMalformed,
		"\u009b2J":   pause.ErrMalformed,
		"\u202e":     pause.ErrMalformed,
	} {
		if err := m.Submit(pause.Name, directOp(1, reason)); !errors.Is(err, want) {
			t.Errorf("an operation with reason %+q: %v, want %v", reason, err, want)
		}
	}
}

// TestAnyReasonPausesTheMember checks rule signer-17.
func TestAnyReasonPausesTheMember(t *testing.T) {
	longest := strings.Repeat("x", pause.MaxReasonSize)
	tests := map[string]string{
		"":            "",
		"two\nlines":  "two lines",
		"\x1b[2J":     " [2J",
		"a\u202eb":    "a b",
		"vol\xe9":     "vol\ufffd",
		longest:       longest,
		longest + "x": longest[3:] + "…",

		longest[4:] + "ééé":         longest[4:] + "…",
		longest[9:] + " unfinished": longest[9:] + "…",
		longest[3:] + " next":       longest[3:] + "…",
		"a " + longest:              "a " + longest[5:] + "…",
	}
	for reason, want := range tests {
		c := newCluster(t)
		alice, bob := c.Members[0], c.Members[1]

		alice.Pause(reason)
		c.Settle()

		if got, isPaused := bob.Pauses.Of(alice.ID); !isPaused || got != want {
			t.Errorf("after Pause(%q), another member sees %q, %t; want %q, true", reason, got, isPaused, want)
		}
	}
}

// FuzzOperations applies arbitrary operations. The cluster checks that nothing panics, and that an error changes
// nothing.
func FuzzOperations(f *testing.F) {
	f.Add(moduletest.EncodeOps(moduletest.Op{Kind: moduletest.DirectOp, Body: directOp(1, "audit")}))
	f.Fuzz(func(t *testing.T, data []byte) {
		newCluster(t).Fuzz(pause.Name, data)
		_ = pause.New().Restore(data) // These may fail, but must not panic.
		_ = pause.NewReactor(pause.New(), "").Start([]protocols.Record{{Value: data}})
	})
}

// TestPauseFromTheLogIsNotLocal checks rule consensus-11.
func TestPauseFromTheLogIsNotLocal(t *testing.T) {
	c := newCluster(t)
	m := c.Members[1]
	wantLocal := func(when string, want bool) {
		t.Helper()
		if got := m.Pauses.IsPausedLocally(); got != want {
			t.Errorf("%s: IsPausedLocally = %t, want %t", when, got, want)
		}
	}

	m.Pause("audit")
	c.Settle()
	wantLocal("after pausing", true)

	m.LoseDisk()
	wantReason(t, "after losing the disk", m.Pauses, m.ID, "audit")
	wantLocal("after losing the disk", false)

	m.Muted = true
	m.Pause("restored")
	wantLocal("after pausing without the log", true)

	m.Resume()
	wantLocal("after resuming without the log", false)
}
