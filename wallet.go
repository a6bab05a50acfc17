package frostfed

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds"
	"github.com/frostfed/frostfed/internal/funds/ledger"
	"github.com/frostfed/frostfed/modules/treasury"
	"github.com/frostfed/frostfed/protocols"
)

// A Wallet is one member's access to the bitcoin that its federation holds. It is safe for concurrent use. In a
// federation that was founded without [Terms], all methods return [ErrNoBitcoin].
type Wallet struct {
	funds   *funds.Funds
	network string
}

// Wallet returns the federation's wallet. Use [Member.Client] for the operations that Wallet has no methods for, such
// as listing UTXOs and payments.
func (m *Member) Wallet() Wallet { return Wallet{m.funds, m.inner.Charter.Network} }

// Address returns the receiving address for a label of 1 to 128 bytes, such as the number of an invoice. The
// first call reserves the address in the log. All members can read the label, and [Wallet.History] shows it with each
// payment. All members return the same address until operators retire its key, and then a new address. The members
// watch every address for ever.
func (w Wallet) Address(ctx context.Context, label string) (string, error) {
	if label == "" || len(label) > treasury.MaxLabel {
		return "", fmt.Errorf("a label has 1 to %d bytes, not %d", treasury.MaxLabel, len(label))
	}
	address, err := w.funds.Wallet().NewAddress(ctx, "", label)
	return address.Text, err
}

// A Balance describes the UTXOs from which payouts are paid. Bonds and a pool's funds are not among them. Spendable,
// Immature and Reserved add up to the value of the unspent outputs in the blocks up to Height.
type Balance struct {
	Height    bitcoin.Height
	Spendable bitcoin.Sat // in outputs with enough confirmations that no payment has reserved
	Immature  bitcoin.Sat // in deposits with fewer than 6 confirmations, and coinbases with fewer than 100
	Reserved  bitcoin.Sat // in the inputs of unconfirmed payments, including their change
	Queued    bitcoin.Sat // the total of approved payouts that are not in any transaction yet
}

// Balance returns the balance at the newest block that the federation has read.
func (w Wallet) Balance(ctx context.Context) (Balance, error) {
	b, err := w.funds.Wallet().Balance(ctx)
	return Balance{b.Height, b.Spendable, b.Immature, b.Reserved, b.Queued}, err
}

// An Order asks the federation to pay.
type Order struct {
	// PayoutID is the payout's permanent unique name, in 1 to 64 printable ASCII characters. Each payout ID is paid at
	// most once.
	PayoutID string

	// Payees holds up to 3,225 different addresses. Each gets its exact amount, because the federation pays the fee.
	Payees []Payee

	// Rest is an address that gets the wallet's remaining balance, or empty.
	Rest string

	// Context passes up to 16 KiB to the validators as [Request.Context].
	Context []byte
}

// A Payee is an amount for an address.
type Payee struct {
	Address string
	Amount  bitcoin.Sat
}

// Pay approves an order for this member. It returns when t members have approved, and the payout is queued. The
// federation then pays as soon as it has the funds, and bumps the fee until the transaction confirms.
//
// A member with [Config.ValidateSpends] votes for whatever its validator approves, so among such members one call is
// enough. Every other member approves only by calling Pay with an equal order. Config.Limits apply in both cases.
//
// It is always safe to repeat the call: if the order was accepted before, Pay returns its status. The error wraps
// [ErrPayoutIDUsed] if the payout ID belongs to a different or a cancelled payout, and [ErrRefused] if the members
// have voted no. An order that exceeds this member's own limits fails at once, but t other members can still pay it.
// A retry after that error must therefore keep the payout ID, or the payees may be paid twice.
func (w Wallet) Pay(ctx context.Context, order Order) (Payout, error) {
	list, err := order.list(w.network)
	if err != nil {
		return Payout{}, err
	}
	payout, err := w.funds.Payouts().Pay(ctx, list, order.Context)
	return newPayout(payout), err
}

func (o Order) list(networkName string) (list bitcoin.PayoutList, _ error) {
	network, err := bitcoin.ParseNetwork(networkName)
	if err != nil {
		return list, err
	}
	if o.PayoutID == "" {
		return list, fmt.Errorf("%w: the order has no payout ID", bitcoin.ErrFormat)
	}
	payees := make([]bitcoin.Payee, len(o.Payees))
	numbers := make(map[string]int, len(o.Payees)) // by script
	for i, payee := range o.Payees {
		payees[i].Amount = payee.Amount
		if payees[i].Script, err = bitcoin.ParseDefinedAddress(network, payee.Address); err != nil {
			return list, fmt.Errorf("payee %d: %w", i+1, err)
		}
		// The whole list is checked only after it has been sorted, so that error could not name the payee.
		if _, err := bitcoin.NewPayoutList(network, "", payees[i:i+1]); err != nil {
			return list, fmt.Errorf("payee %d, %s: %w", i+1, payee.Address, err)
		}
		script := string(payees[i].Script)
		if first, seen := numbers[script]; seen {
			return list, fmt.Errorf("%w: payees %d and %d are both %s; add up their amounts",
				bitcoin.ErrDuplicatePayee, first, i+1, payee.Address)
		}
		numbers[script] = i + 1
	}
	var rest []byte
	if o.Rest != "" {
		if rest, err = bitcoin.ParseDefinedAddress(network, o.Rest); err != nil {
			return list, fmt.Errorf("the address in Rest: %w", err)
		}
	}
	return bitcoin.NewPayoutListWithRest(network, o.PayoutID, payees, rest)
}

// A Payout is the status of an order that the members have accepted.
type Payout struct {
	ID    string
	State PayoutState

	// Cancellation is empty unless the members have approved [Wallet.Cancel].
	Cancellation Cancellation

	// TxIDs lists the transactions that pay the order; a large order needs several. Each fee bump changes a txid, so
	// rely on a txid only when the payout is confirmed.
	TxIDs []chainhash.Hash

	// Waits explains what keeps the payout from being confirmed.
	Waits []Wait
}

// A PayoutState is the progress of a payout.
type PayoutState string

// The states of a payout. A reorganisation can undo PayoutConfirmed. All later states are final.
const (
	PayoutQueued     PayoutState = "queued"      // no transaction exists yet
	PayoutPaying     PayoutState = "paying"      // a transaction exists, and some payee is not yet in a block
	PayoutConfirmed  PayoutState = "confirmed"   // all payees are in blocks
	PayoutPaid       PayoutState = "paid"        // these blocks have 100 confirmations
	PayoutPartlyPaid PayoutState = "partly_paid" // operators have cancelled the payout after some payees were paid
	PayoutCancelled  PayoutState = "cancelled"   // operators have cancelled the payout, and nobody was paid
)

// Payout returns the status of the payout with the given ID, or [ErrUnknownPayout].
func (w Wallet) Payout(ctx context.Context, id string) (Payout, error) {
	payout, err := w.funds.Payouts().Payout(ctx, id)
	return newPayout(payout), err
}

// Await waits until the payout with the given ID exists and meets a condition, and returns its status. If ctx ends or
// the member stops first, it returns the last status together with the error.
func (w Wallet) Await(ctx context.Context, id string, condition func(Payout) bool) (Payout, error) {
	var last funds.Payout
	for {
		var err error
		last, err = w.funds.Payouts().NextPayout(ctx, id, last)
		if payout := newPayout(last); err != nil || condition(payout) {
			return payout, err
		}
	}
}

func newPayout(p funds.Payout) Payout {
	if p.Number == 0 {
		return Payout{}
	}
	payout := Payout{ID: p.ID, State: PayoutState(p.State.String()), Cancellation: Cancellation(p.Cancellation)}
	payout.Waits = protocols.Map(p.Waits, newWait)
	for _, part := range p.Parts {
		if part.State != treasury.Cancelled && !slices.Contains(payout.TxIDs, part.TxID) {
			payout.TxIDs = append(payout.TxIDs, part.TxID)
		}
	}
	return payout
}

// Unconfirmed returns the newest transaction of each payment that waits for a block, including sweeps, bond transitions
// and paydays. It has its signatures if this member has them. The members broadcast these transactions by themselves.
func (w Wallet) Unconfirmed(ctx context.Context) ([]*wire.MsgTx, error) {
	payments, err := w.funds.Wallet().Payments(ctx)
	var txs []*wire.MsgTx
	for _, p := range payments {
		if !p.State.IsUnconfirmed() {
			continue
		}
		if p.Tx != nil && p.Tx.TxHash() == p.Newest().TxID {
			txs = append(txs, p.Tx.Copy())
		} else {
			txs = append(txs, p.Newest().Tx.Copy())
		}
	}
	return txs, err
}

// A LedgerEntry is one row of the ledger. Rows are only ever appended: a reorganisation adds a row with the opposite
// amounts. For each account, In - Out - Fee adds up to the value of its unspent outputs. Change is neither in nor out.
type LedgerEntry struct {
	Number  uint64 // counts from 1, and is the same at all members
	Account string // "treasury", "bonds", "hub", or the name of one of Config.WalletModules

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
