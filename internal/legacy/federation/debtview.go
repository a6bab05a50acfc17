package federation

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/legacy/dkg"
	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
	"github.com/frostfed/frostfed/internal/policy"
	"github.com/frostfed/frostfed/protocols"
)

// A request is what people ask about: a payout, a transaction or a message, from the moment
// somebody wanted it until it is settled.

// RequestID names a request: the debt of a payout or transaction, or the tagged hash of a
// message with its proposer.
type RequestID [32]byte

func (id RequestID) String() string { return fmt.Sprintf("%x", id[:]) }

// Kind is the kind of a request.
type Kind uint8

// The kinds of requests.
const (
	KindPayout      Kind = Kind(treasury.Payout)      // a payout list
	KindTransaction Kind = Kind(treasury.Transaction) // a transaction composed elsewhere, as PSBT
	KindMessage     Kind = 3                          // a message under our own tag, never a transaction
	KindPayday      Kind = Kind(treasury.Payday)      // what miners own of a pool's coins
)

func (k Kind) String() string {
	switch k {
	case KindPayout:
		return "payout"
	case KindTransaction:
		return "transaction"
	case KindMessage:
		return "message"
	case KindPayday:
		return "payday"
	}
	return "unknown"
}

// State is the progress of a request.
type State string

// The states of a request.
const (
	StateWaiting   State = "waiting"   // for more members to consent
	StateRefused   State = "refused"   // this member's policy says no; enough others may still agree
	StateApproved  State = "approved"  // t members consent; it waits for coins or signatures
	StateSigned    State = "signed"    // signatures are complete; a transaction is on its way
	StateConfirmed State = "confirmed" // a block of this member's chain holds it
	StateExpired   State = "expired"   // too old, and not signed
	StateWithdrawn State = "withdrawn" // the operator of this member took its consent back
	StateReplaced  State = "replaced"  // of a payout list: a block holds the payment of another one with its reference
)

// Errors of questions about requests.
var (
	ErrRequestUnknown = hint.New("no such request", "'frostfed requests' shows them")
	ErrRequestAmbig   = hint.New("more than one request matches", "give more digits of the ID")
)

// RequestView describes a request to the operator. Of a payout it describes one list: members may want different ones
// with the same reference, and these share the ID.
type RequestView struct {
	ID         RequestID
	Kind       Kind
	State      State
	Waits      string           // for what, in a sentence; empty: nothing that is known
	Proposer   protocols.NodeID // who named it first; empty if that is not known any longer
	Own        bool             // this member consents to it; true of all that was paid
	Needed     int              // members that must consent to a payment; 0 once it is settled
	Verdicts   []MemberVerdict  // in order of index; those that are known
	Suite      dkg.Suite
	PublicKey  []byte // nil for a key that this member does not have, or before coins are chosen
	KeyLabel   string
	TxID       chainhash.Hash    // that pays it, as far as is known
	List       bitcoin.PayoutID  // of a payout
	Title      treasury.Title    // of a payout or payday
	Payees     []bitcoin.Payee   // of a transaction, until it is settled: outputs that leave the federation
	Message    []byte            // of a message
	Paid       bitcoin.Sat       // to others than the federation
	Fee        bitcoin.Sat       // 0: not known
	Inputs     []wire.OutPoint   // of the transaction, until it is settled
	FeeRate    bitcoin.SatPerKWU // of it; 0: not known
	Born       bitcoin.Height    // of the chain when a payment was proposed; 0: not known, or settled
	Signatures [][]byte
	Tx         []byte // signed
	Height     bitcoin.Height
	Depth      int // confirmations
}

// MemberVerdict is the word of one member about a request.
type MemberVerdict struct {
	Member  protocols.NodeID
	Verdict policy.Verdict
}

// Requests lists all requests: settled ones, debts, messages, each in order.
func (c *Core) Requests() []RequestView { return c.requests("") }

// requests lists those whose ID begins with a prefix.
func (c *Core) requests(prefix string) (out []RequestView) {
	for _, id := range c.debts() {
		if strings.HasPrefix(RequestID(id).String(), prefix) {
			out = append(out, c.debtView(id))
		}
	}
	for _, m := range c.sortedMessages() {
		if strings.HasPrefix(m.id.String(), prefix) {
			out = append(out, c.messageView(m))
		}
	}
	return out
}

// Request returns one request by the beginning of its ID.
func (c *Core) Request(prefix string) (RequestView, error) {
	if len(prefix) < minPrefix {
		return RequestView{}, ErrRequestUnknown
	}
	return protocols.Only(c.requests(strings.ToLower(prefix)), ErrRequestUnknown, ErrRequestAmbig)
}

// abbreviates reports whether an operator means an ID by its first digits.
func abbreviates(prefix string, id fmt.Stringer) bool {
	return len(prefix) >= minPrefix && strings.HasPrefix(id.String(), strings.ToLower(prefix))
}

// debts lists all debts that this member knows, or those of some kinds: the oldest settled ones first.
func (c *Core) debts(kinds ...Kind) []treasury.DebtID {
	seen := make(map[treasury.DebtID]bool)
	var out []treasury.DebtID
	add := func(id treasury.DebtID, kind Kind) {
		if !seen[id] && (len(kinds) == 0 || slices.Contains(kinds, kind)) {
			seen[id], out = true, append(out, id)
		}
	}
	for _, p := range c.sortedPaid() {
		add(p.settled.Debt, p.kind())
	}
	for _, w := range c.sortedWishes() {
		add(w.debt, w.kind)
	}
	for l := range c.logs() {
		for _, d := range l.state.Debts() {
			add(d.ID, Kind(d.Kind))
		}
	}
	return out
}

func (c *Core) sortedPaid() []*paidDebt {
	return slices.SortedFunc(maps.Values(c.paid), func(a, b *paidDebt) int {
		return cmp.Or(cmp.Compare(a.order, b.order), bytes.Compare(a.settled.Debt[:], b.settled.Debt[:]))
	})
}

// debtView describes a debt by the payload that its payment has, or that this member wants.
func (c *Core) debtView(id treasury.DebtID) RequestView {
	if p := c.paid[id]; p != nil {
		return c.paidView(p)
	}
	var d *treasury.Debt
	l := c.home(id)
	if l != nil {
		d = l.state.Debt(id)
	}
	var shown treasury.PayloadID
	if w := c.wishFor(id); w != nil {
		shown = w.payload
	} else if d != nil && d.Due() {
		shown = d.Chosen
	} else if d != nil {
		shown = d.Claims[0].Payload
	}
	v := c.claimView(id, shown)
	if d == nil {
		return v
	}
	if d.Due() {
		v.State = StateApproved
	} else if c := d.Consents(shown); c > 0 {
		v.Waits = fmt.Sprintf("%d of %d members consent", c, l.era.t)
	}
	for _, a := range l.state.Attempts(id) {
		l.describeAttempt(&v, a)
	}
	if v.State == StateApproved { // else nobody has to ask, which takes as long as planning a payment
		sight := l.sight(l.anchor())
		if err := l.state.Waits(l.anchor(), sight, id); errors.Is(err, treasury.ErrFunds) {
			v.Waits = sight.scarce()
		} else if err != nil {
			v.Waits = err.Error()
		}
	}
	return v
}

func (c *Core) paidView(p *paidDebt) RequestView {
	s := &p.settled
	v := RequestView{ID: RequestID(s.Debt), Kind: p.kind(), State: StateConfirmed, Own: true, TxID: s.TxID, Title: s.Title, Paid: s.Paid, Fee: c.fees[s.TxID],
		Height: s.Height, Depth: c.confirmations(s.Height)}
	if v.Kind == KindPayout {
		v.List = bitcoin.PayoutID(s.Payload)
	}
	if v.Height == 0 {
		v.State, v.Waits = StateSigned, "a block with its payment, which a reorganisation undid; the members do not make another one by themselves"
	}
	return v
}

// claimView describes what members say of one payload for a debt, which may have others.
func (c *Core) claimView(id treasury.DebtID, payload treasury.PayloadID) RequestView {
	v := RequestView{ID: RequestID(id), Kind: KindPayout, State: StateWaiting, Own: c.consenting(payload), Needed: c.acting.t}
	c.describe(&v, payload)
	w := c.wishes[payload]
	if w != nil {
		v.Kind = w.kind
		switch {
		case w.verdict.Rule == ExpiredRule:
			v.State = StateExpired
		case w.verdict.Rule == WithdrawnRule:
			v.State = StateWithdrawn
		case w.verdict.Rule != "" && !w.verdict.Allow && !w.verdict.Transient():
			v.State = StateRefused
		}
	}
	l := c.home(id)
	if l == nil {
		return v
	}
	if d := l.state.Debt(id); d != nil {
		v.Kind, v.Born = Kind(d.Kind), d.Born
		if first := d.Claims[0]; first.Consents.Has(first.Author) {
			v.Proposer = l.era.members[first.Author]
		}
		v.Verdicts = l.debtVerdicts(d, w, payload)
	} else if w != nil && w.verdict.Rule != "" {
		v.Verdicts = []MemberVerdict{{c.cfg.Self, w.verdict}}
	}
	return v
}

// describeAttempt shows the newest attempt, or rather one that is signed, or rather the one that
// a block holds.
func (l *log) describeAttempt(v *RequestView, a *treasury.Attempt) {
	p, at := l.payments[a.TxID], l.confirmedAt(a)
	signed := a.Signed || p != nil && p.signatures != nil
	if v.State == StateConfirmed || v.State == StateSigned && !signed && at == 0 {
		return
	}
	l.core.describe(v, a.Payload) // this member may want another list to be paid
	v.Own, v.Verdicts = l.core.consenting(a.Payload), l.debtVerdicts(l.state.Debt(a.Debt), l.core.wishes[a.Payload], a.Payload)
	v.TxID, v.Title, v.Paid, v.Fee = a.TxID, a.Title, a.Paid, a.Fee
	v.Inputs, v.FeeRate = slices.Clone(a.Inputs), rateOf(a.Fee, a.Weight)
	if k := l.core.keys.keys[a.Key]; k != nil {
		v.KeyLabel, v.PublicKey = k.label, k.publicKey()
	}
	if signed {
		v.State, v.Waits = StateSigned, ""
	}
	if at != 0 {
		v.State, v.Waits, v.Height, v.Depth = StateConfirmed, "", at, l.core.confirmations(at)
	}
	v.Signatures, v.Tx = nil, nil
	if p != nil {
		v.Signatures = encoded(p.signatures)
	}
	if p != nil && p.signed != nil {
		v.Tx = encodeSigned(p.signed)
	}
}

// wishFor returns the newest wish about a debt, or nil.
func (c *Core) wishFor(id treasury.DebtID) (newest *wish) {
	for _, w := range c.wishes {
		if w.debt == id && (newest == nil || w.order > newest.order) {
			newest = w
		}
	}
	return newest
}

func (c *Core) describe(v *RequestView, id treasury.PayloadID) {
	switch p := c.payloads[id]; {
	case p == nil:
	case p.list != nil:
		v.List, v.Paid, v.Title = bitcoin.PayoutID(id), p.list.Total(), treasury.Title{Reference: p.list.Reference, Payees: uint16(len(p.list.Payees))}
	default:
		tx := p.foreign.Tx()
		v.TxID, v.Payees, v.Inputs, v.FeeRate = tx.TxHash(), nil, treasury.Inputs(tx), 0
		if fee, known := c.fee(tx); known {
			v.FeeRate = rateOf(fee, bitcoin.SignedWeight(tx))
		}
		for _, o := range tx.TxOut {
			if !c.ours(o.PkScript) {
				v.Payees = append(v.Payees, bitcoin.Payee{Script: o.PkScript, Amount: bitcoin.Sat(o.Value)})
			}
		}
		if k := c.keys.keys[p.foreign.Key]; k != nil {
			v.KeyLabel, v.PublicKey = k.label, k.publicKey()
		}
	}
}

// fee returns the fee of a transaction. It is known only if this member's chain view has all outputs that the
// transaction spends.
func (c *Core) fee(tx *wire.MsgTx) (fee bitcoin.Sat, known bool) {
	for _, in := range tx.TxIn {
		coin, ok := c.tip().Output(in.PreviousOutPoint)
		if !ok {
			return 0, false
		}
		fee += coin.Amount
	}
	for _, o := range tx.TxOut {
		fee -= bitcoin.Sat(o.Value)
	}
	return fee, fee >= 0
}

func rateOf(fee bitcoin.Sat, w bitcoin.Weight) bitcoin.SatPerKWU {
	return bitcoin.PerVByte(int64(fee)) / bitcoin.SatPerKWU(max(w.VBytes(), 1))
}

// debtVerdicts lists the members that consent, that refuse, and that want another payload for the same debt.
func (l *log) debtVerdicts(d *treasury.Debt, w *wish, shown treasury.PayloadID) []MemberVerdict {
	var out []MemberVerdict
	for i, id := range l.era.members {
		payload, consents := d.Consent(i)
		verdict, known := l.core.verdictOf(id, RequestID(d.ID))
		switch {
		case consents && payload == shown:
			verdict, known = consent, true
		case consents:
			verdict, known = policy.Verdict{Rule: policy.ListDiffers, Reason: l.core.difference(shown, payload)}, true
		case id == l.core.cfg.Self && w != nil:
			verdict, known = w.verdict, w.verdict.Rule != ""
		}
		if known {
			out = append(out, MemberVerdict{id, verdict})
		}
	}
	return out
}

// difference describes how another member's list differs from the one shown.
func (c *Core) difference(shown, other treasury.PayloadID) string {
	a, b := c.payloads[shown], c.payloads[other]
	if a == nil || b == nil || a.list == nil || b.list == nil {
		return "another version"
	}
	return a.list.Difference(b.list)
}

func (c *Core) messageView(m *message) RequestView {
	v := RequestView{ID: m.id, Kind: KindMessage, State: StateWaiting, Proposer: m.proposer, Message: slices.Clone(m.body), Signatures: slices.Clone(m.signatures)}
	if k := c.keys.active(m.key); k != nil {
		v.Suite, v.PublicKey, v.KeyLabel = k.suite(), k.publicKey(), k.label
	}
	switch {
	case m.signatures != nil:
		v.State = StateSigned
	case m.over(c.height()):
		v.State = StateExpired
	case m.verdict.Allow:
		v.State = StateApproved
	case m.verdict.Rule != "" && !m.verdict.Transient():
		v.State = StateRefused
	}
	for _, id := range m.era.members {
		verdict, known := c.verdictOf(id, m.id)
		if id == c.cfg.Self {
			verdict, known = m.verdict, m.verdict.Rule != ""
		}
		if known {
			v.Verdicts = append(v.Verdicts, MemberVerdict{id, verdict})
		}
	}
	return v
}

// PayoutLists lists the payout lists that this member holds, or held until they were paid, the oldest first.
func (c *Core) PayoutLists() (out []RequestView) {
	lists := make(map[treasury.DebtID][]treasury.PayloadID)
	for _, id := range protocols.SortedIDs(c.payloads) {
		if p := c.payloads[id]; p.list != nil && p.kept { // others came with commands that the log may never hold
			debt := treasury.PayoutDebt(p.list)
			lists[debt] = append(lists[debt], id)
		}
	}
	for _, id := range c.debts(KindPayout) {
		shown := c.debtView(id)
		if shown.List != (bitcoin.PayoutID{}) { // else it is not here yet
			out = append(out, shown)
		}
		for _, payload := range lists[id] {
			if c.paid[id] != nil || bitcoin.PayoutID(payload) == shown.List {
				continue
			}
			other := c.claimView(id, payload)
			if shown.State == StateConfirmed {
				other.State = StateReplaced
			}
			out = append(out, other)
		}
	}
	return out
}
