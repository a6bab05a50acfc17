package poolstate

import (
	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/protocols/module"
)

// An Overview is an immutable snapshot of what the pool owes and is paying. The ledger has what it has already paid.
type Overview struct {
	Revision   uint64 // see [Reactor.Revision]
	LedgerRows uint64 // the ledger's length

	// Height and Time identify the last block that the overview covers. Time is in Unix seconds, and is 0 until the
	// members have recorded a block.
	Height bitcoin.Height
	Time   int64

	Balances *Balances
	UTXOs    map[wire.OutPoint]pool.State
	Splits   map[wire.OutPoint]Split // by coinbase output
	Schedule Schedule

	IsClosing   bool // see [Module.IsClosing]
	HasCanceled bool // a reward is undecided because its payday was canceled

	// Paydays lists the paydays that are proposed, being paid or recently canceled. It leaves out their heights and
	// confirmed transactions, which are in the ledger.
	Paydays []RecentPayday

	// Mined contains the transactions of the pool's payments that have confirmed, but aren't final yet.
	Mined map[chainhash.Hash]*wire.MsgTx
}

// A PaydayState describes how far a payday has progressed.
type PaydayState string

// Payday states.
const (
	StateProposed PaydayState = "proposed"
	StatePaying   PaydayState = "paying" // even if a cancellation is pending
	StatePaid     PaydayState = "paid"
	StateCanceled PaydayState = "canceled" // by the operators, or by a transaction that spent its funds
)

// A RecentPayday is a payday and its progress.
type RecentPayday struct {
	Proposal module.ProposalID
	State    PaydayState
	Payees   int
	Amount   bitcoin.Sat // including fees

	// Payment is the fan-out's payment, or 0 if the payday is proposed or paid.
	Payment wallet.PaymentID

	// Height is where the fan-out confirmed, or 0. TxIDs starts with the fan-out, and has the latest version of each
	// unconfirmed transaction.
	Height bitcoin.Height
	TxIDs  []chainhash.Hash
}

// Revision returns a number that increases whenever the [Overview] changes.
func (r *Reactor) Revision() uint64 { return r.state.revision + r.numRedistributions }

// Overview returns the current overview.
func (r *Reactor) Overview() Overview {
	o := r.state.overview()
	o.Revision = r.Revision()
	for _, d := range r.redistributions {
		if split, ok := o.Splits[d.reward]; ok && split.Table == d.table {
			split.Redistributed = &d.portions
			o.Splits[d.reward] = split
		}
	}
	return o
}

// overview returns the part of the overview that comes from the replicated state.
func (m *Module) overview() Overview {
	o := Overview{
		LedgerRows: m.wallet.Head().Rows,
		Balances:   m.Balances(),
		UTXOs:      make(map[wire.OutPoint]pool.State),
		Splits:     make(map[wire.OutPoint]Split),
		Schedule:   m.schedule(),
		IsClosing:  m.closing,
		Mined:      make(map[chainhash.Hash]*wire.MsgTx),
	}
	o.Height, _ = m.chain.Tip()
	_, o.Time, _ = m.chain.Header(o.Height) // the tip always has a header

	for _, w := range m.rewards.All() {
		if split, ok := m.splitOf(w); ok {
			o.Splits[w.outPoint] = split
			o.HasCanceled = o.HasCanceled || (split.State == pool.Undecided && w.canceled != noTable)
		}
	}

	hasBatches := make(map[module.ProposalID]bool)
	for _, r := range m.records.All() {
		if _, exists := m.unspent(r.outPoint); exists {
			o.UTXOs[r.outPoint] = r.state
			hasBatches[r.payday] = hasBatches[r.payday] || r.state == pool.Batch
		}
	}

	unconfirmed := make(map[module.ProposalID][]chainhash.Hash)
	for payment := range m.wallet.Payments() {
		switch {
		case payment.Owner != Name:
		case payment.State == wallet.Confirmed:
			o.Mined[payment.Mined().TxID] = payment.Mined().Tx
		case payment.State == wallet.Pending && !payment.Newest().Cancels:
			id := noteOf(payment.Newest()).payday
			unconfirmed[id] = append(unconfirmed[id], payment.Newest().TxID)
		}
	}

	for _, p := range m.paydays.All() {
		if state, ok := m.paydayState(p, hasBatches[p.proposal]); ok {
			o.Paydays = append(o.Paydays, RecentPayday{
				Proposal: p.proposal,
				State:    state,
				Payees:   p.count,
				Amount:   p.amount,
				Payment:  p.payment,
				TxIDs:    unconfirmed[p.proposal],
			})
		}
	}
	return o
}

// paydayState returns a payday's state, or false if it has been paid or has ended in some other way. hasBatches is true
// if any of its batch outputs is unspent.
func (m *Module) paydayState(p payday, hasBatches bool) (PaydayState, bool) {
	payment, isOpen := m.wallet.Payment(p.payment)
	switch {
	case p.proposal == m.openProposal:
		return StateProposed, true
	case hasBatches:
		return StatePaying, true
	case !isOpen:
		return "", false
	case payment.State == wallet.Confirmed:
		return StateCanceled, payment.Mined().Cancels
	case payment.State == wallet.Conflicted:
		return StateCanceled, true
	default:
		return StatePaying, true
	}
}
