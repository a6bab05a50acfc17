package level

import (
	"flag"
	"fmt"
	"testing"
)

// A recorder stands in for a test and records what Need does to it.
type recorder struct {
	testing.TB
	name    string
	outcome string
}

func (r *recorder) Name() string                      { return r.name }
func (r *recorder) Skip(...any)                       { r.outcome = "skip" }
func (r *recorder) Fatalf(format string, args ...any) { r.outcome = fmt.Sprintf(format, args...) }

// outcome returns "run", "skip" or the failure message for a test with this name that needs level l.
func outcome(t *testing.T, name string, l Level) string {
	r := &recorder{TB: t, name: name, outcome: "run"}
	Need(r, l)
	return r.outcome
}

func setRunFlag(t *testing.T, pattern string) {
	previous := runPattern()
	flag.Set("test.run", pattern)
	t.Cleanup(func() { flag.Set("test.run", previous) })
}

func TestEachLevelIncludesThoseBelowIt(t *testing.T) {
	setRunFlag(t, "")
	for value, rank := range map[string]int{"": 0, "default": 0, "ci": 1, "long": 2} {
		t.Setenv("FROSTFED_TEST", value)
		if got := Pick(0, 1, 2); got != rank {
			t.Errorf("at level %q, Pick(0, 1, 2) = %d, want %d", value, got, rank)
		}
		for i, needed := range []Level{Default, CI, Long} {
			want := "run"
			if i > rank {
				want = "skip"
			}
			if got := outcome(t, "TestSoak", needed); got != want {
				t.Errorf("at level %q, a test that needs %s: got %q, want %q", value, needed, got, want)
			}
		}
	}
}

func TestSelectedTestsAreNotSkippedSilently(t *testing.T) {
	const fail = "set FROSTFED_TEST=long to run this test"
	tests := []struct {
		level, pattern, name string
		needs                Level
		want                 string
	}{
		{pattern: "Soak", name: "TestSoak", needs: CI, want: "run"},
		{pattern: "Soak", name: "TestSoak", needs: Long, want: "skip"},
		{pattern: "TestSoak", name: "TestSoak", needs: Long, want: fail},
		{pattern: "^TestSoak$", name: "TestSoak", needs: Long, want: fail},
		{pattern: "^(TestPay|TestSoak)$", name: "TestSoak", needs: Long, want: fail},
		{pattern: "TestSoak/n=7", name: "TestSoak", needs: Long, want: fail},
		{pattern: "^TestSoak$/^n=7$", name: "TestSoak/n=7", needs: Long, want: fail},
		{pattern: `^\QTestSoak\E$`, name: "TestSoak", needs: Long, want: fail}, // GoLand
		{pattern: `^\QTestSoak\E$/^\Qn=7\E$`, name: "TestSoak/n=7", needs: Long, want: fail},
		{pattern: `^TestSoak$/^loss=0\.1$`, name: "TestSoak/loss=0.1", needs: Long, want: fail},
		{pattern: "TestSoak", name: "TestSoak/n=7", needs: Long, want: "skip"},
		{pattern: "TestSoak", name: "TestSoakWithBonds", needs: Long, want: "skip"},
		{level: "default", pattern: "TestSoak", name: "TestSoak", needs: CI, want: "skip"},
		{level: "ci", pattern: "TestSoak", name: "TestSoak", needs: Long, want: "skip"},
		{level: "long", pattern: "TestSoak", name: "TestSoak", needs: Long, want: "run"},
	}
	for _, test := range tests {
		t.Setenv("FROSTFED_TEST", test.level)
		setRunFlag(t, test.pattern)
		if got := outcome(t, test.name, test.needs); got != test.want {
			t.Errorf("%+v: got %q", test, got)
		}
	}
}

func TestUnknownLevelIsRefused(t *testing.T) {
	t.Setenv("FROSTFED_TEST", "full")
	defer func() {
		if recover() == nil {
			t.Error("level full was accepted, want a panic")
		}
	}()
	AtLeast(CI)
}
