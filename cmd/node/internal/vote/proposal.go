package vote

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/internal/base/xslices"
)

// ProposalCmd returns the 'frostfed proposal' command.
func ProposalCmd(a *cli.App) *cobra.Command {
	return cli.Group("proposal", "Review and vote on proposals",
		proposalListCmd(a), proposalShowCmd(a), proposalApproveCmd(a), proposalRejectCmd(a),
		proposalWithdrawCmd(a))
}

func proposalListCmd(a *cli.App) *cobra.Command {
	var all bool
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List open proposals and your votes",
		Long: `List all open proposals, such as payouts, membership changes and key changes. The YOU column
shows "to vote" if this node won't vote automatically and needs your decision. After the list
come notices about members that should be replaced or removed, and any signing requests that
are waiting for you because this node doesn't have a validator. It also lists anything you've
submitted that hasn't reached the log.

JSON: an object with proposals, signingRequests, submissions and notices (lists of the API's
Proposal, SigningRequest, Submission and Notice).`,
		Example: "  frostfed proposal list\n  frostfed proposal list --all",
		RunE: a.WithClient(func(ctx context.Context, c cli.MemberClient, _ []string) error {
			req := &pb.ListProposalsRequest{Filter: "state = STATE_OPEN"}
			if all {
				req.Filter = ""
			}
			res, err := cli.AllPages(ctx, c.ListProposals, req)
			if err != nil {
				return err
			}
			status, err := c.GetStatus(ctx, &pb.GetStatusRequest{})
			if err != nil {
				return err
			}
			requests, err := WaitingRequests(ctx, c)
			if err != nil {
				return err
			}

			notices := slices.DeleteFunc(status.Notices, func(n *pb.Notice) bool { return !n.Due })
			result := cli.JSONParts{
				"proposals":       res.Proposals,
				"signingRequests": requests,
				"submissions":     status.Submissions,
				"notices":         notices,
			}
			return a.Show(result, func(w io.Writer) {
				if len(res.Proposals) > 0 || len(requests) == 0 {
					printProposals(w, res.Proposals)
				}
				PrintWaitingRequests(w, requests)
				cli.PrintSubmissions(w, status.Submissions, status.OmittedSubmissionCount)
				cli.PrintNotices(w, notices)
			})
		}),
	}
	cmd.Flags().BoolVar(&all, "all", false, "include proposals that have ended")
	return cmd
}

func printProposals(w io.Writer, proposals []*pb.Proposal) {
	if len(proposals) == 0 {
		fmt.Fprintln(w, "No open proposals.")
		return
	}

	var rows [][]string
	for _, p := range proposals {
		var own string
		switch {
		case p.OwnVote != pb.Vote_VOTE_UNSPECIFIED:
			own = cli.EnumText(p.OwnVote, "VOTE_")
		case p.AwaitsOperator:
			own = "to vote"
		case p.OwnWait != nil:
			own = "waiting: " + cli.EnumText(p.OwnWait.Reason, "REASON_")
		}

		title := p.Review.GetTitle()
		for _, conflict := range p.Conflicts {
			title += "; DIFFERS from proposal " + cli.IDOf(conflict.Other)
		}
		rows = append(rows, []string{
			cli.IDOf(p.Name), cli.EnumText(p.State, "STATE_"), ProposalAuthor(p), cli.Count(len(p.YesVoters)),
			cli.Count(len(p.NoVoters)), own, title,
		})
	}
	cli.Table(w, "NUMBER STATE FROM YES NO YOU PROPOSAL", rows)
}

// proposalName converts a proposal number to its resource name. It doesn't accept payout IDs, since two proposals can
// share one.
func proposalName(arg string) (string, error) {
	if _, err := strconv.ParseUint(cli.Proposals.ID(arg), 10, 64); err != nil {
		return "", cli.Usage(fmt.Errorf("%q is not a proposal number", arg),
			"use a number from 'frostfed proposal list', or a signing request ID as 'frostfed sign list' prints it; "+
				"to stop a payout that's already approved, run 'frostfed payout cancel ID'")
	}
	return cli.Proposals.Name(arg), nil
}

// checkNotPayoutID returns an error, and lists the proposals, if arg is the payout ID of any open proposal other than
// the one with that number. It never picks one, because another member can reuse an ID for different payees, or choose
// one that's also a proposal number or signing request ID. A resource name is always unambiguous.
func checkNotPayoutID(ctx context.Context, a *cli.App, c cli.MemberClient, arg string) error {
	if cli.Proposals.Name(arg) == arg || cli.SigningRequests.Name(arg) == arg {
		return nil
	}
	open, err := OpenPayouts(ctx, c, cli.Payouts.ID(arg))
	if err != nil {
		return err
	}
	matching := slices.DeleteFunc(open, func(p *pb.Proposal) bool {
		return p.GetCreatePayout().PayoutId != cli.Payouts.ID(arg) || cli.IDOf(p.Name) == arg
	})
	if len(matching) == 0 {
		return nil
	}

	var otherMeaning string
	if isSigningID(arg) {
		otherMeaning = "if you meant the signing request, pass " + cli.SigningRequests.Name(arg) + "; otherwise, "
	} else if name, err := proposalName(arg); err == nil {
		otherMeaning = "if you meant proposal " + arg + ", pass " + name + "; otherwise, "
	}

	printProposals(a.Err, matching)
	numbers := xslices.Map(matching, func(p *pb.Proposal) string { return cli.IDOf(p.Name) })
	return cli.Usage(fmt.Errorf("%q is a payout ID, which several proposals can share", arg),
		"%spass the proposal's number instead: %s; for details, run 'frostfed proposal show %s'",
		otherMeaning, strings.Join(numbers, " or "), numbers[0])
}

// explainPayoutID returns err, unless it means that arg didn't identify anything because it's a payout ID.
func explainPayoutID(ctx context.Context, a *cli.App, c cli.MemberClient, arg string, err error) error {
	if err == nil {
		return nil
	}
	if reason := a.Explain(err).Reason; reason != cli.ReasonUsage && reason != cli.ReasonNotFound {
		return err
	}
	if cli.Proposals.Name(arg) == arg || cli.SigningRequests.Name(arg) == arg {
		return err
	}
	if cause := checkNotPayoutID(ctx, a, c, arg); cause != nil && a.Explain(cause).Reason == cli.ReasonUsage {
		return cause
	}

	// The member only has a payout once it's been approved. If the lookup fails, err is still true.
	// Unlike GetPayout, this doesn't commit a no-op if it finds nothing.
	request := &pb.WaitPayoutRequest{Name: cli.Payouts.Name(arg), Timeout: durationpb.New(0)}
	payout, getErr := c.WaitPayout(ctx, request)
	if getErr != nil || payout.State == pb.Payout_STATE_UNSPECIFIED {
		return err
	}
	return cli.Usage(fmt.Errorf("%q is the ID of a payout that was already approved (state: %s)",
		arg, cli.EnumText(payout.State, "STATE_")),
		"check its payees and progress with 'frostfed payout show ID'; 'frostfed payout cancel ID' may still stop it")
}

// withProposal is like [WithSession] for a command whose argument is a proposal number.
func withProposal(a *cli.App, cmd *cobra.Command, s *Session, work func(args []string) error) *cobra.Command {
	return WithSession(a, cmd, s, func(args []string) error {
		err := work(args)
		return explainPayoutID(s.SubmitCtx, a, s.Member, args[0], err)
	})
}

func proposalShowCmd(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "show NUMBER",
		Short: "Show the details of a proposal",
		Long: `Show the details of a proposal. For a payout, this lists every payee, along with differences
from any other list that has the same payout ID. For an admission, it shows the new member's
card and fingerprint. If you pass a signing request ID instead of a number, this is the same as
'frostfed sign show'.

JSON: an object with proposal (the API's Proposal), problem (a reason not to approve it),
warnings (such as a similar-looking payout or member) and details (each with label and text).`,
		Example: "  frostfed proposal show 7",
		RunE: a.WithClient(func(ctx context.Context, c cli.MemberClient, args []string) error {
			if isSigningID(args[0]) {
				return ShowSigning(ctx, a, c, args[0])
			}
			r, err := NewReview(ctx, c, args[0])
			if err != nil {
				return explainPayoutID(ctx, a, c, args[0], err)
			}

			result := r.Findings()
			result["proposal"] = r.Proposal
			return a.Show(result, func(w io.Writer) {
				r.Print(w)
				fmt.Fprintf(w, "\nThis is %s.\n", cli.Clean(r.summary()))
				if r.AwaitsOperator {
					fmt.Fprintf(w, "Vote with '%s' or 'frostfed proposal reject %s'.\n",
						approveCommand(r.Proposal), cli.IDOf(r.Name))
				}
			})
		}),
	}
}

func proposalApproveCmd(a *cli.App) *cobra.Command {
	var override bool
	cmd := &cobra.Command{
		Use:        "approve NUMBER",
		Short:      "Review and vote for a proposal",
		SuggestFor: []string{"approve"},
		Long: `Show the details of a proposal, ask for confirmation, and vote for it. If this node can't
decode or check the proposal, it won't vote unless you pass --override.

A vote for a spend is still subject to this node's spending limits, pause and validator (your
application's own check). If one of them only delays the vote, the command tells you, and the
node votes as soon as it's allowed to, even after a restart.

If you pass a signing request ID instead of a number, the command shows what would be signed
and approves it. --yes requires the full 64-digit ID. For a signing request, --override doesn't
skip any checks. It only lifts your earlier rejection of that request and equivalent ones, so
that you or your validator can decide again.

JSON: the API's Proposal. For a signing request, it's an object with only effect (a description
of the result).`,
		Example: "  frostfed proposal approve 7\n  frostfed proposal approve 7 --yes",
	}
	s := new(Session)
	a.AddYesFlag(cmd)
	AddWeakenFlag(cmd, &s.Weaken)
	cmd.Flags().BoolVar(&override, "override", false,
		"vote yes regardless of this node's checks, limits, pause and validator")

	return WithSession(a, cmd, s, func(args []string) error {
		if err := checkNotPayoutID(s.SubmitCtx, a, s.Member, args[0]); err != nil {
			return err
		}
		if isSigningID(args[0]) {
			if s.Weaken {
				return cli.Usage(errors.New("--weaken doesn't apply to signing requests"), "")
			}
			return s.approveSigning(args[0], override)
		}

		r, err := NewReview(s.SubmitCtx, s.Member, args[0])
		if err != nil {
			return explainPayoutID(s.SubmitCtx, a, s.Member, args[0], err)
		}
		if r.State == pb.Proposal_STATE_APPROVED {
			return a.Show(r.Proposal, func(w io.Writer) { PrintTally(w, r.Proposal) })
		}
		if err := decisionError(r.Proposal); err != nil {
			return err
		}

		r.Print(a.Err)
		if problem := r.Review.GetProblem(); problem != "" && !override {
			return cli.FailAs(cli.ReasonPolicy, errors.New(problem),
				"ask its author, or vote against it with 'frostfed proposal reject %s'", cli.IDOf(r.Name))
		}
		if override && r.Spend {
			fmt.Fprintln(a.Err, "\nWARNING: This vote bypasses your limits, pause and validator.")
		}
		if err := s.confirmVote(r.Preview, "Approve "+r.summary()+"?"); err != nil {
			return err
		}
		fmt.Fprintln(a.Err)
		if err := s.offerTakeBack(r.Overlap); err != nil {
			return err
		}

		s.RestartTimeout()
		approval := &pb.ApproveRequest{Name: r.Name, Kind: r.Kind, OverridePolicy: override, Weaken: s.Weaken}
		p, err := s.Member.Approve(s.SubmitCtx, approval)
		if cli.IsPolicyRefusal(err) {
			return cli.WithHint(err, "the other members can still approve it. To override this node's vote, "+
				"run 'frostfed proposal approve %s --override'", cli.IDOf(r.Name))
		}
		return s.showVote(p, err)
	})
}

func (s *Session) showVote(p *pb.Proposal, err error) error {
	if err != nil {
		return err
	}
	if p.State == pb.Proposal_STATE_FAILED {
		return decisionError(p)
	}
	return s.Show(p, func(w io.Writer) {
		if p.Name == "" {
			fmt.Fprintln(w, "This was already decided in another proposal.")
			return
		}
		printVotes(w, p)
		if p.OwnWait.GetReason() == pb.Wait_REASON_OVERRIDE {
			fmt.Fprintf(w, "\nYou haven't voted yet. To approve it anyway, run '%s'.\n", approveCommand(p))
		}
	})
}

func proposalRejectCmd(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:         "reject NUMBER",
		Short:       "Vote against a proposal",
		SuggestFor:  []string{"reject"},
		Annotations: cli.Revokes(),
		Long: `Vote against a proposal. If you voted yes earlier and the proposal is still open, this replaces
that vote. The other members can still approve the proposal, unless it gets so many no votes
that it can't reach a quorum. To change your vote on a spend afterward, you'll need
'frostfed proposal approve --override'.

If you pass a signing request ID instead of a number, the command rejects that request. This
replaces any approval from you or your validator, and lasts until you approve with --override.

JSON: the API's Proposal, plus effect (a description of the result). For a signing request,
effect is the only field.`,
		Example: "  frostfed proposal reject 7",
	}
	s := new(Session)
	return withProposal(a, cmd, s, func(args []string) error {
		if isSigningID(args[0]) {
			return s.rejectSigning(args[0])
		}

		name, err := proposalName(args[0])
		if err != nil {
			return err
		}
		p, err := s.reject(name)
		if err != nil {
			return err
		}
		return s.showRejection(p)
	})
}

// reject votes against a proposal. It returns an error unless the proposal is still open or ended without effect.
func (s *Session) reject(name string) (*pb.Proposal, error) {
	p, err := s.Member.RejectProposal(s.SubmitCtx, &pb.RejectProposalRequest{Name: name})
	if cli.HasReason(err, pb.ErrorInfo_REASON_ENDED) {
		// The final state tells us whether the rejection was too late or just unnecessary.
		if ended, getErr := s.Member.GetProposal(s.SubmitCtx, &pb.GetProposalRequest{Name: name}); getErr == nil {
			p, err = ended, nil
		}
	}
	if err != nil {
		return nil, err
	}

	id := cli.IDOf(name)
	switch p.State {
	case pb.Proposal_STATE_APPROVED:
		return nil, cli.NoEffect(cli.ReasonTooLate, fmt.Errorf("too late: proposal %s was approved", id),
			"see 'frostfed proposal show %s'; 'frostfed payout cancel ID' may still stop a payment", id)
	case pb.Proposal_STATE_UNKNOWN, pb.Proposal_STATE_UNSPECIFIED:
		return nil, decisionError(p)
	case pb.Proposal_STATE_OPEN, pb.Proposal_STATE_REFUSED, pb.Proposal_STATE_FAILED, pb.Proposal_STATE_WITHDRAWN,
		pb.Proposal_STATE_ORPHANED, pb.Proposal_STATE_LAPSED:
		// The proposal hasn't taken effect.
	}
	return p, nil
}

// showRejection tells the operator whether the rejection stopped the proposal.
func (s *Session) showRejection(p *pb.Proposal) error {
	effect := "In force: this proposal can never take effect."
	if p.State == pb.Proposal_STATE_OPEN {
		effect = "Pending: the others can still approve it until enough operators reject it."
	}

	switch {
	case p.GetCreatePayout() != nil:
		effect += "\nAny member can propose the payout again, unless a quorum runs " +
			"'frostfed payout cancel --unknown ID'."
	case p.GetPayday() != nil:
		effect += "\nTomorrow's payday will use the same balance tables unless you change them with " +
			"'frostfed pool correct REWARD FILE'."
	case p.GetSweep() != nil:
		effect += "\nAnother sweep will be proposed tomorrow."
	}

	return s.Show(cli.JSONWith(p, cli.JSONParts{"effect": effect}), func(w io.Writer) {
		printVotes(w, p)
		fmt.Fprintf(w, "\n%s\n", effect)
	})
}

func proposalWithdrawCmd(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:        "withdraw NUMBER",
		Short:      "Withdraw a proposal you created",
		SuggestFor: []string{"withdraw"},
		Long: `Withdraw an open proposal that this member created. If the command succeeds, the proposal will
never take effect. You can't withdraw a proposal once another operator has approved it; reject
it instead.

JSON: the API's Proposal.`,
		Example: "  frostfed proposal withdraw 7",
	}
	s := new(Session)
	return withProposal(a, cmd, s, func(args []string) error {
		name, err := proposalName(args[0])
		if err != nil {
			return err
		}
		p, err := s.Member.WithdrawProposal(s.SubmitCtx, &pb.WithdrawProposalRequest{Name: name})
		if cli.HasReason(err, pb.ErrorInfo_REASON_NOT_AUTHOR, pb.ErrorInfo_REASON_HAS_APPROVALS) {
			return cli.WithHint(err, "vote against it with 'frostfed proposal reject %s'", cli.IDOf(name))
		}
		return s.showVote(p, err)
	})
}

// OpenPayouts returns the open payout proposals, oldest first. If id isn't empty, they must have that payout ID.
func OpenPayouts(ctx context.Context, c cli.MemberClient, id string) ([]*pb.Proposal, error) {
	filter := "state = STATE_OPEN"
	if id != "" {
		filter += fmt.Sprintf(" AND create_payout.payout_id = %+q", id)
	}
	res, err := cli.AllPages(ctx, c.ListProposals, &pb.ListProposalsRequest{Filter: filter})
	return slices.DeleteFunc(res.GetProposals(), func(p *pb.Proposal) bool { return p.GetCreatePayout() == nil }), err
}
