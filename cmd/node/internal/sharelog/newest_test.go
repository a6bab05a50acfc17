package sharelog

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/frostfed/frostfed/internal/testutil/must"
)

// An old file is damaged, so a poll fails if and only if it visits the old files.
func TestOnlyASurveyVisitsOldFiles(t *testing.T) {
	const jobs = 2*jobsPerHeight + 1
	tests := map[string]struct {
		event    func(*rig)
		isSurvey bool
		shares   float64
	}{
		"nothing":          {event: func(*rig) {}},
		"a share":          {event: func(r *rig) { r.write(jobs-1, plain(99)) }, shares: 1},
		"a job":            {event: func(r *rig) { r.write(jobs, plain(99)) }, shares: 1},
		"a block":          {event: func(r *rig) { r.best[3] = hashOf(99) }, isSurvey: true},
		"a reorganization": {event: func(r *rig) { r.best[2] = hashOf(99) }, isSurvey: true},
		"a block's share":  {event: func(r *rig) { r.write(jobs-2, plain(102)) }, isSurvey: true},
		"a height":         {event: func(r *rig) { r.write(9*jobsPerHeight, plain(99)) }, isSurvey: true},
		"ten minutes":      {event: func(r *rig) { r.surveyedAt = time.Now().Add(-surveyInterval) }, isSurvey: true},
	}

	for name, c := range tests {
		r := newRig(t, 100)
		r.best[1] = hashOf(101)
		r.best[2] = hashOf(102)
		for n := range jobs {
			r.write(n, plain(n))
		}
		must.Do(t, r.poll(t.Context()))
		must.Do(t, os.Truncate(r.path(0), 1))

		c.event(r)
		err := r.poll(t.Context())

		if (err != nil) != c.isSurvey {
			t.Errorf("after %s: %v; want a survey: %t", name, err, c.isSurvey)
		}
		if err != nil && !strings.Contains(err.Error(), "was truncated") {
			t.Errorf("after %s: %v; want the truncated file reported", name, err)
		}
		if got := r.shown.Load().Filled; got != jobs+c.shares {
			t.Errorf("after %s the window has %v shares, want %v", name, got, jobs+c.shares)
		}
	}
}
