package pool

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/pool"
)

// Cmd returns the 'frostfed pool' command.
func Cmd(a *cli.App) *cobra.Command {
	return cli.Group("pool", "Credit and pay a mining pool's miners",
		poolStatusCmd(a), poolAddressCmd(a), poolMinerCmd(a),
		poolRewardsCmd(a), poolCorrectCmd(a), poolCloseCmd(a),
		cli.Scoped(cli.ScopeNone, poolTrackSharesCmd(a)), cli.Scoped(cli.ScopeDir, poolWatchtowerCmd(a)))
}

func poolStatusCmd(a *cli.App) *cobra.Command {
	var listsUTXOs bool
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show the pool's address, balances and terms",
		Long: `Show the address that the pool's coinbase transactions should pay, the miners' total balance
in each state, the next payday (the daily payment to miners) and the pool's terms.

--utxos lists the UTXOs that hold the miners' funds, with their states:

  undecided     not divided among miners yet
  provisional   divided, but the operators can still correct the split
  carry         balances waiting for a payday or its first transaction
  batch         balances being paid now

JSON: the API's Pool. With --utxos, it's the API's ListPoolUtxosResponse.`,
		Example: "  frostfed pool status",
		RunE: a.WithClient(func(ctx context.Context, c cli.MemberClient, _ []string) error {
			if listsUTXOs {
				utxos, err := cli.AllPages(ctx, c.ListPoolUtxos, &pb.ListPoolUtxosRequest{})
				if err != nil {
					return err
				}
				return a.Show(utxos, func(w io.Writer) { printUTXOs(w, utxos.PoolUtxos) })
			}

			p, err := c.GetPool(ctx, &pb.GetPoolRequest{})
			if err != nil {
				return err
			}
			a.Warn(p.AddressWarning)
			return a.Show(p, func(w io.Writer) { printPool(w, p) })
		}),
	}
	cmd.Flags().BoolVar(&listsUTXOs, "utxos", false, "list the pool's UTXOs instead")
	return cmd
}

func printPool(w io.Writer, p *pb.Pool) {
	address := p.Address
	if why := p.NoAddress; why != nil {
		address = "unavailable: " + why.Description + "; " + why.Hint
	}

	undecided := cli.Amount(p.UndecidedSat)
	if p.UndecidedSat > 0 {
		undecided += "; see 'frostfed pool rewards'"
	}

	payday := "as soon as a reward matures"
	if p.PaydayProposal != "" {
		payday = "waiting for votes on proposal " + cli.IDOf(p.PaydayProposal)
	} else if p.NextPaydayHeight > 0 {
		payday = fmt.Sprintf("at block %d or later", p.NextPaydayHeight)
	}
	if p.Closing {
		payday += "; the pool is closed, so small balances are paid too"
	}

	cli.Fields(w, [][2]string{
		{"address", address},
		{"undecided", undecided},
		{"provisional", cli.Amount(p.ProvisionalSat)},
		{"credited", cli.Amount(p.CreditedSat)},
		{"in flight", cli.Amount(p.InFlightSat)},
		{"next payday", payday},
		{"terms", fmt.Sprintf("payday every %d blocks, renewal after %d, fallback payouts unlock after %d",
			p.PaydayBlocks, p.RenewalBlocks, p.FallbackDelayBlocks)},
		{"federation fee", cli.UnlessZero(p.FederationFeeBasisPoints, func(n int32) string {
			return fmt.Sprintf("%d.%02d%% to %s", n/100, n%100, p.FederationFeeAddress)
		})},
		{"minimum credit", cli.UnlessZero(p.MinCreditSat, minCreditText)},
		{"statement", p.StatementId},
	})
}

func minCreditText(sat int64) string {
	return cli.Amount(sat) + " from one block to open an account; smaller amounts go to the other miners"
}

type addressResult struct {
	Address string `json:"address"`
	Warning string `json:"addressWarning,omitempty"`
}

func poolAddressCmd(a *cli.App) *cobra.Command {
	var files poolFiles
	cmd := &cobra.Command{
		Use:   "address",
		Short: "Print the address that the pool's blocks should pay",
		Long: `Print the address that the pool's coinbase transactions should pay. It changes with every
membership change. Old addresses keep working, but former members may hold their keys.
The command therefore fails if your node has left the federation, or if the latest block in its
log is two days old (except on regtest).

With --mirror, you don't need a running node: the address is read from the pool's public files
and verified against the federation ID. Mirrors can be out of date, so pass the address you got
last time as --known-address. The command will then reject older addresses. Members who left
before the known address was created also won't be able to forge a newer one.`,
		Example: `  frostfed pool address
  frostfed pool address --mirror https://pool.example --federation 9d26fa79... --known-address bc1p...`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			address, warning, err := poolAddress(cmd.Context(), a, files)
			a.Warn(warning)
			if err != nil {
				return err
			}
			return a.Show(addressResult{Address: address, Warning: warning}, func(w io.Writer) {
				fmt.Fprintln(w, cli.Clean(address))
			})
		},
	}
	files.register(cmd)
	cmd.MarkFlagsRequiredTogether("mirror", "federation")
	return cmd
}

// poolAddress gets the pool's address from a mirror or a node. Only a node can warn that the key may be compromised,
// and it can do so even if it withholds the address.
func poolAddress(ctx context.Context, a *cli.App, files poolFiles) (address, warning string, err error) {
	if files != (poolFiles{}) {
		ctx, cancel := context.WithTimeout(ctx, mirrorTimeout)
		defer cancel()
		_, verified, _, err := files.open(ctx)
		if err != nil {
			return "", "", err
		}
		return signerAddress(verified), "", nil
	}

	c, err := a.Client()
	if err != nil {
		return "", "", err
	}
	p, err := c.GetPool(ctx, &pb.GetPoolRequest{})
	if err != nil {
		return "", "", err
	}
	if why := p.NoAddress; why != nil {
		return "", p.AddressWarning, cli.FailAs(cli.Reason(why.Reason.String()), errors.New(why.Description),
			"%s", why.Hint)
	}
	return p.Address, p.AddressWarning, nil
}

// signerAddress returns the pool's address at the time of a statement.
func signerAddress(v *pool.Verified) string {
	script := append([]byte(taprootPrefix), v.Statement.Signer[:]...)
	return pool.ScriptAccount(script).Text(v.Network)
}

func poolMinerCmd(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "miner MINER",
		Short: "Show a miner's balances and recent payments",
		Long: `Show a miner's balances and up to 20 confirmed payments, as recorded by your node. MINER is
the miner's address or login. An amount is in flight from the approval of its payday until the
transaction to the miner confirms. Future transaction fees aren't subtracted from balances.
The output ends with the last block that it covers. The command fails if your node has left the
federation.

Miners can use 'frostfed verify balance' to check their balances without access to a node.`,
		Example: "  frostfed pool miner bc1qw508d6qejxtdg4y5r3zarvary0c5xw7kv8f3t4",
		RunE: func(cmd *cobra.Command, args []string) error {
			request := &pb.GetMinerRequest{Name: cli.Miners.Name(args[0])}
			return cli.Ask(cmd, a, cli.MemberClient.GetMiner, request, printMiner)
		},
	}
}

func printMiner(w io.Writer, m *pb.Miner) {
	balances := balanceRows(bitcoin.Sat(m.ProvisionalSat), bitcoin.Sat(m.CreditedSat),
		bitcoin.Sat(m.InFlightSat), bitcoin.Sat(m.UndecidedSat))
	cli.Fields(w, balances)

	var rows [][]string
	for _, p := range m.Payments {
		kind := "payday"
		if p.Fallback {
			kind = "fallback payout"
		}
		rows = append(rows, []string{cli.When(p.BlockTime), cli.Count(p.Height), cli.BTC(p.AmountSat), kind, p.Txid})
	}
	cli.TableBelow(w, "PAID BLOCK BTC KIND TXID", rows)

	switch {
	case m.History == nil || len(m.Payments) > 0:
	case m.History.Old:
		fmt.Fprintln(w, "\nYour node has no record of a recent payment.")
	case m.ProvisionalSat+m.CreditedSat+m.InFlightSat > 0:
		fmt.Fprintln(w, "\nNo recent payments.")
	case m.UndecidedSat > 0:
		fmt.Fprintln(w, "\nNo balance or recent payments yet. See 'frostfed pool rewards' for what's undecided.")
	default:
		fmt.Fprintln(w, "\nThis address has no balance or recent payments. Check that the miner logs in with it.")
	}
	printHistoryDate(w, m.History)
	printHistoryGap(w, m.History)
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

// historyGap explains why a node may not list some payments and paid rewards. It returns false if nothing is missing.
func historyGap(h *pb.PaymentHistory) (string, bool) {
	if h == nil {
		return "the payment history is unavailable until your node has synced its ledger", true
	}
	return fmt.Sprintf("anything paid before block %d may be missing from your node's history", h.StartHeight),
		h.StartHeight > 0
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
		{"credited", cli.Amount(int64(credited)) + ", final but not paid yet"},
		{"in flight", cli.UnlessZero(int64(inFlight), func(sat int64) string {
			return cli.Amount(sat) + ", being paid now"
		})},
		{"undecided", cli.UnlessZero(int64(undecided), func(sat int64) string {
			return cli.Amount(sat) + " of pool funds isn't divided yet; the miner may own some of it"
		})},
	}
}

func printUTXOs(w io.Writer, utxos []*pb.PoolUtxo) {
	var rows [][]string
	for _, u := range utxos {
		rows = append(rows, []string{
			cli.IDOf(u.Name), cli.Count(u.Height), cli.BTC(u.ValueSat), cli.EnumText(u.State, "STATE_"),
			cli.IDOf(u.Payment),
		})
	}
	cli.Table(w, "UTXO BLOCK BTC STATE PAYMENT", rows)
}
