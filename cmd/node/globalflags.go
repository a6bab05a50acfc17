package main

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
)

// The commands that do not obey all global flags. A noun stands for all its verbs.
var (
	// folderCommands work on a folder of this machine, so --api cannot name their member.
	folderCommands = []string{
		"init", "found", "join", "run", "doctor", "backup", "admin config", "admin passphrase", "admin charter",
		"admin card", "member exit", "pool watchtower", "demo", "verify", "relay",
	}

	// memberlessCommands use no data folder either.
	memberlessCommands = []string{"pool count", "verify signature", "rescue", "localnet", "version"}
)

// refuseUnusedFlags keeps a command from acting on another member than the one that its flags name.
func refuseUnusedFlags(cmd *cobra.Command) error {
	covers := func(name string) bool { return strings.HasPrefix(cmd.CommandPath()+" ", "frostfed "+name+" ") }
	on := "on '" + cmd.CommandPath() + "', which "
	switch {
	case slices.ContainsFunc(memberlessCommands, covers):
		return cli.RefuseFlags(cmd, on+"uses no member", append([]string{"dir"}, cli.RemoteFlags...)...)
	case cmd.Flags().Changed("dir") && replacesFolder(cmd):
		return cli.RefuseFlags(cmd, on+"reads no data folder with these flags", "dir")
	case slices.ContainsFunc(folderCommands, covers):
		return cli.RefuseFlags(cmd, on+"uses the folder that --dir names on this machine", cli.RemoteFlags...)
	}
	return nil
}

// replacesFolder reports whether the flags give all that an outsider's command would take from a data folder: the
// federation, and the Bitcoin node.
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
