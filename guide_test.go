package frostfed_test

import (
	"flag"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/test/docblock"
)

var updateGuide = flag.Bool("update", false, "write the examples into docs/library/README.md")

// TestGuideShowsTheExamples keeps the code in the guide equal to the examples, which the compiler checks.
func TestGuideShowsTheExamples(t *testing.T) {
	const page = "docs/library/README.md"
	source, err := os.ReadFile("example_test.go")
	must(t, "read the examples", err)
	function := regexp.MustCompile(`(?ms)^func (Example\w*)\(\) \{(?:(?:\n\tvar [^\n]*)+\n)?(\n.*?\n)\}$`)
	examples := function.FindAllStringSubmatch(string(source), -1)
	for _, example := range examples {
		code := strings.ReplaceAll(example[2], "\n\t", "\n")
		docblock.Check(t, page, example[1], "```go"+code+"```", *updateGuide)
	}
	text, err := os.ReadFile(page)
	must(t, "read the guide", err)
	if got := strings.Count(string(text), "```go\n"); got != len(examples) {
		t.Errorf("the guide has %d blocks of Go, want one for each of the %d examples", got, len(examples))
	}
}
