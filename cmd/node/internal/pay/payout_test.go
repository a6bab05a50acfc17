package pay

import (
	"strings"
	"testing"

	pb "github.com/frostfed/frostfed/api/v1"
)

func TestAPayoutIsPayingOnlyUntilItsCancellationConfirms(t *testing.T) {
	for cancellation, want := range map[pb.Cancellation]string{
		pb.Cancellation_CANCELLATION_UNSPECIFIED: "paying",
		pb.Cancellation_CANCELLATION_PENDING:     "paying, being cancelled",
		pb.Cancellation_CANCELLATION_SUCCEEDED:   "replaced, cancellation confirmed",
		pb.Cancellation_CANCELLATION_FAILED:      "paying, cancelled TOO LATE",
		pb.Cancellation_CANCELLATION_PARTIAL:     "paying, cancelled in time for ONLY SOME ROWS",
	} {
		got := payoutStateText(&pb.Payout{State: pb.Payout_STATE_PAYING, Cancellation: cancellation})
		if !strings.HasPrefix(got, want) {
			t.Errorf("with %v the state is %q, want %q", cancellation, got, want)
		}
	}
}
