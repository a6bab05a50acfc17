package members

import (
	"fmt"

	"github.com/spf13/cobra"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/cmd/node/internal/vote"
)

func bondCloseCmd(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "close ADDRESS",
		Short: "Vote to close the federation and refund all bonds",
		Long: `Vote to close a federation that uses bonds. Once no payouts or paydays (a pool's daily payments
to miners) are in progress, each bond is returned to the refund address that its owner chose,
and the fee reserve is sent to ADDRESS. All operators must specify the same address.

This can't be undone. Pay the miners and empty the treasury first, as described in
docs/operations/members.md. Keep the nodes running until 'frostfed bond status' shows that
the federation is closed.`,
		Example: "  frostfed bond close bc1q... --wait",
	}
	a.AddYesFlag(cmd)
	return vote.WithVote(a, cmd, "all bonds are refunded", func(s *vote.Session, args []string) error {
		closing := &pb.Proposal_CloseFederation{ReserveAddress: args[0]}
		change := &pb.Proposal{Change: &pb.Proposal_CloseFederation_{CloseFederation: closing}}
		question := fmt.Sprintf("Vote to close the federation and send the fee reserve to %s?", args[0])
		p, err := s.PreviewAndDecide(change, question)
		if err != nil {
			return err
		}

		return s.ShowEffect(p, "The federation is "+closedText+".", func() (vote.Progress, error) {
			status, err := s.Member.GetBondStatus(s.Ctx, &pb.GetBondStatusRequest{})
			if err != nil {
				return vote.Progress{}, err
			}
			if status.Closed {
				return vote.Done(), nil
			}
			const text = "the federation is closing; keep this node running and check 'frostfed bond status'"
			return vote.Pending(text), nil
		})
	})
}

const closedText = "closed; the nodes can be stopped once its last payment has six confirmations"

// ClosingText describes the progress of closing the federation. It's empty if the federation isn't closing or closed.
func ClosingText(s *pb.BondStatus) string {
	switch {
	case s.GetClosed():
		return closedText
	case s.GetClosingAddress() != "":
		return "closing; keep the nodes running (see 'frostfed doctor'). The fee reserve goes to " + s.ClosingAddress
	}
	return ""
}
