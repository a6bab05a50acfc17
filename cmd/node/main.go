// Command frostfed is a member of a federation: the daemon, and the commands that
// found a federation, ask a running daemon, and show it all at work (demo).
//
// Rules of its interface: results go to standard output, everything else to
// standard error; an error is followed by what to do about it; exit codes are
// stable; --json prints one object per command, or one per event; secrets are
// read from files, descriptors or the terminal, never from arguments or the
// environment; text that peers chose is stripped of control characters.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	apiclient "github.com/frostfed/frostfed/api/client"
	"github.com/frostfed/frostfed/internal/legacy/node"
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
		// What fails before the command begins is a matter of the command line.
		err = usage(err, "")
	}
	return a.report(err)
}

// app is one execution of the program.
type app struct {
	env      func(string) string
	in       io.Reader
	out, err io.Writer

	// Global flags.
	folder string
	json   bool
	api    apiclient.Target
	token  string // file of the token

	command string // as it was understood
	begun   bool   // it came as far as its own code
}

// Groups of commands in the help.
const (
	groupFound = "found"
	groupRun   = "run"
	groupSign  = "sign"
	groupBonds = "bonds"
	groupMore  = "more"
)

func (a *app) root() *cobra.Command {
	root := &cobra.Command{
		Use:   "frostfed",
		Short: "Hold a Bitcoin key together with others, and sign with t of n",
		Long: `frostfed is one member of a federation that holds Bitcoin keys together: any t of
its n members sign, fewer learn nothing. Each member runs its own daemon on its
own data folder and checks what it signs against its own Bitcoin node.

This version has known critical faults and must not hold real money: see
docs/trust/known-faults.md.

Exit codes: 0 ok, 1 error, 2 wrong usage, 3 not ready, 4 refused by policy, 5 halted,
6 the daemon cannot start as configured.`,
		Example: firstExample + `  frostfed init --name alice --network regtest
  frostfed found --name pool --members 5    # prints a code; the others run 'frostfed found' and enter it
  frostfed run`,
		SilenceErrors: true,
		SilenceUsage:  true,
	}
	root.SetIn(a.in)
	root.SetOut(a.out)
	root.SetErr(a.err)
	flags := root.PersistentFlags()
	flags.StringVar(&a.folder, "dir", "", "data folder of the member (default $FROSTFED_DIR or ~/.frostfed)")
	flags.BoolVar(&a.json, "json", false, "print JSON: one object, or one per event")
	flags.StringVar(&a.api.Address, "api", "", "call a member here: a socket, or a URL as https://192.0.2.1:9472 (default the socket in the data folder)")
	flags.StringVar(&a.token, "token-file", "", "file with a token of 'frostfed token new', for --api")
	flags.StringVar(&a.api.CertFile, "api-cert", "", "file with the TLS certificate of --api: api.crt in that member's data folder")
	root.AddGroup(
		&cobra.Group{ID: groupFound, Title: "Found a federation:"},
		&cobra.Group{ID: groupRun, Title: "Run a member:"},
		&cobra.Group{ID: groupSign, Title: "Keys, payouts and signatures (of a running member):"},
		&cobra.Group{ID: groupBonds, Title: "Bonds and epochs:"},
		&cobra.Group{ID: groupMore, Title: "More:"},
	)
	root.SetHelpCommandGroupID(groupMore)
	root.SetCompletionCommandGroupID(groupMore)
	for _, g := range []struct {
		id       string
		commands []*cobra.Command
	}{
		{groupFound, []*cobra.Command{a.initCmd(), a.foundCmd(), a.cardCmd(), a.charterCmd(), a.findCmd()}},
		{groupRun, []*cobra.Command{a.runCmd(), a.openCmd(), a.statusCmd(), a.vouchCmd(), a.doctorCmd(), a.peersCmd(), a.faultsCmd(), a.evidenceCmd(), a.eventsCmd(), a.stopCmd(), a.reloadCmd(), a.tokenCmd(), a.configCmd(), a.passphraseCmd(), a.bootstrapCmd()}},
		{groupSign, []*cobra.Command{a.keyCmd(), a.addressCmd(), a.coinsCmd(), a.payoutsCmd(), a.payCmd(), a.signCmd(), a.signerCmd(), a.verifySignatureCmd(), a.requestsCmd(), a.requestCmd(), a.withdrawCmd(), a.poolCmd()}},
		{groupBonds, []*cobra.Command{a.joinCmd(), a.epochCmd(), a.proposalsCmd(), a.voteCmd("approve", true), a.voteCmd("reject", false),
			a.expelCmd(), a.renewCmd(), a.leaveCmd(), a.epochsCmd(), a.verifyCmd(), a.exitCmd()}},
		{groupMore, append(a.experiments(), a.localnetCmd(), a.versionCmd())},
	} {
		for _, c := range g.commands {
			c.GroupID = g.id
			root.AddCommand(c)
		}
	}
	onlyCommands(root)
	a.prepare(root)
	return root
}

// prepare has a command and those below it check their arguments by their usage lines, and notes when one begins.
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

// group is a command that only has commands below it.
func group(use, short string, commands ...*cobra.Command) *cobra.Command {
	c := &cobra.Command{Use: use, Short: short}
	c.AddCommand(commands...)
	onlyCommands(c)
	return c
}

// onlyCommands makes a missing command an error: cobra would print the help and succeed, which a script does not notice.
func onlyCommands(c *cobra.Command) {
	c.RunE = func(cmd *cobra.Command, _ []string) error {
		return usage(fmt.Errorf("%s needs a command", cmd.CommandPath()), "")
	}
}

// knownCommand refuses what is none of the commands below one.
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

// arguments wants those that a usage line names before its flags. [NAME] may be missing, and of NAME... there may be more.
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

// dir is the data folder. It is absolute, so that hints work from anywhere.
func (a *app) dir() (node.Dir, error) {
	folder := a.folder
	if folder == "" {
		folder = a.env("FROSTFED_DIR")
	}
	if folder == "" {
		home := a.env("HOME")
		if home == "" {
			return "", usage(errors.New("no data folder: HOME is not set"), "give --dir or set FROSTFED_DIR")
		}
		folder = filepath.Join(home, ".frostfed")
	}
	abs, err := filepath.Abs(folder)
	return node.Dir(abs), err
}
