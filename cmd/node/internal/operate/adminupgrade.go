package operate

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/cmd/node/internal/doctor"
	"github.com/frostfed/frostfed/internal/base/hint"
)

func upgradeCmd(a *cli.App) *cobra.Command {
	return cli.Group("upgrade", "Prepare a change to another release", upgradeCheckCmd(a))
}

func upgradeCheckCmd(a *cli.App) *cobra.Command {
	var flags cli.RunFlags
	cmd := &cobra.Command{
		Use:   "check",
		Short: "Check that this program can replace the member's daemon",
		Long: `Check an upgrade, or a return to the previous release, before you stop the daemon.
Run this command with the program that you want to install, as the daemon's user, and
with the flags and environment variables of 'frostfed run'. It changes nothing, and it
also works while the daemon is stopped. It reports:

  - whether this program reads the configuration, seed, database and recovery file
  - whether it runs every module version that is in force
  - which new module versions it brings, and when they take effect
  - whether enough other members answer for payments to continue during the restart

The exit code is 1 if there is a problem. Warnings do not change the exit code.
docs/run/upgrade.md describes the whole procedure.

JSON: the same fields as 'frostfed doctor'.`,
		Example: "  ./frostfed admin upgrade check --dir /var/lib/frostfed",
		RunE: func(cmd *cobra.Command, _ []string) error {
			dir, err := a.Dir()
			if err != nil {
				return err
			}
			start, startErr := preflight(a, dir, flags)
			hasPassphrase, phraseErr := checkPassphrase(cmd.Context(), a, dir, flags.Phrase)
			u := doctor.Upgrade{Dir: dir, StartErr: hint.Join(startErr, phraseErr), HasPassphrase: hasPassphrase}
			if start.Running {
				if u.Member, err = a.Client(); err != nil {
					return err
				}
			}
			ctx, cancel := context.WithTimeout(cmd.Context(), upgradeCheckTimeout)
			defer cancel()
			return showReport(a, u.Examine(ctx))
		},
	}
	flags.Add(cmd)
	return cmd
}

// upgradeCheckTimeout ends the calls to a daemon that hangs. It leaves time to verify a large database between them.
const upgradeCheckTimeout = 2 * time.Minute

// versionsLine describes the daemon's release and the module versions in force, for the command status.
func versionsLine(s *pb.Status) string {
	var modules []string
	for _, m := range s.Modules {
		switch {
		case m.Current == 0:
		case m.Newest > m.Current:
			modules = append(modules, fmt.Sprintf("%s %d (ready for %d)", m.Module, m.Current, m.Newest))
		default:
			modules = append(modules, fmt.Sprintf("%s %d", m.Module, m.Current))
		}
	}
	if len(modules) == 0 {
		return s.LibraryVersion
	}
	return s.LibraryVersion + " with " + strings.Join(modules, ", ")
}
