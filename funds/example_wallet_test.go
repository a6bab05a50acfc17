package funds_test

import (
	"context"
	"fmt"
	"log"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
)

// This example runs four members on an in-process regtest chain.
func ExampleWallet() {
	ctx := context.Background()
	err := frostfedtest.Run(ctx, 4, func(c *frostfedtest.Cluster) error {
		wallet := funds.WalletOf(c.Member("member1"))
		address, err := wallet.Address(ctx, "invoice 7")
		if err != nil {
			return err
		}
		c.Send(address, 1_000_000)
		c.Mine(6)

		page, err := wallet.PollDeposits(ctx, "")
		if err != nil {
			return err
		}
		for _, deposit := range page.Credit {
			fmt.Printf("credit %v for %q\n", deposit.In, deposit.Label)
		}

		order := funds.PayoutOrder{PayoutID: "week 47", Payees: []funds.Payee{
			{Address: "bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080", Amount: 300_000},
		}}
		c.Each(func(ctx context.Context, m *frostfed.Member) error {
			_, err := funds.WalletOf(m).Pay(ctx, order) // each member approves the order
			return err
		})
		c.AwaitBroadcast()
		c.Mine(1)

		rows, err := wallet.History(ctx, 0)
		for _, row := range rows {
			fmt.Printf("%s %q: in %v, out %v\n", row.Kind, row.Label+row.Reference, row.In, row.Out)
		}
		return err
	}, frostfedtest.WithBitcoin())
	if err != nil {
		log.Fatal(err)
	}
	// Output:
	// credit 1000000 sat for "invoice 7"
	// deposit "invoice 7": in 1000000 sat, out 0 sat
	// payout "week 47": in 0 sat, out 300000 sat
}

func ExampleWallet_Pay() {
	var ctx context.Context
	var m *frostfed.Member
	var order funds.PayoutOrder // from your own records, with its Federation

	payout, err := funds.WalletOf(m).Pay(ctx, order)
	if err == nil {
		payout, err = funds.WalletOf(m).Await(ctx, order.PayoutID, func(p funds.Payout) bool {
			log.Print(p.State, p.Waits)
			return p.State != funds.PayoutQueued && p.State != funds.PayoutPaying
		})
	}

	switch {
	case payout.Outcome == funds.OutcomeCanceled, payout.Outcome == funds.OutcomeNeedsReview:
		log.Fatal("ask the operators what to do: ", payout.OutcomeDescription)
	case err != nil:
		log.Fatal("it may still be paid, so only retry with the same payout ID: ", err)
	}
	fmt.Println(payout.State, payout.TxIDs)
}
