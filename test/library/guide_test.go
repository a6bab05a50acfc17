package library

import (
	"flag"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/docblock"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

var updateGuide = flag.Bool("update", false, "write the examples into README.md and the guides in docs/library")

// TestGuideShowsTheExamples keeps the code in the guide in sync with the compiled examples.
func TestGuideShowsTheExamples(t *testing.T) {
	checkGuide(t, "../../docs/library/README.md", "../../example_test.go", "greeter")
	checkGuide(t, "../../docs/library/funds.md", "../../funds/example_test.go")
}

func TestReadmeShowsThePayer(t *testing.T) { checkProgram(t, "../../README.md", "payer") }

// checkProgram checks that a page shows a program from the examples directory.
func checkProgram(t *testing.T, page, name string) {
	program, err := os.ReadFile("../../examples/" + name + "/main.go")
	must.Succeed(t, "read the program", err)
	docblock.Check(t, page, name, "```go\n"+string(program)+"```", *updateGuide)
}

// checkGuide checks that a page's Go blocks are the examples in file and the named programs in the examples directory.
func checkGuide(t *testing.T, page, file string, programs ...string) {
	for _, name := range programs {
		checkProgram(t, page, name)
	}

	source, err := os.ReadFile(file)
	must.Succeed(t, "read the examples", err)

	// The groups capture an example's name and its body, minus any opening paragraph of one-line declarations.
	function := regexp.MustCompile(`(?ms)^func (Example\w*)\(\) \{(?:(?:\n\tvar [^\n]*)+\n)?(\n.*?\n)\}$`)
	examples := function.FindAllStringSubmatch(string(source), -1)
	for _, example := range examples {
		code := strings.ReplaceAll(example[2], "\n\t", "\n")
		docblock.Check(t, page, example[1], "```go"+code+"```", *updateGuide)
	}

	text, err := os.ReadFile(page)
	must.Succeed(t, "read the guide", err)
	want := len(examples) + len(programs)
	if got := strings.Count(string(text), "```go\n"); got != want {
		t.Errorf("%s has %d Go blocks, want one for each of the %d examples", page, got, want)
	}
}
