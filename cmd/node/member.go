package main

import "github.com/spf13/cobra"

func memberCmd(a *app) *cobra.Command {
	return group("member", "See the members, admit newcomers, and remove members",
		memberListCmd(a),
		memberInviteCmd(a),
		memberAdmitCmd(a),
		memberRemoveCmd(a),
		memberLeaveCmd(a),
		memberHistoryCmd(a),
		memberEvidenceCmd(a),
		memberDepositCmd(a),
		memberBondsCmd(a),
		memberExitCmd(a),
	)
}
