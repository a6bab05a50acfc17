package main

import "github.com/spf13/cobra"

func devCmd(a *app) *cobra.Command {
	return group("dev", "Try and measure federations",
		localnetCmd(a),
		labCmd(a),
		devFindCmd(a),
	)
}
