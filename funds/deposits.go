package funds

import (
	"context"

	"github.com/frostfed/frostfed/internal/base/xslices"
)

// A DepositPage is the next part of the deposit feed. Apply Undo, then Credit and Review, and store Cursor, all in one
// database transaction.
type DepositPage struct {
	// Undo has the outpoints of deposits that a reorg has removed. Take back any credit or review that you have for
	// them. A deposit that confirms again is delivered again, under a new outpoint if its sender bumped the fee, so
	// ignoring Undo can credit it twice.
	Undo []string

	// Credit has the treasury's deposits with six confirmations, or 100 for a coinbase output. Store each under its
	// Outpoint, and skip those that you already have.
	//
	// Identify the customer by Label, never by Address. A deposit that arrived before its address was reserved has an
	// empty Label, and doesn't belong to the customer who was given that address later.
	Credit []LedgerEntry

	// Review is like Credit, but has the deposits to keys that are now retired. Former members may have taken them
	// back, so a person must decide whether to credit them.
	Review []LedgerEntry

	Cursor string // opaque; for the next call, on any member of this federation
	More   bool   // whether to call again right away
}

// PollDeposits returns the changes to the treasury's deposits since cursor, which is empty in the first call.
//
// It returns [ErrUnrecognizedSpend] while the members are paused after a possible theft, and [frostfed.ErrNotCurrent]
// if this member can't confirm within ten seconds that it's up to date. After any error, retry with the same cursor,
// except that [ErrOtherFederation] and [ErrInvalidCursor] are permanent.
func (w Wallet) PollDeposits(ctx context.Context, cursor string) (DepositPage, error) {
	page, err := w.funds.Ledger().PollDeposits(ctx, cursor)
	if err != nil {
		return DepositPage{Cursor: cursor}, err
	}
	return DepositPage{
		Undo:   page.Undo,
		Credit: xslices.Map(page.Credit, newLedgerEntry),
		Review: xslices.Map(page.Review, newLedgerEntry),
		Cursor: page.Cursor.String(),
		More:   page.More,
	}, nil
}
