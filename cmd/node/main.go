// Command frostfed runs a member of a federation, and controls it. This package holds only flags and printing.
//
// All commands follow these rules:
//
//   - Results go to standard output, and everything else to standard error.
//   - An error is followed by a hint that says what to do next. Exit codes are stable.
//   - With --json, a command prints one line of JSON, or one line for each event.
//   - Secrets are read from files, descriptors or the terminal, never from arguments or the environment.
//   - Text that a peer has chosen is stripped of control characters.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	// A second signal ends the process at once.
	context.AfterFunc(ctx, stop)
	os.Exit(run(ctx, os.Args[1:], os.Getenv, os.Stdin, os.Stdout, os.Stderr))
}

// run is the whole program; it returns the exit code.
func run(ctx context.Context, args []string, env func(string) string, stdin io.Reader, stdout, stderr io.Writer) int {
	a := &app{env: env, in: stdin, out: stdout, err: stderr}
	root := a.root()
	root.SetArgs(args)
	cmd, err := root.ExecuteContextC(ctx)
	a.command = cmd.CommandPath()
	if f := (*failure)(nil); err != nil && !a.begun && !errors.As(err, &f) {
		// An error before the command has begun is a mistake in the command line.
		err = usage(err, "")
	}
	return a.report(err)
}

// prepare makes a command and its subcommands check their arguments against their usage lines, and set a.begun.
func (a *app) prepare(c *cobra.Command) {
	if c.HasSubCommands() {
		c.Args = knownCommand
	} else if c.Args == nil {
		c.Args = arguments(c.Use)
	}
	work := c.RunE
	c.RunE = func(cmd *cobra.Command, args []string) error {
		a.begun = true
		return work(cmd, args)
	}
	for _, sub := range c.Commands() {
		a.prepare(sub)
	}
}

// group returns a noun: a command that only has subcommands.
func group(use, short string, commands ...*cobra.Command) *cobra.Command {
	c := &cobra.Command{Use: use, Short: short}
	c.AddCommand(commands...)
	onlyCommands(c)
	return c
}

// onlyCommands makes a missing subcommand an error. Cobra would print the help and succeed, which misleads scripts.
func onlyCommands(c *cobra.Command) {
	c.RunE = func(cmd *cobra.Command, _ []string) error {
		return usage(fmt.Errorf("%s needs a command", cmd.CommandPath()), "")
	}
}

// knownCommand refuses an argument that is not a subcommand.
func knownCommand(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	if cmd.SuggestionsMinimumDistance <= 0 {
		cmd.SuggestionsMinimumDistance = 2
	}
	hint := ""
	if near := cmd.SuggestionsFor(args[0]); len(near) > 0 {
		hint = fmt.Sprintf("did you mean '%s %s'?", cmd.CommandPath(), near[0])
	}
	return usage(fmt.Errorf("unknown command %q", args[0]), "%s", hint)
}

// arguments requires the arguments that a usage line names before its flags. [NAME] is optional, and NAME... can be
// repeated.
func arguments(use string) cobra.PositionalArgs {
	names := strings.Fields(use)[1:]
	if i := slices.IndexFunc(names, func(name string) bool { return strings.Contains(name, "--") }); i >= 0 {
		names = names[:i]
	}
	more := len(names) > 0 && strings.HasSuffix(names[len(names)-1], "...")
	return func(_ *cobra.Command, args []string) error {
		if n := len(args); n < len(names) && !strings.HasPrefix(names[n], "[") {
			return fmt.Errorf("missing argument: %s", strings.Join(names[n:], " "))
		} else if n > len(names) && !more {
			return fmt.Errorf("unexpected argument %q", args[len(names)])
		}
		return nil
	}
}

func require(cmd *cobra.Command, flags ...string) {
	for _, flag := range flags {
		_ = cmd.MarkFlagRequired(flag) // fails only for a flag that does not exist
	}
}
