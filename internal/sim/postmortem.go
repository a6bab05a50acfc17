package sim

import (
	"fmt"
	"slices"
	"strings"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/server/diagnosis"
	"github.com/frostfed/frostfed/protocols"
)

// A blame summarizes the reports of one kind of fault against one node.
type blame struct {
	latest    protocols.Fault
	latestAt  Time
	count     int
	reporters []*Node
}

func (l *ledger) recordBlame(reporter *Node, fault protocols.Fault) {
	b := xslices.Find(l.blames, func(b *blame) bool {
		return b.latest.Culprit == fault.Culprit && b.latest.Kind == fault.Kind
	})
	if b == nil {
		b = new(blame)
		l.blames = append(l.blames, b)
	}

	b.latest = fault
	b.latestAt = l.world.Now()
	b.count++
	if !slices.Contains(b.reporters, reporter) {
		b.reporters = append(b.reporters, reporter)
	}
}

// newMonitor returns a monitor for the running process.
func (n *Node) newMonitor() *member.Monitor {
	cfg := core.Config{Charter: n.world.Charter, Keys: n.keys, Invitation: n.invitation, Date: n.world.date}
	return member.NewMonitor(n.Core, cfg, n.Now)
}

// postmortem returns the running nodes' diagnoses and the blame reports, with one line for each distinct one. The
// diagnoses come from new monitors, so they omit problems that take repeated checks to detect, and a node whose command
// is merely in flight shows a stall.
func (w *World) postmortem() string {
	var causes []string
	shownBy := make(map[string][]*Node)
	for _, n := range filter(w.Nodes, func(n *Node) bool { return n.process != nil }) {
		report := n.newMonitor().Report()
		if report.HealthWait.Reason == replica.WaitCommand && !n.waitsFor(replica.WaitCommand) {
			report.HealthWait.Reason = "" // Without a probe, an idle log looks stalled.
		}
		for _, d := range diagnosis.Of(report) {
			cause := d.Kind + ": " + d.Cause
			if shownBy[cause] == nil {
				causes = append(causes, cause)
			}
			shownBy[cause] = append(shownBy[cause], n)
		}
	}

	lines := []string{fmt.Sprintf("diagnoses and blame reports for seed %d, after %v:", w.cfg.Seed, duration(w.Now()))}
	for _, cause := range causes {
		lines = append(lines, fmt.Sprintf("%v show %s", shownBy[cause], cause))
	}
	for _, b := range w.ledger.blames {
		lines = append(lines, fmt.Sprintf("%v blamed %v for %s (%d times, last at %v): %s",
			b.reporters, w.byID[b.latest.Culprit], b.latest.Kind, b.count, duration(b.latestAt), b.latest.Detail))
	}
	return strings.Join(lines, "\n")
}
