package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/operator"
	"github.com/frostfed/frostfed/protocols"
)

// logTimeout is how long a command waits for its proposal or vote to be committed, unless --timeout is given.
const logTimeout = 30 * time.Second

// howToVote ends the help of each command that makes a proposal.
const howToVote = `This needs the approval of t members. The other operators run the same command, or approve the
proposal, which 'frostfed proposal list' shows. The command returns once this member has
voted, unless --wait is given. After exit code 7 it is safe to repeat the command.`

// A session is one run of a command that talks to a member and may wait.
type session struct {
	*app
	member memberClient

	// ctx ends with --timeout. submit is for the calls that need the log, and ends after logTimeout by default.
	ctx, submit context.Context

	wait   bool // --wait
	noVote bool // --no-vote

	progress string // the last line of progress
}

// withSession makes work the action of a command, and adds the flag --timeout.
func withSession(a *app, cmd *cobra.Command, s *session, work func(args []string) error) *cobra.Command {
	var timeout time.Duration
	cmd.Flags().DurationVar(&timeout, "timeout", 0,
		"give up after this time (default 30s for the log to answer, and no limit for a wait)")
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		s.app, s.ctx = a, cmd.Context()
		limit := logTimeout
		if cmd.Flags().Changed("timeout") {
			if timeout <= 0 {
				return usage(fmt.Errorf("--timeout is %v", timeout), "give a positive time, such as 10m")
			}
			ctx, cancel := context.WithTimeout(s.ctx, timeout)
			defer cancel()
			s.ctx, limit = ctx, timeout
		}
		submit, cancel := context.WithTimeout(s.ctx, limit)
		defer cancel()
		s.submit = submit
		if s.member, err = a.client(); err != nil {
			return err
		}
		return work(args)
	}
	return cmd
}

// withVote is withSession for a command that makes a proposal. awaited is the event that ends --wait.
func withVote(a *app, cmd *cobra.Command, awaited string, work func(s *session, args []string) error) *cobra.Command {
	s := new(session)
	cmd.Long += "\n\n" + howToVote
	cmd.Flags().BoolVar(&s.wait, "wait", false, "wait until "+awaited)
	noVoteFlag(cmd, s)
	return withSession(a, cmd, s, func(args []string) error { return work(s, args) })
}

func noVoteFlag(cmd *cobra.Command, s *session) {
	cmd.Flags().BoolVar(&s.noVote, "no-vote", false, "only propose, and do not cast this member's vote yet")
}

// decide votes for a change, and with --wait waits for the decision. The result is open or approved.
func (s *session) decide(change *pb.Proposal) (p *pb.Proposal, err error) {
	if s.noVote {
		p, _, err = operator.Propose(s.submit, s.member, change)
	} else {
		p, err = operator.Back(s.submit, s.member, change)
	}
	if err != nil {
		return nil, s.voteError(err)
	}
	name := p.Name
	err = s.await(func() (string, error) {
		if p, err = s.member.GetProposal(s.ctx, &pb.GetProposalRequest{Name: name}); err != nil {
			return "", err
		}
		if p.State != pb.Proposal_STATE_OPEN {
			return "", nil
		}
		return votesNeeded(p), nil
	})
	if err != nil {
		return nil, err
	}
	return p, decisionError(p)
}

// decideAndShow is decide for a change that is complete when it is approved.
func (s *session) decideAndShow(change *pb.Proposal) error {
	p, err := s.decide(change)
	if err != nil {
		return err
	}
	return s.showDecision(p, "")
}

// showDecision prints a proposal that this member has voted for, and a line about its effect. p is nil if the members
// had decided the same change before.
func (s *session) showDecision(p *pb.Proposal, effect string) error {
	return s.show(jsonParts{"proposal": p, "effect": effect}, func(w io.Writer) {
		if p != nil {
			printTally(w, p)
		}
		if effect != "" {
			fmt.Fprintln(w, clean(effect))
		}
	})
}

// showEffect is showDecision after a wait for the effect of an approved proposal. waitsFor is as in await.
func (s *session) showEffect(p *pb.Proposal, done string, waitsFor func() (string, error)) error {
	if p.GetState() == pb.Proposal_STATE_OPEN {
		return s.showDecision(p, "")
	}
	waitsFor = s.withCeremony(waitsFor)
	if err := s.await(waitsFor); err != nil {
		return err
	}
	if !s.wait {
		if pending, err := waitsFor(); err != nil {
			return s.voteError(&operator.UncertainError{Err: err})
		} else if pending != "" {
			done = pending
		}
	}
	return s.showDecision(p, done)
}

// withCeremony extends each answer of waitsFor by the nodes for which the running key ceremony waits.
func (s *session) withCeremony(waitsFor func() (string, error)) func() (string, error) {
	steps := []pb.Wait_Reason{pb.Wait_REASON_KEY_GENERATION, pb.Wait_REASON_DEALINGS, pb.Wait_REASON_ACKNOWLEDGEMENTS}
	return func() (string, error) {
		pending, err := waitsFor()
		if pending == "" || err != nil {
			return "", err
		}
		status, err := s.member.GetStatus(s.ctx, &pb.GetStatusRequest{})
		if err != nil {
			return "", err
		}
		for _, w := range status.Waits {
			if slices.Contains(steps, w.Reason) && len(w.Members) > 0 {
				return pending + "; waiting for " + refNames(w.Members) + " (if this lasts, see 'frostfed status')", nil
			}
		}
		return pending, nil
	}
}

// await does nothing without --wait. Otherwise it calls waitsFor until that returns "", and prints each new answer as
// progress. The change is under way by then, so each failure has the exit code of an unknown outcome.
func (s *session) await(waitsFor func() (string, error)) error {
	if !s.wait {
		return nil
	}
	err := operator.Poll(s.ctx, func() (bool, error) {
		pending, err := waitsFor()
		if pending != "" && pending != s.progress {
			fmt.Fprintf(s.err, "frostfed: %s\n", clean(pending))
			s.progress = pending
		}
		return pending == "", err
	})
	switch {
	case err == nil || errors.As(err, new(*failure)):
		return err
	case s.ctx.Err() != nil || hasReason(err, pb.ErrorInfo_REASON_TIMEOUT):
		err = errors.New(strings.TrimSuffix("stopped waiting: "+s.progress, ": "))
	}
	return s.voteError(&operator.UncertainError{Err: err})
}

// voteError gives an error of package operator its exit code and its hint.
func (s *session) voteError(err error) error {
	switch {
	case errors.As(err, new(*operator.UncertainError)):
		return &failure{exitUnknown, errors.New(plainError(err)), "this may still take effect, and it is safe to " +
			"repeat the same command. 'frostfed status' shows what this member waits for"}
	case errors.Is(err, operator.ErrObjection):
		return &failure{exitRefused, err, policyHint}
	}
	return err
}

// plainError returns the text of an error without the API's status code and hint.
func plainError(err error) string {
	call := new(connect.Error)
	if !errors.As(err, &call) {
		return err.Error()
	}
	text := strings.TrimSuffix(call.Message(), "; "+client.ErrorInfo(call).GetHint())
	text = strings.Replace(text, context.DeadlineExceeded.Error(), "the time is up", 1)
	return strings.Replace(err.Error(), call.Error(), text, 1)
}

// decisionError returns nil if a proposal is open or approved.
func decisionError(p *pb.Proposal) error {
	id := idOf(p.Name)
	code, err := exitRefused, fmt.Errorf("proposal %s was %s", id, enumText(p.State, "STATE_"))
	switch p.State {
	case pb.Proposal_STATE_OPEN, pb.Proposal_STATE_APPROVED:
		return nil
	case pb.Proposal_STATE_REFUSED:
		err = fmt.Errorf("%w by %s", err, refNames(p.NoVoters))
	case pb.Proposal_STATE_FAILED:
		code, err = exitError, fmt.Errorf("proposal %s has failed: %s", id, p.Failure)
	case pb.Proposal_STATE_UNKNOWN, pb.Proposal_STATE_UNSPECIFIED:
		code, err = exitUnknown, fmt.Errorf("this member has missed the end of proposal %s", id)
	case pb.Proposal_STATE_WITHDRAWN, pb.Proposal_STATE_ORPHANED:
	}
	return &failure{code, err, fmt.Sprintf("see 'frostfed proposal show %s' before you repeat the command", id)}
}

func votesNeeded(p *pb.Proposal) string {
	return fmt.Sprintf("proposal %s has %d yes and %d no, and waits until %s; no vote yet from %s", idOf(p.Name),
		len(p.YesVoters), len(p.NoVoters), p.Wait.GetEndingEvent(), refNames(p.Wait.GetMembers()))
}

// printTally prints the state of a proposal in short, and what it still needs.
func printTally(w io.Writer, p *pb.Proposal) {
	fields(w, append([][2]string{{"proposal", idOf(p.Name) + ": " + proposalTitle(p)}}, tallyFields(p)...))
	if p.State == pb.Proposal_STATE_OPEN {
		fmt.Fprintf(w, "\nNext, the other operators run the same command, or '%s'.\n", approveCommand(p))
	}
}

func approveCommand(p *pb.Proposal) string {
	command := "frostfed proposal approve " + idOf(p.Name)
	if p.Preview.GetWeakens() {
		command += " --weaken"
	}
	return command
}

func tallyFields(p *pb.Proposal) [][2]string {
	ownWait := waitText(p.OwnWait)
	if p.OwnWait.GetReason() == pb.Wait_REASON_OPERATOR {
		ownWait = "for you"
	}
	return [][2]string{
		{"state", enumText(p.State, "STATE_")}, {"failure", p.Failure}, {"yes", refNames(p.YesVoters)},
		{"no", refNames(p.NoVoters)}, {"no vote yet", refNames(p.Wait.GetMembers())},
		{"ends when", p.Wait.GetEndingEvent()}, {"own vote waits", ownWait},
		{"own objection", p.OwnObjection},
	}
}

// refNames lists members in the order of their names.
func refNames(members []*pb.MemberRef) string {
	return strings.Join(slices.Sorted(slices.Values(displayNames(members))), ", ")
}

func displayNames(members []*pb.MemberRef) []string {
	return protocols.Map(members, (*pb.MemberRef).GetDisplayName)
}

// waitText returns a wait as one line, and "" for nil.
func waitText(w *pb.Wait) string {
	if w == nil {
		return ""
	}
	event := operator.Until(w)
	if len(w.Members) > 0 && !strings.HasSuffix(event, ": "+strings.Join(displayNames(w.Members), ", ")) {
		event += " (" + refNames(w.Members) + ")"
	}
	return cmp.Or(w.ModuleReason, enumText(w.Reason, "REASON_")) + ": " + event
}

// afterPrompt is like s.submit, and does not count the time that the operator took to answer.
func (s *session) afterPrompt() (context.Context, context.CancelFunc) {
	if _, hasTimeout := s.ctx.Deadline(); hasTimeout {
		return context.WithCancel(s.ctx)
	}
	return context.WithTimeout(s.ctx, logTimeout)
}

func requestIDFlag(cmd *cobra.Command, id *string, result string) {
	cmd.Flags().StringVar(id, "request-id", "", "an idempotency key: the same `ID` gives the same "+result)
}

// repeatWith is voteError for a command that is safe to repeat only with its request ID.
func (s *session) repeatWith(requestID string, err error) error {
	err = s.voteError(err)
	if f := new(failure); errors.As(err, &f) && f.code == exitUnknown {
		f.hint = "this may still take effect. Repeat the command with " + quoteCommand("--request-id", requestID)
	}
	return err
}
