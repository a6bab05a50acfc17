package commands

import (
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

var quotedCommand = regexp.MustCompile(`'frostfed ([^']+)'`)

// TestRecommendedCommandsAreComplete checks that each command in a message has all the arguments and flags that it
// requires. Help texts are exempt, because they mention commands without recommending them.
func TestRecommendedCommandsAreComplete(t *testing.T) {
	incomplete := []string{
		"member admit", "member admit CARD --replace", "member admit --replace NAME", "payout bump ID", "wallet watch",
	}
	for _, line := range incomplete {
		if checkComplete(line) == nil {
			t.Errorf("frostfed %s was accepted, want an error", line)
		}
	}

	exempt := []string{
		"rescue", // refers to the steps of a procedure, which all take the same long flags
	}
	for _, pattern := range []string{"cmd/node/internal/*", "internal/*", "internal/*/*"} {
		for _, path := range must.Get(filepath.Glob(filepath.Join(repoRoot, pattern, "*.go"))) {
			if strings.HasSuffix(path, "_test.go") || slices.Contains(exempt, filepath.Base(filepath.Dir(path))) {
				continue
			}
			for _, match := range quotedCommand.FindAllStringSubmatch(messagesIn(t, path), -1) {
				if err := checkComplete(match[1]); err != nil {
					t.Errorf("%s: %s: %v", path, match[0], err)
				}
			}
		}
	}
}

// messagesIn returns the double-quoted strings in a Go file. Help texts use backquotes, so they aren't included.
func messagesIn(t *testing.T, path string) string {
	file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
	must.Do(t, err)

	var text strings.Builder
	for node := range ast.Preorder(file) {
		switch node := node.(type) {
		case *ast.BasicLit:
			if strings.HasPrefix(node.Value, `"`) {
				text.WriteString(must.Get(strconv.Unquote(node.Value)))
			}
		case *ast.Ident:
			text.WriteString("1") // stands for a value that's concatenated with the strings around it
		}
	}
	return text.String()
}

var placeholder = regexp.MustCompile(`\b[A-Z]+\b|%\S*[a-z]`)

// checkComplete returns an error if a command line would be refused even with its placeholders filled in.
func checkComplete(line string) error {
	words := strings.Fields(placeholder.ReplaceAllString(line, "1"))
	c, args, err := rootCmd(&cli.App{Env: noEnv}).Find(words)
	if err != nil {
		return err
	}

	err = c.ParseFlags(args)
	if errors.Is(err, pflag.ErrHelp) {
		return nil
	}
	if err != nil {
		return err
	}
	return errors.Join(c.ValidateArgs(c.Flags().Args()), c.ValidateRequiredFlags(), c.ValidateFlagGroups())
}
