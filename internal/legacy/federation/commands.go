package federation

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
	"github.com/frostfed/frostfed/internal/policy"
	"github.com/frostfed/frostfed/protocols"
)

// This file has what an operator asks for about payments.

// Errors of commands about payments.
var (
	ErrListUnknown   = hint.New("no such payout list", "'frostfed payouts list' shows them")
	ErrListPaid      = hint.New("a list with this reference was paid already", "'frostfed payouts list' shows which; under another reference list only what is still owed, since every row is paid again")
	ErrListSigned    = hint.New("the payment is signed, and on its way into a block or there already", "it can no longer be taken back")
	ErrTooLarge      = hint.Add(fmt.Errorf("a proposal has at most %d bytes", treasury.MaxPayload), "leave previous transactions out of the PSBT")
	ErrReplacement   = hint.New("this transaction replaces an earlier one, but shares no coin with another version of that, so both could be paid", "compose it with a coin that all versions spend")
	ErrProposalWaits = hint.New("an earlier transaction of this member spends a coin of this one, and the log does not hold it yet", "try again in a moment, or take it back with 'frostfed withdraw'")
	ErrNoPlan        = errors.New("no new transaction would pay this list now")
	ErrNoTip         = hint.New("the chain backend has not reported its best block yet", "'frostfed status' shows why")
)

// RefusedError is returned when this member's own policy refuses its operator's request.
type RefusedError struct{ Verdict policy.Verdict }

func (e *RefusedError) Error() string { return "refused by policy: " + e.Verdict.String() }

// PayoutOptions are the operator's choices for paying a list.
type PayoutOptions struct {
	Key     string            // label or ID of the key to pay from, unless another member named one before; empty: any with enough money
	FeeRate bitcoin.SatPerKWU // 0: as the members estimate; at most twice that counts
	Force   bool              // consent even if this member's policy refuses
}

// AddPayoutList is the operator's consent to pay a list. It takes the place of another list
// with the same reference. Adding a list again can raise the fee rate. It returns the ID
// of the request that shows how far the payment is. Errors are *RefusedError, ErrListPaid and
// those about keys; after a *RefusedError the list is held, and judged again with each block.
func (c *Core) AddPayoutList(now protocols.Time, list bitcoin.PayoutList, o PayoutOptions) (_ RequestID, out Effects, _ error) {
	id, debt := treasury.PayloadID(list.ID()), treasury.PayoutDebt(&list)
	switch paid, ok := c.paidWith(debt); {
	case ok && paid != id:
		return RequestID(debt), out, ErrListPaid
	case c.paid[debt] != nil:
		return RequestID(debt), out, nil
	}
	w := c.wishes[id]
	if w == nil {
		w = &wish{payload: id, debt: debt, kind: KindPayout}
	}
	if o.Key != "" {
		k, err := c.keys.find(o.Key)
		if err != nil {
			return RequestID(debt), out, err
		}
		w.key = k.id
	}
	if w.verdict == standing {
		w.verdict = consent
	} else if w.inherited() || w.verdict.Rule == WithdrawnRule { // since a restore
		w.verdict = policy.Verdict{}
	}
	w.rate, w.force = max(w.rate, o.FeeRate), w.force || o.Force
	c.dropWishes(&out, debt, id) // the newer list takes the place of others
	if c.payloads[id] == nil {
		c.payloads[id] = &payload{kind: fetchPayout, raw: list.Encode(), list: &list}
	}
	if p := c.payloads[id]; !p.wanted {
		p.wanted = true
		c.keepPayload(&out, id)
		out.Out = append(out.Out, PayoutListAdded{List: bitcoin.PayoutID(id), Payees: len(list.Payees), Total: list.Total()})
	}
	if c.wishes[id] == nil {
		c.addWish(&out, w)
	} else {
		c.saveWish(&out, w)
	}
	c.touchLogs()
	c.changedWishes()
	c.judgeWishes(now, &out)
	if w.verdict.Rule != "" && !w.verdict.Allow && !w.asked.pending() { // judged, and not only waiting
		return RequestID(debt), out, &RefusedError{w.verdict}
	}
	return RequestID(debt), out, nil
}

// paidWith returns the list with which a debt was paid, if a block holds the payment.
func (c *Core) paidWith(debt treasury.DebtID) (treasury.PayloadID, bool) {
	if p := c.paid[debt]; p != nil {
		return p.settled.Payload, true
	}
	for l := range c.logs() {
		for _, a := range l.state.Attempts(debt) {
			if l.confirmedAt(a) != 0 {
				return a.Payload, true
			}
		}
	}
	return treasury.PayloadID{}, false
}

// RemovePayoutList takes the operator's consent back. If a transaction is under way already, it
// may still confirm; once it is signed, this returns ErrListSigned.
func (c *Core) RemovePayoutList(id bitcoin.PayoutID) (out Effects, _ error) {
	w := c.wishes[treasury.PayloadID(id)]
	if w == nil || w.kind != KindPayout {
		return out, ErrListUnknown
	}
	if c.paying(w) {
		return out, ErrListSigned
	}
	c.dropWish(&out, w)
	return out, nil
}

// paying reports whether a signed transaction is on its way.
func (c *Core) paying(w *wish) bool {
	for l := range c.logs() {
		for _, a := range l.state.Attempts(w.debt) {
			if p := l.payments[a.TxID]; a.Payload == w.payload && (a.Signed || p != nil && p.signatures != nil) {
				return true
			}
		}
	}
	return false
}

// WithdrawTransaction takes the operator's consent to a transaction back. If this member proposed
// it, the others take theirs back as well. Errors are ErrRequestUnknown and, once it is signed,
// ErrListSigned.
func (c *Core) WithdrawTransaction(now protocols.Time, id RequestID) (out Effects, _ error) {
	versions := slices.DeleteFunc(c.sortedWishes(), func(w *wish) bool { return w.debt != treasury.DebtID(id) || w.kind != KindTransaction })
	if len(versions) == 0 {
		return out, ErrRequestUnknown
	}
	if slices.ContainsFunc(versions, c.paying) {
		return out, ErrListSigned
	}
	for _, w := range versions {
		w.asked = externalNotAsked // an answer of the command that is still to come changes nothing
		c.settleVerdict(now, &out, w, policy.Verdict{Rule: WithdrawnRule, Reason: "the operator of this member took its consent back"}, 0)
	}
	return out, nil
}

// PayoutList returns a list that this member holds, or false: also one that only others added.
func (c *Core) PayoutList(id bitcoin.PayoutID) (bitcoin.PayoutList, bool) {
	if p := c.payloads[id]; p != nil && p.list != nil {
		return *p.list, true
	}
	return bitcoin.PayoutList{}, false
}

// PlanPayout returns the transaction by which a list would be paid now, and changes nothing.
func (c *Core) PlanPayout(list bitcoin.PayoutList, o PayoutOptions) (*bitcoin.Spend, error) {
	l := c.acting.log
	if l == nil {
		return nil, ErrNotMember
	}
	if l.anchor() == (treasury.Block{}) {
		return nil, ErrNoTip
	}
	var key KeyID
	if o.Key != "" {
		k, err := c.keys.find(o.Key)
		if err != nil {
			return nil, err
		}
		key = k.id
	}
	if _, paid := c.paidWith(treasury.PayoutDebt(&list)); paid {
		return nil, ErrListPaid
	}
	if v := policy.Payout(c.cfg.Policy, c.network, &list, c.ours); !v.Allow {
		return nil, &RefusedError{v}
	}
	v := l.sight(l.anchor())
	v.extra = &list
	spend, err := l.state.Preview(l.anchor(), v, treasury.Consent{Kind: treasury.Payout, Debt: treasury.PayoutDebt(&list), Payload: treasury.PayloadID(list.ID()),
		Key: key, Wish: o.FeeRate})
	switch {
	case errors.Is(err, treasury.ErrFunds):
		return nil, &RefusedError{policy.Verdict{Rule: policy.FundsMissing, Reason: v.scarce()}}
	case err != nil:
		return nil, fmt.Errorf("%w: %w", ErrNoPlan, err)
	}
	return spend, nil
}

// SignTransaction proposes to sign a transaction that was composed elsewhere. If it spends a
// coin of an earlier proposal of this member that is not settled, it takes the place of that.
func (c *Core) SignTransaction(now protocols.Time, name string, psbt []byte, force bool) (_ RequestID, out Effects, _ error) {
	k, err := c.keys.find(name)
	if err != nil {
		return RequestID{}, out, err
	}
	l := k.era.log
	if l == nil || l.anchor() == (treasury.Block{}) {
		return RequestID{}, out, ErrNoTip
	}
	id, err := l.proposeTransaction(now, &out, k, psbt, force)
	return id, out, err
}

// unlogged returns a proposal of this member's operator that spends a coin of tx and that the log does not hold yet, or nil.
func (l *log) unlogged(tx *wire.MsgTx) *wish {
	if l != l.core.acting.log {
		return nil // it only moves late coins, and members propose that as often as it takes
	}
	return protocols.Find(l.core.sortedWishes(), func(w *wish) bool {
		p := l.core.payloads[w.payload]
		return p != nil && p.foreign != nil && p.wanted && !w.over() && !l.claimed(w) && treasury.SharesInput(p.foreign.Tx(), tx)
	})
}

// proposeTransaction names a transaction in a log, and consents to it.
func (l *log) proposeTransaction(now protocols.Time, out *Effects, k *key, psbt []byte, force bool) (RequestID, error) {
	packet, err := bitcoin.DecodePSBT(psbt)
	if err != nil {
		return RequestID{}, err
	}
	raw, err := packet.Bytes()
	if err != nil {
		return RequestID{}, err
	}
	if len(raw) > treasury.MaxPayload/2 {
		return RequestID{}, ErrTooLarge
	}
	if debt, ok := l.paidBy(packet.Tx().TxHash()); ok {
		return RequestID(debt), nil
	}
	f := &treasury.Foreign{Key: k.id, Born: l.anchor().Height, PSBT: raw}
	var same *treasury.Foreign
	for _, d := range l.state.Debts() {
		if w := l.core.wishFor(d.ID); w != nil && w.verdict.Rule == WithdrawnRule && len(l.state.Attempts(d.ID)) == 0 {
			continue // the log is about to forget it, and then nothing can take its place
		}
		for _, claim := range d.Claims {
			switch p := l.core.payloads[claim.Payload]; {
			case p == nil || p.foreign == nil || claim.Author != l.era.index:
			case p.foreign.Tx().TxHash() == packet.Tx().TxHash():
				same = cmp.Or(same, p.foreign)
			case treasury.SharesInput(p.foreign.Tx(), packet.Tx()):
				f.Replaces = d.ID
			}
		}
	}
	// Else it would become a request of its own, and be paid beside an earlier version.
	if w := l.unlogged(packet.Tx()); w != nil && same == nil {
		switch pending := l.core.payloads[w.payload].foreign; {
		case pending.Tx().TxHash() == packet.Tx().TxHash():
			same = pending
		case l.state.Debt(w.debt) == nil:
			return RequestID{}, ErrProposalWaits
		default:
			f.Replaces = w.debt
		}
	}
	if f, err = treasury.DecodeForeign(cmp.Or(same, f).Encode()); err != nil {
		return RequestID{}, err
	}
	if errors.Is(l.state.Replaces(f, l.whole()), treasury.ErrInvalid) {
		return RequestID{}, ErrReplacement
	}
	w := &wish{payload: f.ID(), debt: f.Debt(), kind: KindTransaction, force: force}
	if old := l.core.wishes[w.payload]; old != nil && old.verdict.Allow {
		return RequestID(old.debt), nil // the same once more changes nothing
	}
	known := l.core.payloads[w.payload]
	l.core.payloads[w.payload] = &payload{kind: fetchTransaction, raw: f.Encode(), foreign: f, wanted: true}
	if v, _ := l.core.judge(w); !v.Allow {
		if l.core.payloads[w.payload] = known; known == nil {
			delete(l.core.payloads, w.payload)
		}
		return RequestID{}, &RefusedError{v}
	}
	l.core.dropWishes(out, w.debt, w.payload)
	l.core.keepPayload(out, w.payload)
	l.core.addWish(out, w)
	l.core.judgeWishes(now, out)
	return RequestID(w.debt), nil
}
