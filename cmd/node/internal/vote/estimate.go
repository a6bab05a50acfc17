package vote

import "github.com/frostfed/frostfed/cmd/node/internal/cli"

// FeeEstimateText describes a payout's estimated fee. It's empty if sat is 0, meaning that there's no estimate.
func FeeEstimateText(sat int64) string {
	if sat == 0 {
		return ""
	}
	return cli.Amount(sat) + ", before any fee bump"
}
