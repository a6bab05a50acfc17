package e2e

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/kit"
)

var (
	codeBlock    = regexp.MustCompile("(?s)```(?:sh|console)\n(.*?)```")
	continuation = regexp.MustCompile(`\s*\\\n\s*`)
)

// A guide runs the commands from a page in docs/operations in a shell, as a reader would. It has no data directory.
type guide struct {
	t        *testing.T
	page     string
	commands []string

	dir string // the working directory
	env []string
}

// newGuide reads a page. Its commands will run in dir, with a Bitcoin node and a passphrase file.
func newGuide(t *testing.T, page, dir string, node *kit.Bitcoin, passphraseFile string) *guide {
	t.Helper()
	g := &guide{t: t, page: page, dir: dir}
	text := readFile(t, filepath.Join("../../docs/operations", page))
	for _, block := range codeBlock.FindAllStringSubmatch(string(text), -1) {
		for line := range strings.Lines(continuation.ReplaceAllString(block[1], " ")) {
			command, _, _ := strings.Cut(strings.TrimPrefix(strings.TrimSpace(line), "$ "), " # ")
			g.commands = append(g.commands, strings.TrimSpace(command))
		}
	}
	frostfed, err := program()
	if err != nil {
		t.Fatal(err)
	}
	tools, err := filepath.Abs("testdata")
	if err != nil {
		t.Fatal(err)
	}
	g.env = []string{
		"PATH=" + strings.Join([]string{filepath.Dir(frostfed), tools, os.Getenv("PATH")}, ":"),
		"HOME=" + t.TempDir(), "FROSTFED_PASSPHRASE_FILE=" + passphraseFile, "RPC_ADDRESS=" + node.Addr,
		"RPC_LOGIN=" + kit.RPCUser + ":" + string(bytes.TrimSpace(readFile(t, node.PasswordFile()))),
	}
	return g
}

// command returns the page's first command that matches a pattern. flags lists pairs of a flag and the value to use
// instead of the page's example. The command must have all of these flags.
func (g *guide) command(pattern string, flags ...string) string {
	g.t.Helper()
	for _, command := range g.commands {
		if !regexp.MustCompile(pattern).MatchString(command) {
			continue
		}
		for i := 0; i < len(flags); i += 2 {
			example := regexp.MustCompile(flags[i] + ` \S+`).FindString(command)
			if example == "" {
				g.t.Fatalf("%s: command %q is missing flag %s", g.page, command, flags[i])
			}
			command = strings.Replace(command, example, flags[i]+" "+flags[i+1], 1)
		}
		return command
	}
	g.t.Fatalf("%s has no command that matches %q", g.page, pattern)
	return ""
}

// try runs a command and returns its stdout.
func (g *guide) try(command string) (string, error) {
	ctx, cancel := context.WithTimeout(g.t.Context(), kit.WaitTimeout)
	defer cancel()
	var stdout, stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, "sh", "-ec", command)
	cmd.Dir = g.dir
	cmd.Env = g.env
	cmd.Stdout = &stdout
	cmd.Stderr = &stderr
	cmd.WaitDelay = kit.WaitTimeout // the shell's children outlive the shell
	if err := cmd.Run(); err != nil {
		return "", fmt.Errorf("%s: %s: %w\n%s%s", g.page, command, err, &stdout, &stderr)
	}
	return stdout.String(), nil
}

// run is like try, but the command must succeed.
func (g *guide) run(command string) string {
	g.t.Helper()
	output, err := g.try(command)
	if err != nil {
		g.t.Fatal(err)
	}
	return output
}

// follow looks up a command with command, and runs it.
func (g *guide) follow(pattern string, flags ...string) string {
	g.t.Helper()
	return g.run(g.command(pattern, flags...))
}

func readFile(t *testing.T, path string) []byte {
	t.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return content
}
