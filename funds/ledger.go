package funds

import (
	"context"
	"slices"
	"time"

	"github.com/btcsuite/btcd/chainhash/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds"
	"github.com/frostfed/frostfed/internal/funds/ledger"
	"github.com/frostfed/frostfed/protocols"
)

// A LedgerEntry is one row of the ledger. Rows are only ever appended: a reorganisation adds a row with the opposite
// amounts. For each account, In - Out - Fee adds up to the value of its unspent outputs. Change is neither in nor out.
type LedgerEntry struct {
	Number  uint64 // counts from 1, and is the same at all members
	Account string // "treasury", "bonds" or "hub"

	// Kind is a word such as "deposit", "payout", "sweep" or "payday".
	Kind string

	In, Out, Fee bitcoin.Sat // negative in a reversal, and never otherwise
	Reversal     bool

	TxID   chainhash.Hash
	Height bitcoin.Height
	Time   time.Time // of the block; zero if it is not known

	Address   string   // that a deposit has paid
	Label     string   // of that address
	Reference string   // such as the ID of a payout, or "payday/N"
	Approvers []string // names of the members that have voted for a spend
}

// History returns up to 1,000 rows of the ledger that follow the row with the given number, oldest first.
// Begin with 0, and continue with the last [LedgerEntry.Number] until the result is empty. A member that has joined or
// was away fetches the rows that it has missed, and History waits for them.
func (w Wallet) History(ctx context.Context, after uint64) ([]LedgerEntry, error) {
	page, err := w.funds.Ledger().Rows(ctx, funds.LedgerQuery{Query: ledger.Query{After: after}})
	return protocols.Map(page.Items, func(r funds.LedgerRow) LedgerEntry {
		m := LedgerEntry{
			Number: r.Number, Account: r.Account, Kind: r.Kind, In: r.In, Out: r.Out, Fee: r.Fee,
			Reversal: r.IsReversal, TxID: r.TxID, Height: r.Height, Address: r.Address,
			Reference: r.Reference, Label: r.Label, Approvers: slices.Clone(r.Names),
		}
		if r.IsReversal {
			m.In, m.Out, m.Fee = -m.In, -m.Out, -m.Fee
		}
		if r.Time != 0 {
			m.Time = time.Unix(r.Time, 0)
		}
		return m
	}), err
}
