// Package level lets a test declare when it runs. The FROSTFED_TEST environment variable selects one of three levels,
// each of which includes the levels below it. A test that doesn't declare a level runs at all of them.
//
//	level.Need(t, level.CI)          // skips the test at the default level
//	seeds := level.Pick(1, 10, 200)  // a size for each level
//
// If the variable is empty, the level is default, or ci when tests are selected with -run.
//
// For what belongs at which level, see Levels in docs/development/testing.md.
//
// At the default level, importing this package also makes a test binary collect garbage less often; see gc.go.
package level

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
)

const variable = "FROSTFED_TEST"

// A Level is a value of FROSTFED_TEST.
type Level string

// The levels, from the lowest to the highest.
const (
	Default Level = "default"
	CI      Level = "ci"
	Long    Level = "long"
)

// Env returns the environment entry that selects l, such as "FROSTFED_TEST=ci".
func (l Level) Env() string { return variable + "=" + string(l) }

// rank panics on an unknown level, because a misspelled name must not pass by running fewer tests.
func (l Level) rank() int {
	rank := slices.Index([]Level{Default, CI, Long}, l)
	if rank < 0 {
		panic(fmt.Sprintf("%s is %q; set it to %s, %s or %s", variable, l, Default, CI, Long))
	}
	return rank
}

// selected reads the variable on every call, because go test only keys its cached results by variables that are read
// while tests run. For the same reason, don't store the level in a package variable.
func selected() Level {
	if value := os.Getenv(variable); value != "" {
		return Level(value)
	}

	// Someone who selects a test wants it to run, and go test prints "ok" even if it was skipped.
	if runPattern() != "" {
		return CI
	}
	return Default
}

// runPattern returns the value of -run. It's empty until flags are parsed, which TestMain has to do itself.
func runPattern() string {
	run := flag.Lookup("test.run")
	if run == nil {
		return ""
	}
	return run.Value.String()
}

// isNamed reports whether a -run pattern spells out the full name of a test or one of its subtests, as opposed to
// just matching it. It ignores the anchors and quoting that IDEs add.
func isNamed(pattern, name string) bool {
	literal := strings.NewReplacer(`\Q`, "", `\E`, "", `\`, "", "^", "", "$", "", "(", "", ")", "").Replace(pattern)
	return slices.ContainsFunc(strings.Split(literal, "|"), func(alternative string) bool {
		return alternative == name || strings.HasPrefix(alternative, name+"/")
	})
}

// AtLeast reports whether the tests run at level l or above.
func AtLeast(l Level) bool { return selected().rank() >= l.rank() }

// Need skips the test below level l. If -run names the test exactly and no level is set, it fails the test instead.
func Need(t testing.TB, l Level) {
	t.Helper()
	if !AtLeast(l) {
		Skip(t, l.Env())
	}
}

// Skip skips a test that needs a setting, such as "-tags exponents". If -run names the test exactly and no level is
// set, it fails the test instead, because go test would print "ok" for a test that never ran.
func Skip(t testing.TB, setting string) {
	t.Helper()
	if os.Getenv(variable) == "" && isNamed(runPattern(), t.Name()) {
		t.Fatalf("set %s to run this test", setting)
	} else {
		t.Skip("needs " + setting)
	}
}

// Pick returns the value for the level at which the tests run.
func Pick[T any](byDefault, ci, long T) T { return []T{byDefault, ci, long}[selected().rank()] }

// FewCases makes a slow pgregory.net/rapid property try 20 random cases instead of 100 at the default level. A
// different number in -rapid.checks takes precedence. The test must not be parallel, because rapid's setting is
// process-wide.
func FewCases(t testing.TB) {
	checks := flag.Lookup("rapid.checks")
	if AtLeast(CI) || checks.Value.String() != checks.DefValue {
		return
	}
	// Both values are valid numbers.
	_ = checks.Value.Set("20")
	t.Cleanup(func() { _ = checks.Value.Set(checks.DefValue) })
}
