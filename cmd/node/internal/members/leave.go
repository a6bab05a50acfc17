package members

import (
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/cmd/node/internal/vote"
)

func memberLeaveCmd(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "leave",
		Short: "Leave the federation",
		Long: `Leave the federation. This doesn't need approval and can't be undone. The command says whether
you can shut the node down, what to keep, and when your bond is returned. It's safe to rerun.

If the others would tolerate fewer faults without your seat, or none at all, the seat stays
until they fill or remove it. You can still stop, as long as a quorum of them is available.

JSON: an object with departure (the API's Departure), effect (its summary) and proposal, which is
always null for this command.`,
		Example: "  frostfed member leave\n  frostfed member leave --yes --wait && frostfed admin stop",
	}
	s := new(vote.Session)
	a.AddYesFlag(cmd)
	cmd.Flags().BoolVar(&s.Wait, "wait", false, "wait until this node can be shut down")
	return vote.WithSession(a, cmd, s, func([]string) error {
		departure, err := leave(s)
		if err != nil {
			return err
		}
		if departure == nil {
			return cli.Hinted(errors.New("this node is leaving, but didn't say whether it can stop"),
				"restart the daemon on this release, and rerun the command")
		}

		err = s.Await(func() (vote.Progress, error) {
			status, err := s.Member.GetStatus(s.Ctx, &pb.GetStatusRequest{})
			departure = status.GetDeparture()
			if departure.GetMayStop() {
				return vote.Done(), nil
			}
			return vote.Pending(departure.GetSummary()), err
		})
		if err != nil {
			return err
		}

		summary := departure.GetSummary()
		result := cli.JSONParts{"proposal": (*pb.Proposal)(nil), "effect": summary, "departure": departure}
		return a.Show(result, func(w io.Writer) {
			fmt.Fprintf(w, "\n%s:\n", cli.Clean(summary))
			for _, advice := range departure.GetAdvice() {
				fmt.Fprintf(w, "  - %s\n", cli.Clean(advice))
			}
		})
	})
}

// leave shows the consequences of leaving and asks for confirmation, unless the node is already leaving.
func leave(s *vote.Session) (*pb.Departure, error) {
	status, err := s.Member.GetStatus(s.SubmitCtx, &pb.GetStatusRequest{})
	if err != nil || status.Departure != nil {
		return status.GetDeparture(), err
	}

	res, err := s.Member.Leave(s.SubmitCtx, &pb.LeaveRequest{Name: status.Self.GetName(), PreviewOnly: true})
	if err != nil {
		return nil, err
	}
	vote.PrintPreview(s.Err, res.Preview)
	self := status.Self.GetDisplayName()
	question := fmt.Sprintf("Should %s leave %s permanently?", self, status.FederationDisplayName)
	if err := s.AskToConfirm(question); err != nil {
		return nil, err
	}

	s.RestartTimeout()
	res, err = s.Member.Leave(s.SubmitCtx, &pb.LeaveRequest{Name: status.Self.GetName()})
	return res.GetDeparture(), err
}
