package vote

import (
	"fmt"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
)

// FeeEstimateText describes a payout's estimated fee. It's empty if sat is 0, meaning that there's no estimate.
func FeeEstimateText(sat int64) string {
	if sat == 0 {
		return ""
	}
	return cli.Amount(sat) + ", before any fee bump"
}

// MissingFundsText is the warning for proposers and approvers of a payout that the treasury can't cover yet.
func MissingFundsText(sat int64) string {
	return fmt.Sprintf("the treasury is %s short of covering this payout and all queued payouts.\n"+
		"If approved, this payout may wait for funds. Don't pay it another way in the meantime.", cli.Amount(sat))
}
