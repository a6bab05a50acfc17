package operate

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/cmd/node/internal/doctor"
	"github.com/frostfed/frostfed/protocols"
)

type doctorResult struct {
	doctor.Report
	OK       bool `json:"ok"` // whether there is no problem
	Problems int  `json:"problems"`
	Warnings int  `json:"warnings"`
}

func DoctorCmd(a *cli.App) *cobra.Command {
	o := doctor.Options{Getenv: a.Env}
	cmd := &cobra.Command{
		Use:   "doctor",
		Short: "Diagnose this member's problems, and suggest a fix for each",
		Long: `Check this member's configuration, secret seed, charter, database, file modes, disk,
recovery file and its copy, Bitcoin node and clock. If the daemon is running, the command
also checks the other members, the progress of the replicated log, the resource limits,
and everything that the member is waiting for. If the daemon is stopped, the command
checks the ports, and dials the seed nodes and the members in the charter or invitation.

Run it on the member's machine, as the daemon's user. It needs no passphrase. The
exit code is 1 if there is a problem; warnings do not change it.

JSON: running, checks (name, subject, verdict, seen, action), ok, problems, warnings.
A verdict is ok, warning, problem or skipped.`,
		Example: `  frostfed doctor
  frostfed doctor --json | jq -r '.checks[] | select(.verdict == "problem") | .action'`,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if o.Timeout <= 0 {
				return cli.Usage(fmt.Errorf("--timeout %v is not positive", o.Timeout), "give a time such as 15s")
			}
			if o.Dir, err = a.Dir(); err != nil {
				return err
			}
			if o.Member, err = a.Client(); err != nil {
				return err
			}
			report := doctor.Examine(cmd.Context(), o)
			if err := cmd.Context().Err(); err != nil {
				return err
			}
			return showReport(a, report)
		},
	}
	cmd.Flags().DurationVar(&o.Timeout, "timeout", 15*time.Second, "how long each check may take")
	return cmd
}

// showReport prints a report, and returns an error if it holds a problem.
func showReport(a *cli.App, report doctor.Report) error {
	problems := report.With(doctor.Problem)
	result := doctorResult{report, len(problems) == 0, len(problems), len(report.With(doctor.Warning))}
	err := a.Show(result, func(w io.Writer) {
		for _, c := range report.Checks {
			fmt.Fprintf(w, "%-8s %s: %s\n", c.Verdict, cli.Clean(c.Title()), cli.Clean(c.Seen))
			if c.Action != "" {
				fmt.Fprintf(w, "%-8s -> %s\n", "", cli.Clean(c.Action))
			}
		}
	})
	switch {
	case err != nil || result.OK:
		return err
	case len(problems) == 1:
		return cli.Hinted(fmt.Errorf("there is a problem: %s", problems[0].Title()), "%s", problems[0].Action)
	}
	titles := strings.Join(protocols.Map(problems, doctor.Check.Title), ", ")
	return cli.Hinted(fmt.Errorf("there are %d problems: %s", len(problems), titles),
		"begin with the first problem, which may cause the later problems")
}
