package main

import "github.com/spf13/cobra"

func adminCmd(a *app) *cobra.Command {
	return group("admin", "Manage this member: its daemon, its settings and who may call it",
		pauseCmd(a),
		resumeCmd(a),
		eventsCmd(a),
		vouchCmd(a),
		stopCmd(a),
		reloadCmd(a),
		adminConfigCmd(a),
		upgradeCmd(a),
		adminPassphraseCmd(a),
		adminCharterCmd(a),
		adminCardCmd(a),
		tokenCmd(a),
		auditCmd(a),
	)
}
