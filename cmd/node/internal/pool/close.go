package pool

import (
	"github.com/spf13/cobra"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/cmd/node/internal/vote"
)

func poolCloseCmd(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "close",
		Short: "Vote to close the pool and lower its payout threshold",
		Long: `Vote to close the pool after it has stopped mining. This can't be undone.

A payday (the daily payment to miners) normally skips a miner if the fee for paying them would
be more than 1% of their balance. Closing the pool raises that limit to 10% for every miner, and
the limit on the payday's other fees to 5% of its total. So a miner can lose about 15% of their
balance. Balances that are still too small wait for lower fees or the fallback payouts.`,
		Example: "  frostfed pool close",
	}
	a.AddYesFlag(cmd)
	return vote.WithVote(a, cmd, "the members have decided", func(s *vote.Session, _ []string) error {
		change := &pb.Proposal{Change: &pb.Proposal_ClosePool_{ClosePool: new(pb.Proposal_ClosePool)}}
		p, err := s.PreviewAndDecide(change, "Vote to close the pool?")
		if err != nil {
			return err
		}

		if p.GetState() == pb.Proposal_STATE_OPEN {
			return s.ShowDecision(p, "")
		}
		return s.ShowDecision(p, "The pool is closed. Run 'frostfed pool status' to see what's left to pay.")
	})
}
