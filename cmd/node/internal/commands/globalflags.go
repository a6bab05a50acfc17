package commands

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
)

// These commands refuse some of the global flags. Each entry includes its subcommands.
var (
	// folderCommands work on a folder of this machine, so they refuse --api and the other flags for a remote member.
	folderCommands = []string{
		"init", "found", "join", "run", "doctor", "backup", "admin config", "admin passphrase", "admin charter",
		"admin card", "member exit", "pool watchtower", "demo", "verify", "relay",
	}

	// memberlessCommands use neither a daemon nor a data folder, so they also refuse --dir.
	memberlessCommands = []string{"pool count", "verify signature", "rescue", "localnet", "version"}
)

// setUpGlobalFlags validates the global flags, and applies their environment variables where the flags are accepted.
func setUpGlobalFlags(a *cli.App, cmd *cobra.Command) error {
	if err := refuseUnusedFlags(cmd); err != nil {
		return err
	}
	if err := a.CheckGlobalFlags(cmd); err != nil {
		return err
	}
	if isListed(cmd, memberlessCommands) || isListed(cmd, folderCommands) {
		return nil
	}
	return a.ApplyRemoteEnv(cmd)
}

// isListed reports whether cmd is one of the named commands, or a subcommand of one.
func isListed(cmd *cobra.Command, names []string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		return strings.HasPrefix(cmd.CommandPath()+" ", "frostfed "+name+" ")
	})
}

// refuseUnusedFlags returns a usage error if a global flag was given that the command would ignore. Otherwise an
// operator could name one member with --api or --dir, and the command would silently act on another.
func refuseUnusedFlags(cmd *cobra.Command) error {
	onCommand := "on '" + cmd.CommandPath() + "', which "

	switch {
	case isListed(cmd, memberlessCommands):
		return cli.RefuseFlags(cmd, onCommand+"uses no member", append([]string{"dir"}, cli.RemoteFlags...)...)
	case cmd.Flags().Changed("dir") && replacesFolder(cmd):
		return cli.RefuseFlags(cmd, onCommand+"reads no data folder with these flags", "dir")
	case isListed(cmd, folderCommands):
		return cli.RefuseFlags(cmd, onCommand+"uses the folder that --dir names on this machine", cli.RemoteFlags...)
	}
	return nil
}

// replacesFolder reports whether the command's flags make the data folder unnecessary. The commands that non-members
// can run use the folder only for defaults: which federation is meant, and which Bitcoin node to ask.
func replacesFolder(cmd *cobra.Command) bool {
	has := func(flags ...string) bool { return slices.ContainsFunc(flags, cmd.Flags().Changed) }
	hasFederation := has("federation", "charter")
	hasNode := has("chain-url", "chain-cookie-file", "chain-user", "chain-password-file", "chain-cert-file")

	switch cmd.CommandPath() {
	case "frostfed verify evidence":
		return hasFederation
	case "frostfed verify federation":
		return hasFederation && hasNode
	case "frostfed verify balance":
		return hasNode || !has("node")
	case "frostfed pool watchtower":
		return hasNode
	}
	return false
}
