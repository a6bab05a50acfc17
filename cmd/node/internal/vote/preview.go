package vote

import (
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
)

// A Consent holds the flags an operator uses to accept the consequences of a vote.
type Consent struct {
	Yes    bool // --yes
	Weaken bool // --weaken
}

// AddWeakenFlag adds --weaken, which is required to vote for any change that weakens the federation.
func AddWeakenFlag(cmd *cobra.Command, weaken *bool) {
	cmd.Flags().BoolVar(weaken, "weaken", false, "accept a lower threshold or reduced fault tolerance")
}

// confirmVote returns nil if the operator confirms the vote. The caller must already have shown the preview, which may
// be nil.
func confirmVote(a *cli.App, preview *pb.Preview, c Consent, question string) error {
	if preview.GetWeakens() && !c.Weaken {
		return cli.Usage(errors.New("this change weakens the federation, so nothing was done"),
			"rerun the command with --weaken to accept this")
	}
	return a.AskToConfirm(c.Yes, question)
}

// PreviewAndDecide is like Decide, but for irreversible changes. It first shows the consequences and asks for
// confirmation.
func (s *Session) PreviewAndDecide(change *pb.Proposal, c Consent, question string) (*pb.Proposal, error) {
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
		if err := confirmVote(s.App, p.Preview, c, question); err != nil {
			return nil, err
		}
	}
	fmt.Fprintln(s.Err)

	submitCtx, cancel := s.AfterPrompt()
	defer cancel()
	confirmed := *s
	confirmed.SubmitCtx = submitCtx
	confirmed.weaken = c.Weaken
	// Vote for exactly what the operator saw. The preview may have filled in some fields.
	return confirmed.Decide(&pb.Proposal{Change: p.Change})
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

// WarnOfPayout prints the node's warnings about a payout, and records a possible duplicate for [Session.PrintTally].
func (s *Session) WarnOfPayout(check *pb.CheckPayoutResponse) {
	PrintWarnings(s.Err, check.Warnings)
	s.hasLookAlikes = check.PossibleDuplicate
}
