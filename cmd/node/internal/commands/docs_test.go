package commands

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

var (
	// namedCommand matches commands mentioned in the docs, CLI hints, the dashboard and unit files.
	namedCommand = regexp.MustCompile("(?m)`frostfed ([^`|<>#;&\\n]+)[^`\\n]*`|" +
		`REASON_\w+: +"frostfed ([^"]+)"|` +
		"(?:'|^ExecStart=/usr/bin/|^ExecReload=/usr/bin/|^ *[a-z,]*\\$ (?:sudo )?(?:\\./)?|^  )" +
		"frostfed ([^`'|<>#;&\\n]+)")

	// composeCommand matches the command that the compose file uses to create its federation.
	composeCommand = regexp.MustCompile(`(?m)^    command: >-\n((?:      .*\n)+)`)
)

// TestNamedCommands checks that the commands and flags mentioned in docs, hints and packages exist.
func TestNamedCommands(t *testing.T) {
	root := rootCmd(&cli.App{Env: noEnv})
	root.InitDefaultCompletionCmd()
	root.InitDefaultHelpCmd()
	for _, bad := range []string{"nothing", "pool nothing", "admin config nothing", "status --nothing"} {
		if checkCommandLine(root, bad) == nil {
			t.Errorf("frostfed %s was accepted, want an error", bad)
		}
	}

	extensions := []string{".go", ".js", ".md", ".service", ".yaml", ".yml", ".proto"}
	count := 0
	err := filepath.WalkDir(repoRoot, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && strings.HasPrefix(d.Name(), ".") && path != repoRoot {
			return fs.SkipDir
		}
		if !slices.Contains(extensions, filepath.Ext(path)) || strings.HasSuffix(path, "_test.go") {
			return nil
		}

		for _, command := range commandsNamedIn(t, path) {
			if command == "reserves ID CHALLENGE" {
				continue // the message that a proof of reserves signs
			}
			count++
			if err := checkCommandLine(root, command); err != nil {
				t.Errorf("%s: frostfed %s: %v", path, command, err)
			}
		}
		return nil
	})
	must.Do(t, err)

	if count < 100 {
		t.Errorf("found %d commands, want at least 100", count)
	}
}

// commandsNamedIn returns the command lines mentioned in a file, without the leading "frostfed".
func commandsNamedIn(t *testing.T, path string) []string {
	t.Helper()
	content, err := os.ReadFile(path)
	must.Do(t, err)
	text := strings.ReplaceAll(string(content), "\\\n", " ") // joins continued lines

	var matches [][]string
	if filepath.Base(path) == "compose.yaml" {
		matches = composeCommand.FindAllStringSubmatch(text, -1)
		if len(matches) != 1 {
			t.Errorf("%s has %d multiline commands, want 1", path, len(matches))
		}
	} else {
		for line := range strings.Lines(text) {
			if strings.Contains(line, "frostfed ") { // much faster than the regexp
				matches = append(matches, namedCommand.FindAllStringSubmatch(line, -1)...)
			}
		}
	}

	var commands []string
	for _, match := range matches {
		commands = append(commands, strings.Join(match[1:], "")) // only one group of each match is non-empty
	}
	return commands
}

// checkCommandLine returns an error if a line uses a command or flag that doesn't exist.
func checkCommandLine(root *cobra.Command, line string) error {
	c, args, err := root.Find(strings.Fields(line))
	if err != nil {
		return err
	}

	takesArguments := c.Use != c.Name()
	hasWordLeft := len(args) > 0 && args[0][0] >= 'a' // neither a flag nor a placeholder in capitals
	if hasWordLeft && !takesArguments {
		return fmt.Errorf("%s has no command %s", c.CommandPath(), args[0])
	}

	err = c.ParseFlags(args)
	if err == nil || errors.Is(err, pflag.ErrHelp) {
		return nil
	}
	hasPlaceholder := strings.HasPrefix(err.Error(), "invalid argument")
	namesFlagAlone := strings.HasPrefix(err.Error(), "flag needs an argument")
	if hasPlaceholder || namesFlagAlone {
		return nil
	}
	return err
}
