package wallet_test

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/testutil/exhaust"
	"github.com/frostfed/frostfed/internal/testutil/fundslog"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/toyowner"
	"github.com/frostfed/frostfed/protocols/module"
)

// A version is the model of an attempt. It counts as signed, so any block may contain it (wallet-1).
type version struct {
	*fundslog.Tx
	paid, fee bitcoin.Sat
}

// A fate is a payment's state, and the block and the attempt that decided it.
type fate struct {
	state  wallet.State
	height bitcoin.Height
	txid   chainhash.Hash
}

func (f fate) String() string {
	return fmt.Sprintf("%v (block %d, txid %.8s)", f.state, f.height, f.txid)
}

func fateOf(p wallet.Payment) fate {
	f := fate{state: p.State, height: p.Height}
	if p.State == wallet.Confirmed || p.State == wallet.Settled {
		f.txid = p.Mined().TxID
	}
	return f
}

// A bill is the model of a payment.
type bill struct {
	wallet.Terms
	fate
	id         wallet.PaymentID
	versions   []version
	isCanceled bool
	nextBump   bitcoin.Height

	// told is the last fate that the owner has heard of. It's zero while no attempt is in a block.
	told fate
}

func (b *bill) newest() version { return b.versions[len(b.versions)-1] }
func (b *bill) hasEnded() bool  { return b.state == wallet.Settled || b.state == wallet.Dead }
func (b *bill) isInBlock() bool { return b.state == wallet.Confirmed || b.state == wallet.Conflicted }
func (b *bill) isLive() bool    { return b.state == wallet.Pending || b.state == wallet.Broken }

func (b *bill) reserves(output wire.OutPoint) bool {
	spends := func(v version) bool { return slices.Contains(v.Spends, output) }
	return !b.hasEnded() && slices.ContainsFunc(b.versions, spends)
}

// mined returns the attempt that's in a block.
func (b *bill) mined() (version, bool) {
	v := xslices.Find(b.versions, func(v version) bool { return v.ID == b.txid })
	return v, v.Tx != nil
}

// A reorgWorld is a wallet with two owners, and a model of their payments.
type reorgWorld struct {
	*fundslog.Log
	fatalf exhaust.Fatalf
	change map[string]*chainstate.Watch // by owner

	bills    []bill // by payment ID, minus 1
	isPaused bool
	ledger   map[string]wallet.Entry // the posted entries, by ID
}

func (w *reorgWorld) fork(fatalf exhaust.Fatalf) *reorgWorld {
	fork := *w
	fork.fatalf = fatalf
	fork.bills = slices.Clone(w.bills)
	fork.ledger = maps.Clone(w.ledger)
	fork.Log = w.Fork(&fork)
	return &fork
}

// assess restates the table of payment states, and rules wallet-7 and wallet-8.
func (w *reorgWorld) assess(b *bill) fate {
	if conflict, ok := w.conflict(b.Conflict, chainhash.Hash{}); ok {
		isAttempt := slices.ContainsFunc(b.versions, func(v version) bool { return v.ID == conflict.ID })
		isFinal := w.Depth(conflict.Height) >= 100
		switch {
		case isAttempt && isFinal:
			return fate{state: wallet.Settled, height: conflict.Height, txid: conflict.ID}
		case isAttempt:
			return fate{state: wallet.Confirmed, height: conflict.Height, txid: conflict.ID}
		case isFinal:
			return fate{state: wallet.Dead, height: conflict.Height}
		}
		return fate{state: wallet.Conflicted, height: conflict.Height}
	}

	switch {
	case !w.AreUnspent(b.Conflict):
		return fate{state: wallet.Orphaned}
	case !w.AreUnspent(b.newest().Spends...):
		return fate{state: wallet.Broken}
	}
	return fate{state: wallet.Pending}
}

// conflict returns the oldest transaction that keeps spender from spending an output. It has either spent that output,
// or an input of one of the output's ancestors.
func (w *reorgWorld) conflict(output wire.OutPoint, spender chainhash.Hash) (oldest fundslog.MinedTx, found bool) {
	if tx, ok := w.Spender(output); ok {
		return tx, tx.ID != spender
	}

	var inputs []wire.OutPoint
	for _, b := range w.bills {
		if i := slices.IndexFunc(b.versions, func(v version) bool { return v.ID == output.Hash }); i >= 0 {
			inputs = b.versions[i].Spends
		}
	}
	for _, input := range inputs {
		if tx, ok := w.conflict(input, output.Hash); ok && (!found || tx.Height < oldest.Height) {
			oldest = tx
			found = true
		}
	}
	return oldest, found
}

// cancellation restates the statuses in rule wallet-16.
func (w *reorgWorld) cancellation(b *bill) wallet.Cancellation {
	mined, isMined := b.mined()
	_, isSpent := w.Spender(b.Conflict)
	switch {
	case !b.isCanceled:
		return wallet.NotCanceled
	case !b.isInBlock():
		return wallet.CancellationPending
	case !isSpent || (isMined && mined.paid == 0):
		return wallet.CancellationSucceeded
	}
	return wallet.CancellationFailed
}

// isFree restates rules wallet-2 and wallet-3: it reports whether a new payment may spend an output.
func (w *reorgWorld) isFree(owner string, o fundslog.Output) bool {
	isReserved := slices.ContainsFunc(w.bills, func(b bill) bool {
		isReleased := w.IsRetired(o.Key) && b.isInBlock() && !b.Exempt
		return b.reserves(o.OutPoint) && !isReleased
	})
	isChange := slices.ContainsFunc(w.bills, func(b bill) bool { return b.txid == o.Hash && !b.hasEnded() })
	return o.Owner == owner && w.AreUnspent(o.OutPoint) && (isChange || w.IsDeep(o)) && !isReserved
}

// mayAdd reports whether a later attempt of b may spend an output. Only new payments can take a released input.
func (w *reorgWorld) mayAdd(b *bill, o fundslog.Output) bool {
	if b.reserves(o.OutPoint) {
		return w.AreUnspent(o.OutPoint)
	}
	isReserved := slices.ContainsFunc(w.bills, func(other bill) bool { return other.reserves(o.OutPoint) })
	return w.isFree(b.Owner, o) && !isReserved
}

// spendable returns the UTXOs that the wallet should offer an owner (wallet-3, wallet-21).
func (w *reorgWorld) spendable(owner string) []fundslog.Output {
	utxos := slices.DeleteFunc(w.UTXOs(), func(o fundslog.Output) bool {
		return !w.isFree(owner, o) || w.IsRetired(o.Key)
	})
	slices.SortFunc(utxos, func(a, b fundslog.Output) int {
		current := w.change[shop].Key
		return cmp.Or(xslices.TrueFirst(a.Key != current, b.Key != current), cmp.Compare(b.Value, a.Value))
	})
	return utxos
}

// outflow restates rule wallet-19.
func (w *reorgWorld) outflow(owner string) bitcoin.Sat {
	var sum bitcoin.Sat
	cost := func(v version) bitcoin.Sat { return v.paid + v.fee }
	for _, b := range w.bills {
		mined, isMined := b.mined()
		switch {
		case b.Owner != owner || b.Exempt:
		case isMined && b.height+144 > w.MaxHeight:
			sum += cost(mined)
			if b.state == wallet.Confirmed && w.Depth(b.height) < wallet.DepositDepth {
				sum += slices.Max(xslices.Map(b.versions, func(v version) bitcoin.Sat { return v.paid })) - mined.paid
			}
		case b.state.IsUnconfirmed() || b.state == wallet.Conflicted:
			sum += slices.Max(xslices.Map(b.versions, cost))
		}
	}
	return sum
}

// Applied brings the model up to date.
func (w *reorgWorld) Applied(events []module.Event) {
	for i := range w.bills {
		if b := &w.bills[i]; !b.hasEnded() {
			wasInBlock := b.isInBlock()
			b.fate = w.assess(b)
			if wasInBlock && b.state.IsUnconfirmed() {
				b.nextBump = w.MaxHeight + 2 // wallet-5
			}
		}
	}

	for _, event := range events {
		switch event := event.(type) {
		case wallet.LedgerPosted:
			if _, ok := w.ledger[event.Entry.ID]; ok {
				w.fatalf("%s was posted twice", summary(event.Entry))
			}
			w.ledger[event.Entry.ID] = event.Entry
		case wallet.LedgerReverted:
			if got, want := event.Entry, w.ledger[event.Entry.ID]; got.Kind != want.Kind || got.Net() != want.Net() {
				w.fatalf("%s was reverted, want %s", summary(got), summary(want))
			}
			delete(w.ledger, event.Entry.ID)
		}
	}
}

// mine connects a block. A spend from an unretired key that isn't an open payment's attempt starts a pause (wallet-10).
func (w *reorgWorld) mine(txs ...*fundslog.Tx) {
	w.Mine(txs...)
	for _, tx := range txs {
		isAttempt := slices.ContainsFunc(w.bills, func(b bill) bool { return b.txid == tx.ID })
		for _, o := range w.outputs(tx.Spends...) {
			w.isPaused = w.isPaused || (!isAttempt && !w.IsRetired(o.Key))
		}
	}
}

// outputs looks up those of the outpoints that are confirmed.
func (w *reorgWorld) outputs(outpoints ...wire.OutPoint) []fundslog.Output {
	var outputs []fundslog.Output
	for _, outpoint := range outpoints {
		if tx, ok := w.Find(outpoint.Hash); ok {
			outputs = append(outputs, tx.Creates[0]) // No transaction in this test has more.
		}
	}
	return outputs
}

// segwitPayee is P2WPKH, which is quicker to validate than Taproot.
var segwitPayee = append([]byte{txscript.OP_0, txscript.OP_DATA_20}, make([]byte, 20)...)

// attempt builds an attempt that pays the quoted fee. It's a cancellation if the amount is 0.
func (w *reorgWorld) attempt(
	owner string, amount bitcoin.Sat, quote wallet.Quote, utxos ...fundslog.Output,
) (wallet.Attempt, error) {
	outputs := []*wire.TxOut{market.Output(w.change[owner].Script, 0)}
	if amount > 0 {
		outputs = append(outputs, market.Output(segwitPayee, amount))
	}
	a := w.Wallet.NewAttempt(xslices.Map(utxos, func(o fundslog.Output) wallet.Input {
		return wallet.Input{OutPoint: o.OutPoint, Value: o.Value, Script: o.Script, Key: o.Key}
	}), outputs)
	a.Change = []chainstate.Watch{*w.change[owner]}
	a.Cancels = amount == 0

	fee, err := quote.Fee(a.Weight(), bitcoin.MaxMoney)
	if err != nil {
		return a, err
	}
	if a.Fee() < fee+chainstate.DustLimit {
		return a, toyowner.ErrFunds
	}
	outputs[0].Value = int64(a.Fee() - fee)
	return a, nil
}

// record adds an attempt to the model.
func (w *reorgWorld) record(b *bill, a wallet.Attempt) {
	v := version{Tx: fundslog.Signed(a), fee: a.Fee()}
	if !a.Cancels {
		v.paid = bitcoin.Sat(a.Tx.TxOut[1].Value)
	}
	b.versions = append(slices.Clip(b.versions), v)
	b.nextBump = w.MaxHeight + 2 // wallet-5
}

// begin begins a payment. Unless the terms name the conflict input, it should be the oldest one (wallet-2).
func (w *reorgWorld) begin(terms wallet.Terms, amount bitcoin.Sat, utxos ...fundslog.Output) {
	w.Entry(func() {
		first := must.Get(w.attempt(terms.Owner, amount, must.Get(w.Wallet.Quote()), utxos...))
		id, err := w.Wallet.Begin(w, terms, first)
		if err != nil {
			w.fatalf("Begin: %v", err)
		}

		oldest := xslices.Find(w.UTXOs(), func(o fundslog.Output) bool { return first.Spends(o.OutPoint) })
		terms.Conflict = cmp.Or(terms.Conflict, oldest.OutPoint)
		b := bill{id: id, Terms: terms}
		w.record(&b, first)
		w.bills = append(w.bills, b)
	})
}

func (w *reorgWorld) mustDecide(proposal []byte) {
	if err := w.Decide(w.Wallet, proposal); err != nil {
		w.fatalf("the proposal was refused: %v", err)
	}
}

func (w *reorgWorld) bump(b *bill) {
	w.mustDecide(wallet.BumpProposal(b.id, bitcoin.PerVByte(int64(b.newest().fee/100+5))))
}

// A biller is the owner of every payment in a reorgWorld.
type biller struct{ *reorgWorld }

func (w *reorgWorld) Build(_ *chainstate.Module, state *wallet.Module) []fundslog.Module {
	state.AddOwner(shop, biller{w})
	state.AddOwner(bank, biller{w})
	return nil
}

// Bump adds an input to the second attempt if it can, so that the attempts' inputs differ.
func (o biller) Bump(p wallet.Payment, quote wallet.Quote) (wallet.Attempt, error) {
	newest := o.bills[p.ID-1].newest()
	utxos := o.outputs(newest.Spends...)
	if free := o.spendable(p.Owner); len(p.Attempts) == 1 && len(free) > 0 {
		utxos = append(utxos, free[0])
	}
	return o.attempt(p.Owner, newest.paid, quote, utxos...)
}

func (o biller) Rebuild(p wallet.Payment, quote wallet.Quote) (wallet.Attempt, error) {
	b := &o.bills[p.ID-1]
	if got := o.assess(b); got.state != wallet.Broken {
		o.fatalf("payment %d is being rebuilt while it's %v, want it broken", b.id, got)
	}
	return o.rebuilt(b, quote)
}

// rebuilt returns an attempt with the remaining inputs, and another if they aren't enough.
func (w *reorgWorld) rebuilt(b *bill, quote wallet.Quote) (wallet.Attempt, error) {
	isLost := func(o fundslog.Output) bool { return !w.AreUnspent(o.OutPoint) }
	utxos := slices.DeleteFunc(w.outputs(b.newest().Spends...), isLost)
	a, err := w.attempt(b.Owner, b.newest().paid, quote, utxos...)
	if free := w.spendable(b.Owner); err != nil && len(free) > 0 {
		return w.attempt(b.Owner, b.newest().paid, quote, append(utxos, free[0])...)
	}
	return a, err
}

func (o biller) Cancel(p wallet.Payment, quote wallet.Quote) (wallet.Attempt, error) {
	return o.attempt(p.Owner, 0, quote, o.outputs(p.Conflict)...)
}

func (o biller) Attempted(_ module.Env, p wallet.Payment) {
	b := &o.bills[p.ID-1]
	if b.fate = o.assess(b); !b.isLive() {
		o.fatalf("payment %d got an attempt while it's %v, want it pending or broken", b.id, b.fate)
	}
	if isCanceled := b.isCanceled; p.Newest().Cancels != isCanceled {
		o.fatalf("payment %d got a cancellation = %t, want %t", b.id, !isCanceled, isCanceled)
	}
	o.record(b, p.Newest())
}

func (o biller) Confirmed(_ module.Env, p wallet.Payment)   { o.tell(p.ID, fate{}, fateOf(p)) }
func (o biller) Unconfirmed(_ module.Env, p wallet.Payment) { o.tell(p.ID, fateOf(p), fate{}) }

func (o biller) Ended(_ module.Env, p wallet.Payment) {
	var before fate
	if p.State == wallet.Settled {
		before = fateOf(p)
		before.state = wallet.Confirmed
	}
	o.tell(p.ID, before, fateOf(p))
}

// tell records a notification, which must follow from the previous one (wallet-7).
func (o biller) tell(id wallet.PaymentID, before, after fate) {
	b := &o.bills[id-1]
	if b.told != before {
		o.fatalf("the owner hears that payment %d is %v, having heard %v, want %v", id, after, b.told, before)
	}
	b.told = after
}

func (o biller) Canceled(p wallet.Payment)           { o.bills[p.ID-1].isCanceled = true }
func (biller) Purpose(wallet.Payment) string         { return "test payment" }
func (biller) Describe(wallet.Payment) []wallet.Memo { return nil }

func (biller) Spent(module.Env, *chainstate.Block, chainstate.Tx) (wallet.Explanation, bool) {
	return wallet.Explanation{}, false
}

func (w *reorgWorld) checkPayment(b *bill) {
	var wantTold fate
	if b.state == wallet.Confirmed || b.hasEnded() {
		wantTold = b.fate
	}
	if b.told != wantTold {
		w.fatalf("the owner has heard that payment %d is %v, want %v", b.id, b.told, wantTold)
	}

	p, isOpen := w.Wallet.Payment(b.id)
	if isOpen == b.hasEnded() {
		w.fatalf("payment %d is open = %t, want it %v", b.id, isOpen, b.fate)
	}
	if !isOpen {
		return
	}
	if got := fateOf(p); got != b.fate {
		w.fatalf("payment %d is %v, want %v", b.id, got, b.fate)
	}
	if p.Terms != b.Terms {
		w.fatalf("payment %d has the terms %+v, want %+v", b.id, p.Terms, b.Terms)
	}
	if got, want := p.Cancellation(), w.cancellation(b); got != want {
		w.fatalf("the cancellation of payment %d is %q, want %q", b.id, got, want)
	}
	if b.isLive() && b.isCanceled && !p.Newest().Cancels {
		w.fatalf("payment %d is %v and canceled, want a cancellation as its newest attempt", b.id, b.fate)
	}
	if b.state == wallet.Broken {
		if _, err := w.rebuilt(b, must.Get(w.Wallet.Quote())); err == nil {
			w.fatalf("payment %d is still broken, want it rebuilt", b.id)
		}
	}
}

func (w *reorgWorld) wantAllowed(want bool, err error, action string, args ...any) {
	if (err == nil) != want {
		w.fatalf("%s: %v, want allowed = %t", fmt.Sprintf(action, args...), err, want)
	}
}

// checkMotions checks rules wallet-5, wallet-9 and wallet-16.
func (w *reorgWorld) checkMotions(b *bill) {
	check := func(kind module.Kind, body []byte) error {
		return w.Wallet.Check(w, module.Motion{Kind: kind, Body: body})
	}
	isPending := b.state == wallet.Pending

	err := check(module.Observation, wallet.BumpObservation(b.id, len(b.versions)))
	if errors.Is(err, wallet.ErrAtLimit) { // The bump is due, but the operators have already paid more than it would.
		err = nil
	}
	w.wantAllowed(isPending && w.MaxHeight >= b.nextBump, err, "bumping payment %d", b.id)
	err = check(module.Observation, wallet.BumpObservation(b.id, len(b.versions)-1))
	w.wantAllowed(false, err, "repeating the last bump of payment %d", b.id)
	err = check(module.Proposal, wallet.BumpProposal(b.id, bitcoin.PerVByte(60)))
	w.wantAllowed(isPending, err, "the operators' bump of payment %d", b.id)
	err = check(module.Proposal, wallet.CancelProposal(b.id))
	w.wantAllowed(b.state.IsUnconfirmed() && !b.isCanceled, err, "canceling payment %d", b.id)
	err = check(module.Proposal, wallet.AbandonProposal(b.id))
	w.wantAllowed(w.mayAbandon(b), err, "abandoning payment %d", b.id)
}

// mayAbandon restates rule wallet-9. It considers every open payment, so it also checks that a child is never orphaned
// while its parent is in a block, where one more reorg could bring the input back.
func (w *reorgWorld) mayAbandon(b *bill) bool {
	return b.state == wallet.Orphaned && !w.awaitsPayment(b.Conflict)
}

func (w *reorgWorld) awaitsPayment(output wire.OutPoint) bool {
	isLost := func(input wire.OutPoint) bool {
		_, isSpent := w.Spender(input)
		return !isSpent && !w.AreUnspent(input)
	}
	for _, parent := range w.bills {
		v := xslices.Find(parent.versions, func(v version) bool { return v.ID == output.Hash })
		if v.Tx != nil && !parent.hasEnded() {
			lost := slices.IndexFunc(v.Spends, isLost)
			return !parent.isLive() || lost < 0 || w.awaitsPayment(v.Spends[lost])
		}
	}
	return false
}

// checkInput checks who may spend an output (wallet-2, wallet-3, wallet-6, wallet-10 and wallet-12).
func (w *reorgWorld) checkInput(o fundslog.Output) {
	quote := must.Get(w.Wallet.Quote())
	for _, terms := range []wallet.Terms{{Owner: shop}, {Owner: bank, Exempt: true}} {
		err := w.Wallet.CheckBegin(terms, must.Get(w.attempt(terms.Owner, 1000, quote, o)))
		isAllowed := w.isFree(terms.Owner, o) && (terms.Exempt || !w.isPaused)
		w.wantAllowed(isAllowed, err, "a new payment of the %s from the output of %v", terms.Owner, o.Value)
	}

	for i := range w.bills {
		b := &w.bills[i]
		utxos := []fundslog.Output{o}
		if o.OutPoint != b.Conflict {
			err := w.Wallet.CheckAddAttempt(b.Owner, b.id, must.Get(w.attempt(b.Owner, 1000, quote, o)))
			w.wantAllowed(false, err, "an attempt of payment %d with only the output of %v", b.id, o.Value)
			utxos = append(utxos, w.outputs(b.Conflict)...)
		}
		err := w.Wallet.CheckAddAttempt(b.Owner, b.id, must.Get(w.attempt(b.Owner, 1000, quote, utxos...)))
		w.wantAllowed(b.isLive() && w.mayAdd(b, o), err, "adding the output of %v to payment %d", o.Value, b.id)
	}
}

// checkAccount checks rules wallet-3, wallet-18 and wallet-19.
func (w *reorgWorld) checkAccount(owner string) {
	offered := xslices.Map(w.Wallet.Spendable(owner), func(o chainstate.Output) bitcoin.Sat { return o.Value })
	spendable := xslices.Map(w.spendable(owner), func(o fundslog.Output) bitcoin.Sat { return o.Value })
	if !slices.Equal(offered, spendable) {
		w.fatalf("the %s is offered %v, want %v", owner, offered, spendable)
	}
	if got, want := w.Wallet.OutflowOf(owner), w.outflow(owner); got != want {
		w.fatalf("the outflow of the %s is %v, want %v", owner, got, want)
	}

	var posted, held bitcoin.Sat
	for _, e := range w.ledger {
		if e.Account == owner {
			posted += e.Net()
		}
	}
	for _, o := range w.UTXOs() {
		if o.Owner == owner {
			held += o.Value
		}
	}
	if posted != held {
		w.fatalf("the ledger of the %s adds up to %v, want %v", owner, posted, held)
	}
}

// checkEntries checks that the ledger has one entry for the attempt that's in a block, and none for the others.
func (w *reorgWorld) checkEntries(b *bill) {
	var got, want []wallet.Entry
	for _, e := range w.ledger {
		if e.Payment == b.id {
			got = append(got, e)
		}
	}
	if v, ok := b.mined(); ok {
		want = append(want, wallet.Entry{Account: b.Owner, Kind: wallet.KindPayment, Out: v.paid, Fee: v.fee})
	}
	if got, want := xslices.Map(got, summary), xslices.Map(want, summary); !slices.Equal(got, want) {
		w.fatalf("the entries of payment %d are %q, want %q", b.id, got, want)
	}
}

func (w *reorgWorld) check() {
	for i := range w.bills {
		w.checkPayment(&w.bills[i])
		w.checkMotions(&w.bills[i])
		w.checkEntries(&w.bills[i])
	}
	for _, o := range w.Outputs() {
		w.checkInput(o)
	}
	w.checkAccount(shop)
	w.checkAccount(bank)
}

type reorgStep = exhaust.Step[*reorgWorld]

// billStep returns a step that acts on one payment. The name has a verb for its ID.
func billStep(name string, id int, when func(*reorgWorld, *bill) bool, do func(*reorgWorld, *bill)) reorgStep {
	return reorgStep{
		Name: fmt.Sprintf(name, id),
		When: func(w *reorgWorld) bool { return id <= len(w.bills) && when(w, &w.bills[id-1]) },
		Do:   func(w *reorgWorld) { do(w, &w.bills[id-1]) },
	}
}

// attemptSteps mine any of a payment's attempts.
func attemptSteps(id int) []reorgStep {
	var steps []reorgStep
	for i := range 5 {
		steps = append(steps, billStep(fmt.Sprint("mine attempt ", i+1, " of payment %d"), id,
			func(w *reorgWorld, b *bill) bool { return i < len(b.versions) && w.CanMine(b.versions[i].Tx) },
			func(w *reorgWorld, b *bill) { w.mine(b.versions[i].Tx) }))
	}
	return steps
}

// billSteps returns everything that miners, operators and thieves can do to a payment.
func billSteps(id int) []reorgStep {
	return append(attemptSteps(id),
		billStep("bump payment %d", id,
			func(_ *reorgWorld, b *bill) bool { return b.state == wallet.Pending && len(b.versions) == 1 },
			(*reorgWorld).bump),
		billStep("cancel payment %d", id,
			func(_ *reorgWorld, b *bill) bool { return b.state.IsUnconfirmed() && !b.isCanceled },
			func(w *reorgWorld, b *bill) { w.mustDecide(wallet.CancelProposal(b.id)) }),
		billStep("abandon payment %d", id,
			(*reorgWorld).mayAbandon,
			func(w *reorgWorld, b *bill) {
				b.fate = fate{state: wallet.Dead}
				w.mustDecide(wallet.AbandonProposal(b.id))
			}),
		billStep("steal the conflict input of payment %d", id,
			func(_ *reorgWorld, b *bill) bool { return b.isLive() },
			func(w *reorgWorld, b *bill) { w.mine(fundslog.Theft(b.Conflict)) }),
	)
}

func mineStep(name string, tx *fundslog.Tx) reorgStep {
	return reorgStep{
		Name: name,
		When: func(w *reorgWorld) bool { return w.CanMine(tx) },
		Do:   func(w *reorgWorld) { w.mine(tx) },
	}
}

func spendStep(name string, o fundslog.Output) reorgStep {
	return reorgStep{
		Name: name,
		When: func(w *reorgWorld) bool { return !w.isPaused && w.isFree(o.Owner, o) },
		Do:   func(w *reorgWorld) { w.begin(wallet.Terms{Owner: o.Owner}, 20_000, o) },
	}
}

var retireOldKey = reorgStep{
	Name: "retire the old key",
	When: func(w *reorgWorld) bool { return !w.Treasury[oldKey].Retired },
	Do:   func(w *reorgWorld) { w.Retire(oldKey) },
}

// buryStep buries the oldest block that decides an open payment.
func buryStep(depth int) reorgStep {
	missing := func(w *reorgWorld) int {
		deepest := 0
		for _, b := range w.bills {
			if b.isInBlock() {
				deepest = max(deepest, w.Depth(b.height))
			}
		}
		if deepest == 0 {
			return 0
		}
		return depth - deepest
	}
	return reorgStep{
		Name: fmt.Sprint("wait for depth ", depth),
		When: func(w *reorgWorld) bool { return missing(w) > 0 },
		Do:   func(w *reorgWorld) { w.Skip(missing(w)) },
	}
}

// chainSteps only count the blocks that have transactions.
func chainSteps() []reorgStep {
	hasTwo := func(w *reorgWorld) bool { return len(w.Removable()) > 1 }
	return []reorgStep{
		{
			Name: "remove a block",
			When: func(w *reorgWorld) bool { return len(w.Removable()) > 0 },
			Do:   func(w *reorgWorld) { w.Reorg(w.Removable()[0]) },
		},
		{Name: "remove two blocks", When: hasTwo, Do: func(w *reorgWorld) { w.Reorg(w.Removable()[1]) }},
		{Name: "merge two blocks", When: hasTwo, Do: func(w *reorgWorld) { w.mine(w.Reorg(w.Removable()[1])...) }},
		buryStep(100),
		{Name: "restart", Do: func(w *reorgWorld) { w.Restart() }},
	}
}

// newReorgWorld returns a world with an old and a current key, and a function that makes deposits to them.
func newReorgWorld(t *testing.T) (w *reorgWorld, deposit func(owner string, key int, value bitcoin.Sat) *fundslog.Tx) {
	w = &reorgWorld{fatalf: t.Fatalf, ledger: make(map[string]wallet.Entry)}
	w.Log = fundslog.New(w)
	w.Entry(func() {
		for n := range 2 {
			w.Treasury = append(w.Treasury, fundslog.Key(n))
			w.Treasury[n].Usable = true
		}
	})
	w.ReportRate(bitcoin.PerVByte(2))

	branches := map[string]bitcoin.Branch{shop: bitcoin.Receive, bank: bitcoin.Pool}
	w.change = make(map[string]*chainstate.Watch)
	for owner, branch := range branches {
		w.change[owner] = fundslog.Address(owner, w.Treasury[currentKey], branch)
	}
	return w, func(owner string, key int, value bitcoin.Sat) *fundslog.Tx {
		return fundslog.Deposit(value.String(), fundslog.Address(owner, w.Treasury[key], branches[owner]), value)
	}
}

const oldKey, currentKey = 0, 1

// explore tries the given steps and chainSteps, starting from w.
func (w *reorgWorld) explore(t *testing.T, depth int, steps ...[]reorgStep) {
	search := exhaust.Search[*reorgWorld]{
		Start:  w.fork,
		Steps:  append(slices.Concat(steps...), chainSteps()...),
		Probes: []reorgStep{{Name: "check", Do: (*reorgWorld).check}},
		State: func(w *reorgWorld) any {
			return []any{w.Blocks, w.Treasury, w.bills, w.isPaused, w.ledger, w.Wallet.Memory()}
		},
	}
	search.Run(t, depth)
}

// TestEverySequenceOfBumpsAndReorgs checks what becomes of payments when any of their attempts can confirm (rules
// wallet-1 to wallet-3, wallet-5 to wallet-9, wallet-16, wallet-18 and wallet-19).
func TestEverySequenceOfBumpsAndReorgs(t *testing.T) {
	depth := level.Pick(3, 3, 4)

	t.Run("two owners with recent deposits", func(t *testing.T) {
		w, deposit := newReorgWorld(t)
		final, spare := deposit(shop, currentKey, 100_000), deposit(shop, oldKey, 300_000)
		savings := deposit(bank, oldKey, 400_000)
		w.mine(final, spare, savings)
		w.Skip(100)
		recent, named := deposit(shop, oldKey, 200_000), deposit(bank, currentKey, 500_000)
		lost := deposit(bank, currentKey, 600_000)
		w.mine(recent, named, lost)
		w.Skip(5)
		w.begin(wallet.Terms{Owner: shop}, 250_000, recent.Creates[0], final.Creates[0])
		terms := wallet.Terms{Owner: bank, Conflict: named.Creates[0].OutPoint}
		w.begin(terms, 70_000, savings.Creates[0], lost.Creates[0], named.Creates[0])

		w.explore(t, depth, billSteps(1), billSteps(2), []reorgStep{
			mineStep("the shop's deposit returns", recent),
			mineStep("the bank's conflict input returns", named),
			mineStep("steal the shop's spare UTXO", fundslog.Theft(spare.Creates[0].OutPoint)),
			retireOldKey,
			buryStep(99),
		})
	})

	t.Run("three generations", func(t *testing.T) {
		w, deposit := newReorgWorld(t)
		first, second := deposit(shop, oldKey, 900_000), deposit(shop, currentKey, 800_000)
		w.mine(first, second)
		w.Skip(100)
		w.begin(wallet.Terms{Owner: shop}, 50_000, first.Creates[0])
		w.bump(&w.bills[0])
		for i, amount := range []bitcoin.Sat{60_000, 70_000} {
			parent := w.bills[i].newest()
			w.mine(parent.Tx)
			w.begin(wallet.Terms{Owner: shop, Exempt: i == 0}, amount, parent.Creates[0])
		}

		w.explore(t, depth+1, attemptSteps(1), attemptSteps(2), billSteps(3), []reorgStep{
			mineStep("steal the bump's input", fundslog.Theft(second.Creates[0].OutPoint)),
		})
	})

	t.Run("three orphaned generations", func(t *testing.T) {
		w, deposit := newReorgWorld(t)
		funding := deposit(shop, currentKey, 900_000)
		w.mine(deposit(shop, currentKey, 800_000))
		w.Skip(100)
		w.mine(funding)
		w.Skip(5)
		w.begin(wallet.Terms{Owner: shop}, 50_000, funding.Creates[0])
		w.bump(&w.bills[0])
		for i, amount := range []bitcoin.Sat{60_000, 70_000} {
			parent := w.bills[i].versions[0]
			w.mine(parent.Tx)
			w.begin(wallet.Terms{Owner: shop}, amount, parent.Creates[0])
		}
		w.Reorg(w.Removable()[2])

		returns := mineStep("the deposit returns", funding)
		w.explore(t, depth+1, billSteps(1), billSteps(2), billSteps(3), []reorgStep{returns})
	})

	t.Run("three generations that keep their conflict inputs", func(t *testing.T) {
		w, deposit := newReorgWorld(t)
		first, second := deposit(shop, currentKey, 100_000), deposit(shop, currentKey, 200_000)
		funding := deposit(shop, currentKey, 900_000)
		w.mine(first, second)
		w.Skip(100)
		w.mine(funding)
		w.Skip(5)
		w.begin(wallet.Terms{Owner: shop}, 50_000, first.Creates[0], funding.Creates[0])
		w.mine(w.bills[0].newest().Tx)
		w.begin(wallet.Terms{Owner: shop}, 60_000, second.Creates[0], w.bills[0].newest().Creates[0])
		w.mine(w.bills[1].newest().Tx)
		w.begin(wallet.Terms{Owner: shop}, 70_000, w.bills[1].newest().Creates[0])
		w.Reorg(w.Removable()[2])

		returns := mineStep("the deposit returns", funding)
		w.explore(t, depth, billSteps(1), billSteps(2), billSteps(3), []reorgStep{returns})
	})

	t.Run("leftover inputs at an old key", func(t *testing.T) {
		w, deposit := newReorgWorld(t)
		first, second := deposit(shop, currentKey, 100_000), deposit(bank, currentKey, 200_000)
		leftover := deposit(shop, oldKey, 300_000)
		w.mine(first, second, leftover, deposit(bank, oldKey, 400_000))
		w.Skip(100)
		w.begin(wallet.Terms{Owner: shop}, 50_000, first.Creates[0])
		w.begin(wallet.Terms{Owner: bank, Exempt: true}, 60_000, second.Creates[0])
		w.bump(&w.bills[0])
		w.bump(&w.bills[1])
		w.mine(w.bills[1].versions[0].Tx)
		w.mine(w.bills[0].versions[0].Tx)

		w.explore(t, depth+1, attemptSteps(1), attemptSteps(3), []reorgStep{
			retireOldKey,
			mineStep("steal the first payment's conflict input", fundslog.Theft(first.Creates[0].OutPoint)),
			spendStep("spend the shop's leftover", leftover.Creates[0]),
			spendStep("spend the shop's change", w.bills[0].versions[0].Creates[0]),
		})
	})
}
