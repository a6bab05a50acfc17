package operate

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/cmd/node/internal/doctor"
	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/base/xslices"
)

type doctorResult struct {
	doctor.Report
	OK       bool `json:"ok"` // true if there are no problems
	Problems int  `json:"problems"`
	Warnings int  `json:"warnings"`
}

// DoctorCmd returns the 'frostfed doctor' command.
func DoctorCmd(a *cli.App) *cobra.Command {
	o := doctor.Options{Getenv: a.Env}
	var isPreflight bool
	var phrase cli.PassphraseFlags
	cmd := &cobra.Command{
		Use:   "doctor",
		Short: "Diagnose problems with this node and suggest fixes",
		Long: `Check this node's configuration, master seed, charter (the federation's initial configuration),
database, file permissions, disk, recovery file and its copy, and Bitcoin node. If the
daemon is running, doctor also checks the other members, the replicated log's progress,
resource limits, and everything the node is waiting for. If it's stopped, doctor checks the
ports, and dials the seed nodes and the members listed in the charter or invitation.

Before a restart or upgrade, run --preflight with the binary you plan to use, in the daemon's
environment. It only contacts this node's daemon, if it's running, and reports:

  - every problem that would keep 'frostfed run' from starting (the passphrase is only
    checked if you supply it in a file)
  - whether this binary can read the database and supports every active module version
  - which new module versions it adds, and when they'll take effect
  - whether enough other members are online for payments to continue during the restart

Run doctor on the node's machine, as the same user as the daemon. You don't need the
passphrase. The exit code is 1 if there are any problems; warnings don't affect it.

JSON: an object with running, checks, ok, problems and warnings. Each check has name, subject,
verdict, seen and action. A verdict is ok, warning, problem or skipped.`,
		Example: `  frostfed doctor
  frostfed doctor --preflight && systemctl restart frostfed
  frostfed doctor --json | jq -r '.checks[] | select(.verdict == "problem") | .action'`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if o.Timeout <= 0 {
				return cli.Usage(fmt.Errorf("--timeout %v is not positive", o.Timeout), "use a duration such as 15s")
			}
			var err error
			if o.Dir, err = a.Dir(); err != nil {
				return err
			}

			a.ReportsHealth = true
			if isPreflight {
				return showPreflight(cmd.Context(), a, o.Dir, phrase)
			}
			if phrase.File != "" {
				return cli.Usage(errors.New("only --preflight checks the passphrase"), "add --preflight")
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
	cmd.Flags().DurationVar(&o.Timeout, "timeout", 15*time.Second, "timeout for each check")
	cmd.Flags().BoolVar(&isPreflight, "preflight", false, "check that this binary can start or replace the daemon")
	cmd.MarkFlagsMutuallyExclusive("preflight", "timeout")
	phrase.Add(cmd)
	return cmd
}

// preflightTimeout limits how long we wait for a hung daemon. It allows time to verify a large database between calls.
const preflightTimeout = 2 * time.Minute

func showPreflight(ctx context.Context, a *cli.App, dir string, phrase cli.PassphraseFlags) error {
	report, startErr := preflight(a, dir, phrase)
	hasPassphrase, passphraseErr := checkPassphrase(ctx, a, dir, phrase)
	withHint := func(problem error) error {
		if e := a.Explain(problem); e.Hint != "" {
			return hint.New(e.Message, e.Hint)
		}
		return problem
	}

	u := doctor.Upgrade{
		Dir:           dir,
		StartErr:      hint.Wrap(hint.Join(startErr, passphraseErr), withHint),
		StartWarnings: report.Warnings,
		HasPassphrase: hasPassphrase,
	}
	if report.Running {
		var err error
		if u.Member, err = a.Client(); err != nil {
			return err
		}
	}

	ctx, cancel := context.WithTimeout(ctx, preflightTimeout)
	defer cancel()
	return showReport(a, u.Examine(ctx))
}

// showReport prints a report and returns an error if it contains any problems.
func showReport(a *cli.App, report doctor.Report) error {
	problems := report.With(doctor.Problem)
	result := doctorResult{
		Report:   report,
		OK:       len(problems) == 0,
		Problems: len(problems),
		Warnings: len(report.With(doctor.Warning)),
	}

	err := a.ShowReport(result, func(w io.Writer) {
		for _, c := range report.Checks {
			fmt.Fprintf(w, "%-8s %s: %s\n", c.Verdict, cli.Clean(c.Title()), cli.Clean(c.Seen))
			for i, step := range c.Steps {
				fmt.Fprintf(w, "%-8s -> %d. %s\n", "", i+1, cli.Clean(step))
			}
			if c.Action != "" && len(c.Steps) == 0 {
				fmt.Fprintf(w, "%-8s -> %s\n", "", cli.Clean(c.Action))
			}
			if c.Detail != "" {
				fmt.Fprintf(w, "%-8s    (%s)\n", "", cli.Clean(c.Detail))
			}
		}
	})
	if err != nil || result.OK {
		return err
	}

	switch {
	case len(problems) == 1 && len(problems[0].Steps) > 0 && !a.JSON:
		return cli.FailAs(cli.ReasonCheckFailed, fmt.Errorf("found a problem: %s", problems[0].Title()),
			"follow the numbered steps above")
	case len(problems) == 1:
		return cli.FailAs(cli.ReasonCheckFailed, fmt.Errorf("found a problem: %s", problems[0].Title()),
			"%s", problems[0].Action)
	}
	titles := strings.Join(slices.Compact(xslices.Map(problems, doctor.Check.Title)), ", ")
	next := "follow the advice for each one"
	if cause, ok := report.LikelyCause(); ok {
		next = fmt.Sprintf("start with %q, since it may be causing others", cause.Title())
	}
	return cli.FailAs(cli.ReasonCheckFailed, fmt.Errorf("found %d problems: %s", len(problems), titles), "%s", next)
}
