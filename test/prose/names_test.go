package prose

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	// testName also matches the beginning of several, as in "-run TestNonce" or "TestLife…".
	testName   = regexp.MustCompile(`\b(?:Test|Fuzz|Benchmark)[A-Z]\w*`)
	definition = regexp.MustCompile(`(?m)^func ((?:Test|Fuzz|Benchmark)\w+)`)
	neighbour  = regexp.MustCompile(`(?:^|[ \t(])(\w+\.go)\b`)
)

// TestNamedTests wants the tests to exist that the docs name as proof of what they say.
func TestNamedTests(t *testing.T) {
	var tests []string
	named := make(map[string]string)
	walk(t, func(path, source string) {
		if strings.HasSuffix(path, "_test.go") {
			for _, m := range definition.FindAllStringSubmatch(source, -1) {
				tests = append(tests, m[1])
			}
		} else if filepath.Ext(path) == ".md" && !strings.HasPrefix(path, "docs/change/adr/") {
			// Decision records are excluded, because they describe the code as it was when they were written.
			for _, name := range testName.FindAllString(source, -1) {
				named[name] = path
			}
		}
	})
	for name, page := range named {
		if !slices.ContainsFunc(tests, func(test string) bool { return strings.HasPrefix(test, name) }) {
			t.Errorf("%s names %s, which does not exist", page, name)
		}
	}
	if len(named) < 30 {
		t.Errorf("only %d names were found", len(named))
	}
}

// TestNamedFiles wants the files to exist that the comment of a package names.
func TestNamedFiles(t *testing.T) {
	walk(t, func(path, source string) {
		dir, name := filepath.Split(path)
		if name != "doc.go" {
			return
		}
		for _, m := range neighbour.FindAllStringSubmatch(source, -1) {
			if _, err := os.Stat(filepath.Join(root, dir, m[1])); err != nil {
				t.Errorf("%s names %s, which is not beside it", path, m[1])
			}
		}
	})
}
