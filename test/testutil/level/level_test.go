package level

import "testing"

type skipRecorder struct {
	testing.TB
	skipped bool
}

func (r *skipRecorder) Skip(...any) { r.skipped = true }

func TestEachLevelIncludesThoseBelowIt(t *testing.T) {
	for value, rank := range map[string]int{"": 0, "default": 0, "ci": 1, "long": 2} {
		t.Setenv("FROSTFED_TEST", value)
		if got := Pick(0, 1, 2); got != rank {
			t.Errorf("at level %q, Pick(0, 1, 2) = %d, want %d", value, got, rank)
		}
		for i, needed := range []Level{Default, CI, Long} {
			r := &skipRecorder{TB: t}
			Need(r, needed)
			if want := i > rank; r.skipped != want {
				t.Errorf("at level %q, a test of level %s is skipped: %v, want %v", value, needed, r.skipped, want)
			}
		}
	}
}

func TestUnknownLevelIsRefused(t *testing.T) {
	t.Setenv("FROSTFED_TEST", "full")
	defer func() {
		if recover() == nil {
			t.Error("the level full is accepted, want a panic")
		}
	}()
	AtLeast(CI)
}
