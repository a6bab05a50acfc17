package diagnosis

import (
	"slices"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/protocols/replica"
)

// Kinds of diagnosis that get special treatment.
const (
	kindHealthy  = "healthy"
	kindDeparted = "departed"
	kindTimeout  = "timeout"
	kindStalled  = "stalled"
)

// Health sums up a status in one word (spec replica-10). It's derived from the health check and the most urgent
// diagnosis, so it can't contradict either. The status must have a diagnosis.
func Health(status *pb.Status) pb.Status_Health {
	first := status.Diagnoses[0]
	if !status.Healthy {
		isProblem := first.Level == levelProblem && first.Kind != kindTimeout // the log may just be slow
		lacksQuorum := first.Kind == replica.WaitQuorum                       // a warning if all keys still sign
		if isProblem || lacksQuorum || first.Kind == kindDeparted {
			return pb.Status_HEALTH_HALTED
		}
		return pb.Status_HEALTH_WAITING
	}

	switch {
	case first.Level == levelProblem:
		return pb.Status_HEALTH_CRITICAL
	case first.Level == levelWarning && !first.Reminder: // reminders are listed last
		return pb.Status_HEALTH_DEGRADED
	}
	return pb.Status_HEALTH_OK
}

// Reconcile makes a health check and its status agree: if either is unhealthy, both are. A check can time out before
// the member notices that anything is wrong, and a fault can occur after the check has passed.
func Reconcile(check *pb.CheckHealthResponse) {
	status := check.Status
	if check.Healthy || !status.Healthy {
		check.Healthy = status.Healthy
		return
	}

	timeout := &pb.Diagnosis{
		Level:  levelProblem,
		Kind:   kindTimeout,
		Cause:  "timed out waiting for the log to advance",
		Action: "check again in a few seconds; if the log is stalled, you'll see why",
	}
	status.Diagnoses = slices.DeleteFunc(status.Diagnoses, func(d *pb.Diagnosis) bool { return d.Kind == kindHealthy })
	problems := xslices.Count(status.Diagnoses, func(d *pb.Diagnosis) bool { return d.Level == levelProblem })
	status.Diagnoses = slices.Insert(status.Diagnoses, problems, timeout)
	status.Healthy = false
	status.StaleWarning = timeout.Cause
	status.HealthWait = &pb.Wait{Reason: pb.Wait_REASON_COMMAND, EndingEvent: "the log commits this member's no-op"}
	status.Health = Health(status)
}
