package pool

import (
	"cmp"
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/internal/funds"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/pool/watchtower"
)

// VerifyBalanceCmd returns the 'frostfed verify balance' command.
func VerifyBalanceCmd(a *cli.App) *cobra.Command {
	var files poolFiles
	var node cli.ChainFlags
	var useNode bool
	cmd := &cobra.Command{
		Use:   "balance MINER --mirror URL --federation ID",
		Short: "Check what a pool owes a miner, using its public files",
		Long: `Verify a miner's balances, and the presigned fallback payouts that cover them, against the
federation ID. MINER is the miner's address or login. You don't need a running federation
node, and if the mirror is a local directory you don't need a network connection either.

Only your own Bitcoin node can confirm that the pool's UTXOs exist. Pass --node to use one on
this machine, or specify one with the --chain flags.

The exit code is 1 if a check failed, and 3 if a file couldn't be read or the Bitcoin node
couldn't be queried. The output ends with a list of what wasn't checked. It has a warning if
the members suspect that their keys were stolen, which doesn't affect the exit code.`,
		Example: `  frostfed verify balance bc1q... --mirror https://pool.example --federation 9d26fa79...
  frostfed verify balance bc1q... --mirror ./watchtower --federation 9d26fa79... --node`,
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx, cancel := context.WithTimeout(cmd.Context(), mirrorTimeout)
			defer cancel()
			mirror, verified, query, err := files.open(ctx)
			if err != nil {
				return err
			}
			query.Miner = cli.Miners.ID(args[0])

			if !useNode && reflect.ValueOf(node).IsZero() {
				report, err := pool.Check(mirror, query)
				if err != nil {
					return mirrorFailure(err)
				}
				return showBalance(a, report, nil)
			}

			backend, err := cli.OpenChain(a, verified.Network.String(), node)
			if err != nil {
				return err
			}
			defer backend.Close()
			query.Node = watchtower.Node(ctx, backend)
			if err := backend.Ready(ctx); err != nil {
				return cli.NotReady(err, fullNodeHint)
			}

			report, err := pool.Check(mirror, query)
			if err != nil {
				return mirrorFailure(err)
			}
			if err := ctx.Err(); err != nil { // Locate would fail too, and its hint would blame the node.
				return cli.NotReady(cmp.Or(report.Err(), err), "the check ran out of time; try again later")
			}
			position, err := watchtower.Locate(ctx, backend, report.Statement)
			if err != nil {
				return cli.NotReady(err, fullNodeHint)
			}
			return showBalance(a, report, &position)
		},
	}
	files.register(cmd)
	cmd.Flags().BoolVar(&useNode, "node", false, "look up the UTXOs on your own Bitcoin node")
	node.Add(cmd)
	cli.RefuseUnusedDir(cmd, func() bool { return node.IsSet() || !useNode })
	cli.Require(cmd, "mirror", "federation")
	return cmd
}

// A balanceView is the output of 'verify balance'. Amounts are in satoshis.
type balanceView struct {
	Miner      string    `json:"miner"`
	Signer     string    `json:"signerAddress"` // only as current as this one mirror
	Height     uint32    `json:"height"`
	Block      string    `json:"block"`
	BlockTime  time.Time `json:"blockTime"`
	BlockCheck string    `json:"blockCheck"`
	NodeHeight uint32    `json:"nodeHeight"` // 0 without a Bitcoin node

	TheftWarning bool `json:"theftWarning"`

	Provisional bitcoin.Sat `json:"provisionalSat,string"`
	Credited    bitcoin.Sat `json:"creditedSat,string"`
	InFlight    bitcoin.Sat `json:"inFlightSat,string"`
	Uncovered   bitcoin.Sat `json:"uncoveredSat,string"`
	Undecided   bitcoin.Sat `json:"undecidedSat,string"`
	Unverified  bitcoin.Sat `json:"unverifiedSat,string"`

	// Threshold is the payout threshold at FeeRate, or 0 for a login without an address.
	Threshold bitcoin.Sat       `json:"thresholdSat,string"`
	FeeRate   bitcoin.SatPerKWU `json:"feeRateSatPerKwu,string"`
	MinCredit bitcoin.Sat       `json:"minCreditSat,string"`

	// UTXOs omits those that were verified to hold nothing for the miner.
	UTXOs      []balanceUTXO `json:"utxos"`
	NotChecked []string      `json:"notChecked"`
}

// stateExpected is shown as the state of a UTXO that isn't in a block yet.
const stateExpected = "expected"

type balanceUTXO struct {
	OutPoint     string      `json:"outpoint"`
	State        string      `json:"state"`
	Value        bitcoin.Sat `json:"valueSat,string"`
	Amount       bitcoin.Sat `json:"amountSat,string"`
	BalanceTable string      `json:"balanceTableCheck"`
	Fallback     string      `json:"fallbackCheck"`
	Unspent      string      `json:"unspentCheck"`
	Opens        uint32      `json:"fallbackOpensHeight"`
	TierAmounts  satList     `json:"fallbackPaysSat"`
}

// A satList is encoded as a list of strings, because the "string" option doesn't apply to the elements of a list.
type satList []bitcoin.Sat

func (l satList) MarshalJSON() ([]byte, error) {
	return json.Marshal([]bitcoin.Sat(l), json.StringifyNumbers(true))
}

// newBalanceView converts a report for display. position is nil if no Bitcoin node was used.
func newBalanceView(r *pool.Report, position *watchtower.Position) balanceView {
	s := r.Statement
	v := balanceView{
		Miner:        r.Account.Text(r.Network),
		Signer:       signerAddress(&r.Verified),
		Height:       uint32(s.Height),
		Block:        s.Block.String(),
		BlockTime:    time.Unix(s.Time, 0).UTC(),
		BlockCheck:   pool.NotChecked.String(),
		TheftWarning: s.TheftWarning,
		Provisional:  r.Provisional,
		Credited:     r.Credited,
		InFlight:     r.InFlight,
		Uncovered:    r.Uncovered,
		Undecided:    r.Undecided,
		Unverified:   r.Unknown - r.Undecided,
		FeeRate:      bitcoin.MinFeeRate,
		MinCredit:    s.MinCredit,
	}

	if position == nil {
		v.NotChecked = []string{"that the UTXOs and the block exist (add --node to ask your own Bitcoin node)"}
	} else {
		v.BlockCheck = position.Block.String()
		v.NodeHeight = uint32(position.Tip)
		v.FeeRate = max(v.FeeRate, position.FeeRate)
	}
	v.NotChecked = append(v.NotChecked,
		"that this is the latest statement",
		"that the signer is still the pool's address (ask several mirrors with 'frostfed pool address')",
		"that the pool counted your shares correctly, or what it paid you in the past",
		"that the members won't steal the funds, or that anyone will broadcast a fallback payout")
	v.Threshold, _ = pool.Threshold(r.Account, v.FeeRate) // 0 for a login without an address

	for _, u := range r.UTXOs {
		// An expected UTXO isn't in a block yet. Its funds are also listed under the UTXOs its transaction spends.
		isExpected := u.Entry.Height == 0
		ownsNothing := u.BalanceTable == pool.Passed && u.Amount == 0
		if u.Err == nil && (isExpected || ownsNothing) {
			continue
		}

		state := u.Entry.State.String()
		if isExpected {
			state = stateExpected
		}
		v.UTXOs = append(v.UTXOs, balanceUTXO{
			OutPoint:     u.Entry.OutPoint.String(),
			State:        state,
			Value:        u.Entry.Value,
			Amount:       u.Amount,
			BalanceTable: u.BalanceTable.String(),
			Fallback:     u.Fallback.String(),
			Unspent:      u.Unspent.String(),
			Opens:        uint32(u.Opens),
			TierAmounts:  u.TierAmounts,
		})
	}
	return v
}

// showBalance prints a report. It returns an error if a check failed or couldn't be completed.
func showBalance(a *cli.App, r *pool.Report, position *watchtower.Position) error {
	v := newBalanceView(r, position)
	if err := a.ShowReport(v, v.print); err != nil {
		return err
	}

	hasFailed := slices.ContainsFunc(r.UTXOs, func(u pool.UTXOReport) bool {
		return u.BalanceTable == pool.Failed || u.Fallback == pool.Failed || u.Unspent == pool.Failed
	})
	const advice = "try another mirror; if you get the same result, tell the pool's operators"
	err := r.Err()
	switch {
	case position != nil && position.Block == pool.NotChecked:
		return cli.NotReady(errors.New("your node hasn't reached the statement's block"), "try again once it syncs")
	case position != nil && position.Block == pool.Failed:
		return cli.FailAs(cli.ReasonCheckFailed,
			errors.Join(errors.New("the statement's block is not in your node's best chain"), err),
			"check that your node is on the pool's chain, then "+advice)
	case hasFailed:
		return cli.FailAs(cli.ReasonCheckFailed, err, advice)
	case errors.Is(err, chain.ErrUnavailable):
		return cli.NotReady(err, "a call to your Bitcoin node failed; check that it's running, and try again")
	case err != nil:
		return cli.NotReady(err, "some files couldn't be fetched; retry later or use another mirror")
	}
	return nil
}

func (v balanceView) print(w io.Writer) {
	age := "dated in the future according to your clock"
	if since := time.Since(v.BlockTime); since >= funds.MaxAddressAge {
		age = fmt.Sprintf("%d days old, although the members normally sign one every day", since/(24*time.Hour))
	} else if since >= 0 {
		age = fmt.Sprintf("%d h %d min old", since/time.Hour, since/time.Minute%60)
	} else if since >= -2*time.Hour { // miners may date a block this far ahead, and often do on testnet4
		age = "under 2 h old"
	}

	statement := [][2]string{
		{"miner", v.Miner},
		{"statement", fmt.Sprintf("signed by the federation at block %d; %s", v.Height, age)},
		{"block", v.Block},
		{"your node", cli.UnlessZero(v.NodeHeight, func(tip uint32) string {
			return fmt.Sprintf("at block %d; lookup of the statement's block: %s", tip, v.BlockCheck)
		})},
		{"signer", v.Signer},
	}
	if v.TheftWarning {
		statement = append(statement, [2]string{"WARNING", wallet.TheftWarning})
	}
	balances := balanceRows(v.Provisional, v.Credited, v.InFlight, v.Undecided)
	conditions := [][2]string{
		{"unverified", cli.UnlessZero(int64(v.Unverified), func(sat int64) string {
			return cli.Amount(sat) + " of pool funds has an unverified balance table; the miner may own some of it"
		})},
		{"no fallback", v.uncoveredText()},
		{"threshold", cli.UnlessZero(int64(v.Threshold), func(sat int64) string {
			return fmt.Sprintf("%s at %v; rises with the fee rate, and is lower once a pool closes",
				cli.Amount(sat), v.FeeRate)
		})},
		{"minimum credit", cli.UnlessZero(int64(v.MinCredit), minCreditText)},
		{"payout", v.payoutStatus()},
	}
	cli.Fields(w, slices.Concat(statement, balances, conditions))

	var rows [][]string
	for _, u := range v.UTXOs {
		owned := "unknown"
		if u.BalanceTable == pool.Passed.String() {
			owned = cli.BTC(int64(u.Amount))
		}
		var pays string
		if u.Opens > 0 && u.Unspent != pool.Failed.String() {
			pays = fmt.Sprintf("%s to %s, not before block %d",
				cli.BTC(int64(slices.Min(u.TierAmounts))), cli.BTC(int64(slices.Max(u.TierAmounts))), u.Opens)
		}
		rows = append(rows, []string{u.OutPoint, u.State, owned, u.BalanceTable, u.Unspent, u.Fallback, pays})
	}
	cli.TableBelow(w, "UTXO STATE OWNED(BTC) TABLE UNSPENT FALLBACK PAYS(BTC)", rows)

	fmt.Fprintln(w, "\nNot checked:")
	for _, line := range v.NotChecked {
		fmt.Fprintln(w, "  -", line)
	}
}

// uncoveredText describes the amount without a verified fallback payout, and says how much of that may have one.
func (v balanceView) uncoveredText() string {
	var unchecked bitcoin.Sat
	for _, u := range v.UTXOs {
		isCounted := u.State != stateExpected && u.Unspent != pool.Failed.String()
		if isCounted && u.Fallback == pool.NotChecked.String() {
			unchecked += u.Amount
		}
	}

	text := cli.Amount(int64(v.Uncovered)) + " of the miner's balances"
	if unchecked > 0 {
		text += ", including " + cli.Amount(int64(unchecked)) + " whose fallback payouts couldn't be checked"
	}
	return text
}

// payoutStatus says whether the unpaid balance qualifies for a payday. It doesn't say when, since the public files
// don't promise a date.
func (v balanceView) payoutStatus() string {
	waiting := v.Provisional + v.Credited
	switch {
	case v.Threshold == 0:
		return "none: the login doesn't start with an address on the pool's network, so other miners get its earnings"
	case v.Unverified > 0 && waiting < v.Threshold:
		return "unknown: the miner may own some of the unverified funds"
	case waiting+v.InFlight == 0:
		return "no balance in this statement: the miner was paid, hasn't been credited yet, or uses another address"
	case waiting == 0:
		return ""
	case waiting < v.Threshold:
		return "below the threshold for an open pool: unless it has closed, held until the balance grows, fees fall " +
			"or the account is long idle"
	}
	return "reaches the threshold at that fee rate; a reward counts once it's 100 blocks deep"
}
