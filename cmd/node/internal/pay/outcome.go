package pay

import (
	"errors"
	"fmt"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
)

const payAnotherWayHint = "do not pay it any other way unless you follow 'Pay another way' in docs/operations/wallet.md"

// outcomeText describes the outcome that the node reports for a payout.
func outcomeText(p *pb.Payout) string {
	if p.Outcome == pb.Payout_OUTCOME_UNSPECIFIED {
		return ""
	}
	return fmt.Sprintf("%s (%s)", cli.EnumText(p.Outcome, "OUTCOME_"), p.OutcomeDescription)
}

// outcomeError returns an error if the payout was canceled or needs review. p may be nil.
func outcomeError(p *pb.Payout) error {
	id := cli.IDOf(p.GetName())
	err := fmt.Errorf("payout %q: %s", id, p.GetOutcomeDescription())
	show := cli.QuoteCommand("frostfed", "payout", "show", payoutArgument(id))

	switch p.GetOutcome() {
	case pb.Payout_OUTCOME_CANCELED:
		return cli.NoEffect(cli.ReasonPayoutCanceled, err,
			"see %s; before you pay another way, ask the operators whether they already have", show)
	case pb.Payout_OUTCOME_NEEDS_REVIEW:
		return cli.NoEffect(cli.ReasonPayoutNeedsReview, err, "see %s; %s", show, payAnotherWayHint)
	default:
		return nil
	}
}

// refusalError returns the error that creating the payout would fail with, or nil.
func refusalError(a *cli.App, check *pb.CheckPayoutResponse) error {
	if err := outcomeError(check.Payout); err != nil {
		return err
	}

	switch {
	case check.Refusal == "":
		return nil
	case check.RefusalInfo.GetReason() == pb.ErrorInfo_REASON_OUTCOME_UNKNOWN:
		return stillPayableError(check.Refusal, check)
	}
	return warnIfRefused(a, a.Refusal(check.Refusal, check.RefusalInfo))
}

// warnIfRefused extends the hint of a refusal, because the same payout can be proposed again and paid.
func warnIfRefused(a *cli.App, err error) error {
	e := a.Explain(err)
	if e.Reason.ExitCode() != cli.ExitRefused {
		return err
	}
	return cli.NoEffect(e.Reason, err, "%s; %s", e.Hint, payAnotherWayHint)
}

// stillPayableError returns the error for an order that failed while an open proposal or an unconfirmed transaction can
// still pay its payout ID. The outcome is unknown even if this command hasn't sent anything.
func stillPayableError(message string, check *pb.CheckPayoutResponse) error {
	show := cli.QuoteCommand("frostfed", "proposal", "show", cli.IDOf(check.OpenProposal))
	if check.Payout != nil {
		show = cli.QuoteCommand("frostfed", "payout", "show", payoutArgument(cli.IDOf(check.Payout.Name)))
	}
	return cli.FailAs(cli.ReasonOutcomeUnknown, errors.New(message), "see %s; %s", show, payAnotherWayHint)
}
