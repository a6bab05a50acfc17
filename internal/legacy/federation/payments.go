package federation

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/frost/sign"
)

// payment is this member's state of a live attempt of the log, or of one that the members vote on.
type payment struct {
	request    RequestID      // under which the members sign it
	spend      *bitcoin.Spend // built from the decided State and this member's own data; nil until it could be
	prepared   bool           // the signing machine knows it
	approved   bool           // and may sign it
	signatures [][64]byte     // complete; after a restart they may wait for spend
	signed     *wire.MsgTx    // with signatures that the script engine accepts
	refused    error          // what the log decided is not what this member consented to
}

// draft is an entry that this member found valid, and may be decided next.
type draft struct {
	entry  []byte
	state  *treasury.State                   // after it
	spends map[chainhash.Hash]*bitcoin.Spend // of the payments that it would begin, built from that State; nil: not yet
}

const attemptTag = "frostfed/v1/log/attempt"

// payment returns this member's state of an attempt. No proposer can choose the ID under which it is signed.
func (l *log) payment(txid chainhash.Hash) *payment {
	p := l.payments[txid]
	if p == nil {
		p = &payment{request: RequestID(memberkey.Hash(attemptTag, l.name[:], txid[:]))}
		l.payments[txid] = p
	}
	return p
}

// pursue signs what the log lets this member sign, and forgets what can never confirm.
func (l *log) pursue(now protocols.Time, out *Effects) {
	l.makeWills(now, out)
	l.creditLeft(out)
	l.certify(now, out)
	l.signBalances(now, out)
	for _, a := range l.state.Live() {
		p := l.payment(a.TxID)
		wanted := l.consents(l.state, a)
		if !wanted {
			l.giveUp(now, out, a.TxID)
		}
		if p.signed != nil || !wanted && p.signatures == nil || !l.build(out, a, p) {
			continue
		}
		if p.signatures != nil {
			l.finish(out, a, p, p.signatures)
		} else if !p.approved {
			l.sign(now, out, l.state, a, p.spend)
		}
	}
	for _, id := range protocols.SortedIDs(l.payments) {
		if l.state.Attempt(id) != nil || l.draft.spends[id] != nil {
			continue
		}
		l.giveUp(now, out, id)
		delete(l.payments, id)
		l.persist(out, signaturesKey(id), nil)
	}
}

// giveUp ends this member's part in signing an attempt.
func (l *log) giveUp(now protocols.Time, out *Effects, txid chainhash.Hash) {
	if p := l.payments[txid]; p.prepared {
		p.prepared, p.approved = false, false
		l.core.cancel(now, out, p.request)
	}
}

// foresee prepares the signatures of payments that an entry would begin, while the members still vote on it. So they are
// there two message delays sooner. If the log decides another entry, pursue gives them up.
func (l *log) foresee(now protocols.Time, out *Effects) {
	next := l.draft.state
	if next == nil || l.draft.spends != nil {
		return
	}
	l.draft.spends = make(map[chainhash.Hash]*bitcoin.Spend)
	for _, a := range next.Live() {
		if l.state.Attempt(a.TxID) != nil || !l.consents(next, a) {
			continue
		}
		if spend, err := next.Rebuild(a, l.whole()); err == nil {
			l.draft.spends[a.TxID] = spend
			l.sign(now, out, next, a, spend)
		}
	}
}

// become replaces the State by the one after a decided entry. What was built while the members voted on that entry is
// as good as built from the new State; what was built for another one is not used.
func (l *log) become(next *treasury.State) {
	if next == l.draft.state {
		for id, spend := range l.draft.spends {
			l.payment(id).spend = spend
		}
	}
	l.state, l.draft = next, draft{}
}

// consents reports whether this member wants what an attempt pays, and a State of the log knows it.
func (l *log) consents(s *treasury.State, a *treasury.Attempt) bool {
	d := s.Debt(a.Debt)
	if d != nil && d.Kind == treasury.Payday {
		return true // t members agree on who owns what it spends
	}
	return l.core.consenting(a.Payload) && backs(d, l.era.index, a.Payload)
}

// build makes the transaction from this member's own data.
func (l *log) build(out *Effects, a *treasury.Attempt, p *payment) bool {
	if p.spend != nil || p.refused != nil {
		return p.spend != nil
	}
	spend, err := l.state.Rebuild(a, l.whole())
	if errors.Is(err, treasury.ErrInvalid) {
		// Honest members check each entry, so more than f of them lied. This one does not sign.
		p.refused = err
		out.Out = append(out.Out, LogBroken{Position: l.state.Position(), Err: err})
	}
	p.spend = spend
	return err == nil
}

// sign has the members of a key sign an attempt. If it is of a State that is not decided yet, they only prepare that.
func (l *log) sign(now protocols.Time, out *Effects, s *treasury.State, a *treasury.Attempt, spend *bitcoin.Spend) {
	if l.broken != nil || slices.ContainsFunc(a.Inputs, l.core.taken) || !l.hasWills(a) {
		return // in the second case the transition to the next epoch takes a coin along
	}
	k := l.core.keys.keys[a.Key]
	if !k.canSign() {
		return
	}
	var without []protocols.NodeID
	for i, id := range l.era.members {
		if !backs(s.Debt(a.Debt), i, a.Payload) {
			without = append(without, id)
		}
	}
	begin, p := k.signer.sign.Prepare, l.payment(a.TxID)
	if p.prepared, p.approved = true, s == l.state; p.approved {
		begin = k.signer.sign.Approve
	}
	l.core.fromSign(now, out, k.signer, begin(now, p.request, k.id, inputs(spend), without...))
}

// inputs returns the inputs of a transaction as items to be signed.
func inputs(spend *bitcoin.Spend) []sign.Item {
	hashes, err := spend.Sighashes()
	if err != nil {
		panic(fmt.Sprintf("federation: a transaction that was built has no sighash: %v", err))
	}
	items := make([]sign.Item, len(hashes))
	for i, in := range spend.Inputs {
		items[i] = sign.Item{Message: hashes[i][:], Tweaks: in.Derived.Tweaks, XOnly: in.Derived.XOnly}
	}
	return items
}

// paymentOf finds the attempt that is signed under an ID.
func (c *Core) paymentOf(id RequestID) (*log, chainhash.Hash, *payment) {
	for l := range c.logs() {
		for txid, p := range l.payments {
			if p.request == id {
				return l, txid, p
			}
		}
	}
	return nil, chainhash.Hash{}, nil
}

// finish takes complete signatures of an attempt, and reports whether they are right.
func (l *log) finish(out *Effects, a *treasury.Attempt, p *payment, signatures [][64]byte) bool {
	tx, err := p.spend.Finish(signatures)
	if err != nil {
		p.signatures = nil
		return false
	}
	p.signatures, p.signed = signatures, tx
	l.persist(out, signaturesKey(a.TxID), codec.Write(signaturesOf(&a.TxID, &signatures)))
	l.touch()
	kind := KindPayout
	if d := l.state.Debt(a.Debt); d != nil {
		kind = Kind(d.Kind)
	}
	out.Out = append(out.Out, RequestSigned{Request: RequestID(a.Debt), Kind: kind, TxID: a.TxID, Signatures: encoded(signatures)})
	l.submit(out)
	return true
}

// submit hands over the newest signed transaction for each debt, unless a block holds it.
func (l *log) submit(out *Effects) {
	newest, confirmed := make(map[treasury.DebtID]*treasury.Attempt), make(map[treasury.DebtID]bool)
	live := l.state.Live()
	for _, a := range live {
		if p := l.payments[a.TxID]; p != nil && p.signed != nil {
			newest[a.Debt] = a
		}
		confirmed[a.Debt] = confirmed[a.Debt] || l.confirmedAt(a) != 0
	}
	for _, a := range live { // parents before their children
		if newest[a.Debt] == a && !confirmed[a.Debt] {
			out.Out = append(out.Out, Submit{Request: RequestID(a.Debt), TxID: a.TxID, Tx: l.payments[a.TxID].signed})
		}
	}
}

// lost names the live attempts of which this member saw an input go for ever. One that spends change goes with its parent.
func (l *log) lost() (out []treasury.Op) {
	gone := func(in wire.OutPoint) bool {
		return l.state.Attempt(in.Hash) == nil && l.core.confirmations(l.core.tip().Lost(in)) >= treasury.Final
	}
	for _, a := range l.state.Live() {
		if slices.ContainsFunc(a.Inputs, gone) {
			out = append(out, treasury.Lost{TxID: a.TxID})
		}
	}
	return out
}

// inherited reports whether an epoch before made an attempt.
func (l *log) inherited(a *treasury.Attempt) bool {
	k := l.core.keys.keys[a.Key]
	return l.era.state != nil && (k == nil || k.era != l.era)
}

// confirmedAt returns the height of the block that holds an attempt, or 0.
func (l *log) confirmedAt(a *treasury.Attempt) bitcoin.Height {
	if o, ok := l.core.tip().Output(a.Inputs[0]); ok && o.Spent() && o.SpentBy == a.TxID {
		return o.SpentAt
	}
	return 0
}

// newBlock looks which payments the tip confirms, and sends the others again.
func (l *log) newBlock(out *Effects) {
	for _, a := range l.state.Live() {
		if at := l.confirmedAt(a); at != 0 && at == l.core.height() && !l.inherited(a) {
			out.Out = append(out.Out, RequestConfirmed{Request: RequestID(a.Debt), TxID: a.TxID, Height: at})
		}
	}
	l.submit(out)
	l.sendWills(out)
}

func signaturesKey(txid chainhash.Hash) string { return "x/" + hex.EncodeToString(txid[:]) }

// signaturesOf is those of a transaction: its ID, and 64 bytes for each input.
func signaturesOf(txid *chainhash.Hash, signatures *[][64]byte) func(*codec.Codec) {
	return func(f *codec.Codec) {
		f.Fixed(txid[:])
		formSignatures(f, signatures)
	}
}

func formSignatures(f *codec.Codec, signatures *[][64]byte) {
	codec.Items(f, signatures, func(sig *[64]byte) { f.Fixed(sig[:]) })
}

var errSignatures = errors.New("signatures that do not verify")

// takeSignatures takes what this member asked for, to see that an attempt is signed.
func (l *log) takeSignatures(now protocols.Time, out *Effects, raw []byte) error {
	var txid chainhash.Hash
	var signatures [][64]byte
	if !codec.Read(raw, signaturesOf(&txid, &signatures)) || len(signatures) == 0 {
		return errNotice
	}
	a, p := l.state.Attempt(txid), l.payments[txid]
	if l.fetching[item{fetchSignatures, txid}] == nil || a == nil || p == nil || p.signed != nil {
		return nil
	}
	if !l.build(out, a, p) {
		return nil // something is missing; it is asked for again
	}
	if !l.finish(out, a, p, signatures) {
		return errSignatures
	}
	delete(l.fetching, item{fetchSignatures, txid})
	l.giveUp(now, out, txid) // nothing is left to sign
	return nil
}

func encodeSigned(tx *wire.MsgTx) []byte {
	var b bytes.Buffer
	_ = tx.Serialize(&b) // a bytes.Buffer does not fail
	return b.Bytes()
}
