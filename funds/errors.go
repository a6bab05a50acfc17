package funds

import (
	"github.com/frostfed/frostfed/internal/funds"
	"github.com/frostfed/frostfed/internal/funds/modules/bonds"
	"github.com/frostfed/frostfed/internal/funds/modules/policy"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
)

// ErrNoFunds is returned by every method in this package if the member's federation only signs.
var ErrNoFunds = funds.ErrNoFunds

// Errors returned by [frostfed.CreateFederation] and [frostfed.Open]. Check for them with [errors.Is].
var (
	ErrNoChain  = funds.ErrNoChain  // Config.Chain is nil
	ErrBirthday = funds.ErrBirthday // Terms.Birthday isn't a deeply confirmed block in this member's chain
)

// Errors returned by [Wallet] methods. Orders can also fail with errors from package bitcoin, such as bitcoin.ErrDust.
var (
	ErrPayoutCanceled    = treasury.ErrCanceled        // the payout ID's outcome is OutcomeCanceled
	ErrPayoutNeedsReview = treasury.ErrNeedsReview     // the approved payout's outcome is OutcomeNeedsReview
	ErrPayee             = treasury.ErrPayee           // an address can't be paid (e.g. its key is retired)
	ErrUnknownPayout     = funds.ErrUnknownPayout      // this member hasn't seen that payout ID approved
	ErrTooLate           = treasury.ErrTooLate         // the payout has nothing left to cancel
	ErrUnknownPayment    = wallet.ErrUnknownPayment    // there is no open payment with that number
	ErrFeeRate           = wallet.ErrRate              // the fee rate is invalid, or above the members' Config.FeeMax
	ErrCannotCancel      = wallet.ErrCannotCancel      // the payment isn't an unconfirmed sweep or payday
	ErrAddressQuota      = treasury.ErrQuota           // this member reached a limit on reserved addresses
	ErrFederationClosed  = bonds.ErrClosed             // addresses aren't issued after Bonds.CloseFederation
	ErrOtherFederation   = funds.ErrOtherFederation    // the order or cursor belongs to another federation
	ErrInvalidCursor     = funds.ErrInvalidCursor      // the cursor isn't a DepositPage.Cursor
	ErrUnrecognizedSpend = wallet.ErrUnrecognizedSpend // the members paused after a possible theft
)

// Errors returned by [Wallet.Pay] if an order exceeds this member's [Limits].
var (
	ErrPayeeLimit = policy.ErrPayeeLimit // an amount exceeds Limits.Payee
	ErrSpendLimit = policy.ErrSpendLimit // the total exceeds Limits.Spend
	ErrDailyLimit = policy.ErrDailyLimit // this order's total alone exceeds Limits.Daily
	ErrNotAllowed = policy.ErrNotAllowed // an address is not in Limits.Allowed
	ErrRest       = policy.ErrRest       // the order sets Rest, and frostfed.Config.Allow doesn't list "rest"
	ErrBatch      = policy.ErrBatch      // the order sets Batch, and "batch" isn't allowed or a payee is cold
)

// Bond and pool errors.
var (
	ErrNoBonds       = funds.ErrNoBonds       // the federation was created without Terms.Bonds
	ErrNoPool        = funds.ErrNoPool        // the federation was created without Terms.Pool
	ErrStaleAddress  = funds.ErrStaleAddress  // the member's log is too old for it to give out the pool's address
	ErrRefundAddress = bonds.ErrRefundAddress // a card's refund address is missing, invalid or outdated
	ErrNoDepositDue  = funds.ErrNoDepositDue  // the member has paid, has left, needs no bond, or is a restored spare
	ErrNothingToExit = funds.ErrNothingToExit // the member has no unspent deposit, bond or refund
	ErrTooEarly      = funds.ErrTooEarly      // the output's timelock hasn't expired
)
