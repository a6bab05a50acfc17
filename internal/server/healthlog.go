package server

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"time"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/base/repeat"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/internal/server/diagnosis"
)

// healthInterval is the pause between samples for the health log, and how long a sample can take.
const healthInterval = 10 * time.Second

// Limits on repeated lines. While one member is offline, a faulty one can start and end problems at will.
const (
	maxRepeats = 5 // how often a summary is logged before its lines are spaced out

	// These count samples since the latest line.
	repeatSpacing = int(5 * time.Minute / healthInterval)
	forgetAfter   = int(time.Hour / healthInterval)
)

// A Reporter is the part of a [member.Member] that the health log samples.
type Reporter interface {
	Report(context.Context) (member.Report, error)
	ReportWithoutProbe(context.Context) (member.Report, error)
}

// LogHealth logs each lasting change in a member's problems, its recovery, and any submissions that are
// waiting to reach the replicated log. It returns when ctx is done or the member stops.
func LogHealth(ctx context.Context, m Reporter, log *slog.Logger) {
	h := healthLog{log: log}
	for repeat.Pause(ctx, healthInterval) {
		// Don't add entries to an idle log, except to prove that a halt is over.
		report := m.ReportWithoutProbe
		if h.logged.isUnhealthy {
			report = m.Report
		}

		sampleCtx, cancel := context.WithTimeout(ctx, healthInterval)
		r, err := report(sampleCtx)
		cancel()

		switch {
		case err == nil:
			h.add(newHealthSample(r))
			h.addSubmissions(r.Submissions)
		case errors.Is(err, context.DeadlineExceeded):
			h.add(unresponsive)
		default:
			return
		}
	}
}

// A healthSample describes a member's problems at one moment. It's the zero value if there aren't any.
type healthSample struct {
	isUnhealthy     bool
	summary, action string
}

var unresponsive = healthSample{
	isUnhealthy: true,
	summary:     "halted: this node isn't responding",
	action:      "check the system log for a hung disk, then fix the disk or restart the daemon",
}

// newHealthSample summarizes a report in the words of the status. It leaves out a healthy member's warnings, because
// any other member can cause those at will.
func newHealthSample(r member.Report) healthSample {
	status := &pb.Status{Healthy: r.HealthWait.Reason == ""}
	var problems []diagnosis.Diagnosis
	for i, d := range diagnosis.Of(r) {
		status.Diagnoses = append(status.Diagnoses, &pb.Diagnosis{Level: d.Level, Kind: d.Kind, Reminder: d.IsReminder})
		if d.Level == pb.Diagnosis_LEVEL_PROBLEM || (i == 0 && !status.Healthy) {
			problems = append(problems, d)
		}
	}
	if len(problems) == 0 {
		return healthSample{}
	}

	health := strings.ToLower(strings.TrimPrefix(diagnosis.Health(status).String(), "HEALTH_"))
	causes := xslices.Map(problems, func(d diagnosis.Diagnosis) string { return d.Cause })
	actions := xslices.Map(problems, func(d diagnosis.Diagnosis) string { return d.Action })
	return healthSample{
		isUnhealthy: !status.Healthy,
		summary:     health + ": " + strings.Join(causes, "; also, "),
		action:      strings.Join(actions, "; also, "),
	}
}

// A healthLog logs a change once it has lasted for two samples, which hides brief outages. If the same changes keep
// happening, it spaces out their lines.
type healthLog struct {
	log      *slog.Logger
	logged   healthSample // what the latest line said
	previous healthSample // the latest sample

	quiet   int            // samples since the latest line
	repeats map[string]int // lines per summary, since the log was last quiet for forgetAfter

	waiting []string // the descriptions of the submissions in the latest report
}

func (h *healthLog) add(s healthSample) {
	previous := h.previous
	h.previous = s
	h.quiet++
	if h.repeats == nil || h.quiet == forgetAfter {
		h.repeats = make(map[string]int)
	}

	// The two samples only have to differ from the latest line, or a problem whose cause keeps changing would never be
	// logged.
	hasChanged := s.summary != h.logged.summary && previous.summary != h.logged.summary
	isLasting := (s.summary == "") == (previous.summary == "")
	if !hasChanged || !isLasting || h.mustWait(s) {
		return
	}

	if s.summary == "" {
		h.log.Info("health recovered: the problems logged earlier are over")
	} else {
		h.log.Warn("health changed to "+s.summary, "action", s.action)
	}
	h.logged = s
	h.quiet = 0
	h.repeats[s.summary]++
}

// mustWait reports whether it's too soon to repeat a summary. A problem never waits while the log says that all is
// well.
func (h *healthLog) mustWait(s healthSample) bool {
	return h.logged.summary != "" && h.repeats[s.summary] >= maxRepeats && h.quiet < repeatSpacing
}

// addSubmissions logs each late submission once. Otherwise, a payout would leave no trace but a call that timed out.
func (h *healthLog) addSubmissions(submissions []member.Submission) {
	descriptions := xslices.Map(submissions, func(s member.Submission) string { return s.Description })
	for _, description := range descriptions {
		if !slices.Contains(h.waiting, description) {
			h.log.Warn("a submission hasn't reached the log yet: "+description,
				"action", "it will be sent when the log resumes; repeat it if you restart this node before then")
		}
	}
	h.waiting = descriptions
}
