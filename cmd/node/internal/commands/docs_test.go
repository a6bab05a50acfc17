package commands

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
)

var update = flag.Bool("update", false, "write docs/run/commands.md instead of comparing it")

const reference = "../../../../docs/run/commands.md"

// TestReference compares docs/run/commands.md with the commands.
func TestReference(t *testing.T) {
	want := renderReference()
	if *update {
		if err := os.WriteFile(reference, want, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(reference)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(got, want) {
		t.Errorf("docs/run/commands.md differs from the help; run: go test ./cmd/node/internal/commands -run TestReference -update")
	}
}

func renderReference() []byte {
	var b bytes.Buffer
	b.WriteString(strings.ReplaceAll(referenceHead, "~", "`"))
	walk(rootCmd(new(cli.App)), func(c *cobra.Command) {
		if !c.HasAvailableSubCommands() || c.Name() == "demo" { // demo also runs without a verb
			fmt.Fprintf(&b, "| `%s` | %s |\n", strings.TrimPrefix(c.CommandPath(), "frostfed "), c.Short)
		}
	})
	return b.Bytes()
}

// referenceHead has a tilde for each backquote.
const referenceHead = `# Commands

~frostfed COMMAND --help~ explains a command and its flags, and gives examples. ~source <(frostfed completion bash)~
turns on completion. ~go test ./cmd/node/internal/commands -run TestReference -update~ generates this page.

Results go to standard output, and errors and hints to standard error. With ~--json~ a command prints its result as one
line of JSON, or one line for each event. An object "of the API" is the message of that name in ~api/proto~. Its field
names are in lowerCamelCase, amounts are in satoshi, 64-bit numbers are strings, and zeros and empty lists are included.

| exit code | meaning |
|---|---|
| 0 | ok |
| 1 | error |
| 2 | wrong usage: the command line is not understood |
| 3 | not ready: no daemon, no charter, no key, no chain, or not in time; try again later |
| 4 | refused by this member's policy, or by the other members |
| 5 | halted: the daemon stopped for safety; a person must act before it starts again |
| 6 | the daemon cannot start until a person corrects its configuration or its files |
| 7 | outcome unknown: the command may have taken effect, or still may; the hint says how to continue |

| command | purpose |
|---|---|
`

// named matches the commands in docs, in hints of the program and its page, and in the unit files. founded matches the
// command with which the compose file founds its federation.
var (
	named = regexp.MustCompile("(?m)`frostfed ([^`|<>#;&\\n]+)[^`\\n]*`|" +
		`REASON_\w+: +"frostfed ([^"]+)"|` +
		"(?:'|^ExecStart=/usr/bin/|^ExecReload=/usr/bin/|^ *[a-z,]*\\$ (?:sudo )?(?:\\./)?|^  )" +
		"frostfed ([^`'|<>#;&\\n]+)")
	founded = regexp.MustCompile(`(?m)^    command: >-\n((?:      .*\n)+)`)
)

// TestNamedCommands checks that the program has the commands and flags that docs, hints and packages name.
func TestNamedCommands(t *testing.T) {
	root := rootCmd(&cli.App{Env: func(string) string { return "" }})
	root.InitDefaultCompletionCmd()
	root.InitDefaultHelpCmd()
	fits := func(line string) error {
		c, args, err := root.Find(strings.Fields(line))
		if err != nil {
			return err
		}
		if len(args) > 0 && c.Use == c.Name() && args[0][0] >= 'a' { // else it is a flag, or a placeholder
			return fmt.Errorf("%s has no command %s", c.CommandPath(), args[0])
		}
		err = c.ParseFlags(args)
		if errors.Is(err, pflag.ErrHelp) ||
			(err != nil && (strings.HasPrefix(err.Error(), "invalid argument") ||
				strings.HasPrefix(err.Error(), "flag needs an argument"))) {
			return nil // the text has a placeholder, or names the flag alone
		}
		return err
	}
	for _, bad := range []string{"nothing", "pool nothing", "admin config nothing", "status --nothing"} {
		if fits(bad) == nil {
			t.Errorf("frostfed %s is accepted, want an error", bad)
		}
	}
	count := 0
	if err := filepath.WalkDir("../../../..", func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && strings.HasPrefix(d.Name(), ".") && path != "../../../.." {
			return fs.SkipDir
		}
		switch filepath.Ext(path) {
		case ".go", ".js", ".md", ".service", ".yaml", ".yml", ".proto":
		default:
			return nil
		}
		text, err := os.ReadFile(path)
		if err != nil || strings.HasSuffix(path, "_test.go") {
			return err
		}
		whole := strings.ReplaceAll(string(text), "\\\n", " ")
		var lines [][]string
		for line := range strings.Lines(whole) {
			if strings.Contains(line, "frostfed ") { // much faster than the expression
				lines = append(lines, named.FindAllStringSubmatch(line, -1)...)
			}
		}
		if filepath.Base(path) == "compose.yaml" {
			lines = founded.FindAllStringSubmatch(whole, -1)
			if len(lines) != 1 {
				t.Errorf("%s has %d commands of several lines, want 1", path, len(lines))
			}
		}
		for _, line := range lines {
			count++
			command := strings.Join(line[1:], "")
			if err := fits(command); err != nil {
				t.Errorf("%s: frostfed %s: %v", path, command, err)
			}
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	if count < 100 {
		t.Errorf("found %d commands, want at least 100", count)
	}
}
