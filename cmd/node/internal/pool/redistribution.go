package pool

import (
	"fmt"

	pb "github.com/frostfed/frostfed/api/v1"
)

// redistributedTotal summarizes how much of a reward went to miners who didn't earn it.
func redistributedTotal(r *pb.Reward) string {
	d := r.Redistribution
	switch {
	case r.State == pb.Reward_STATE_UNDECIDED:
		return ""
	case d == nil:
		return "unknown"
	}
	return fmt.Sprintf("%d sat (%.4f%%)", d.NoAddressSat+d.BelowMinimumSat, d.NoAddressPercent+d.BelowMinimumPercent)
}

// redistributedDetails breaks redistributedTotal down by cause.
func redistributedDetails(r *pb.Reward) string {
	d := r.Redistribution
	switch {
	case r.State == pb.Reward_STATE_UNDECIDED:
		return ""
	case d == nil:
		return "unknown, because your node has no record of computing its balance table"
	}
	return fmt.Sprintf("%d sat (%.4f%% of the weight) from logins without a valid address, "+
		"%d sat (%.4f%%) from miners below the minimum credit",
		d.NoAddressSat, d.NoAddressPercent, d.BelowMinimumSat, d.BelowMinimumPercent)
}
