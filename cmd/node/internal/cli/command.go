package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Attach sets up the streams, global flags and argument checks for root and all its subcommands.
func (a *App) Attach(root *cobra.Command) {
	root.SilenceErrors = true
	root.SilenceUsage = true
	root.SetIn(a.In)
	root.SetOut(a.Out)
	root.SetErr(a.Err)

	flags := root.PersistentFlags()
	flags.StringVar(&a.DirFlag, "dir", "", "use `DIR` as the data directory (default $FROSTFED_DIR or ~/.frostfed)")
	flags.BoolVar(&a.JSON, "json", false, "print the result or error as one line of JSON, or one line per event")
	a.remote.register(flags)
	a.prepare(root)
}

// Execute runs the command selected by args, prints any error, and returns the exit code.
func (a *App) Execute(ctx context.Context, root *cobra.Command, args []string) int {
	root.SetArgs(args)

	// Cobra doesn't validate arguments when asked for help. Given a nonexistent command, it would print the parent's
	// help and exit successfully.
	var helpErr error
	help := root.HelpFunc()
	root.SetHelpFunc(func(c *cobra.Command, args []string) {
		helpErr = checkHelpTopic(c, c.Flags().Args())
		if helpErr == nil {
			c.Flags().VisitAll(hideBoolSyntax)
			help(c, args)
		}
	})

	// Cobra parses flags first, so after a mistyped command it would report an unknown flag instead of the typo.
	root.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		if c.HasSubCommands() {
			return cmp.Or(checkSubcommand(c, c.Flags().Args()), err)
		}
		if bad, ok := errors.AsType[*pflag.InvalidValueError](err); ok && strings.HasSuffix(err.Error(), " integer") {
			if _, isInteger := new(big.Int).SetString(bad.GetValue(), 0); isInteger { // pflag says that it isn't
				return fmt.Errorf("--%s %s is out of range", bad.GetFlag().Name, bad.GetValue())
			}
		}
		return err
	})

	root.InitDefaultHelpCmd()
	helpCmd, _, _ := root.Find([]string{"help"}) // just created above
	helpCmd.Args = func(_ *cobra.Command, args []string) error {
		c, rest, err := root.Find(args)
		return cmp.Or(err, checkHelpTopic(c, rest))
	}

	ctx, a.outcome.interrupt = context.WithCancel(ctx)
	defer a.outcome.close()

	cmd, err := root.ExecuteContextC(ctx)
	err = cmp.Or(err, helpErr)
	a.command = cmd
	if !a.started || cmd.DisableFlagParsing {
		a.JSON = a.JSON || asksForJSON(args)
	}
	if err != nil && !a.started && !errors.As(err, new(*Failure)) {
		// Any error before the command starts running is a usage error.
		err = Usage(err, "")
	}
	return a.finish(err)
}

// hideBoolSyntax keeps "[=true|false]" out of the help for a flag that's off by default. pflag adds it if the value has
// an IsBoolFlag method, which the wrapper hides.
func hideBoolSyntax(f *pflag.Flag) {
	if f.Value.Type() == "bool" && f.DefValue == "false" {
		f.Value = struct{ pflag.Value }{f.Value}
	}
}

// prepare makes c and its subcommands validate arguments against their usage lines and set a.started when they run.
func (a *App) prepare(c *cobra.Command) {
	if c.HasSubCommands() {
		c.Args = checkSubcommand
	} else if c.Args == nil {
		c.Args = argsFromUsage(c.Use)
	}
	c.Flags().VisitAll(acceptShortForm)
	c.PersistentFlags().VisitAll(acceptShortForm)

	work := c.RunE
	c.RunE = func(cmd *cobra.Command, args []string) error {
		a.started = true
		a.command = cmd
		if err := checkDirNames(cmd, args); err != nil {
			return err
		}
		return work(cmd, args)
	}

	for _, sub := range c.Commands() {
		a.prepare(sub)
	}
}

// Group returns a command that only has subcommands, such as 'frostfed payout'.
func Group(use, short string, commands ...*cobra.Command) *cobra.Command {
	c := &cobra.Command{Use: use, Short: short}
	c.AddCommand(commands...)
	requireSubcommand(c)
	return c
}

// requireSubcommand makes a missing subcommand an error. Cobra would print the help and succeed, which misleads
// scripts.
func requireSubcommand(c *cobra.Command) {
	c.RunE = func(cmd *cobra.Command, _ []string) error {
		return Usage(fmt.Errorf("%s requires a subcommand", cmd.CommandPath()), "")
	}
}

// checkHelpTopic rejects extra words after a command that doesn't take arguments.
func checkHelpTopic(c *cobra.Command, rest []string) error {
	if c.Use != c.Name() {
		return nil
	}
	return checkSubcommand(c, rest)
}

// checkSubcommand rejects leftover arguments as an unknown subcommand.
func checkSubcommand(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	hint := fmt.Sprintf("run '%s --help'", cmd.CommandPath())
	if paths := suggestCommands(cmd, args[0]); len(paths) > 0 {
		hint = "did you mean '" + strings.Join(paths, "' or '") + "'?"
	}
	return Usage(fmt.Errorf("unknown command %q", args[0]), "%s", hint)
}

// suggestCommands returns the commands that an unknown word after cmd may refer to. A nested command with exactly that
// name, such as 'admin pause' for "pause", is a better guess than a typo. So is any command that lists the word in
// SuggestFor.
func suggestCommands(cmd *cobra.Command, word string) []string {
	isNamed := func(c *cobra.Command) bool { return c.Name() == word }
	if paths := findNested(cmd, isNamed); len(paths) > 0 {
		return paths
	}
	isSynonym := func(c *cobra.Command) bool { return slices.Contains(c.SuggestFor, word) }
	if paths := findNested(cmd.Root(), isSynonym); len(paths) > 0 {
		return paths
	}

	cmd.SuggestionsMinimumDistance = min(2, len(word)/2) // two edits turn a short word into an unrelated word
	if near := cmd.SuggestionsFor(word); len(near) > 0 {
		return []string{cmd.CommandPath() + " " + near[0]}
	}
	return nil
}

// findNested returns the paths of all visible commands below parent that match.
func findNested(parent *cobra.Command, matches func(*cobra.Command) bool) []string {
	var paths []string
	for _, sub := range parent.Commands() {
		if !sub.IsAvailableCommand() {
			continue
		}
		if matches(sub) {
			paths = append(paths, sub.CommandPath())
		}
		paths = append(paths, findNested(sub, matches)...)
	}
	return paths
}

// argumentNames returns the positional arguments that a usage line lists before its flags.
func argumentNames(use string) []string {
	names := strings.Fields(use)[1:]
	if i := slices.IndexFunc(names, func(name string) bool { return strings.Contains(name, "--") }); i >= 0 {
		return names[:i]
	}
	return names
}

// argsFromUsage returns a validator for the positional arguments in a usage line. [NAME] is optional, and NAME... can
// be repeated.
func argsFromUsage(use string) cobra.PositionalArgs {
	names := argumentNames(use)
	lastRepeats := len(names) > 0 && strings.HasSuffix(names[len(names)-1], "...")

	return func(_ *cobra.Command, args []string) error {
		given := len(args)
		if given < len(names) && !strings.HasPrefix(names[given], "[") {
			return fmt.Errorf("missing argument: %s", strings.Join(names[given:], " "))
		}
		if given > len(names) && !lastRepeats {
			return fmt.Errorf("unexpected argument %q", args[len(names)])
		}
		return nil
	}
}

// Require marks flags of cmd as required.
func Require(cmd *cobra.Command, flags ...string) {
	for _, flag := range flags {
		_ = cmd.MarkFlagRequired(flag) // only fails if the flag doesn't exist
	}
}
