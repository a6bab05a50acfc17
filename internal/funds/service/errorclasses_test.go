package service

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"connectrpc.com/connect"

	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/funds"
	"github.com/frostfed/frostfed/internal/funds/ledger"
	"github.com/frostfed/frostfed/internal/funds/modules/bonds"
	"github.com/frostfed/frostfed/internal/funds/modules/policy"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/protocols/module"
)

func TestErrorsThatNeedDifferentReactionsHaveDifferentReasons(t *testing.T) {
	tests := []struct {
		err  error
		want pb.ErrorInfo_Reason
	}{
		{treasury.ErrQuota, pb.ErrorInfo_REASON_BUSY},
		{treasury.ErrUnpaid, pb.ErrorInfo_REASON_LIMIT_REACHED},
		{funds.ErrCursorAhead, pb.ErrorInfo_REASON_NOT_READY},
		{treasury.ErrNoKey, pb.ErrorInfo_REASON_NOT_READY},
		{treasury.ErrTooLate, pb.ErrorInfo_REASON_TOO_LATE},
		{wallet.ErrTooLate, pb.ErrorInfo_REASON_TOO_LATE},
		{wallet.ErrCannotCancel, pb.ErrorInfo_REASON_REJECTED},
		{fmt.Errorf("%w: %w", member.ErrObjection, policy.ErrValidator), pb.ErrorInfo_REASON_VALIDATOR_REFUSED},
		{member.ErrClosed, pb.ErrorInfo_REASON_STOPPED},
		{errors.New("a surprise"), pb.ErrorInfo_REASON_INTERNAL},
	}
	for _, test := range tests {
		status := errorClasses.ToStatus(t.Context(), test.err)

		if got := client.ErrorInfo(status).GetReason(); got != test.want {
			t.Errorf("%q has %v, want %v", test.err, got, test.want)
		}
		if got, _ := errors.AsType[*connect.Error](status); got.Message() != test.err.Error() {
			t.Errorf("the message is %q, want %q without a hint", got.Message(), test.err)
		}
	}
}

func TestAddressLimitsNameTheCommandThatRaisesThem(t *testing.T) {
	flags := map[error]string{treasury.ErrQuota: "--gap-limit", treasury.ErrUnpaid: "--unpaid"}
	for err, flag := range flags {
		if got := errorClasses.Of(err).Hint; !strings.Contains(got, "frostfed wallet watch "+flag) {
			t.Errorf("the hint for %q is %q, want it to name 'wallet watch %s'", err, got, flag)
		}
	}
}

// Neither half takes precedence as a whole, so the funds classes can't just be put first or last.
func TestErrorFromBothHalvesGetsTheEarlierClass(t *testing.T) {
	tests := []struct{ winner, loser error }{
		{member.ErrClosed, funds.ErrBitcoinNode},
		{funds.ErrBitcoinNode, context.DeadlineExceeded},
		{ledger.ErrIncomplete, context.Canceled},
		{policy.ErrSpendLimit, member.ErrObjection},
		{member.ErrRefused, bonds.ErrRefundAddress},
		{bonds.ErrClosed, module.ErrDecided},
		{member.ErrNotMember, wallet.ErrState},
	}
	for _, test := range tests {
		want := errorClasses.Of(test.winner).Reason
		if errorClasses.Of(test.loser).Reason == want {
			t.Fatalf("%q and %q have the same reason, so their order can't be tested", test.winner, test.loser)
		}

		if got := errorClasses.Of(errors.Join(test.loser, test.winner)).Reason; got != want {
			t.Errorf("%q joined with %q has %v, want %v", test.winner, test.loser, got, want)
		}
	}
}
