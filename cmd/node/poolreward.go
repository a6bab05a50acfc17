package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/protocols"
)

func (a *app) poolRewardCmd() *cobra.Command {
	return &cobra.Command{
		Use:   "reward REWARD",
		Short: "Show what each member says about who owns a reward, and what happens next",
		Long: `Show what each member says about who owns a coin of the pool, and what the coin waits for.
Members that say the same name the same table of owners.

REWARD is TXID:INDEX, or the height of the block.

JSON: GetRewardResponse of the API.`,
		Example: "  frostfed pool reward 930966",
		RunE: func(cmd *cobra.Command, args []string) error {
			return ask(cmd, a, client.GetReward, &v1.GetRewardRequest{Outpoint: args[0]}, printReward)
		},
	}
}

func printReward(w io.Writer, r *v1.GetRewardResponse) {
	c := r.Coin
	will := "not signed yet"
	if c.Will {
		will = "signed"
	}
	if c.State == "open" || c.State == "unknown" || c.State == "paid" || c.State == "orphaned" {
		will = ""
	}
	unpayable := ""
	if c.Unpayable > 0 {
		unpayable = fmt.Sprintf("%d addresses that nobody can pay; the other miners get their part, %s", c.Unpayable, amount(c.UnpayablePart))
	}
	state, next := rewardState(r)
	fields(w, [][2]string{
		{"reward", fmt.Sprintf("%s in block %d, %s", amount(c.Amount), c.Height, c.Outpoint)},
		{"miners", unlessZero(c.Accounts, count)}, {"unpayable", unpayable}, {"last will", will}, {"state", state},
	})
	if len(c.Tables) > 0 || c.State == "open" {
		rows := protocols.Map(c.Tables, func(t *v1.PoolTable) []string {
			return []string{memberName(t.Member), short(t.Owners), amount(t.Differs)}
		})
		for _, m := range r.Silent {
			says := "said nothing"
			if r.Owners != "" {
				says = "was not needed" // enough others agreed before
			}
			if slices.ContainsFunc(r.NoPoolNode, func(other *v1.Member) bool { return other.PeerId == m.PeerId }) {
				says = "no pool node"
			}
			rows = append(rows, []string{memberName(m), says, ""})
		}
		tableBelow(w, "MEMBER OWNERS ELSEWHERE", rows)
	}
	if next != "" {
		fmt.Fprintln(w, "next:", clean(next))
	}
}

// rewardState says where a coin of the pool stands, and what to do about it if anything.
func rewardState(r *v1.GetRewardResponse) (state, next string) {
	c := r.Coin
	switch c.State {
	case "unknown":
		return "no block of the pool made it", fmt.Sprintf("find out whom it is for; then 'frostfed pool accept %s --shares FILE'", c.Outpoint)
	case "credited":
		return fmt.Sprintf("its owners are decided; a payday may spend it from block %d on", c.Ripe), ""
	case "paying":
		return fmt.Sprintf("transaction %s pays its owners, and waits for a block", c.Payday), ""
	case "paid":
		return fmt.Sprintf("transaction %s paid its owners in block %d", c.Payday, c.PaidAt), ""
	case "orphaned":
		return "its block left the chain, so it is owed to nobody; if the block comes back, its owners do", ""
	}
	if len(c.Tables) == 0 {
		return "no member said who owns it", fmt.Sprintf("the pool nodes tell it within minutes; 'frostfed pool try BLOCK' asks that of this member. "+
			"If no pool node knows the block, people say who worked for it: 'frostfed pool accept %s --shares FILE'", c.Outpoint)
	}
	same := make(map[string]int)
	var most, differs *v1.PoolTable
	for _, t := range c.Tables {
		if same[t.Owners]++; most == nil || same[t.Owners] > same[most.Owners] {
			most = t
		}
		if t.Differs > 0 {
			differs = cmp.Or(differs, t)
		}
	}
	state = fmt.Sprintf("waits for %d more that say %s", r.Missing, short(most.Owners))
	if len(same) > 1 {
		state += fmt.Sprintf("; from block %d on the members take the median if their tables are close, else 'frostfed pool accept' decides", r.Settles)
	}
	if differs != nil {
		next = fmt.Sprintf("frostfed pool diff %s %s", c.Outpoint, memberName(differs.Member))
		if why := lag(differs.Behind, memberName(differs.Member)); why != "" {
			next = why + " shares: " + next
		}
	}
	return state, next
}
