package level

import (
	"os"
	"runtime/debug"
	"slices"
	"strings"
)

// gcPercent is the value of GOGC that .ci/run sets for level ci.
const gcPercent = 400

// init makes the default level trade memory for speed, as level ci does. Most tests have small heaps, which Go collects
// very often by default, and a plain go test has no script to set GOGC.
func init() {
	if mayRaiseGCPercent(os.Args) {
		debug.SetGCPercent(gcPercent)
	}
}

// mayRaiseGCPercent reports whether a process with these arguments should use gcPercent. An explicit GOGC takes
// precedence. Benchmarks must measure what users get, so they keep Go's default. So does a test binary standing in for
// the frostfed command, which has no test flags.
func mayRaiseGCPercent(args []string) bool {
	hasFlag := func(prefix string) bool {
		return slices.ContainsFunc(args, func(arg string) bool { return strings.HasPrefix(arg, prefix) })
	}
	runsOnlyTests := hasFlag("-test.") && !hasFlag("-test.bench")
	return runsOnlyTests && selected() == Default && os.Getenv("GOGC") == ""
}
