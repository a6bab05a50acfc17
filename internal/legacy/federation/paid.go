package federation

import (
	"encoding/hex"
	"slices"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
)

// paidDebt is the permanent record of a debt that was paid.
type paidDebt struct {
	settled treasury.Settled // its height is 0 if this member's chain no longer holds the payment
	order   uint64
}

func (d *paidDebt) kind() Kind {
	if d.settled.Title.Payees > 0 && d.settled.Payload == treasury.PayloadID(d.settled.Debt) {
		return KindPayday
	}
	if d.settled.Title.Payees == 0 {
		return KindTransaction
	}
	return KindPayout
}

// paidBy returns the debt that a transaction pays, if a block holds it.
func (l *log) paidBy(txid chainhash.Hash) (treasury.DebtID, bool) {
	if a := l.state.Attempt(txid); a != nil {
		return a.Debt, l.confirmedAt(a) != 0
	}
	for debt, d := range l.core.paid {
		if d.settled.TxID == txid && d.settled.Height != 0 {
			return debt, true
		}
	}
	return treasury.DebtID{}, false
}

// reportPaid tells of payments that a block held before this member heard of them: newBlock cannot.
func (l *log) reportPaid(out *Effects, before *treasury.State) {
	for _, a := range l.state.Live() {
		if at := l.confirmedAt(a); at != 0 && before.Attempt(a.TxID) == nil && !l.inherited(a) {
			out.Out = append(out.Out, RequestConfirmed{Request: RequestID(a.Debt), TxID: a.TxID, Height: at})
		}
	}
}

// archiveSettled notes for ever how a log paid debts, and drops what was wanted for them. It tells of those that were
// paid and settled while this member was away.
func (l *log) archiveSettled(out *Effects, before *treasury.State) {
	history := l.state.History()
	for _, s := range history[min(l.archived, len(history)):] {
		if l.core.paid[s.Debt] != nil {
			continue
		}
		d := &paidDebt{settled: s, order: uint64(len(l.core.paid))}
		l.core.paid[s.Debt] = d
		l.core.savePaid(out, d)
		if before.Attempt(s.TxID) == nil {
			out.Out = append(out.Out, RequestConfirmed{Request: RequestID(s.Debt), TxID: s.TxID, Height: s.Height})
		}
		if d.kind() == KindPayday {
			l.bookPayday(out, s)
		}
		l.core.dropWishes(out, s.Debt, treasury.PayloadID{})
	}
	l.archived = len(history)
}

// comparePaid looks for payments of settled debts in a block. Those that stood at its height or above
// are compared again when a reorganisation replaced so many blocks, or the chain is read again.
func (c *Core) comparePaid(out *Effects, height bitcoin.Height, block *wire.MsgBlock) {
	open := slices.DeleteFunc(c.sortedPaid(), func(d *paidDebt) bool { return d.settled.Height != 0 && d.settled.Height < height })
	if len(open) == 0 {
		return
	}
	here := make(map[chainhash.Hash]bool, len(block.Transactions))
	for _, tx := range block.Transactions {
		here[tx.TxHash()] = true
	}
	for _, d := range open {
		request, txid, before := RequestID(d.settled.Debt), d.settled.TxID, d.settled.Height
		switch {
		case here[txid] && before != height:
			d.settled.Height = height
			out.Out = append(out.Out, RequestConfirmed{Request: request, TxID: txid, Height: height})
		case !here[txid] && before == height:
			d.settled.Height = 0
			out.Out = append(out.Out, RequestUndone{Request: request, TxID: txid, Height: height})
		default:
			continue
		}
		c.savePaid(out, d)
	}
}

func (d *paidDebt) form(f *codec.Codec) {
	s, kind, reference := &d.settled, d.kind(), []byte(d.settled.Title.Reference)
	f.Const(recordVersion)
	codec.Int(f, 1, &kind)
	f.Fixed(s.Payload[:], s.TxID[:])
	codec.Int(f, 4, &s.Height)
	codec.Int(f, 8, &d.order)
	codec.Int(f, 4, &s.Title.Payees)
	codec.Int(f, 8, &s.Paid)
	if f.Rest(&reference); f.Reading() {
		s.Title.Reference = string(reference)
	}
}

func (c *Core) savePaid(out *Effects, d *paidDebt) {
	c.save(out, "q/"+hex.EncodeToString(d.settled.Debt[:]), d.form)
}
