package commands

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/cmd/node/internal/keys"
	"github.com/frostfed/frostfed/cmd/node/internal/members"
	"github.com/frostfed/frostfed/cmd/node/internal/operate"
	"github.com/frostfed/frostfed/cmd/node/internal/pay"
	"github.com/frostfed/frostfed/cmd/node/internal/pool"
	"github.com/frostfed/frostfed/cmd/node/internal/rescue"
	"github.com/frostfed/frostfed/cmd/node/internal/setup"
	"github.com/frostfed/frostfed/cmd/node/internal/verify"
	"github.com/frostfed/frostfed/cmd/node/internal/vote"
	"github.com/frostfed/frostfed/internal/member/datadir/keystore"
)

// run runs a command line and returns the exit code.
func run(ctx context.Context, a *cli.App, args []string) int {
	return a.Execute(ctx, rootCmd(a), args)
}

// A section is a group of top-level commands under one heading in the help.
type section struct {
	title    string
	commands []*cobra.Command
}

func helpSections(a *cli.App) []section {
	return []section{
		{"Set up a node:", []*cobra.Command{
			cli.Scoped(cli.ScopeDir, setup.InitCmd(a)),
			cli.Scoped(cli.ScopeDir, setup.CreateCmd(a)),
			cli.Scoped(cli.ScopeDir, setup.JoinCmd(a)),
		}},
		{"Run your node:", []*cobra.Command{
			cli.Scoped(cli.ScopeDir, operate.RunCmd(a)),
			operate.StatusCmd(a),
			operate.DashboardCmd(a),
			cli.Scoped(cli.ScopeDir, operate.DoctorCmd(a)),
			cli.Scoped(cli.ScopeDir, operate.BackupCmd(a)),
			operate.AdminCmd(a),
		}},
		{"Use the federation:", []*cobra.Command{
			vote.ProposalCmd(a),
			keys.KeyCmd(a),
			keys.SignCmd(a),
			members.Cmd(a),
		}},
		{"Hold bitcoin (experimental):", []*cobra.Command{
			pay.WalletCmd(a),
			pay.PayoutCmd(a),
			members.BondCmd(a),
			pool.Cmd(a),
		}},
		{"Standalone tools:", []*cobra.Command{
			cli.Scoped(cli.ScopeDir, demoCmd(a)),
			cli.Scoped(cli.ScopeDir, verify.Cmd(a)),
			cli.Scoped(cli.ScopeNone, rescue.Cmd(a)),
			cli.Scoped(cli.ScopeDir, operate.RelayCmd(a)),
			cli.Scoped(cli.ScopeNone, setup.LocalnetCmd(a)),
			cli.Scoped(cli.ScopeNone, operate.VersionCmd(a)),
		}},
	}
}

// rootCmd builds the command tree.
func rootCmd(a *cli.App) *cobra.Command {
	var showVersion bool
	root := &cobra.Command{
		Use:   "frostfed",
		Short: "Run a member of a t-of-n threshold signing federation for Bitcoin",
		Long: `frostfed runs one member of a threshold signing federation. Any t of the n members can sign
together, while fewer than t learn nothing about the private keys. Each member runs its own
daemon with its own data directory, and checks what it signs against its own Bitcoin node.

This version has not been audited. Do not use it with real funds.

Exit codes: 0 success, 1 error, 2 usage error, 3 not ready, 4 refused, 5 halted,
6 invalid configuration, 7 outcome unknown. With --json, a failed command prints an object
with the cause in error.reason; see Failures in docs/operations/reference.md.`,
		Example: `  frostfed init --name alice --network regtest
  frostfed create --name pool --members 5    # prints a code; the other founders enter it in 'frostfed create'
  frostfed run`,
		PersistentPreRunE: func(cmd *cobra.Command, _ []string) error {
			if err := keystore.CheckFIPS(); err != nil {
				return cli.Fail(cli.ExitConfig, err, "")
			}
			return setUpGlobalFlags(a, cmd)
		},
		RunE: func(cmd *cobra.Command, _ []string) error {
			if showVersion {
				return operate.VersionCmd(a).RunE(cmd, nil)
			}
			if cmd.Flags().NFlag() > 0 {
				// Flags without a command probably come from a broken script, so don't exit with 0.
				return cli.Usage(errors.New("frostfed requires a subcommand"), "")
			}
			return cmd.Help()
		},
	}
	root.Flags().BoolVar(&showVersion, "version", false, "print the version")

	for _, s := range helpSections(a) {
		root.AddGroup(&cobra.Group{ID: s.title, Title: s.title})
		for _, c := range s.commands {
			c.GroupID = s.title
			root.AddCommand(c)
		}
	}
	a.Attach(root)
	return root
}

// List commands in the help in the order they're added.
func init() { cobra.EnableCommandSorting = false }
