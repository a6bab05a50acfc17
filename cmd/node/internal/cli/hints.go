package cli

import (
	"cmp"
	"fmt"
	"strings"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/base/errno"
	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/base/xslices"
)

const refundAddressHint = "ask the card's owner to run 'frostfed admin card --refund-address ADDRESS' with an " +
	"address from their own wallet, then retry with the new card"

const (
	timeoutHint = "run 'frostfed status' to see what the node is waiting for"
	seeLimits   = " (see 'frostfed wallet limits'), or have a quorum pass --override"
)

// reasonHints replaces the API's hints with ones that mention commands and flags. Don't add a reason whose remedy
// varies from case to case, because that would hide the node's more specific hint.
var reasonHints = map[pb.ErrorInfo_Reason]string{
	pb.ErrorInfo_REASON_NOT_MEMBER:     "run 'frostfed status' to see this node's role and what it's waiting for",
	pb.ErrorInfo_REASON_ENDED:          "run 'frostfed proposal list --all' to see the outcome",
	pb.ErrorInfo_REASON_TIMEOUT:        timeoutHint,
	pb.ErrorInfo_REASON_POLICY:         "check the spend against 'frostfed wallet limits' and the validator",
	pb.ErrorInfo_REASON_NOT_APPROVED:   "run 'frostfed proposal list --all' to see the votes",
	pb.ErrorInfo_REASON_REFUND_ADDRESS: refundAddressHint,
	pb.ErrorInfo_REASON_BITCOIN_NODE:   "run 'frostfed doctor' to check this member's Bitcoin node",
	pb.ErrorInfo_REASON_STOPPED:        "start the node and try again",
	pb.ErrorInfo_REASON_PAUSED:         "run 'frostfed admin resume' before approving",
	pb.ErrorInfo_REASON_HAS_APPROVALS:  "reject it with 'frostfed proposal reject ID' instead",
	pb.ErrorInfo_REASON_TOO_LATE:       "don't pay again; run 'frostfed wallet history' to see what was paid",

	pb.ErrorInfo_REASON_PAYEE_LIMIT:       "send less to that address, or raise policy.payee_limit" + seeLimits,
	pb.ErrorInfo_REASON_SPEND_LIMIT:       "send less, or raise policy.spend_limit" + seeLimits,
	pb.ErrorInfo_REASON_DAILY_LIMIT:       "send less, or raise policy.daily_limit" + seeLimits,
	pb.ErrorInfo_REASON_PAYEE_NOT_ALLOWED: "check the address, or add it to policy.allow_list" + seeLimits,
	pb.ErrorInfo_REASON_REST_NOT_ALLOWED:  "to empty the treasury, have a quorum pass --override",

	pb.ErrorInfo_REASON_WEAKENS_FEDERATION: "review the preview, then pass --weaken to confirm",
	pb.ErrorInfo_REASON_ALREADY_REFUSED:    "to override the refusal, run 'frostfed proposal approve --override ID'",
	pb.ErrorInfo_REASON_REQUEST_ID_REUSED:  "use a new --request-id for a different request",
	pb.ErrorInfo_REASON_LEDGER_INCOMPLETE:  "try again later; 'frostfed doctor' shows how many rows are missing",

	pb.ErrorInfo_REASON_INVALID_REFERENCE: "pass --reference NUMBER if the key has double-sign protection, " +
		"and omit it otherwise",
}

// hintFor returns the hint for an API error.
func (a *App) hintFor(info *pb.ErrorInfo) string {
	list, hasList := a.listCommand()
	switch reason := info.GetReason(); {
	case reason == pb.ErrorInfo_REASON_OUTCOME_UNKNOWN:
		return a.repeatHint()
	case reason == pb.ErrorInfo_REASON_INVALID_ARGUMENT:
		return a.helpHint()
	case reason == pb.ErrorInfo_REASON_REJECTED:
		return info.GetHint() + "; see 'frostfed status'"
	case reason == pb.ErrorInfo_REASON_NOT_FOUND && hasList:
		return "see '" + list + "'"
	case reason == pb.ErrorInfo_REASON_NAME_TAKEN && hasList:
		return info.GetHint() + "; see '" + list + "'"
	case reason == pb.ErrorInfo_REASON_BAD_TOKEN:
		return a.badTokenHint()
	case reason == pb.ErrorInfo_REASON_INSUFFICIENT_ACCESS:
		return a.accessHint(info.GetHint())
	}
	return cmp.Or(reasonHints[info.GetReason()], info.GetHint())
}

// accessHint extends the node's hint for a call that the token doesn't allow.
func (a *App) accessHint(next string) string {
	if a.canSkipVote() {
		next = "if the token can create proposals, add --no-vote to propose without voting; otherwise " + next
	}
	if a.remote.tokenFile != "" {
		next += "; this token came from " + a.remote.tokenSource
	}
	return next
}

// canSkipVote reports whether the running command has a --no-vote flag that isn't set.
func (a *App) canSkipVote() bool {
	noVote, err := a.command.Flags().GetBool("no-vote")
	return err == nil && !noVote
}

// listCommand returns the nearest "list" command, which shows the names that the running command accepts.
func (a *App) listCommand() (path string, ok bool) {
	for group := a.command; group != nil; group = group.Parent() {
		for _, c := range group.Commands() {
			if c.Name() == "list" {
				return c.CommandPath(), true
			}
		}
	}
	return "", false
}

func (a *App) helpHint() string { return fmt.Sprintf("run '%s --help'", a.command.CommandPath()) }

// repeatHint explains how to retry after an unknown outcome.
func (a *App) repeatHint() string {
	if a.RequestID != "" {
		return "this may still take effect; retry the command with " + QuoteCommand("--request-id", a.RequestID)
	}
	return "this may still take effect, but it's safe to repeat the same command; " +
		"run 'frostfed status' to see what the node is waiting for"
}

const revokesAnnotation = "revokes"

// Revokes returns the cobra annotations for a command that revokes an approval and needs a running daemon.
func Revokes() map[string]string { return map[string]string{revokesAnnotation: "true"} }

// withPauseHint extends the hint when a command fails to revoke an approval. It suggests 'admin pause', which stops the
// member from signing and doesn't need an ID or a running daemon (spec signer-17).
func (a *App) withPauseHint(err error, e Explanation) string {
	if a.command.Annotations[revokesAnnotation] == "" {
		return e.Hint
	}

	pause := a.Next("admin pause")
	switch {
	case e.Reason.ExitCode() == ExitError && e.Hint == "":
		return "to stop this node from signing, run '" + pause + "'"
	case e.Reason.ExitCode() == ExitError, HasReason(err, pb.ErrorInfo_REASON_INTERNAL):
		return e.Hint + "; to stop this node from signing, run '" + pause + "'"
	case errno.IsNobodyListening(err) && e.Reason != ReasonOutcomeUnknown:
		return "the node can sign as soon as it starts, so first run '" + pause + "' on its machine; then " + e.Hint
	}
	return e.Hint
}

// QuoteCommand formats a command for use in a hint, shell-quoting any words with spaces or special characters.
func QuoteCommand(words ...string) string {
	return "'" + strings.Join(xslices.Map(words, hint.Quote), " ") + "'"
}
