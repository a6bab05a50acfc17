package service

import (
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/funds"
	"github.com/frostfed/frostfed/internal/funds/ledger"
	"github.com/frostfed/frostfed/internal/funds/modules/bonds"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/policy"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/funds/pool/history"
	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
	"github.com/frostfed/frostfed/internal/server/rpc"
	"github.com/frostfed/frostfed/pool"
)

const payAnotherWayHint = "don't pay it another way without following 'Pay another way' in docs/operations/wallet.md"

// errorClasses covers every error that a member with funds can return.
var errorClasses = insertClasses(extendClasses(rpc.SigningClasses))

// extendClasses adds funds errors to the classes defined by the signing half.
func extendClasses(cs rpc.Classes) rpc.Classes {
	cs = cs.Extend(rpc.ClassInvalidArgument,
		treasury.ErrMalformed, treasury.ErrWatch, treasury.ErrPayee, pool.ErrBalanceTable, bonds.ErrMalformed,
		chainstate.ErrMalformed, poolstate.ErrMalformed, wallet.ErrMalformed, funds.ErrInvalidCursor,
	)
	cs = cs.Extend(rpc.ClassNotFound,
		treasury.ErrUnknown, wallet.ErrUnknownPayment, funds.ErrUnknownBondTransaction, funds.ErrUnknownUTXO,
		poolstate.ErrFinal, history.ErrNoTable, chainstate.ErrUnknown, poolstate.ErrUnknownTable,
	)
	cs = cs.Extend(rpc.ClassNotApproved, funds.ErrOtherBalanceTable)
	cs = cs.Extend(rpc.ClassPaused, wallet.ErrPaused)
	cs = cs.Extend(rpc.ClassNotReady, treasury.ErrNoKey, wallet.ErrNoFeeRate, chainstate.ErrNotReady,
		chainstate.ErrUnread, funds.ErrCursorAhead)
	cs = cs.Extend(rpc.ClassBusy, wallet.ErrTooManyPayments)
	cs = cs.Extend(rpc.ClassRejected,
		funds.ErrNoDepositDue, bonds.ErrStale, chainstate.ErrStale, poolstate.ErrStale, poolstate.ErrNotDue,
		treasury.ErrSweep, wallet.ErrTooManyAttempts, wallet.ErrState, wallet.ErrCannotCancel, wallet.ErrForm,
		wallet.ErrInput, wallet.ErrReserved, wallet.ErrImmature, wallet.ErrConflict, wallet.ErrOutput, wallet.ErrFee,
		wallet.ErrAtLimit, wallet.ErrStale, wallet.ErrNotDue, wallet.ErrPayees, wallet.ErrRate, pool.ErrBudget,
		pool.ErrOverhead, pool.ErrNoPayees, treasury.ErrDuplicate,
	)
	return cs
}

// insertClasses adds the funds-specific classes. Their positions matter because the first match wins. For example, a
// spend above a limit is also a member.ErrObjection, but must be reported with the limit's own reason.
func insertClasses(cs rpc.Classes) rpc.Classes {
	cs = cs.InsertBefore(rpc.ClassTimeout,
		rpc.Class{
			Reason: pb.ErrorInfo_REASON_BITCOIN_NODE,
			Hint:   "check the Bitcoin node, or try another member",
			Errors: []error{funds.ErrBitcoinNode},
		},
		rpc.Class{
			Reason: pb.ErrorInfo_REASON_LEDGER_INCOMPLETE,
			Hint:   "try again later, or try another member",
			Errors: []error{ledger.ErrIncomplete},
		},
		rpc.Class{
			Reason: pb.ErrorInfo_REASON_NOT_READY,
			Hint:   "try again to resume the download; if they're offline or run 0.2.0, ask them for the file",
			Errors: []error{funds.ErrTableNotFetched},
		},
	)

	cs = cs.InsertBefore(rpc.ClassNoFunds,
		rpc.Class{
			Reason: pb.ErrorInfo_REASON_INVALID_ARGUMENT,
			Hint:   "check the member's address, or see 'Move to a new federation' in docs/operations/hot-wallet.md",
			Errors: []error{funds.ErrOtherFederation},
		},
		rpc.Class{
			Reason: pb.ErrorInfo_REASON_NOT_IN_CHARTER,
			Hint:   "bonds or a pool can't be added to an existing federation; create a new one with what you need",
			Errors: []error{bonds.ErrNoBonds, funds.ErrNoPool},
		},
		rpc.Class{
			Reason: pb.ErrorInfo_REASON_REJECTED,
			Hint:   "'frostfed status' names the members that must upgrade first; until then, " + payAnotherWayHint,
			Errors: []error{treasury.ErrVersion},
		},
	)

	cs = cs.InsertBefore(rpc.ClassPolicy,
		rpc.Class{
			Reason: pb.ErrorInfo_REASON_PAYOUT_NEEDS_REVIEW,
			Hint:   "only a different payment needs a new ID; " + payAnotherWayHint,
			Errors: []error{treasury.ErrNeedsReview},
		},
		rpc.Class{
			Reason: pb.ErrorInfo_REASON_PAYOUT_CANCELED,
			Hint:   "before you pay another way, ask the operators whether they already have",
			Errors: []error{treasury.ErrCanceled},
		},
		rpc.Class{
			Reason: pb.ErrorInfo_REASON_OUTCOME_UNKNOWN,
			Hint:   payAnotherWayHint,
			Errors: []error{treasury.ErrBeingCanceled},
		},
		rpc.Class{
			Reason: pb.ErrorInfo_REASON_NOT_READY,
			Hint:   "try again later; " + payAnotherWayHint,
			Errors: []error{funds.ErrPayoutPossible},
		},
		rpc.Class{
			Reason: pb.ErrorInfo_REASON_PAYEE_LIMIT,
			Hint:   "pay that address less, or raise this member's policy.payee_limit",
			Errors: []error{policy.ErrPayeeLimit},
		},
		rpc.Class{
			Reason: pb.ErrorInfo_REASON_SPEND_LIMIT,
			Hint:   "pay less, or raise this member's policy.spend_limit",
			Errors: []error{policy.ErrSpendLimit},
		},
		rpc.Class{
			Reason: pb.ErrorInfo_REASON_DAILY_LIMIT,
			Hint:   "pay less, or raise this member's policy.daily_limit",
			Errors: []error{policy.ErrDailyLimit},
		},
		rpc.Class{
			Reason: pb.ErrorInfo_REASON_PAYEE_NOT_ALLOWED,
			Hint:   "check the address, or add it to this member's policy.allow_list",
			Errors: []error{policy.ErrNotAllowed},
		},
		rpc.Class{
			Reason: pb.ErrorInfo_REASON_REST_NOT_ALLOWED,
			Hint:   `to empty the treasury, a quorum must override this, or add "rest" to policy.allow and restart`,
			Errors: []error{policy.ErrRest},
		},
		rpc.Class{
			Reason: pb.ErrorInfo_REASON_BATCH_NOT_ALLOWED,
			Hint:   "repeat the order without batching, or see 'Batch orders' in docs/operations/paying.md",
			Errors: []error{policy.ErrBatch},
		},
		rpc.Class{
			Reason: pb.ErrorInfo_REASON_VALIDATOR_REFUSED,
			Hint:   "check the spend against this member's validator rules",
			Errors: []error{policy.ErrValidator},
		},
	)

	cs = cs.InsertBefore(rpc.ClassRequestIDReused,
		rpc.Class{
			Reason: pb.ErrorInfo_REASON_REFUND_ADDRESS,
			Hint:   "ask the joining node's operator for a new card with a valid refund address",
			Errors: []error{bonds.ErrRefundAddress},
		},
	)

	cs = cs.InsertBefore(rpc.ClassWeakensFederation,
		rpc.Class{
			Reason: pb.ErrorInfo_REASON_TOO_LATE,
			Hint:   "check what was paid, and don't pay it again",
			Errors: []error{treasury.ErrTooLate, wallet.ErrTooLate},
		},
		rpc.Class{
			Reason: pb.ErrorInfo_REASON_FEDERATION_CLOSED,
			Hint:   "closing can't be undone; create a new federation if you need one",
			Errors: []error{bonds.ErrClosed},
		},
		rpc.Class{
			Reason: pb.ErrorInfo_REASON_UNRECOGNIZED_SPEND,
			Hint:   "the operators must follow 'FrostfedUnrecognizedSpend' in docs/operations/monitoring.md",
			Errors: []error{wallet.ErrUnrecognizedSpend},
		},
	)

	// ErrUnpaid is also an ErrQuota, so it must come before the temporary limits.
	cs = cs.InsertBefore(rpc.ClassKeyLimit,
		rpc.Class{
			Reason: pb.ErrorInfo_REASON_LIMIT_REACHED,
			Hint:   "a quorum can raise it with 'frostfed wallet watch --unpaid NUMBER'",
			Errors: []error{treasury.ErrUnpaid},
		},
		rpc.Class{
			Reason: pb.ErrorInfo_REASON_BUSY,
			Hint:   "for more addresses per block, a quorum can run 'frostfed wallet watch --gap-limit NUMBER'",
			Errors: []error{treasury.ErrQuota},
		},
	)

	cs = cs.InsertBefore(rpc.ClassBusy,
		rpc.Class{
			Reason: pb.ErrorInfo_REASON_LIMIT_REACHED,
			Hint:   "import fewer outputs at a time",
			Errors: []error{chainstate.ErrLimit},
		},
		rpc.Class{
			Reason: pb.ErrorInfo_REASON_LIMIT_REACHED,
			Hint:   "keep the reward's current balance table",
			Errors: []error{poolstate.ErrLimit},
		},
	)
	return cs
}
