package funds

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/frostfed/frostfed/internal/modules/wallet"
)

// A Cancellation says whether [Wallet.Cancel] has worked. A reorganisation can change that for 100 blocks, so pay the
// payees of a payout in another way only when its state is [PayoutCancelled].
type Cancellation string

// The results of a cancellation.
const (
	CancellationPending   Cancellation = "pending"   // the original transaction can still confirm
	CancellationSucceeded Cancellation = "succeeded" // the replacement is in a block, or none was needed
	CancellationFailed    Cancellation = "failed"    // an original transaction has confirmed first
	CancellationPartial   Cancellation = "partial"   // some rows of the payout are in a block, and the others are not
)

// Cancel approves for this member the cancellation of something that has not confirmed. target is "payouts/ID" for a
// payout, or "payments/NUMBER" for a sweep or a payday, as ListPayments of the API names them. The members then
// replace its transactions (RBF), even during a pause if the replacement pays nobody.
//
// Cancel returns when t members have called it. Repeat the call to learn how a pending cancellation has ended. It fails
// if the target has confirmed before the members decided.
func (w Wallet) Cancel(ctx context.Context, target string) (Cancellation, error) {
	if err := w.funds.Err(); err != nil {
		return "", err
	}
	collection, id, _ := strings.Cut(target, "/")
	if collection == "payouts" {
		result, err := w.funds.Payouts().Cancel(ctx, id)
		return Cancellation(result), err
	}
	number, err := strconv.ParseUint(id, 10, 64)
	if collection != "payments" || err != nil {
		return "", fmt.Errorf(`cannot cancel %q: give "payouts/ID" or "payments/NUMBER"`, target)
	}
	result, err := w.funds.Wallet().Cancel(ctx, wallet.PaymentID(number))
	return Cancellation(result), err
}
