package pool

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/pool"
)

// fetchReported returns the rows of the table whose ID starts with prefix, among r's own and those that members
// support.
func fetchReported(
	ctx context.Context, c cli.MemberClient, r *pb.Reward, prefix string,
) ([]*pb.BalanceTableRow, error) {
	ids := []string{r.BalanceTableId} // for an operator who approves a table that has just been decided
	for _, report := range r.Reports {
		ids = append(ids, report.BalanceTableId)
	}
	ids = slices.Compact(slices.DeleteFunc(ids, func(id string) bool { return !strings.HasPrefix(id, prefix) }))
	if len(ids) != 1 {
		return nil, cli.FailAs(cli.ReasonNotFound, fmt.Errorf("%q doesn't identify one balance table", prefix),
			"see 'frostfed pool rewards %s', or add --json for the full IDs", cli.IDOf(r.Name))
	}

	request := &pb.ListBalanceTableRowsRequest{Parent: r.Name, BalanceTableId: ids[0]}
	table, err := cli.AllPages(ctx, c.ListBalanceTableRows, request)
	return table.GetBalanceTableRows(), err
}

// reviewCorrection shows how rows differ from r's current table. It first replaces each login with the address that
// would be paid, because a login such as THIEF.VICTIM can pass for another miner's.
func reviewCorrection(
	ctx context.Context, w io.Writer, c cli.MemberClient, r *pb.Reward, rows []*pb.BalanceTableRow,
) error {
	status, err := c.GetStatus(ctx, &pb.GetStatusRequest{})
	if err != nil {
		return err
	}
	network, err := bitcoin.ParseNetwork(status.Network)
	if err != nil {
		return err
	}
	for _, row := range rows {
		id := pool.ParseAccount(network, row.Miner)
		if id == pool.NoAccount {
			err := fmt.Errorf("login %+.100q doesn't start with a %v address, so it won't earn anything",
				row.Miner, network)
			return cli.FailAs(cli.ReasonInvalidArgument, err, "correct that row")
		}
		row.Miner = id.Text(network)
	}

	current, err := cli.AllPages(ctx, c.ListBalanceTableRows, &pb.ListBalanceTableRowsRequest{Parent: r.Name})
	if err != nil {
		return err
	}
	printChanges(w, current.BalanceTableRows, rows)
	if r.State == pb.Reward_STATE_UNDECIDED && len(current.BalanceTableRows) > 0 {
		fmt.Fprintln(w, "The reward is undecided, so the old balances are those of its canceled payday.")
	}
	if len(rows) == 0 {
		fmt.Fprintln(w, "Without a balance table, the reward won't be paid out or get a new fallback payout.")
	}
	fmt.Fprintln(w, "While your vote stands, your node won't approve any payday that includes this reward.")
	return nil
}

// printChanges lists every balance that differs between two tables. The largest changes come last, so that a flood of
// small ones can't scroll them off the screen.
func printChanges(w io.Writer, oldRows, newRows []*pb.BalanceTableRow) {
	old := make(map[string]int64)
	changes := make(map[string]int64)
	for _, row := range oldRows {
		old[row.Miner] += row.AmountSat
		changes[row.Miner] -= row.AmountSat
	}
	for _, row := range newRows {
		changes[row.Miner] += row.AmountSat
	}
	maps.DeleteFunc(changes, func(_ string, sat int64) bool { return sat == 0 })

	size := func(miner string) int64 { return max(changes[miner], -changes[miner]) }
	bySize := func(x, y string) int { return cmp.Or(cmp.Compare(size(x), size(y)), cmp.Compare(x, y)) }
	var taken, given int64
	var table [][]string
	for _, miner := range slices.SortedFunc(maps.Keys(changes), bySize) {
		change := changes[miner]
		taken += max(0, -change)
		given += max(0, change)
		table = append(table, []string{
			miner, cli.BTC(old[miner]), cli.BTC(old[miner] + change), fmt.Sprintf("%+d", change),
		})
	}

	cli.TableBelow(w, "MINER OLD(BTC) NEW(BTC) CHANGE(SAT)", table)
	fmt.Fprintf(w, "\nBalances changed: %d. Miners lose %s in total, and others gain %s.\n",
		len(table), cli.Amount(taken), cli.Amount(given))
}
