package lint

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// tracedFunction matches a link to a function's file, as in [`signer.Reactor.Request`](proposer.go).
var tracedFunction = regexp.MustCompile("\\[`(\\w+)\\.(?:(\\w+)\\.)?(\\w+)`\\]\\(([^)]+\\.go)\\)")

// TestTracedFunctions checks that every step of the architecture page's traces names functions, and that each one is
// declared in the file it links to.
func TestTracedFunctions(t *testing.T) {
	const page = "docs/development/architecture.md"
	_, traces, _ := strings.Cut(readText(t, page), "\n## The path of ")

	steps := 0
	for line := range strings.Lines(traces) {
		if !strings.HasPrefix(line, "| ") || strings.HasPrefix(line, "| Step |") {
			continue
		}
		steps++

		cells := strings.Split(line, " | ")
		for _, entry := range strings.Split(cells[len(cells)-1], ", ") {
			m := tracedFunction.FindStringSubmatch(entry)
			if m == nil {
				t.Errorf("%s: %q is not a link to a function", page, entry)
				continue
			}
			source := readText(t, filepath.Join(filepath.Dir(page), m[4]))
			if !declares(source, m[1], m[2], m[3]) {
				t.Errorf("%s: the function in %s is not declared in that file", page, m[0])
			}
		}
	}
	if steps < 15 {
		t.Errorf("found %d steps in %s, want at least 15", steps, page)
	}
}

// declares reports whether source belongs to pkg and declares the function, which is a method if receiver isn't empty.
func declares(source, pkg, receiver, function string) bool {
	if receiver != "" {
		function = `\((?:\w+ )?\*?` + receiver + `\) ` + function
	}
	return regexp.MustCompile(`(?ms)^package ` + pkg + `$.*^func ` + function + `[(\[]`).MatchString(source)
}
