package main

import "github.com/spf13/cobra"

func (a *app) devCmd() *cobra.Command {
	return group("dev", "Try and measure federations",
		a.localnetCmd(),
		a.labCmd(),
		a.devFindCmd(),
	)
}
