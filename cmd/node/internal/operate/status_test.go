package operate

import (
	"fmt"
	"strings"
	"testing"

	pb "github.com/frostfed/frostfed/api/v1"
)

func TestACappedFeeRateIsMarked(t *testing.T) {
	for rate, want := range map[int64]bool{0: false, 499_000: false, 500_000: true} {
		o := overview{wallet: &pb.WalletStatus{FeeRateSatPerKvb: rate, FeeMaxSatPerKvb: 500_000}}
		if got := fmt.Sprint(o.walletFields()); strings.Contains(got, "fee_max") != want {
			t.Errorf("at %d sat/kvB the status is %s; want fee_max in it: %t", rate, got, want)
		}
	}
}
