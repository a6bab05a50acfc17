package main

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/protocols"
)

// maxDiffRows is how many miners pool diff shows; JSON has all.
const maxDiffRows = 20

func (a *app) poolDiffCmd() *cobra.Command {
	return &cobra.Command{
		Use:   "diff REWARD MEMBER",
		Short: "Compare who owns a reward with what another member computed",
		Long: `Compare, miner by miner, what this member and another one computed for a reward on which the
members do not agree. 'frostfed pool' shows such rewards. The miners whose amounts differ most
come first.

REWARD is TXID:INDEX, or the height of the block. MEMBER is a name or a peer ID.

JSON: DiffRewardResponse of the API.`,
		Example: "  frostfed pool diff 930966 carol\n  frostfed pool diff 62a1...:12 carol --json",
		RunE: func(cmd *cobra.Command, args []string) error {
			return ask(cmd, a, client.DiffReward, &v1.DiffRewardRequest{Outpoint: args[0], Member: args[1]}, printDiff)
		},
	}
}

// lag says whose pool node had counted fewer shares; "" if nobody knows, or they had the same.
func lag(behind int64, member string) string {
	switch {
	case behind > 0:
		return fmt.Sprintf("%s's pool node was behind by %d", member, behind)
	case behind < 0:
		return fmt.Sprintf("this member's pool node was behind by %d", -behind)
	}
	return ""
}

func printDiff(w io.Writer, d *v1.DiffRewardResponse) {
	member := memberName(d.Member)
	fields(w, [][2]string{
		{"reward", fmt.Sprintf("%s, %s", amount(d.Amount), d.Outpoint)},
		{"elsewhere", fmt.Sprintf("%s, %.4f %% of the reward", amount(d.Differs), 100*float64(d.Differs)/float64(d.Amount))},
		{"miners", fmt.Sprintf("%d of %d differ", len(d.Miners), d.Accounts)},
		{"owners", fmt.Sprintf("%s says %s", member, short(d.Owners))},
		{"shares", lag(d.Behind, member)},
	})
	tableBelow(w, "ADDRESS HERE THERE DIFFERENCE", protocols.Map(d.Miners[:min(maxDiffRows, len(d.Miners))], func(m *v1.MinerDiff) []string {
		return []string{m.Address, amount(m.Own), amount(m.Theirs), fmt.Sprintf("%+d sat", m.Difference)}
	}))
	if more := len(d.Miners) - maxDiffRows; more > 0 {
		fmt.Fprintf(w, "%d more; --json shows all\n", more)
	}
}
