package federation

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/internal/legacy/evidence"
	"github.com/frostfed/frostfed/internal/legacy/federation/ledger"
	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/protocols"
)

// The founders of a federation with terms make its first epoch, each step when all
// have taken the one before:
//
//	announce   what is not in their cards: value of the bond, script for a refund
//	generate   the key K_0, among all of them
//	sign       the descriptor that follows from both, each with its host key
//	deposit    each pays its bond and the entry fee to its own address under K_0, and
//	           says which output that is, and what it estimates as fee rate
//	found      t of them sign transition 0, which spends all deposits
//
// What they say stands in a log of their own, so it is the same everywhere. The first to see the transaction
// deep enough goes on as a member.
// Deposits are no part of the descriptor, so whatever set of them confirms, the epoch is
// the same; two sets share at least one deposit or are of no harm. A founder that never
// deposits stops the founding: the others take theirs back after Terms.DepositDelay.
//
// Words of that log, each of kind wordFound:
//
//	struct { uint8 about = 1; uint64 value; opaque refund<1..255>; } Terms;      the first one counts
//	struct { uint8 about = 2; opaque signature[64]; } Signature;                 the first one counts
//	struct { uint8 about = 3; opaque outpoint[36]; uint64 rate; } Deposit;       the last one that is there counts
const (
	wordFound = membership.WordOther + 2

	// maxDeposits bounds how often a founder may name another output: after a
	// reorganisation that took its payment back.
	maxDeposits = 8

	foundingTag = "frostfed/v1/founding key"
)

// founding holds the messages of the founders so far.
type founding struct {
	terms    map[protocols.NodeID]foundersTerms
	raw      map[protocols.NodeID][64]byte // signatures as they came
	deposits map[protocols.NodeID][]foundersDeposit
	next     *epoch.Epoch   // the descriptor, when key and terms are there
	sigs     [][64]byte     // all of them, by member
	trouble  string         // why it cannot go on
	scripts  map[string]int // of deposits, by member; empty until all have signed

	base  *epoch.Transition
	rate  bitcoin.SatPerKWU // of base, the lowest
	asked int               // variants that are being signed
	since bitcoin.Height    // when base was built
}

type foundersTerms struct {
	value  bitcoin.Sat
	refund []byte
}

func (t *foundersTerms) form(f *codec.Codec) {
	f.Const(wordFound)
	f.Const(1)
	codec.Int(f, 8, &t.value)
	codec.Bytes(f, 1, &t.refund)
}

func formFounderSigned(sig *[64]byte) func(*codec.Codec) {
	return func(f *codec.Codec) {
		f.Const(wordFound)
		f.Const(2)
		f.Fixed(sig[:])
	}
}

type foundersDeposit struct {
	op   wire.OutPoint
	rate bitcoin.SatPerKWU
}

func (d *foundersDeposit) form(f *codec.Codec) {
	f.Const(wordFound)
	f.Const(3)
	bitcoin.FormOutPoint(f, &d.op)
	codec.Int(f, 8, &d.rate)
}

// RefundStands says that this founder announced another refund address than its configuration has now. The others hold it to
// the one that it announced.
type RefundStands struct{ Address string }

func (RefundStands) decision() {}

func newFounding() *founding {
	return &founding{terms: make(map[protocols.NodeID]foundersTerms), raw: make(map[protocols.NodeID][64]byte),
		deposits: make(map[protocols.NodeID][]foundersDeposit), scripts: make(map[string]int)}
}

// foundingEra returns the era of the founders: all of them make the key, or none.
func (b *bonded) foundingEra(seq int) *era {
	e := newEra(seq, evidence.CharterScope(b.cfg.Charter), b.cfg.Charter.Threshold, b.cfg.Self)
	e.making = &making{founding: true, id: memberkey.Hash(foundingTag, b.id[:]), least: b.cfg.Charter.N()}
	return e
}

// founderSaid takes a word of the founders' log.
func (b *bonded) founderSaid(out *Effects, who protocols.NodeID, text []byte) {
	f := b.founding
	if f == nil {
		return
	}
	var t foundersTerms
	var sig [64]byte
	var d foundersDeposit
	switch {
	case codec.Read(text, t.form):
		if _, said := f.terms[who]; !said {
			f.terms[who] = t
			if address, err := bitcoin.EncodeAddress(b.network, t.refund); who == b.cfg.Self && err == nil && !bytes.Equal(t.refund, b.cfg.Refund) {
				out.Out = append(out.Out, RefundStands{address})
			}
		}
	case codec.Read(text, formFounderSigned(&sig)):
		if _, said := f.raw[who]; !said {
			f.raw[who] = sig
		}
	case codec.Read(text, d.form):
		if len(f.deposits[who]) < maxDeposits {
			f.deposits[who] = append(f.deposits[who], d)
		}
	default:
		out.Faults = append(out.Faults, protocols.Fault{Culprit: who, Kind: FaultBadProposal, Detail: "a malformed word of a founder"})
	}
}

// foundingWords returns what this founder has to say, whether or not the log holds it.
func (b *bonded) foundingWords() (out []treasury.Op) {
	f := b.founding
	if f == nil || b.machine != nil {
		return nil
	}
	say := func(form func(*codec.Codec)) { out = append(out, treasury.Say{Text: string(codec.Write(form))}) }
	own := foundersTerms{cmp.Or(b.cfg.Bond, b.terms().MinBond), b.cfg.Refund}
	if _, said := f.terms[b.cfg.Self]; !said {
		if _, err := bitcoin.TypeOf(own.refund); err == nil {
			say(own.form)
		}
	}
	if _, said := f.raw[b.cfg.Self]; !said && f.next != nil {
		msg := epoch.FoundingMessage(f.next.Hash())
		if sig, err := b.eras[0].host.Sign(msg[:], [32]byte{}); err == nil { // deterministic, so that it says the same again
			say(formFounderSigned(&sig))
		}
	}
	if paid, ok := b.ownDeposit(f); ok {
		say((&foundersDeposit{paid, b.feeRate}).form)
	}
	return out
}

// foundingStep goes as far as what is known allows. It can be called at any time.
func (b *bonded) foundingStep(now protocols.Time, out *Effects) {
	f, e := b.founding, b.eras[0]
	if f == nil || b.machine != nil || !e.alive() {
		return
	}
	e.log.outdated = true // this founder may have something to say
	if f.next == nil {
		b.describeFounding(f, e)
	}
	if f.next == nil || !b.foundersSigned(out, f) {
		return
	}
	for _, named := range f.deposits {
		for _, d := range named {
			b.ledger.Watch(d.op)
		}
	}
	b.askOutputs(out)
	if b.buildFounding(f) {
		// Without a block that holds it the transition is signed again, at twice the fee.
		for b.height() >= f.since+bitcoin.Height(f.asked)*bitcoin.Height(b.terms().Bump) {
			t, err := f.base.At(f.rate << f.asked)
			if err != nil {
				break // more than terms or pot allow
			}
			f.asked++
			b.signTransition(now, out, &signing{slot: -1, transition: t})
		}
	}
	b.finishFounding(out, f)
}

// describeFounding makes the descriptor when key and terms are there. A member that restarts after
// all have signed it does not wait for its share: blocks with deposits may come first.
func (b *bonded) describeFounding(f *founding, e *era) {
	k := protocols.Find(b.keys.sorted(), func(k *key) bool {
		return k.signer == e && (k.active && k.verification.done || b.founders != nil)
	})
	if k == nil || len(f.terms) < e.n() || f.trouble != "" {
		return
	}
	d := epoch.Descriptor{Network: b.network, Federation: b.id, Key: k.threshPK, Threshold: e.t, Terms: b.terms().Terms}
	for _, card := range b.cfg.Charter.Cards {
		t := f.terms[card.NodeID()]
		d.Members = append(d.Members, epoch.Member{Host: card.Host, Peer: string(card.NodeID()), Bond: card.Bond, Refund: t.refund, Value: t.value})
	}
	d.Sort()
	next, err := epoch.New(d)
	if err != nil {
		f.trouble = fmt.Sprintf("the founders' terms make no epoch: %v", err)
		return
	}
	f.next = next
}

// foundersSigned reports whether all founders signed the descriptor.
func (b *bonded) foundersSigned(out *Effects, f *founding) bool {
	if f.sigs != nil {
		return true
	}
	msg := epoch.FoundingMessage(f.next.Hash())
	var sigs [][64]byte
	for i := range f.next.Members {
		m := &f.next.Members[i]
		raw, said := f.raw[protocols.NodeID(m.Peer)]
		if !said {
			return false
		}
		if !memberkey.Verify(m.Host[:], msg[:], raw[:]) {
			f.trouble = "a founder signed another founding; make a new charter without it"
			return false
		}
		sigs = append(sigs, raw)
	}
	f.sigs = sigs
	for i := range f.next.Members {
		o, _ := f.depositOf(i)
		f.scripts[string(o.Script)] = i
	}
	if k := b.keyMade(f.next.Key); b.founders == nil && k != nil {
		b.rescan(out, k) // a member that lost its disk has already read past the block with its deposit
	}
	b.founders = sigs
	b.save(out, "g/founders", b.formFounders)
	return true
}

func (b *bonded) formFounders(f *codec.Codec) {
	f.Const(recordVersion)
	formSignatures(f, &b.founders)
}

// depositOf returns the output that a founder pays its deposit to, and the amount.
func (f *founding) depositOf(i int) (epoch.Output, bitcoin.Sat) {
	m := &f.next.Members[i]
	return f.next.Deposit(m.Bond), m.Value + f.next.Terms.EntryFee
}

// depositScripts are those that founders pay to, while that matters.
func (c *Core) depositScripts() map[string]int {
	if c.bonded == nil || c.bonded.founding == nil {
		return nil
	}
	return c.bonded.founding.scripts
}

// isDeposit reports whether an output is the deposit of a founder, unspent.
func (f *founding) isDeposit(o ledger.Output, i int) bool {
	founder, ok := f.scripts[string(o.Script)]
	return ok && founder == i && o.Amount == f.next.Members[i].Value+f.next.Terms.EntryFee && !o.Spent()
}

// ownDeposit returns the output that this founder paid, unless it has named it.
func (b *bonded) ownDeposit(f *founding) (wire.OutPoint, bool) {
	if f.sigs == nil {
		return wire.OutPoint{}, false
	}
	i := f.next.MemberByPeer(string(b.cfg.Self))
	var paid ledger.Output // the first such one
	for _, o := range b.tip().Outputs() {
		if f.isDeposit(o, i) && (paid.Height == 0 || o.Height < paid.Height) {
			paid = o
		}
	}
	named := slices.ContainsFunc(f.deposits[b.cfg.Self], func(d foundersDeposit) bool { return d.op == paid.OutPoint })
	return paid.OutPoint, paid.Height != 0 && !named
}

// named returns the deposit that a founder named last, of those that are there if any is.
func (b *bonded) named(f *founding, id protocols.NodeID) (last foundersDeposit, said bool) {
	for _, d := range f.deposits[id] {
		if !said || b.lives(d.op) || !b.lives(last.op) {
			last, said = d, true
		}
	}
	return last, said
}

// lives reports whether an output is in the chain view, and unspent.
func (b *bonded) lives(op wire.OutPoint) bool {
	o, ok := b.tip().Output(op)
	return ok && !o.Spent()
}

// ripe reports whether the deposit that a founder named counts.
func (b *bonded) ripe(f *founding, i int) bool {
	d, said := b.named(f, protocols.NodeID(f.next.Members[i].Peer))
	o, ok := b.tip().Output(d.op)
	return said && ok && f.isDeposit(o, i) && f.next.Terms.Ripe(o.Height, b.height())
}

// buildFounding makes transition 0 when all deposits count. Its fee rate is the median
// of what the founders estimate, so that no minority sets it.
func (b *bonded) buildFounding(f *founding) bool {
	p := epoch.Proposal{Next: f.next}
	var rates []bitcoin.SatPerKWU
	for i := range f.next.Members {
		if !b.ripe(f, i) {
			return false
		}
		d, _ := b.named(f, protocols.NodeID(f.next.Members[i].Peer))
		p.Deposits = append(p.Deposits, epoch.Deposit{Bond: f.next.Members[i].Bond, OutPoint: d.op})
		rates = append(rates, d.rate)
	}
	slices.Sort(rates)
	p.FeeRate = min(max(rates[len(rates)/2], bitcoin.MinFeeRate), f.next.Terms.MaxFeeRate)
	t, err := epoch.Build(nil, p)
	if err != nil {
		f.trouble = fmt.Sprintf("the deposits make no founding: %v", err)
		return false
	}
	if f.base == nil || f.base.Spend.TxID() != t.Spend.TxID() {
		f.base, f.rate, f.asked, f.since, f.trouble = t, p.FeeRate, 0, b.height(), ""
	}
	return true
}

// foundingSigned takes the signatures of transition 0.
func (b *bonded) foundingSigned(out *Effects, t *epoch.Transition, sigs [][64]byte) {
	tx, err := t.Spend.Finish(sigs)
	if err != nil {
		panic(fmt.Sprintf("federation: signatures verify but the founding does not: %v", err))
	}
	if old := b.foundingTx; old != nil && old.TxOut[0].Value <= tx.TxOut[0].Value {
		return // with a higher fee already
	}
	b.foundingTx = tx
	b.persist(out, "g/tx", encodeSigned(tx))
	out.Out = append(out.Out, SubmitTx{Tx: tx})
}

// submitFounding hands transition 0 over again, until a block holds it or another
// variant.
func (b *bonded) submitFounding(out *Effects) {
	tx := b.foundingTx
	if tx == nil {
		return
	}
	for _, in := range tx.TxIn {
		if !b.lives(in.PreviousOutPoint) {
			return
		}
	}
	out.Out = append(out.Out, SubmitTx{Tx: tx})
}

// finishFounding goes on as a member when the transition is deep enough. It is found by
// any deposit: what founders say of theirs may change until the end.
func (b *bonded) finishFounding(out *Effects, f *founding) {
	for _, o := range b.tip().Outputs() {
		if _, deposit := f.scripts[string(o.Script)]; !deposit || b.confirmations(o.SpentAt) < int(b.terms().Depth) {
			continue
		}
		if state, ok := b.outcome(f.next, o.SpentBy); ok {
			b.becomeMember(out, state)
			return
		}
		// After a disk loss we scanned that block before we knew which outputs to track.
		for i := range len(f.next.Members) + 1 {
			b.ledger.Watch(wire.OutPoint{Hash: o.SpentBy, Index: uint32(i)})
		}
		b.askOutputs(out)
	}
}

// becomeMember goes on with an epoch that is in the chain. An applicant's machine of membership begins with the one that it
// asked, which is current again if a reorganisation undoes the first one that it belongs to.
func (b *bonded) becomeMember(out *Effects, state *epoch.State) {
	if b.machine == nil {
		first := state
		if b.applicant != nil {
			first = b.applicant.asked.state
		}
		machine, fx, err := membership.New(b.memberConfig(), first)
		if err != nil {
			panic(fmt.Sprintf("federation: an epoch that was checked: %v", err))
		}
		b.machine = machine
		b.fromMembership(out, fx)
	}
	b.fromMembership(out, b.machine.Shown(state))
}
