package server

import (
	"bytes"
	"context"
	"log/slog"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// This tries every sequence of eight samples, each of which shows problem A, problem B or none.
func TestHealthLogReportsEveryLastingChangeAndNoOthers(t *testing.T) {
	const none = '.'
	var try func(sequence string)
	try = func(sequence string) {
		if len(sequence) < 10 {
			for _, next := range ".AB" {
				try(sequence + string(next))
			}
			return
		}

		var out bytes.Buffer
		h := healthLog{log: slog.New(slog.NewTextHandler(&out, nil))}
		told, toldAt := byte(none), 0 // what a reader of the log believes, and since which sample
		for i := 2; i < len(sequence); i++ {
			now, before := sequence[i], sequence[i-1]
			out.Reset()
			h.add(healthSample{summary: strings.Trim(string(now), string(none))})

			if line := out.String(); line != "" {
				isTrue := strings.Contains(line, "changed to "+string(now)) ||
					(now == none && strings.Contains(line, "recovered"))
				isLasting := (now == none) == (before == none)
				if !isTrue || !isLasting || now == told || i-toldAt < 2 {
					t.Fatalf("%s: sample %d logged %q, want nothing", sequence, i, line)
				}
				told, toldAt = now, i
			}
			if now == before && told != now {
				t.Fatalf("%s: after sample %d the log says %c, want %c", sequence, i, told, now)
			}
			if now != none && before != none && told == none {
				t.Fatalf("%s: after sample %d the log says nothing, want a problem", sequence, i)
			}
		}
	}
	try("..")
}

// A scriptedMember gives one answer per sample: 'o' if it's ok, 'h' if it has halted, or '-' for no answer at all.
type scriptedMember struct {
	answers string
	probes  string // for each sample so far, 'p' if it could probe the log and '.' otherwise
}

func (m *scriptedMember) Report(ctx context.Context) (member.Report, error) {
	return m.answer(ctx, "p")
}

func (m *scriptedMember) ReportWithoutProbe(ctx context.Context) (member.Report, error) {
	return m.answer(ctx, ".")
}

func (m *scriptedMember) answer(ctx context.Context, probe string) (member.Report, error) {
	if len(m.probes) == len(m.answers) {
		return member.Report{}, member.ErrClosed
	}
	answer := m.answers[len(m.probes)]
	m.probes += probe

	var r member.Report
	switch answer {
	case '-':
		<-ctx.Done()
		return r, ctx.Err()
	case 'h':
		r.HealthWait.Reason = "quorum"
	}
	return r, nil
}

func TestHealthLogOnlyProbesToConfirmARecovery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		m := &scriptedMember{answers: "ohohhhooo--ooo"}

		LogHealth(t.Context(), m, slog.New(slog.NewTextHandler(&out, nil)))

		const want = `^.*halted: too few.*\n.*recovered.*\n.*halted: this node isn't responding.*\n.*recovered.*\n$`
		if !regexp.MustCompile(want).Match(out.Bytes()) {
			t.Errorf("the log is\n%swant %s", &out, want)
		}
		if want := ".....ppp...pp."; m.probes != want {
			t.Errorf("the samples that could probe are %s, want %s", m.probes, want)
		}
	})
}

// While one member is offline, a faulty one can start and end problems at will, such as by reporting an outage.
func TestFlappingCannotFloodTheHealthLogOrHideAProblem(t *testing.T) {
	const samplesPerDay = int(24 * time.Hour / healthInterval)
	const maxLinesPerDay = 600

	for _, cycle := range []string{"AA..", "AABB", "AABB..", "AB.."} {
		var out bytes.Buffer
		h := healthLog{log: slog.New(slog.NewTextHandler(&out, nil))}
		add := func(samples string) string {
			out.Reset()
			for _, sample := range samples {
				h.add(healthSample{summary: strings.Trim(string(sample), ".")})
			}
			return out.String()
		}

		if got := strings.Count(add(strings.Repeat(cycle, samplesPerDay/len(cycle))), "\n"); got > maxLinesPerDay {
			t.Errorf("%s: logged %d lines in a day, want at most %d", cycle, got, maxLinesPerDay)
		}
		if got := add("CC"); !strings.Contains(got, "changed to C") {
			t.Errorf("%s: a new problem logged %q, want it to be reported right away", cycle, got)
		}
		if got := add(strings.Repeat(".", int(5*time.Minute/healthInterval))); !strings.Contains(got, "recovered") {
			t.Errorf("%s: five minutes without a problem logged %q, want the recovery", cycle, got)
		}
		if got := add("CC"); !strings.Contains(got, "changed to C") {
			t.Errorf("%s: a relapse logged %q, want it to be reported right away", cycle, got)
		}
	}
}

func TestHealthSampleOnlyIncludesProblemsAndHalts(t *testing.T) {
	cases := map[string]struct {
		absent       int
		health, wait string
		want         string
	}{
		"nothing":   {},
		"a warning": {absent: 1},
		"a problem": {wait: "own_clock", want: "critical: this node's clock is wrong"},
		"a halt":    {absent: 2, health: "quorum", want: "halted: too few members are online"},
		"both": {
			absent: 2,
			health: "quorum",
			wait:   "own_clock",
			want:   "halted: too few members are online; also, this node's clock is wrong",
		},
		"a snapshot": {health: "snapshot", want: "waiting: this node is far behind and needs a snapshot"},
	}
	for name, c := range cases {
		r := member.Report{HealthWait: module.Wait{Reason: c.health}}
		r.Role = member.RoleMember
		r.Committee = module.Committee{Number: 1, Members: []module.MemberID{"a", "b", "c", "d"}}
		r.Waits = []member.Wait{{Wait: module.Wait{Reason: c.wait}}}
		for i, id := range r.Committee.Members {
			r.Members = append(r.Members, member.Peer{Node: membership.Node{ID: id}, Connected: i >= c.absent})
		}

		if got := newHealthSample(r).summary; got != c.want {
			t.Errorf("%s: summary = %q, want %q", name, got, c.want)
		}
	}
}

func TestHealthLogReportsEachSubmissionOnce(t *testing.T) {
	var out bytes.Buffer
	h := healthLog{log: slog.New(slog.NewTextHandler(&out, nil))}
	rent, wages := member.Submission{Description: "pay rent"}, member.Submission{Description: "pay wages"}

	for _, waiting := range [][]member.Submission{{rent}, {rent}, {rent, wages}, {wages}, nil} {
		h.addSubmissions(waiting)
	}

	for _, s := range []member.Submission{rent, wages} {
		if got := strings.Count(out.String(), s.Description); got != 1 {
			t.Errorf("%q was logged %d times, want once:\n%s", s.Description, got, &out)
		}
	}
}
