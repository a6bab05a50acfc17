package cli

import (
	"cmp"

	pb "github.com/frostfed/frostfed/api/v1"
)

// Exit codes. Scripts and service managers depend on these values.
const (
	ExitOK       = 0
	ExitError    = 1
	ExitUsage    = 2 // invalid command line
	ExitNotReady = 3 // the same command may succeed later
	ExitRefused  = 4 // refused by this member's policy or by the other members
	ExitHalted   = 5 // the daemon halted for safety; the operator must intervene before restarting it
	ExitConfig   = 6 // the daemon can't start until its configuration or files are fixed
	ExitUnknown  = 7 // the command may have taken effect, or still may

	ExitPayoutCanceled    = 8 // the federation will never pay this payout ID
	ExitPayoutNeedsReview = 9 // a person must find out who was paid
)

// A Reason is the machine-readable cause of a failed command. It's either the name of an ErrorInfo.Reason from the API
// or specific to the CLI. Scripts depend on these values, which are listed in docs/operations/reference.md.
type Reason string

// Reasons that the API never returns.
const (
	ReasonFailed           Reason = "REASON_FAILED" // no more specific reason applies
	ReasonUsage            Reason = "REASON_USAGE"
	ReasonUnreachable      Reason = "REASON_UNREACHABLE"
	ReasonConnectionFailed Reason = "REASON_CONNECTION_FAILED"
	ReasonReferenceUsed    Reason = "REASON_REFERENCE_USED"
	ReasonNotConfirmed     Reason = "REASON_NOT_CONFIRMED"
	ReasonCheckFailed      Reason = "REASON_CHECK_FAILED"
	ReasonWrongPassphrase  Reason = "REASON_WRONG_PASSPHRASE"
	ReasonNotInitialized   Reason = "REASON_NOT_INITIALIZED"
	ReasonAlreadyExists    Reason = "REASON_ALREADY_EXISTS"
	ReasonLocked           Reason = "REASON_LOCKED"
	ReasonFileAccess       Reason = "REASON_FILE_ACCESS"
)

// API reasons that commands also detect themselves.
var (
	ReasonNoResult        = reasonOf(pb.ErrorInfo_REASON_NO_RESULT)
	ReasonEnded           = reasonOf(pb.ErrorInfo_REASON_ENDED)
	ReasonInvalidArgument = reasonOf(pb.ErrorInfo_REASON_INVALID_ARGUMENT)
	ReasonNotApproved     = reasonOf(pb.ErrorInfo_REASON_NOT_APPROVED)
	ReasonNotFound        = reasonOf(pb.ErrorInfo_REASON_NOT_FOUND)
	ReasonNotReady        = reasonOf(pb.ErrorInfo_REASON_NOT_READY)
	ReasonOutcomeUnknown  = reasonOf(pb.ErrorInfo_REASON_OUTCOME_UNKNOWN)
	ReasonPolicy          = reasonOf(pb.ErrorInfo_REASON_POLICY)
	ReasonRejected        = reasonOf(pb.ErrorInfo_REASON_REJECTED)
	ReasonTimeout         = reasonOf(pb.ErrorInfo_REASON_TIMEOUT)
	ReasonTooLate         = reasonOf(pb.ErrorInfo_REASON_TOO_LATE)
	ReasonWrongKey        = reasonOf(pb.ErrorInfo_REASON_WRONG_KEY)

	ReasonPayoutCanceled    = reasonOf(pb.ErrorInfo_REASON_PAYOUT_CANCELED)
	ReasonPayoutNeedsReview = reasonOf(pb.ErrorInfo_REASON_PAYOUT_NEEDS_REVIEW)
	ReasonUnrecognizedSpend = reasonOf(pb.ErrorInfo_REASON_UNRECOGNIZED_SPEND)

	reasonCanceled      = reasonOf(pb.ErrorInfo_REASON_CANCELED)
	reasonHalted        = reasonOf(pb.ErrorInfo_REASON_HALTED)
	reasonInvalidConfig = reasonOf(pb.ErrorInfo_REASON_INVALID_CONFIG)
	reasonNotInCharter  = reasonOf(pb.ErrorInfo_REASON_NOT_IN_CHARTER)
	reasonRefundAddress = reasonOf(pb.ErrorInfo_REASON_REFUND_ADDRESS)
)

// reasonOf converts an API reason. Unrecognized reasons from a newer release become ReasonFailed.
func reasonOf(reason pb.ErrorInfo_Reason) Reason {
	return cmp.Or(Reason(pb.ErrorInfo_Reason_name[int32(reason)]), ReasonFailed)
}

// exitCodes lists the reasons whose exit code isn't ExitError.
var exitCodes = map[Reason]int{
	ReasonUsage: ExitUsage,

	ReasonNotReady:    ExitNotReady,
	ReasonTimeout:     ExitNotReady,
	ReasonUnreachable: ExitNotReady,

	reasonOf(pb.ErrorInfo_REASON_BITCOIN_NODE):      ExitNotReady,
	reasonOf(pb.ErrorInfo_REASON_BUSY):              ExitNotReady,
	reasonOf(pb.ErrorInfo_REASON_LEDGER_INCOMPLETE): ExitNotReady,
	reasonOf(pb.ErrorInfo_REASON_STOPPED):           ExitNotReady,

	ReasonNoResult:      ExitRefused,
	ReasonNotApproved:   ExitRefused,
	ReasonPolicy:        ExitRefused,
	ReasonReferenceUsed: ExitRefused,

	reasonOf(pb.ErrorInfo_REASON_ALREADY_REFUSED):   ExitRefused,
	reasonOf(pb.ErrorInfo_REASON_DAILY_LIMIT):       ExitRefused,
	reasonOf(pb.ErrorInfo_REASON_PAYEE_LIMIT):       ExitRefused,
	reasonOf(pb.ErrorInfo_REASON_PAYEE_NOT_ALLOWED): ExitRefused,
	reasonOf(pb.ErrorInfo_REASON_REST_NOT_ALLOWED):  ExitRefused,
	reasonOf(pb.ErrorInfo_REASON_BATCH_NOT_ALLOWED): ExitRefused,
	reasonOf(pb.ErrorInfo_REASON_SPEND_LIMIT):       ExitRefused,
	reasonOf(pb.ErrorInfo_REASON_VALIDATOR_REFUSED): ExitRefused,

	reasonHalted:         ExitHalted,
	reasonInvalidConfig:  ExitConfig,
	ReasonOutcomeUnknown: ExitUnknown,

	ReasonPayoutCanceled:    ExitPayoutCanceled,
	ReasonPayoutNeedsReview: ExitPayoutNeedsReview,
}

// ExitCode returns the exit code of a command that fails for this reason.
func (r Reason) ExitCode() int { return cmp.Or(exitCodes[r], ExitError) }

// withExitCode returns r if it has the given exit code, and otherwise the most general reason that does. This keeps
// each reason tied to one exit code, even if a command picks the code itself.
func (r Reason) withExitCode(code int) Reason {
	if r.ExitCode() == code {
		return r
	}
	switch code {
	case ExitUsage:
		return ReasonUsage
	case ExitNotReady:
		return ReasonNotReady
	case ExitRefused:
		return ReasonNotApproved
	case ExitHalted:
		return reasonHalted
	case ExitConfig:
		return reasonInvalidConfig
	}
	return ReasonFailed
}

// IsPolicyRefusal reports whether err is an API error saying that this member's policy refused a spend.
func IsPolicyRefusal(err error) bool {
	return HasReason(err, pb.ErrorInfo_REASON_POLICY, pb.ErrorInfo_REASON_VALIDATOR_REFUSED,
		pb.ErrorInfo_REASON_PAYEE_LIMIT, pb.ErrorInfo_REASON_SPEND_LIMIT, pb.ErrorInfo_REASON_DAILY_LIMIT,
		pb.ErrorInfo_REASON_PAYEE_NOT_ALLOWED, pb.ErrorInfo_REASON_REST_NOT_ALLOWED,
		pb.ErrorInfo_REASON_BATCH_NOT_ALLOWED)
}
