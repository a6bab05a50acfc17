package level

import (
	"slices"
	"testing"
)

func TestSeedsStartWhereTheEnvironmentSays(t *testing.T) {
	for value, want := range map[string][]uint64{"": {0, 1, 2}, "0": {0, 1, 2}, "710": {710, 711, 712}} {
		t.Setenv(seedVariable, value)
		if got := slices.Collect(Seeds(3)); !slices.Equal(got, want) {
			t.Errorf("with %s=%q, Seeds(3) = %v, want %v", seedVariable, value, got, want)
		}
	}
}

func TestSeedsRefusesAMistypedSeed(t *testing.T) {
	t.Setenv(seedVariable, "7l0")
	defer func() {
		if recover() == nil {
			t.Error("Seeds returned, want a panic")
		}
	}()
	Seeds(3)
}
