package funds

import (
	"context"
	"errors"
	"time"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/ledger"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/member"
)

// pollTimeout is how long PollDeposits waits for this member to confirm its state and fetch missing rows.
const pollTimeout = 10 * time.Second

// ErrCursor is returned for a cursor that this member's feed hasn't reached.
var ErrCursor = errors.New("the cursor is past the end of this member's ledger")

// A DepositPage is the next part of the deposit feed (spec wallet-18). The public API documents its fields.
type DepositPage struct {
	Undo           []string
	Credit, Review []LedgerRow

	// Cursor is the number of the last ledger row that the page covers, so it's valid on every member.
	Cursor uint64
	More   bool
}

// PollDeposits is like [Ledger.Deposits] at the usual depth, but returns [member.ErrNotCurrent] instead of blocking.
func (l Ledger) PollDeposits(ctx context.Context, cursor uint64) (DepositPage, error) {
	waitCtx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()

	page, err := l.Deposits(waitCtx, cursor, chainstate.SafeDepth)
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		err = member.ErrNotCurrent
	}
	return page, err
}

// Deposits returns the page after cursor, in which deposits have the given number of confirmations, and never fewer
// than [chainstate.SafeDepth]. It blocks while this member is out of date, and fails after an unrecognized spend.
func (l Ledger) Deposits(ctx context.Context, cursor uint64, confirmations int) (DepositPage, error) {
	// Read the state before the rows. Any theft up to this tip then either fails the call or, if the operators have
	// already retired the key and resumed spending, shows up in the rows' Retired field.
	tip, lastRow, err := l.currentTip(ctx)
	if err != nil {
		return DepositPage{}, err
	}
	if cursor > lastRow {
		return DepositPage{}, ErrCursor
	}
	rows, err := l.Rows(ctx, LedgerQuery{Query: ledger.Query{After: cursor, Account: treasury.Name}})
	if err != nil {
		return DepositPage{}, err
	}

	page := DepositPage{Cursor: cursor}
	for _, row := range rows.Items {
		depth := int(tip) - int(row.Height) + 1
		switch {
		case row.Number > lastRow:
			return page, nil // It may be on another branch than tip, so its depth is unknown.
		case row.Outpoint() == "" || row.ReversedBy != 0:
			// It's a spend, or a deposit that will get another row if it confirms again.
		case row.IsReversal:
			if row.Reverses <= cursor { // A later original was skipped above.
				page.Undo = append(page.Undo, row.Outpoint())
			}
		case depth < max(confirmations, chainstate.SafeDepth):
			return page, nil // A later row may be a deeper import, but the cursor can't pass this one.
		case row.Retired:
			page.Review = append(page.Review, row)
		default:
			page.Credit = append(page.Credit, row)
		}
		page.Cursor = row.Number
	}
	page.More = rows.More
	return page, nil
}

// currentTip returns the height of the chain and the number of ledger rows at one recent moment without a theft.
func (l Ledger) currentTip(ctx context.Context) (tip bitcoin.Height, lastRow uint64, err error) {
	if err := l.f.Err(); err != nil {
		return 0, 0, err
	}

	// A member that's behind could have missed a theft, a reorg or a key's retirement.
	if err := l.f.member.ConfirmCurrent(ctx); err != nil {
		return 0, 0, err
	}
	err = l.f.await(ctx, func(lc loopContext) (bool, error) {
		if err := lc.checkFunds(); err != nil {
			return true, err
		}
		if err := lc.Bitcoin.Wallet.CheckUnrecognizedSpends(); err != nil {
			return true, err
		}
		tip, _ = lc.Bitcoin.Chain.Tip()
		_, lastRow = l.f.journal.Span()
		return lastRow == lc.Bitcoin.Wallet.Head().Rows, nil
	})
	return tip, lastRow, err
}
