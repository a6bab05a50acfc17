package main

import (
	"context"
	"fmt"
	"path/filepath"
	"testing"

	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/server"
)

func TestBooksCountEachEntryOnceAcrossRestarts(t *testing.T) {
	serve := frostfedtest.WithServer(func(_ string, cfg *server.Config) { cfg.Socket = true })
	c := frostfedtest.NewCluster(t, 2, frostfedtest.WithBitcoin(), serve)
	dir := c.Config("member1").Dir
	file := filepath.Join(t.TempDir(), "books.json")

	catchUp := func() {
		t.Helper()
		balance, err := funds.WalletOf(c.Member("member1")).Balance(t.Context())
		if err != nil {
			t.Fatal(err)
		}

		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- follow(ctx, dir, file) }()
		defer func() {
			stop()
			<-ended
		}()

		want := int64(balance.Spendable + balance.Immature + balance.Reserved)
		kit.Eventually(t, "the books have the wallet's balance", func(context.Context) error {
			if b, err := load(file); err != nil || b.Balances["treasury"] != want {
				return fmt.Errorf("books = %+v (error %w), want %d sat", b, err, want)
			}
			return nil
		})
	}

	c.Fund(1_000_000)
	catchUp()

	payee := funds.Payee{Address: "bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080", Amount: 250_000}
	c.Pay(funds.PayoutOrder{PayoutID: "while the program is down", Payees: []funds.Payee{payee}})
	c.Restart("member1")
	c.Sync()
	catchUp()
}
