package pool

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/spf13/cobra"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/internal/funds/pool/history"
)

// activityRows is how much of a miner's activity is printed as text.
const activityRows = 20

func poolMinerCmd(a *cli.App) *cobra.Command {
	var asCSV bool
	cmd := &cobra.Command{
		Use:   "miner MINER",
		Short: "Show a miner's balances, earnings and next payday",
		Long: `Show a miner's balances, the pool's next payday, and the miner's latest activity, as recorded
by your node. MINER is the miner's address or login. The kinds of activity are:

  credit     the miner's part of a block reward, which is added to their balance
  payday     a payment from the federation, after fees
  coinbase   a payment made directly in one of the pool's blocks
  fallback   a payment from a fallback payout, after fees
  orphaned   a credit or coinbase payment that was lost when a reorganization removed its block

An amount is in flight from the approval of its payday until the transaction to the miner
confirms. Future transaction fees aren't subtracted from balances. The output ends with the
last block that it covers. The command fails if your node has left the federation.

Miners can use 'frostfed verify balance' to check their balances without access to a node.`,
		Example: `  frostfed pool miner bc1qw508d6qejxtdg4y5r3zarvary0c5xw7kv8f3t4
  frostfed pool miner bc1qw508d6qejxtdg4y5r3zarvary0c5xw7kv8f3t4 --csv > earnings.csv`,
		RunE: a.WithClient(func(ctx context.Context, c cli.MemberClient, args []string) error {
			if asCSV && a.JSON {
				return cli.Usage(errors.New("--csv can't be combined with --json"), "")
			}
			m, err := c.GetMiner(ctx, &pb.GetMinerRequest{Name: cli.Miners.Name(args[0])})
			if err != nil {
				return err
			}
			if asCSV {
				return showEarningsCSV(a, m)
			}
			return a.Show(m, func(w io.Writer) { printMiner(w, m) })
		}),
	}
	cmd.Flags().BoolVar(&asCSV, "csv", false, "print all of the miner's activity as CSV, like the miners' page")
	return cmd
}

func showEarningsCSV(a *cli.App, m *pb.Miner) error {
	if m.History == nil {
		return cli.NotReady(errors.New(noHistory), "try again later, or ask another member")
	}
	if m.History.Old {
		a.Warn(fmt.Sprintf("your node's history ends at block %d, over four hours ago; see 'frostfed status'",
			m.History.Height))
	}

	earnings := history.Earnings{
		Height:       bitcoin.Height(m.History.Height),
		Start:        bitcoin.Height(m.History.StartHeight),
		CreditsStart: bitcoin.Height(m.History.CreditsStartHeight),

		UnrecognizedSpend: bitcoin.Height(m.UnrecognizedSpendHeight),
	}
	for _, item := range m.Activity {
		txid, err := chainhash.NewHashFromStr(item.Txid)
		if err != nil {
			return fmt.Errorf("parse txid: %w", err)
		}
		earnings.Activity = append(earnings.Activity, history.Activity{
			Kind:          history.Kind(cli.EnumText(item.Kind, "KIND_")),
			Height:        bitcoin.Height(item.Height),
			Time:          item.BlockTime.GetSeconds(),
			TxID:          *txid,
			Amount:        bitcoin.Sat(item.GetAmountSat()),
			Unknown:       history.Unknown(whyUnknown(item)),
			IsProvisional: item.Provisional,
		})
	}
	return earnings.WriteCSV(a.Out)
}

// whyUnknown returns "" if the amount is known.
func whyUnknown(item *pb.MinerActivity) string {
	if item.GetUnknown() == pb.MinerActivity_UNKNOWN_UNSPECIFIED {
		return ""
	}
	return cli.EnumText(item.GetUnknown(), "UNKNOWN_")
}

func printMiner(w io.Writer, m *pb.Miner) {
	balances := balanceRows(bitcoin.Sat(m.ProvisionalSat), bitcoin.Sat(m.CreditedSat),
		bitcoin.Sat(m.InFlightSat), bitcoin.Sat(m.UndecidedSat))
	cli.Fields(w, append(balances, [2]string{"next payday", nextPaydayText(m.NextPayday)}))

	shown := m.Activity[:min(len(m.Activity), activityRows)]
	var rows [][]string
	for _, item := range shown {
		rows = append(rows, activityRow(item))
	}
	cli.TableBelow(w, "WHEN BLOCK BTC KIND TXID", rows)
	if older := len(m.Activity) - len(shown); older > 0 {
		fmt.Fprintf(w, "\nAdd --csv to see %d more.\n", older)
	}

	if m.UnrecognizedSpendHeight > 0 {
		fmt.Fprintf(w, "\nAn unrecognized transaction spent pool funds in block %d, so credits that were still unpaid "+
			"may be lost.\n", m.UnrecognizedSpendHeight)
	}

	isMissing := func(item *pb.MinerActivity) bool { return item.GetUnknown() == pb.MinerActivity_UNKNOWN_MISSING }
	if slices.ContainsFunc(shown, isMissing) {
		fmt.Fprintln(w, "\nYour node is missing the records of some blocks. Another member may have them.")
	}

	hasBalance := m.ProvisionalSat+m.CreditedSat+m.InFlightSat > 0
	if m.History != nil && !hasBalance && len(m.Activity) == 0 {
		fmt.Fprint(w, `
Your node has no balance, credits or payments for this address. It only records blocks that pay the federation,
and doesn't credit a new miner with less than the minimum in 'frostfed pool status'.
`)
	}
	printHistoryDate(w, m.History)
	printHistoryGap(w, m.History)
}

func activityRow(item *pb.MinerActivity) []string {
	kind := cli.EnumText(item.Kind, "KIND_")
	amount := cli.BTC(item.GetAmountSat())
	if reason := whyUnknown(item); reason != "" {
		amount = "unknown"
		kind += " (" + reason + ")"
	} else if item.Provisional {
		kind += " (provisional)"
	}
	return []string{cli.When(item.BlockTime), cli.Count(item.Height), amount, kind, item.Txid}
}

func printHistoryDate(w io.Writer, h *pb.PaymentHistory) {
	switch {
	case h == nil:
	case h.BlockTime == nil:
		fmt.Fprintf(w, "\nAs of block %d.\n", h.Height)
	default:
		fmt.Fprintf(w, "\nAs of block %d, mined %s.\n", h.Height, cli.When(h.BlockTime))
	}
	if h.GetOld() {
		fmt.Fprintln(w, "That's over four hours ago, so later rewards and payments may be missing. "+
			"See 'frostfed status'.")
	}
}

const noHistory = "the payment history is unavailable until your node has synced its ledger"

// historyGap explains why a node may not list some payments and past rewards. It returns false if nothing is missing.
func historyGap(h *pb.PaymentHistory) (string, bool) {
	if h == nil {
		return noHistory, true
	}

	var missing []string
	if h.CreditsStartHeight > 0 {
		missing = append(missing, fmt.Sprintf("anything earned before block %d", h.CreditsStartHeight))
	}
	if h.StartHeight > 0 {
		missing = append(missing, fmt.Sprintf("anything paid before block %d", h.StartHeight))
	}
	return strings.Join(missing, " and ") + " may be missing from your node's history", len(missing) > 0
}

func printHistoryGap(w io.Writer, h *pb.PaymentHistory) {
	if gap, ok := historyGap(h); ok {
		fmt.Fprintf(w, "\nNote: %s.\n", gap)
	}
}

// balanceRows returns a miner's balances as rows for [cli.Fields], each with a short explanation. A statement counts a
// payday's funds as credited until its first transaction confirms, so showing nothing in flight could be misleading.
func balanceRows(provisional, credited, inFlight, undecided bitcoin.Sat) [][2]string {
	return [][2]string{
		{"provisional", cli.Amount(int64(provisional)) + ", operators can correct it until payday"},
		{"credited", cli.Amount(int64(credited)) + ", waiting to be paid"},
		{"in flight", cli.UnlessZero(int64(inFlight), func(sat int64) string {
			return cli.Amount(sat) + ", being paid now"
		})},
		{"undecided", cli.UnlessZero(int64(undecided), func(sat int64) string {
			return cli.Amount(sat) + " of pool funds isn't divided yet; the miner may own some of it"
		})},
	}
}
