package main

import "github.com/spf13/cobra"

// A section is a heading in the help, with the top-level commands below it.
type section struct {
	title    string
	commands []*cobra.Command
}

func helpSections(a *app) []section {
	return []section{
		{"Set up a member:", []*cobra.Command{
			initCmd(a),
			foundCmd(a),
			joinCmd(a),
		}},
		{"Run it:", []*cobra.Command{
			runCmd(a),
			statusCmd(a),
			openCmd(a),
			doctorCmd(a),
			backupCmd(a),
			adminCmd(a),
		}},
		{"Use it:", []*cobra.Command{
			proposalCmd(a),
			payoutCmd(a),
			walletCmd(a),
			keyCmd(a),
			signCmd(a),
			memberCmd(a),
			poolCmd(a),
		}},
		{"Without a running member:", []*cobra.Command{
			demoCmd(a),
			verifyCmd(a),
			rescueCmd(a),
			relayCmd(a),
			devCmd(a),
			versionCmd(a),
		}},
	}
}

func (a *app) root() *cobra.Command {
	root := &cobra.Command{
		Use:   "frostfed",
		Short: "Hold a Bitcoin key together with other members, and sign with t of n",
		Long: `frostfed runs one member of a federation that holds threshold keys. Any t of the n members
can sign together, and fewer than t members learn nothing about the private keys. Each
member runs its own daemon with its own data folder, and checks what it signs against its
own Bitcoin node.

This version has not been audited. Do not use it with real money.

Exit codes: 0 ok, 1 error, 2 wrong usage, 3 not ready, 4 refused, 5 halted,
6 wrong configuration, 7 outcome unknown.`,
		Example: `  frostfed init --name alice --network regtest
  frostfed found --name pool --members 5    # prints a code; the other founders enter it in 'frostfed found'
  frostfed run`,
		SilenceErrors: true,
		SilenceUsage:  true,
	}
	root.SetIn(a.in)
	root.SetOut(a.out)
	root.SetErr(a.err)
	flags := root.PersistentFlags()
	flags.StringVar(&a.folder, "dir", "", "data folder of the member (default $FROSTFED_DIR or ~/.frostfed)")
	flags.BoolVar(&a.json, "json", false, "print the result as one line of JSON, or one line for each event")
	a.remote.register(flags)

	for _, s := range helpSections(a) {
		root.AddGroup(&cobra.Group{ID: s.title, Title: s.title})
		for _, c := range s.commands {
			c.GroupID = s.title
			root.AddCommand(c)
		}
	}
	onlyCommands(root)
	a.prepare(root)
	return root
}

// Commands appear in the help in the order in which they are added.
func init() { cobra.EnableCommandSorting = false }
