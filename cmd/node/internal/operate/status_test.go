package operate

import (
	"fmt"
	"strings"
	"testing"

	pb "github.com/frostfed/frostfed/api/v1"
)

func TestAnApplicantIsSentToItsDeposit(t *testing.T) {
	status := &pb.Status{Role: pb.Role_ROLE_APPLICANT, HealthWait: &pb.Wait{Reason: pb.Wait_REASON_APPLICANT_AT_GATE}}
	if got, want := unhealthyHint(status), "frostfed member bonds"; !strings.Contains(got, want) {
		t.Errorf("hint = %q, want %q in it", got, want)
	}
}

func TestACappedFeeRateIsMarked(t *testing.T) {
	for rate, want := range map[int64]bool{0: false, 499_000: false, 500_000: true} {
		o := overview{wallet: &pb.WalletStatus{FeeRateSatPerKvb: rate, FeeMaxSatPerKvb: 500_000}}
		if got := fmt.Sprint(o.walletFields()); strings.Contains(got, "fee_max") != want {
			t.Errorf("at %d sat/kvB the status is %s; want fee_max in it: %t", rate, got, want)
		}
	}
}
