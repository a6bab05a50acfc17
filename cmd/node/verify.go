package main

import "github.com/spf13/cobra"

func verifyCmd(a *app) *cobra.Command {
	return group("verify", "Verify a federation's claims without being a member",
		verifyFederationCmd(a),
		verifyEvidenceCmd(a),
		verifySignatureCmd(a),
		verifyBalanceCmd(a),
	)
}
