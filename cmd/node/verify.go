package main

import "github.com/spf13/cobra"

func (a *app) verifyCmd() *cobra.Command {
	return group("verify", "Check a federation's claims from outside",
		a.verifyFederationCmd(),
		a.verifyEvidenceCmd(),
		a.verifySignatureCmd(),
		a.verifyBalanceCmd(),
	)
}
