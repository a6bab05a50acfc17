package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/frostfed/frostfed/internal/legacy/doctor"
	"github.com/frostfed/frostfed/protocols"
)

// doctorResult is the JSON of doctor.
type doctorResult struct {
	doctor.Report
	OK       bool `json:"ok"` // no problem was found
	Problems int  `json:"problems"`
	Warnings int  `json:"warnings"`
}

// doctorFlags say what to look at.
type doctorFlags struct {
	timeout  time.Duration
	rehearse bool
	backup   string
	phrase   phraseFlags
}

func (a *app) doctorCmd() *cobra.Command {
	var flags doctorFlags
	cmd := &cobra.Command{
		Use:   "doctor",
		Short: "Find problems of this member, and what to do about them",
		Long: `Check this member, and say what to do about each problem: files and their modes, charter and
card, database, disk, addresses, chain backend, clock, seeds and members, versions, keys, and
when a restore was last rehearsed. It asks the daemon if that runs. If not, it checks
everything itself, and dials the other members as a stranger. It changes nothing and needs
no passphrase. Exits with 1 if it finds a problem. Warnings do not change the exit code.

With --rehearse it tries a restore. The seed opens with the passphrase, and the database is
restored into a temporary folder. This member's shares are computed again, and a partial
signature with each is verified. The other members answer. --backup names a folder with the
files of a backup, laid out as in the data folder. This is safe at any time: keys are not
copied, and no other member is asked to sign. If the backup has no database, the one in use is
taken; the rehearsal then does not show that the backup is enough.

JSON: running, checks (name, subject, verdict, seen, action), ok, problems,
warnings; a verdict is ok, warning, problem or skipped.`,
		Example: `  frostfed doctor
  frostfed doctor --json | jq -r '.checks[] | select(.verdict == "problem") | .action'
  frostfed doctor --rehearse --backup /media/backup`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := checkTimeout(flags.timeout); err != nil {
				return err
			}
			if flags.backup != "" && !flags.rehearse {
				return usage(errors.New("--backup goes with --rehearse"), "")
			}
			return a.examine(cmd.Context(), flags)
		},
	}
	f := cmd.Flags()
	f.DurationVar(&flags.timeout, "timeout", doctor.DefaultTimeout, "how long each check may take")
	f.BoolVar(&flags.rehearse, "rehearse", false, "try a restore, signatures with the restored shares, and whether the other members answer")
	f.StringVar(&flags.backup, "backup", "", "folder with the files of a backup (default the data folder itself)")
	flags.phrase.add(cmd)
	return cmd
}

func (a *app) examine(ctx context.Context, flags doctorFlags) error {
	dir, err := a.dir()
	if err != nil {
		return err
	}
	client, err := a.client()
	if err != nil {
		return err
	}
	o := doctor.Options{Dir: dir, Client: client, Version: buildVersion().Version, Timeout: flags.timeout}
	var report doctor.Report
	if flags.rehearse {
		phrase, err := a.passphrase(ctx, flags.phrase, false)
		if err != nil {
			return err
		}
		defer clear(phrase)
		report = doctor.Rehearse(ctx, doctor.RehearseOptions{Options: o, Backup: flags.backup, Passphrase: phrase})
	} else {
		report = doctor.Examine(ctx, o)
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return a.showReport(report)
}

// showReport prints what was looked at. The error says that there are problems.
func (a *app) showReport(report doctor.Report) error {
	problems := report.Ended(doctor.Problem)
	result := doctorResult{Report: report, Problems: len(problems), Warnings: len(report.Ended(doctor.Warning))}
	result.OK = result.Problems == 0
	if err := a.show(result, func(w io.Writer) { printChecks(w, report.Checks) }); err != nil {
		return err
	}
	if result.OK {
		return nil
	}
	names := protocols.Map(problems, func(c doctor.Check) string { return strings.TrimSpace(c.Name + " " + c.Subject) })
	if result.Problems == 1 {
		return hinted(fmt.Errorf("there is a problem: %s", names[0]), "%s", problems[0].Action)
	}
	return hinted(fmt.Errorf("there are %d problems: %s", result.Problems, strings.Join(names, ", ")),
		"begin with the first: it may be the cause of others")
}

func printChecks(w io.Writer, checks []doctor.Check) {
	var rows [][2]string
	for _, c := range checks {
		rows = append(rows, [2]string{string(c.Verdict), strings.TrimSpace(c.Name+" "+c.Subject) + ": " + c.Seen})
		if c.Action != "" {
			rows = append(rows, [2]string{"", "-> " + c.Action})
		}
	}
	fields(w, rows)
}
