package pay

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
)

// The dashboard repeats this file's wording; see internal/server/web/js/dashboard/wallet.js and sweep.js.

const sweepNote = `A sweep is moving funds to the federation's own current key. This is routine after a membership
change or key rotation, or to consolidate UTXOs. Only the fee leaves the treasury, and the rest
is spendable again once the sweep confirms.`

const newAddressesNote = `The treasury key has changed, so give payers new addresses from 'frostfed wallet address'.
Former members may be able to spend what old addresses receive.`

func walletBalanceCmd(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "balance",
		Short: "Show the balance",
		Long: `Show the balance of the treasury (the account that funds payouts) and of the other accounts.
A deposit is counted after one confirmation and is spendable after 6. A coinbase output is
spendable after 100 confirmations.

The total is the sum of the spendable, immature and reserved funds. It doesn't include the
other accounts, and queued payouts aren't subtracted. The "sweep" and "change" rows show
how much of the reserved funds will return to the treasury.

JSON: the API's Balance.`,
		Example: "  frostfed wallet balance",
		RunE: a.WithClient(func(ctx context.Context, c cli.MemberClient, _ []string) error {
			balance, err := c.GetBalance(ctx, &pb.GetBalanceRequest{})
			if err != nil {
				return err
			}
			status, err := c.GetWalletStatus(ctx, &pb.GetWalletStatusRequest{})
			if err != nil {
				return err
			}
			return a.Show(balance, func(w io.Writer) {
				cli.Fields(w, append(BalanceFields(balance), [2]string{"at block", cli.Count(balance.Height)}))
				PrintBalanceNotes(w, balance, status)
			})
		}),
	}
}

// BalanceFields returns a balance as rows for [cli.Fields].
func BalanceFields(b *pb.Balance) [][2]string {
	noted := func(sat int64, note string) string {
		return cli.UnlessZero(sat, func(sat int64) string { return cli.Amount(sat) + " " + note })
	}
	immature := fmt.Sprintf("needs %d more confirmations", b.MissingConfirmationCount)
	if b.MissingConfirmationCount == 1 {
		immature = "needs 1 more confirmation"
	}

	rows := [][2]string{
		{"total", cli.Amount(b.TotalSat)},
		{"spendable", cli.Amount(b.SpendableSat)},
		{"immature", noted(b.ImmatureSat, immature)},
		{"reserved", noted(b.ReservedSat, "held by payments in progress")},
		{"  sweep", noted(b.SweepSat, "moving to the federation's current key")},
		{"  change", noted(b.ChangeSat, "returns to the treasury")},
		{"queued", noted(b.QueuedSat, "approved, but not in a transaction yet")},
	}
	for _, account := range b.Accounts {
		if account.Account != "treasury" {
			rows = append(rows, [2]string{"account " + account.Account, noted(account.ValueSat, "not in the total")})
		}
	}
	return rows
}

// PrintBalanceNotes explains a sweep in progress, and reminds the operator to hand out new addresses after the
// treasury key has changed. Each note starts with a blank line.
func PrintBalanceNotes(w io.Writer, balance *pb.Balance, status *pb.WalletStatus) {
	if balance.GetSweepSat() > 0 {
		fmt.Fprintf(w, "\n%s\n", sweepNote)
	}
	if status.GetNeedsNewAddresses() {
		fmt.Fprintf(w, "\n%s\n", newAddressesNote)
	}
}
