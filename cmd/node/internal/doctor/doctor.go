// Package doctor diagnoses a member and suggests a next step for each problem it finds. It checks the data directory,
// disk and Bitcoin node directly. If the daemon is running, doctor asks it about the other members, the log,
// limits and wait reasons. Otherwise, doctor dials the other members using a temporary identity.
//
// The checks don't need the passphrase, and the only thing they write is a temporary file for measuring disk speed.
//
// The fee checks follow docs/spec/funds/chain.md.
package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect"

	"github.com/frostfed/frostfed/api/client"
	"github.com/frostfed/frostfed/internal/base/hint"
)

// A Verdict is the result of a check.
type Verdict string

// Verdicts. Only Problem makes the command fail.
const (
	OK      Verdict = "ok"
	Warning Verdict = "warning" // the member works, but needs attention
	Problem Verdict = "problem" // the member can't do its job, or soon won't be able to
	Skipped Verdict = "skipped" // the check couldn't be run
)

// A Check is a single finding. Its strings may include untrusted text from peers.
type Check struct {
	Name    string  `json:"name"`              // stable identifier for scripts
	Subject string  `json:"subject,omitempty"` // the file, member or limit, if there are several
	Verdict Verdict `json:"verdict"`
	Seen    string  `json:"seen"`
	Action  string  `json:"action,omitempty"` // the next step; every warning and problem has one
	Detail  string  `json:"detail,omitempty"` // details of what the member is waiting for

	Steps []string `json:"-"` // Action split into steps, if there's more than one

	repeats string // name of a check that explains the same failure in more detail, if any
}

// Title returns the name followed by the subject.
func (c Check) Title() string { return strings.TrimSpace(c.Name + " " + c.Subject) }

// A Report contains all findings, generally ordered so that causes come before their effects.
type Report struct {
	Running bool    `json:"running"` // whether the daemon responded
	Checks  []Check `json:"checks"`
}

// With returns the checks with verdict v.
func (r Report) With(v Verdict) []Check {
	var checks []Check
	for _, c := range r.Checks {
		if c.Verdict == v {
			checks = append(checks, c)
		}
	}
	return checks
}

// LikelyCause returns the first problem that could be causing others. A missing backup or recovery copy can't.
func (r Report) LikelyCause() (Check, bool) {
	for _, c := range r.With(Problem) {
		if c.Name != backupCheck && c.Name != copyCheck {
			return c, true
		}
	}
	return Check{}, false
}

// Options specify the member to examine. All fields are required.
type Options struct {
	Dir     string
	Member  *client.Client      // the daemon doesn't have to be running
	Getenv  func(string) string // reads environment variables, which override the configuration
	Timeout time.Duration       // time limit for each group of checks
}

// Examine runs all checks. Apart from reading the database, it takes at most about twice the timeout.
func Examine(ctx context.Context, o Options) Report {
	dc := &doctorContext{Options: o}
	local, joined, isMember := dc.readBasics(ctx)
	report := Report{Running: dc.status != nil, Checks: local}
	if !isMember {
		return report
	}

	// The probes run concurrently, but are reported in this order. The machine comes first, because its problems can
	// prevent the member from joining a federation or starting.
	probes := []probe{
		{"settings", dc.checkApplied},
		{"files", dc.checkFiles},
		{"disk", dc.checkSpace},
		{"disk speed", dc.checkSpeed},
		{"bitcoin", dc.checkBitcoin},
	}
	if dc.status == nil {
		probes = append(probes, probe{"listen", dc.checkPorts})
	}
	probes = append(probes,
		probe{"federation", func(context.Context) []Check { return joined }},
		probe{"recovery file", dc.checkRecovery},
		probe{"backup", dc.checkBackup},
		probe{"pool node", dc.askPoolNode},
		probe{"member_timeout", dc.checkTimeout},
	)
	if dc.status == nil {
		probes = append(probes, probe{"members", dc.dialMembers})
	} else {
		probes = append(probes,
			probe{"members", dc.askMembers},
			probe{"health", dc.checkHealth},
			probe{"submissions", dc.checkSubmissions},
			probe{"evidence", dc.checkEvidence},
			probe{"limits", dc.checkLimits},
			probe{"spare", dc.checkSpare},
		)
	}

	checks := runAll(ctx, o.Timeout, probes)
	report.Checks = append(report.Checks, withoutRepeats(checks)...)
	return report
}

// withoutRepeats drops the daemon's diagnoses of failures that doctor has found too. Their advice is to run doctor.
func withoutRepeats(checks []Check) []Check {
	return slices.DeleteFunc(slices.Clone(checks), func(c Check) bool {
		return slices.ContainsFunc(checks, func(direct Check) bool {
			return direct.Name == c.repeats && (direct.Verdict == Problem || direct.Verdict == c.Verdict)
		})
	})
}

// A probe is a group of checks that can run independently of the others.
type probe struct {
	name string
	run  func(context.Context) []Check
}

// grace is the extra time a probe gets to report its own timeout.
const grace = time.Second

// runAll runs the probes concurrently. If a probe ignores its timeout, for example while writing to a dead disk, it's
// abandoned and reported as a problem.
func runAll(ctx context.Context, timeout time.Duration, probes []probe) []Check {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	graceCtx, cancelGrace := context.WithTimeout(context.WithoutCancel(ctx), timeout+grace)
	defer cancelGrace()

	results := make([]chan []Check, len(probes))
	for i, p := range probes {
		results[i] = make(chan []Check, 1)
		go func() { results[i] <- p.run(ctx) }()
	}

	var checks []Check
	for i, p := range probes {
		select {
		case result := <-results[i]:
			checks = append(checks, result...)
		case <-graceCtx.Done():
			if len(results[i]) > 0 { // select picks at random, so the probe may have finished too
				checks = append(checks, <-results[i]...)
				continue
			}
			checks = append(checks, problem(p.name, fmt.Sprintf("the check timed out after %v", timeout),
				"check the system log for a hung disk or network"))
		}
	}
	return checks
}

func ok(name, format string, args ...any) Check {
	return Check{Name: name, Verdict: OK, Seen: fmt.Sprintf(format, args...)}
}

func skipped(name, why string) Check { return Check{Name: name, Verdict: Skipped, Seen: why} }

func warning(name, seen, action string) Check {
	return Check{Name: name, Verdict: Warning, Seen: seen, Action: action}
}

func problem(name, seen, action string) Check {
	return Check{Name: name, Verdict: Problem, Seen: seen, Action: action}
}

func (c Check) about(subject string) Check {
	c.Subject = subject
	return c
}

// failed returns a problem for each error joined by hint.Join. An error's own hint takes precedence over action.
func failed(name string, err error, action string) []Check {
	var checks []Check
	for _, err := range hint.Split(err) {
		next := hint.Of(err)
		if next == "" && errors.Is(err, fs.ErrPermission) && errors.As(err, new(*fs.PathError)) {
			next = asOwner
		}
		checks = append(checks, problem(name, oneLine(err), cmp.Or(next, action)))
	}
	return checks
}

// Actions shared by several checks.
const (
	asOwner       = "run this as the user who runs the daemon"
	restoreBackup = "create a new data directory with 'frostfed backup restore FILE'"
	readLog       = "check the daemon's log"
)

func oneLine(err error) string {
	text := err.Error()
	if answer := new(connect.Error); errors.As(err, &answer) {
		text = answer.Message()
	}
	return strings.Join(strings.Fields(text), " ")
}

func round(d time.Duration) time.Duration {
	switch {
	case d > time.Minute:
		return d.Round(time.Second)
	case d > time.Second:
		return d.Round(10 * time.Millisecond)
	}
	return d.Round(10 * time.Microsecond)
}
