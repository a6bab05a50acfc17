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
		"admin card", "member exit", "pool keep", "demo", "verify", "relay",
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
	case slices.ContainsFunc(folderCommands, covers):
		return cli.RefuseFlags(cmd, on+"uses the folder that --dir names on this machine", cli.RemoteFlags...)
	}
	return nil
}
