package main

import (
	"io"
	"regexp"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/level"
)

func TestLabPrintsTheSameResultForTheSameSeed(t *testing.T) {
	level.Need(t, level.CI)
	lab := func(line string, patterns ...string) string {
		t.Helper()
		var out strings.Builder
		if err := execute(strings.Fields(line), &out, io.Discard); err != nil {
			t.Fatalf("lab %s: %v", line, err)
		}
		for _, pattern := range patterns {
			if !regexp.MustCompile("(?m)" + pattern).MatchString(out.String()) {
				t.Errorf("lab %s printed %s, want a match for %q", line, &out, pattern)
			}
		}
		return out.String()
	}

	const reach = "reach --members 7 --degrees 3 --faulty 1,2 --runs 5"
	lab(reach, `^degree +connectivity +b +one path `, `^seed 1, 7 members, 5 graphs per row$`)
	lab(reach+" --csv", `^degree,connectivity,b,`)

	first := lab(reach+" --json --seed 3", `^{"seed":3,"members":7,"runs":5,"rows":\[{"degree":3,`)
	if again := lab(reach + " --json --seed 3"); again != first {
		t.Errorf("the second run printed %s, want %s", again, first)
	}

	lab("links --members 4 --degrees 3 --faulty 1 --runs 1", `^3 +1 +to everyone `)
	lab("cost --members 4", `^4 +direct +1.00 +\d+ `, `^4 +line +1.67 +\d+ `)
}

func TestLabRefusesImpossibleExperiments(t *testing.T) {
	refusals := map[string]string{
		"":                     "pick an experiment",
		"multihop --seed many": "--seed",
		"ablate --runs 0":      "--runs must be between 1 and 100000, got 0",
		"reach --members 7 --degrees 3 --faulty 3": "invalid --faulty value 3",
		"reach --degrees 40":                       "invalid --degrees value 40",
		"reach --degrees NaN":                      "invalid --degrees value NaN",
		"cost --members 3":                         "--members must be between 4 and 20, got 3",
	}

	for line, message := range refusals {
		err := execute(strings.Fields(line), io.Discard, io.Discard)
		if err == nil || !strings.Contains(err.Error(), message) {
			t.Errorf("lab %s: %v, want an error with %q", line, err, message)
		}
	}
}
