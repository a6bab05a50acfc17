// Package doctor looks at a member and says what is wrong with it and what to do:
// its files, disk and clock, its chain backend, the way to the others, its keys and
// its backup. It asks the daemon if that runs, and looks for itself if not.
//
// Examine changes nothing but a small file that it writes and removes to measure the
// disk, tells no secret, and needs none: only a rehearsal opens the seed. Others are
// dialed as by a stranger, under an identity that is forgotten.
package doctor

import (
	"context"
	"fmt"
	"time"

	"github.com/frostfed/frostfed/api/v1/frostfedv1connect"
	"github.com/frostfed/frostfed/internal/legacy/node"
)

// Verdict is what a check comes to.
type Verdict string

// Verdicts. A problem keeps the member from its duty, or soon will; a warning does
// not, as far as can be seen. What was skipped was not looked at.
const (
	OK      Verdict = "ok"
	Warning Verdict = "warning"
	Problem Verdict = "problem"
	Skipped Verdict = "skipped"
)

// A Check is one thing that was looked at. Text may hold what others chose.
type Check struct {
	Name    string  `json:"name"`              // stable
	Subject string  `json:"subject,omitempty"` // whom or what of several
	Verdict Verdict `json:"verdict"`
	Seen    string  `json:"seen"`             // of a skipped one: why
	Action  string  `json:"action,omitempty"` // what to do next; empty if nothing
}

// Report is all that was looked at.
type Report struct {
	Running bool    `json:"running"` // the daemon answered
	Checks  []Check `json:"checks"`
}

// Ended returns the checks that ended with a verdict.
func (r Report) Ended(v Verdict) (out []Check) {
	for _, c := range r.Checks {
		if c.Verdict == v {
			out = append(out, c)
		}
	}
	return out
}

// Options of Examine.
type Options struct {
	Dir     node.Dir
	Client  frostfedv1connect.MemberServiceClient // of the daemon, which may not run
	Version string                                // of this program
	Now     func() time.Time                      // nil: time.Now
	Timeout time.Duration                         // of each check; 0: DefaultTimeout
}

// DefaultTimeout is how long one check may take. A dial gives up earlier.
const DefaultTimeout = 15 * time.Second

func (o Options) withDefaults() Options {
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Timeout == 0 {
		o.Timeout = DefaultTimeout
	}
	return o
}

// Examine looks at everything, at most for some multiples of the timeout.
func Examine(ctx context.Context, o Options) Report {
	s := &subject{Options: o.withDefaults()}
	if s.unmade() {
		return Report{Checks: []Check{problem("folder", fmt.Sprintf("there is no member in %s", s.Dir),
			fmt.Sprintf("name its data folder with --dir, or make a member with 'frostfed init --dir %s'", s.Dir))}}
	}
	s.look(ctx)
	report := Report{Running: s.status != nil, Checks: s.found}
	probes := []probe{
		{"files", s.files}, {"disk", s.disk}, {"disk speed", s.diskSpeed}, {"listen", s.listen}, {"chain", s.chain},
		{"clock", s.clock}, {"pool node", s.poolNode},
	}
	if s.status != nil {
		probes = append(probes, probe{"members", s.asked})
	} else {
		probes = append(probes, probe{"members", s.dialed})
	}
	probes = append(probes, probe{"backup", s.lastBackup})
	report.Checks = append(report.Checks, runAll(ctx, s.Timeout, probes)...)
	return report
}

// probe is a part of the examination that is independent of the others.
type probe struct {
	name string
	run  func(context.Context) []Check
}

// grace is how much longer than its timeout a probe may take to say so itself.
const grace = time.Second

// runAll runs the probes at once, each for at most timeout. One that hangs all the
// same, as in a write to a dead disk, is left behind and reported.
func runAll(ctx context.Context, timeout time.Duration, probes []probe) []Check {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	answers := make([]chan []Check, len(probes))
	for i, p := range probes {
		answers[i] = make(chan []Check, 1)
		go func() { answers[i] <- p.run(ctx) }()
	}
	over := make(chan struct{})
	timer := time.AfterFunc(timeout+grace, func() { close(over) })
	defer timer.Stop()
	var out []Check
	for i, p := range probes {
		select {
		case checks := <-answers[i]:
			out = append(out, checks...)
		case <-over:
			select {
			case checks := <-answers[i]: // it was done before
				out = append(out, checks...)
			default:
				out = append(out, Check{Name: p.name, Verdict: Problem, Seen: fmt.Sprintf("no answer within %v", timeout),
					Action: "something below it hangs: look at the disk, the network and the log of the system"})
			}
		}
	}
	return out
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

// about names whom or what the check is about.
func (c Check) about(subject string) Check {
	c.Subject = subject
	return c
}
