package main

import "github.com/spf13/cobra"

func (a *app) verifyCmd() *cobra.Command {
	return group("verify", "Verify a federation's claims without being a member",
		a.verifyFederationCmd(),
		a.verifyEvidenceCmd(),
		a.verifySignatureCmd(),
		a.verifyBalanceCmd(),
	)
}
