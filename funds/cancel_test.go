package funds_test

import (
	"sync"
	"testing"

	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/testutil/level"
)

// TestCancelSaysWhetherItWorked checks rule wallet-16 for a payout, while all members are paused.
func TestCancelSaysWhetherItWorked(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	c := frostfedtest.NewCluster(t, 2, frostfedtest.WithBitcoin())
	c.Fund(1_000_000)

	var calls sync.WaitGroup
	for _, m := range c.Members() {
		calls.Go(func() {
			if _, err := funds.WalletOf(m).Pay(testContext(t), order("mistake", 50_000)); err != nil {
				t.Errorf("Pay: %v", err)
			}
			if _, err := m.Pause(testContext(t), "wrong list"); err != nil {
				t.Errorf("Pause: %v", err)
			}
			if got, err := funds.WalletOf(m).CancelPayout(testContext(t), "mistake"); got != funds.CancellationPending {
				t.Errorf("CancelPayout = %q, %v, want it pending", got, err)
			}
		})
	}
	calls.Wait()

	w := funds.WalletOf(c.Member("member1"))
	_, err := w.CancelPayout(testContext(t), "other")
	wantError(t, "CancelPayout with another ID", err, funds.ErrUnknownPayout)
	_, err = w.CancelPayment(testContext(t), 1)
	wantError(t, "CancelPayment for a payout", err, funds.ErrCannotCancel)
	_, err = w.CancelPayment(testContext(t), 2)
	wantError(t, "CancelPayment with another number", err, funds.ErrUnknownPayment)

	c.AwaitBroadcast()
	c.Mine(1)
	if got, err := w.CancelPayout(testContext(t), "mistake"); got != funds.CancellationSucceeded {
		t.Errorf("after a block, CancelPayout = %q, %v, want success", got, err)
	}
}

func TestCanceledIDCannotBeOrdered(t *testing.T) {
	t.Parallel()
	c := frostfedtest.NewCluster(t, 2, frostfedtest.WithBitcoin())

	var calls sync.WaitGroup
	for _, m := range c.Members() {
		calls.Go(func() {
			got, err := funds.WalletOf(m).CancelPayoutID(testContext(t), "paid by hand")
			if got != funds.CancellationSucceeded {
				t.Errorf("CancelPayoutID = %q, %v, want it to succeed", got, err)
			}
		})
	}
	calls.Wait()

	_, err := funds.WalletOf(c.Member("member1")).Pay(testContext(t), order("paid by hand", 50_000))
	wantError(t, "Pay", err, funds.ErrPayoutCanceled)
}
