package cli

import pb "github.com/frostfed/frostfed/api/v1"

// Diagnoses returns the member's diagnoses, and at least one. If the command has given up on the log before the member
// has, there is no diagnosis yet, and the result says so.
func Diagnoses(health *pb.CheckHealthResponse) []*pb.Diagnosis {
	if all := health.Status.GetDiagnoses(); len(all) > 0 && health.Healthy == health.Status.Healthy {
		return all
	}
	return []*pb.Diagnosis{{
		Level: pb.Diagnosis_LEVEL_PROBLEM, Kind: "timeout", Cause: "the log has not advanced within the timeout",
		Action: "you must run 'frostfed status --timeout 10s' to learn why",
	}}
}
