package treasury

import (
	"iter"
	"slices"

	"github.com/btcsuite/btcd/chainhash/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/modules/wallet"
	"github.com/frostfed/frostfed/protocols/module"
)

// A State tells how far a payout, or a part of it, has come.
type State uint8

// The states. Paid and all later states are final.
const (
	Queued     State = iota + 1 // no transaction pays any row
	Paying                      // a transaction exists, and some row is not in a block
	Confirmed                   // every row is in a block, and some block is less than 100 deep
	Paid                        // every row is 100 deep
	PartlyPaid                  // some rows are 100 deep, and Drop has cancelled the other rows
	Cancelled                   // no row was paid, or ever will be
	Expired                     // the last height passed before the payout began; its reference is free again
)

// String returns the name of the state in snake_case.
func (s State) String() string {
	names := [...]string{"unknown", "queued", "paying", "confirmed", "paid", "partly_paid", "cancelled", "expired"}
	if int(s) >= len(names) {
		s = 0
	}
	return names[s]
}

// IsFinal reports whether the state will never change.
func (s State) IsFinal() bool { return s >= Paid }

// A Payout is the status of a list or a PSBT that the members have accepted.
type Payout struct {
	// Number counts the accepted payouts from 1.
	Number    uint64
	Reference string
	State     State

	// ID is the ID of the list, or the txid of the newest PSBT with this reference.
	ID     [32]byte
	IsPSBT bool

	// Request is the request that was decided, and Author is the member that opened it.
	Request module.RequestID
	Author  module.MemberID

	// Rows is the number of payees. They are numbered from 0 in the order of the list's Payees, and the rest comes
	// last. A PSBT counts as one row.
	Rows int

	// Amount is the sum of the rows, without the row that gets the remaining balance. Queued is the share of it that no
	// payment holds.
	Amount, Queued bitcoin.Sat
	HasRest        bool

	LastHeight bitcoin.Height

	// Dropped is true once Drop was decided. Parts that had begun may be paid all the same (T8).
	Dropped bool

	// Parts lists the rows that have left the queue, in the order in which they left.
	Parts []Part
}

// A Part is a range of a payout's rows that one payment pays.
type Part struct {
	// The part holds the rows from From up to, but not including, To.
	From, To int

	// State is Paying, Confirmed, Paid or Cancelled.
	State State

	// Amount is what the rows get. For the rest it is what the transaction TxID pays.
	Amount bitcoin.Sat

	Payment wallet.PaymentID

	// TxID is the transaction that pays the rows: the attempt that is in a block, or else the newest such attempt. A
	// fee bump changes it until the part is Confirmed. Height is its block, or 0. Both are zero if the part is
	// Cancelled.
	TxID   chainhash.Hash
	Height bitcoin.Height
}

// PayoutChanged is emitted at the end of each entry that has accepted a payout or changed its status, also by a fee
// bump or a reorganisation.
type PayoutChanged struct{ Payout Payout }

// A Balance divides up the treasury's unspent outputs: Confirmed, Immature and Reserved add up to their value.
type Balance struct {
	// Confirmed is in outputs that are deep enough to be spent, and that no payment holds.
	Confirmed bitcoin.Sat

	// Immature is in outputs that are not yet deep enough.
	Immature bitcoin.Sat

	// Reserved is in outputs that open payments hold. Change is the share of it that they will pay back.
	Reserved, Change bitcoin.Sat

	// Queued is the sum of the rows that wait for a payment, without any rest. It can exceed all other fields.
	Queued bitcoin.Sat
}

// Balance returns the treasury's balance. Its time grows with the number of unspent outputs.
func (m *Module) Balance() Balance {
	balance := Balance{Change: m.pendingChange().value, Queued: m.book.queuedAmount}
	for coin := range m.chain.Unspent(Name) {
		if _, isReserved := m.wallet.ReservedBy(coin.OutPoint); isReserved {
			balance.Reserved += coin.Value
		} else if m.wallet.IsMature(coin) {
			balance.Confirmed += coin.Value
		} else {
			balance.Immature += coin.Value
		}
	}
	return balance
}

// Payout returns the status of the payout with a reference. [Reactor.PayoutWaits] tells what it waits for.
func (m *Module) Payout(reference string) (Payout, bool) {
	if p := m.book.find(reference); p != nil {
		return m.status(p), true
	}
	return Payout{}, false
}

// PayoutCount returns the number of payouts that were ever accepted, which is the Number of the newest payout.
func (m *Module) PayoutCount() uint64 { return uint64(len(m.book.all)) }

// Payouts returns the payouts from a Number on, oldest first.
func (m *Module) Payouts(from uint64) iter.Seq[Payout] {
	return func(yield func(Payout) bool) {
		for number := max(from, 1); number <= m.PayoutCount(); number++ {
			if !yield(m.status(m.book.get(number))) {
				return
			}
		}
	}
}

// List returns the list of a payout whose state is not final. The caller must not modify it.
func (m *Module) List(reference string) (bitcoin.PayoutList, bool) {
	return m.book.lists.Get(numberKey(m.book.byReference[reference]))
}

func (m *Module) status(p *payout) Payout {
	status := Payout{
		Number: p.number, Reference: p.reference, ID: p.id, IsPSBT: p.isPSBT, Request: p.request, Author: p.author,
		Rows: p.rows(), Amount: p.amount, Queued: p.queuedAmount, HasRest: p.hasRest, LastHeight: p.lastHeight,
		Dropped: p.dropped,
	}
	rows := make(map[State]int)
	for _, part := range p.parts {
		if part.State == Paying {
			part = m.openPart(p.number, part)
		}
		status.Parts = append(status.Parts, part)
		rows[part.State] += part.To - part.From
	}
	switch {
	case p.expired:
		status.State = Expired
	case rows[Paid] == status.Rows:
		status.State = Paid
	case rows[Paid]+rows[Confirmed] == status.Rows:
		status.State = Confirmed
	case !p.hasEnded() && len(p.parts) == 0:
		status.State = Queued
	case !p.hasEnded():
		status.State = Paying
	case rows[Paid] > 0:
		status.State = PartlyPaid
	default:
		status.State = Cancelled
	}
	return status
}

// openPart adds to a part what the wallet knows about its payment.
func (m *Module) openPart(number uint64, part Part) Part {
	payment, _ := m.wallet.Payment(part.Payment)
	if payment.State == wallet.Confirmed {
		if share, ok := findShare(payment.Mined(), number, part); ok {
			part.State, part.Amount = Confirmed, share.amount
			part.TxID, part.Height = payment.Mined().TxID, payment.Height
			return part
		}
	}
	for _, attempt := range slices.Backward(payment.Attempts) {
		if share, ok := findShare(attempt, number, part); ok {
			part.Amount, part.TxID = share.amount, attempt.TxID
			break
		}
	}
	return part
}
