package diagnosis

import (
	"strings"
	"testing"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/member"
)

// status returns the parts of the API's status that describe the node's health.
func (b breakage) status() *pb.Status {
	status := &pb.Status{Healthy: b.health == "", StaleWarning: StaleWarning(b.report())}
	for _, d := range Of(b.report()) {
		status.Diagnoses = append(status.Diagnoses, &pb.Diagnosis{Level: d.Level, Kind: d.Kind, Reminder: d.IsReminder})
	}
	status.Health = Health(status)
	return status
}

// TestHealthSumsUpTheStatus checks rule replica-10.
func TestHealthSumsUpTheStatus(t *testing.T) {
	cases := map[string]breakage{
		"nothing":                {want: "OK"},
		"work in progress":       {waits: "unconfirmed", want: "OK"},
		"a reminder":             {isCopyStale: true, want: "OK"},
		"a reminder and a fault": {isCopyStale: true, absent: "d", want: "DEGRADED"},
		"one of seven is away":   {members: "abcdefg", absent: "g", want: "DEGRADED"},
		"two members":            {members: "ab", want: "DEGRADED"},
		"a theft":                {waits: "unrecognized_spend", want: "CRITICAL"},
		"too many pauses":        {paused: "cd", want: "CRITICAL"},
		"a late founder":         {isInSetup: true, absent: "d", health: "founders_missing", want: "WAITING"},
		"an outsider":            {role: member.RoleOutsider, health: "admission", want: "WAITING"},
		"no quorum":              {absent: "cd", health: "quorum", want: "HALTED"},
		"only a majority":        {members: "abcde", absent: "de", health: "quorum", majorityKeys: 1, want: "HALTED"},
		"a stalled log":          {health: "command", want: "HALTED"},
		"a former member":        {role: member.RoleDeparted, health: "admission", want: "HALTED"},
	}
	for name, b := range cases {
		if got := strings.TrimPrefix(b.status().Health.String(), "HEALTH_"); got != b.want {
			t.Errorf("%s: health = %s, want %s", name, got, b.want)
		}
	}
}

func TestHealthCheckAgreesWithItsStatus(t *testing.T) {
	noQuorum := breakage{absent: "cd", health: "quorum"}
	theft := breakage{waits: "unrecognized_spend"}
	cases := map[string]struct {
		breakage  breakage
		hasPassed bool
		want      pb.Status_Health
		wantKinds string
	}{
		"passed":                {breakage{}, true, pb.Status_HEALTH_OK, "healthy"},
		"passed before a fault": {noQuorum, true, pb.Status_HEALTH_HALTED, "quorum"},
		"failed":                {noQuorum, false, pb.Status_HEALTH_HALTED, "quorum"},
		"timed out":             {breakage{}, false, pb.Status_HEALTH_WAITING, "timeout"},
		"timed out in a theft":  {theft, false, pb.Status_HEALTH_HALTED, "unrecognized_spend timeout"},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			check := &pb.CheckHealthResponse{Healthy: c.hasPassed, Status: c.breakage.status()}

			Reconcile(check)

			status := check.Status
			if want := c.want == pb.Status_HEALTH_OK; check.Healthy != want || status.Healthy != want {
				t.Errorf("healthy = %t in the check and %t in the status, want %t", check.Healthy, status.Healthy, want)
			}
			if (status.StaleWarning == "") != status.Healthy {
				t.Errorf("stale warning = %q, although healthy = %t", status.StaleWarning, status.Healthy)
			}
			if status.Health != c.want {
				t.Errorf("health = %v, want %v", status.Health, c.want)
			}
			if got := strings.Join(xslices.Map(status.Diagnoses, (*pb.Diagnosis).GetKind), " "); got != c.wantKinds {
				t.Errorf("diagnoses = %q, want %q", got, c.wantKinds)
			}
		})
	}
}
