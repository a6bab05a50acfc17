package member

import (
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols/module"
)

// waitsFor returns a wait for each of the space-separated reasons. A trailing "!" makes it an alarm.
func waitsFor(reasons string) []Wait {
	return xslices.Map(strings.Fields(reasons), func(text string) Wait {
		reason, isAlarm := strings.CutSuffix(text, "!")
		return Wait{Wait: module.Wait{Reason: reason, IsAlarm: isAlarm}}
	})
}

// TestErrorsNameTheRootCause checks rule replica-10.
func TestErrorsNameTheRootCause(t *testing.T) {
	tests := map[string]struct{ all, own, want string }{
		"no halt":          {all: "votes funds", own: "funds", want: "funds"},
		"missing founders": {all: "not_voting quorum founders_missing reconfiguration", want: "founders_missing"},
		"no quorum":        {all: "not_voting quorum command old_state", own: "unconfirmed", want: "quorum"},
		"restored":         {all: "not_voting command old_state", want: "not_voting"},
		"a flood":          {all: "quorum command over_budget", want: "quorum over_budget"},
		"a local failure":  {all: "quorum command local_problem", want: "quorum local_problem"},
		"only a fork":      {all: "not_voting! command", want: "not_voting"},
		"a theft":          {all: "unrecognized_spend!", own: "unrecognized_spend", want: "unrecognized_spend"},
	}
	for name, test := range tests {
		causes := rootCauses(waitsFor(test.all), waitsFor(test.own))

		got := strings.Join(xslices.Map(causes, func(w Wait) string { return w.Reason }), " ")
		if got != test.want {
			t.Errorf("%s: the causes are %q, want %q", name, got, test.want)
		}
	}
}

// TestNoHaltHidesAnAlarmFromAnError checks rule replica-10.
func TestNoHaltHidesAnAlarmFromAnError(t *testing.T) {
	alarms := waitsFor("unrecognized_spend! state_output_spent! deep_reorganization! not_voting! stopped!")
	for _, halt := range slices.Concat(haltReasons, []string{"command"}) {
		for _, alarm := range alarms {
			causes := rootCauses(append(waitsFor(halt), alarm), waitsFor("votes"))

			if !causes[0].IsAlarm {
				t.Errorf("with %s, the causes are %v, want %s first", halt, causes, alarm.Reason)
			}
		}
	}
}
