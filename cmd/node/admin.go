package main

import "github.com/spf13/cobra"

func (a *app) adminCmd() *cobra.Command {
	return group("admin", "Manage this member: its daemon, its settings and who may call it",
		a.pauseCmd(),
		a.resumeCmd(),
		a.eventsCmd(),
		a.vouchCmd(),
		a.stopCmd(),
		a.reloadCmd(),
		a.adminConfigCmd(),
		upgradeCmd(a),
		a.adminPassphraseCmd(),
		a.adminCharterCmd(),
		a.adminCardCmd(),
		a.tokenCmd(),
		a.auditCmd(),
	)
}
