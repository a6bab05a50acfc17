package vote

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
)

// AddWeakenFlag adds --weaken, which is required to vote for any change that weakens the federation.
func AddWeakenFlag(cmd *cobra.Command, weaken *bool) {
	cmd.Flags().BoolVar(weaken, "weaken", false, "accept a lower threshold or reduced fault tolerance")
}

// confirmVote returns nil if the operator confirms the vote. The caller must already have shown the preview, which may
// be nil.
func (s *Session) confirmVote(preview *pb.Preview, question string) error {
	if preview.GetWeakens() && !s.Weaken {
		return cli.Usage(errors.New("this change weakens the federation, so nothing was done"),
			"rerun the command with --weaken to accept this")
	}
	return s.AskToConfirm(question)
}

// PreviewAndDecide is like Decide, but for irreversible changes. It first shows the consequences and asks for
// confirmation.
func (s *Session) PreviewAndDecide(change *pb.Proposal, question string) (*pb.Proposal, error) {
	p, err := s.Member.CreateProposal(s.SubmitCtx, &pb.CreateProposalRequest{Proposal: change, PreviewOnly: true})
	if err != nil {
		return nil, err
	}
	if p.State == pb.Proposal_STATE_APPROVED {
		return nil, nil // already decided
	}

	cli.Fields(s.Err, (&Review{p}).consequences())
	PrintPreview(s.Err, p.Preview)
	if !s.noVote {
		if err := s.confirmVote(p.Preview, question); err != nil {
			return nil, err
		}
	}
	fmt.Fprintln(s.Err)

	s.RestartTimeout()
	// Vote for exactly what the operator saw. The preview may have filled in some fields.
	return s.Decide(&pb.Proposal{Change: p.Change})
}

// PreviewUrgent prints what a cancellation or fee bump would do, and returns false if it's already been decided. A
// failed preview mustn't hold up such a vote, so it's only a warning.
func (s *Session) PreviewUrgent(change *pb.Proposal) (isPending bool) {
	p, err := s.Member.CreateProposal(s.SubmitCtx, &pb.CreateProposalRequest{Proposal: change, PreviewOnly: true})
	if err != nil {
		s.Warn("couldn't look up what this would change: " + s.Explain(err).Message)
		return true
	}
	cli.Fields(s.Err, (&Review{p}).consequences())
	PrintPreview(s.Err, p.Preview)
	return p.State != pb.Proposal_STATE_APPROVED
}

// PrintPreview prints the consequences of a change. It does nothing if preview is nil.
func PrintPreview(w io.Writer, preview *pb.Preview) {
	var rows [][2]string
	for _, fact := range preview.GetFacts() {
		rows = append(rows, [2]string{"  " + cli.Clean(fact.Label), fact.Text})
	}
	if len(rows) > 0 {
		fmt.Fprintln(w, "\nAfter this change:")
		cli.Fields(w, rows)
	}
	for _, warning := range preview.GetWarnings() {
		fmt.Fprintf(w, "\nWARNING: %s\n", cli.Clean(warning))
	}
}

// PrintWarnings prints the node's warnings ahead of a command's result.
func PrintWarnings(w io.Writer, warnings []string) {
	for _, warning := range warnings {
		fmt.Fprintf(w, "WARNING: %s\n\n", cli.Clean(warning))
	}
}

// WarnOfPayout prints the node's warnings about a payout, and records a possible duplicate for [Session.PrintTally]. If
// the list overlaps another, an operator at a terminal must confirm it, since theirs may be the deciding vote.
func (s *Session) WarnOfPayout(check *pb.CheckPayoutResponse) error {
	PrintWarnings(s.Err, check.Warnings)
	s.hasLookAlikes = check.PossibleDuplicate
	if check.Overlap != nil && s.MayAsk() {
		if err := s.AskToConfirm("Continue with this list?"); err != nil {
			return err
		}
	}
	return s.offerTakeBack(check.Overlap)
}

// offerTakeBack offers to reject the overlapping lists that this member approved. It comes before the vote, which must
// not be cast if it's too late to stop one of them.
func (s *Session) offerTakeBack(overlap *pb.PayoutOverlap) error {
	for _, name := range overlap.GetApprovedProposals() {
		fmt.Fprintf(s.Err, "You also approved proposal %s. If this list replaces it, take that back with "+
			"'frostfed proposal reject %[1]s'.\n", cli.IDOf(name))
		if !s.MayAsk() {
			continue
		}
		err := s.AskToConfirm("Reject proposal " + cli.IDOf(name) + " now?")
		if errors.Is(err, context.Canceled) {
			return err
		}
		if err != nil {
			continue // The answer was no.
		}

		s.RestartTimeout()
		p, err := s.reject(name)
		if err != nil {
			return err
		}
		printVotes(s.Err, p)
		fmt.Fprintln(s.Err)
	}
	return nil
}
