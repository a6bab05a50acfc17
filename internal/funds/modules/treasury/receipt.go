package treasury

import (
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
)

// A Receipt identifies the confirmed output that pays one row (spec treasury-14).
type Receipt struct {
	Row int
	bitcoin.Payee

	OutPoint wire.OutPoint
	Height   bitcoin.Height

	// Fee is the row's share of the transaction's fee.
	Fee bitcoin.Sat

	// Entry is the index of the row's ledger entry among those of its transaction.
	Entry int
}

// A paidRow is the part of a Receipt that can only be read from the transaction.
type paidRow struct {
	row, entry int
	output     uint32
	fee        bitcoin.Sat
}

func (r *paidRow) layout(c *codec.Codec) {
	codec.Int(c, 2, &r.row, &r.entry)
	codec.Number(c, &r.output)
	codec.Number(c, &r.fee)
}

// Receipts returns the receipts for one of the Parts of a payout, in the order of its rows. There are none unless the
// part is Confirmed, or became Paid under version 3 or later.
func (m *Module) Receipts(status Payout, part Part) []Receipt {
	paid := m.payouts.get(status.Number).paid
	if part.State == Confirmed {
		payment, _ := m.wallet.Payment(part.Payment) // see openPart
		paid = m.paidRows(payment.Mined(), status.Number)
	}

	var receipts []Receipt
	list, _ := m.List(status.ID) // A payout with paid rows always has its list.
	for _, r := range paid {
		if part.From <= r.row && r.row < part.To {
			receipts = append(receipts, Receipt{
				Row:      r.row,
				Payee:    payeeAt(list, r.row, part.Amount),
				OutPoint: wire.OutPoint{Hash: part.TxID, Index: r.output},
				Height:   part.Height,
				Fee:      r.fee,
				Entry:    r.entry,
			})
		}
	}
	return receipts
}

// payeeAt returns one of a list's rows. rest is the amount that its remaining-balance row was paid.
func payeeAt(list bitcoin.PayoutList, row int, rest bitcoin.Sat) bitcoin.Payee {
	if row < len(list.Payees) {
		return list.Payees[row]
	}
	return bitcoin.Payee{Script: list.Rest, Amount: rest}
}

// paidRows returns the rows of one payout that an attempt of an open payment pays. Identical outputs, and the satoshis
// left over from dividing the fee, go to the rows in the order of the attempt's note.
func (m *Module) paidRows(a wallet.Attempt, number uint64) []paidRow {
	portions := noteOf(a).portions
	var rows bitcoin.Sat
	for _, s := range portions {
		rows += bitcoin.Sat(s.to - s.from)
	}

	var paid []paidRow
	fee := a.Fee()
	claimed := make([]int, len(a.Tx.TxOut)) // how many rows have an output that equals this one
	for entry, s := range portions {
		list, _ := m.List(m.payouts.get(s.number).id)
		for row := s.from; row < s.to; row++ {
			payee := payeeAt(list, row, s.amount)
			first, _ := slices.BinarySearchFunc(a.Tx.TxOut, wire.NewTxOut(int64(payee.Amount), payee.Script), byBIP69)
			share := (fee + rows - 1) / rows
			if s.number == number {
				paid = append(paid, paidRow{row: row, entry: entry, output: uint32(first + claimed[first]), fee: share})
			}
			claimed[first]++
			fee -= share
			rows--
		}
	}
	return paid
}
