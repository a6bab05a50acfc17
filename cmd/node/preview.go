package main

import (
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	pb "github.com/frostfed/frostfed/api/v1"
)

// A consent holds the flags with which an operator accepts the consequences of a vote.
type consent struct {
	yes    bool // --yes
	weaken bool // --weaken
}

func addWeakenFlag(cmd *cobra.Command, weaken *bool) {
	cmd.Flags().BoolVar(weaken, "weaken", false, "accept a lower threshold, or that fewer faults are tolerated")
}

// confirmVote returns nil if the operator, who has been shown the preview, wants to vote. The preview may be nil.
func (a *app) confirmVote(preview *pb.Preview, c consent, question string) error {
	if preview.GetWeakens() && !c.weaken {
		return usage(errors.New("this change weakens the federation, so nothing was done"),
			"to accept that, repeat the command with --weaken")
	}
	return a.askToConfirm(c.yes, question)
}

// previewAndDecide is decide for a change that cannot be undone. It first shows the consequences, and asks the
// question.
func (s *session) previewAndDecide(change *pb.Proposal, c consent, question string) (*pb.Proposal, error) {
	p, err := s.member.CreateProposal(s.submit, &pb.CreateProposalRequest{Proposal: change, PreviewOnly: true})
	if err != nil {
		return nil, err
	}
	printPreview(s.err, p.Preview)
	if !s.noVote {
		if err := s.confirmVote(p.Preview, c, question); err != nil {
			return nil, err
		}
	}
	fmt.Fprintln(s.err)
	submit, cancel := s.afterPrompt()
	defer cancel()
	later := *s
	later.submit = submit
	return later.decide(&pb.Proposal{Change: p.Change}) // the preview fills in remaining_count
}

// printPreview prints nothing for nil.
func printPreview(w io.Writer, preview *pb.Preview) {
	var rows [][2]string
	for _, fact := range preview.GetFacts() {
		rows = append(rows, [2]string{"  " + clean(fact.Label), fact.Text})
	}
	if len(rows) > 0 {
		fmt.Fprintln(w, "\nAfter this change:")
		fields(w, rows)
	}
	for _, warning := range preview.GetWarnings() {
		fmt.Fprintf(w, "\nWARNING: %s\n", clean(warning))
	}
}
