package funds_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
)

// TestKeepsFourOrdersInOneBlock follows the documentation of Pay and AwaitBroadcast, as an application's test would.
func TestKeepsFourOrdersInOneBlock(t *testing.T) {
	c := frostfedtest.NewCluster(t, 2, frostfedtest.WithBitcoin())
	for range 4 {
		c.Fund(1_000_000)
	}
	payees := []funds.Payee{{Address: "bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080", Amount: 50_000}}
	for i := range 4 {
		c.Each(func(ctx context.Context, m *frostfed.Member) error {
			_, err := funds.WalletOf(m).Pay(ctx, funds.PayoutOrder{PayoutID: fmt.Sprint(i), Payees: payees})
			return err
		})
	}

	c.AwaitBroadcast()
	c.Mine(1)

	c.Each(func(ctx context.Context, m *frostfed.Member) error {
		payout, err := funds.WalletOf(m).Payout(ctx, "3")
		wantEqual(t, "the fourth order's state", payout.State, funds.PayoutConfirmed)
		return err
	})
}
