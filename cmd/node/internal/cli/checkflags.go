package cli

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"
)

// RemoteFlags are the global flags that matter only to a command that calls the member.
var RemoteFlags = []string{"api", "token-file", "api-cert"}

// RefuseFlags returns a usage error if one of the flags was given. circumstance completes "--flag has no effect".
func RefuseFlags(cmd *cobra.Command, circumstance string, flags ...string) error {
	if i := slices.IndexFunc(flags, cmd.Flags().Changed); i >= 0 {
		return Usage(fmt.Errorf("--%s has no effect %s", flags[i], circumstance), "leave the flag out")
	}
	return nil
}

// CheckGlobalFlags refuses values and combinations of the global flags that no command could obey.
func (a *App) CheckGlobalFlags(cmd *cobra.Command) error {
	// An empty value probably comes from an unset variable in a script. Treating the flag as absent would silently
	// select the default member, or call its socket with full rights instead of a token's.
	for _, name := range append([]string{"dir"}, RemoteFlags...) {
		if flag := cmd.Flag(name); flag.Changed && flag.Value.String() == "" {
			return Usage(fmt.Errorf("--%s is empty", name), "give a value, or leave the flag out")
		}
	}

	if a.remote.address != "" {
		return RefuseFlags(cmd, "with --api", "dir")
	}
	return nil
}
