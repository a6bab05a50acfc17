package funds

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/member"
)

// pollTimeout is how long PollDeposits waits for this member to confirm its state and fetch missing rows.
const pollTimeout = 10 * time.Second

// Errors for a cursor that [Ledger.PollDeposits] can't use.
var (
	ErrCursorAhead   = errors.New("the cursor is past the end of this member's ledger")
	ErrInvalidCursor = errors.New("the cursor is malformed, or is a number from before 0.4.0; " +
		"start again with an empty one, apply every undo, and skip the outpoints that you've already credited")
)

// A DepositPage is the next part of the deposit feed (spec wallet-18). The public API documents its fields.
type DepositPage struct {
	Undo           []string
	Credit, Review []LedgerRow
	Cursor         Cursor
	More           bool

	tip bitcoin.Height
}

// A Cursor is a position in one federation's deposit feed. It counts ledger rows, so it's valid on every member.
type Cursor struct {
	Federation string // in hex

	// Row is the last row that the feed has covered. Coinbase outputs take longer to mature, and would hold up every
	// later deposit, so they're only covered up to RewardRow.
	Row, RewardRow uint64
}

const cursorFormat = "%64s:%d:%d:end" // without the suffix, a truncated cursor could still be valid

func (c Cursor) String() string { return fmt.Sprintf(cursorFormat, c.Federation, c.Row, c.RewardRow) }

// parseCursor returns the start of the feed if text is empty.
func (l Ledger) parseCursor(text string) (Cursor, error) {
	if text == "" {
		return Cursor{Federation: l.f.info.Federation.String()}, nil
	}
	var c Cursor
	_, err := fmt.Sscanf(text, cursorFormat, &c.Federation, &c.Row, &c.RewardRow)
	if err != nil || c.String() != text {
		return Cursor{}, ErrInvalidCursor
	}
	return c, l.f.info.CheckFederation(c.Federation)
}

// PollDeposits returns the page after cursor, in which every deposit is spendable. It returns [member.ErrNotCurrent] if
// this member is out of date, and fails after an unrecognized spend.
func (l Ledger) PollDeposits(ctx context.Context, cursor string) (DepositPage, error) {
	after, err := l.parseCursor(cursor)
	if err := cmp.Or(l.f.Err(), err); err != nil {
		return DepositPage{}, err
	}

	waitCtx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	page, err := l.readPage(waitCtx, after)
	if err == nil {
		err = l.addRewards(waitCtx, &page)
	}
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		err = member.ErrNotCurrent
	}
	return page, err
}

// readPage returns the page after a cursor, without its coinbase outputs.
func (l Ledger) readPage(ctx context.Context, after Cursor) (DepositPage, error) {
	// Read the state before the rows. Any theft up to this tip then either fails the call or, if the operators have
	// already retired the key and resumed spending, shows up in the rows' Retired field.
	tip, lastRow, err := l.currentTip(ctx)
	if err != nil {
		return DepositPage{}, err
	}
	if after.Row > lastRow {
		return DepositPage{}, ErrCursorAhead
	}
	rows, err := l.Rows(ctx, LedgerQuery{After: after.Row, Account: treasury.Name})
	if err != nil {
		return DepositPage{}, err
	}

	page := DepositPage{Cursor: after, tip: tip}
	for i, row := range rows.Items {
		switch {
		case row.Number > lastRow:
			return page, nil // It may be on another branch than tip, so its depth is unknown.
		case row.Outpoint() == "" || row.ReversedBy != 0:
			// It's a spend, or a deposit that will get another row if it confirms again.
		case row.IsReversal:
			// A caller that has started over may have credited an original that was skipped above. It can keep that
			// credit if the deposit is back.
			isBack := func(r LedgerRow) bool { return r.ID == row.ID && page.depth(r) >= chainstate.SafeDepth }
			if row.Reverses <= after.Row || !slices.ContainsFunc(rows.Items[i+1:], isBack) {
				page.Undo = append(page.Undo, row.Outpoint())
			}
		case row.Kind == wallet.KindMiningReward: // See addRewards.
		case page.depth(row) < chainstate.SafeDepth:
			return page, nil // A later row may be a deeper import, but the cursor can't pass this one.
		default:
			page.deliver(row)
		}
		page.Cursor.Row = row.Number
	}
	page.More = rows.More
	return page, nil
}

// addRewards adds the coinbase outputs that have matured. It stays behind the cursor's Row, so that an output is never
// delivered before an earlier undo for it.
func (l Ledger) addRewards(ctx context.Context, page *DepositPage) error {
	rows, err := l.Rows(ctx, LedgerQuery{
		After:        page.Cursor.RewardRow,
		Account:      treasury.Name,
		Kind:         wallet.KindMiningReward,
		HideReversed: true,
	})
	if err != nil {
		return err
	}

	for _, row := range rows.Items {
		if row.Number > page.Cursor.Row || page.depth(row) < chainstate.FinalDepth {
			return nil
		}
		page.deliver(row)
		page.Cursor.RewardRow = row.Number
	}
	if rows.More {
		page.More = true
	} else {
		page.Cursor.RewardRow = page.Cursor.Row
	}
	return nil
}

func (p *DepositPage) depth(row LedgerRow) int { return int(p.tip) - int(row.Height) + 1 }

func (p *DepositPage) deliver(row LedgerRow) {
	if row.Retired {
		p.Review = append(p.Review, row)
	} else {
		p.Credit = append(p.Credit, row)
	}
}

// currentTip returns the height of the chain and the number of ledger rows at one recent moment without a theft.
func (l Ledger) currentTip(ctx context.Context) (tip bitcoin.Height, lastRow uint64, err error) {
	// A member that's behind could have missed a theft, a reorg or a key's retirement.
	if err := l.f.member.ConfirmCurrent(ctx); err != nil {
		return 0, 0, err
	}
	err = l.f.await(ctx, func(lc loopContext) (bool, error) {
		if err := lc.Bitcoin.Wallet.CheckUnrecognizedSpends(); err != nil {
			return true, err
		}
		tip, _ = lc.Bitcoin.Chain.Tip()
		_, lastRow = l.f.journal.Span()
		return lastRow == lc.Bitcoin.Wallet.Head().Rows, nil
	})
	return tip, lastRow, err
}
