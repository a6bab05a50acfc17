// Package toyowner is a small owner for the wallet's tests. It pays whatever a proposal orders, and its snapshot covers
// everything that the wallet tells it, so a change to any of that shows up in a replay.
//
// Released logs depend on what it decides, and on its snapshot; see package recording.
package toyowner

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/module"
)

// The names of the two owners.
const (
	Shop = "shop"
	Bank = "bank"
)

// ErrFunds means that an owner can't afford an order.
var ErrFunds = errors.New("not enough UTXOs")

// An Order is an owner's proposal, and the note of each attempt. All fields are optional.
type Order struct {
	// Amount is paid to the market.Script of Payee, in 1+Copies outputs. Value is paid to Script.
	Payee         string
	Amount, Value bitcoin.Sat
	Copies        int
	Script        []byte

	Inputs   []wire.OutPoint // spent in addition to any that the owner picks
	Conflict wire.OutPoint
	Replaces wallet.PaymentID // the payment to add an attempt to

	Budget   bitcoin.Sat
	Delay    uint16 // the timelock on the conflict input
	LockTime uint32
	Padding  int           // extra bytes in the note
	Parts    []bitcoin.Sat // the amounts of extra memos

	Exempt, IsCancelable, Cancels, SkipsRace bool
	SkipsChange                              bool // the change goes to the first output, if it's Payee's

	// The owner sets these.
	proposal module.ProposalID
	voters   []module.MemberID
	quoted   fingerprint
}

func (o *Order) layout(c *codec.Codec) {
	codec.Bytes(c, 2, &o.Payee)
	codec.Int(c, 8, &o.Amount, &o.Value, &o.Budget)
	codec.Int(c, 4, &o.Copies, &o.Padding)
	codec.Bytes(c, 1, &o.Script)
	codec.List(c, 2, &o.Inputs, func(in *wire.OutPoint) { bitcoin.LayoutOutPoint(c, in) })
	bitcoin.LayoutOutPoint(c, &o.Conflict)
	codec.Int(c, 8, &o.Replaces)
	codec.Int(c, 2, &o.Delay)
	codec.Int(c, 4, &o.LockTime)
	codec.List(c, 1, &o.Parts, func(part *bitcoin.Sat) { codec.Int(c, 8, part) })
	for _, flag := range []*bool{&o.Exempt, &o.IsCancelable, &o.Cancels, &o.SkipsRace, &o.SkipsChange} {
		c.Bool(flag)
	}
	codec.Int(c, 8, &o.proposal)
	codec.List(c, 1, &o.voters, func(id *module.MemberID) { codec.Bytes(c, 1, id) })
	c.Fixed(o.quoted[:])
}

// Encode returns the proposal's body.
func (o Order) Encode() []byte { return codec.Write(o.layout) }

// OrderOf returns the order that an attempt was built for.
func OrderOf(a wallet.Attempt) (o Order) {
	codec.Read(a.Note, o.layout) // This ignores the padding.
	return o
}

// Settings are an owner's direct operation.
type Settings struct {
	IsUrgent       bool // bump fees as if a timelock were about to expire
	ExplainsSpends bool // expect every spend that isn't an attempt
	SkipsRebuilds  bool // leave broken payments as they are

	// Tip is added to each quoted fee, and Discount is subtracted from it.
	Tip, Discount bitcoin.Sat
}

func (s *Settings) layout(c *codec.Codec) {
	c.Bool(&s.IsUrgent)
	c.Bool(&s.ExplainsSpends)
	c.Bool(&s.SkipsRebuilds)
	codec.Int(c, 8, &s.Tip, &s.Discount)
}

// Encode returns the direct operation.
func (s Settings) Encode() []byte { return codec.Write(s.layout) }

// An Owner is a module and a wallet.Owner.
type Owner struct {
	name      string
	change    bitcoin.Branch
	chain     *chainstate.Module
	wallet    *wallet.Module
	addresses map[address]chainstate.Watch // a cache

	settings Settings
	revision uint64      // the wallet's, as of the last entry
	seen     fingerprint // everything that the wallet has told the owner
}

type address struct {
	key  bitcoin.PublicKey
	path bitcoin.Path
}

// New adds the shop and the bank to a wallet. The shop's change is on the change branch, and the bank's is on the pool
// branch.
func New(chain *chainstate.Module, payments *wallet.Module) (shop, bank *Owner) {
	add := func(name string, change bitcoin.Branch) *Owner {
		t := &Owner{name: name, change: change, chain: chain, wallet: payments}
		t.addresses = make(map[address]chainstate.Watch)
		payments.AddOwner(name, t)
		return t
	}
	return add(Shop, bitcoin.Change), add(Bank, bitcoin.Pool)
}

// Watch returns one of the owner's addresses under the current key.
func (t *Owner) Watch(path bitcoin.Path) chainstate.Watch {
	key, _ := t.chain.CurrentKey()
	at := address{key.PublicKey(), path}
	if _, ok := t.addresses[at]; !ok {
		script := must.Get(key.Derive(path)).Script
		t.addresses[at] = chainstate.Watch{Script: script, Owner: t.name, Key: at.key, Path: path}
	}
	return t.addresses[at]
}

// Build pays an order from the given inputs, and from as many free UTXOs as it needs. If the UTXOs run out, the fee
// takes whatever they can spare.
func (t *Owner) Build(o Order, inputs []wallet.Input, quote wallet.Quote) (wallet.Attempt, error) {
	if o.SkipsRace {
		quote = quote.WithoutRace()
	}
	o.quoted.addQuote(quote)

	var outputs []*wire.TxOut
	for i := 0; o.Payee != "" && i <= o.Copies; i++ {
		outputs = append(outputs, market.Output(market.Script(o.Payee), o.Amount))
	}
	if len(o.Script) > 0 {
		outputs = append(outputs, market.Output(o.Script, o.Value))
	}
	var change []chainstate.Watch
	rest := new(wire.TxOut)
	if !o.SkipsChange {
		change = append(change, t.Watch(bitcoin.Path{Branch: t.change}))
		rest.PkScript = change[0].Script
		outputs = append(outputs, rest)
	} else if o.Payee != "" {
		rest = outputs[0]
	}

	free := t.wallet.Spendable(t.name)
	for inputs = slices.Clone(inputs); ; free = free[1:] {
		a := t.wallet.NewAttempt(inputs, outputs)
		a.Tx.LockTime = o.LockTime
		a.Change = change
		a.Cancels = o.Cancels
		a.Note = append(o.Encode(), make([]byte, o.Padding)...)

		spare := a.Fee() - chainstate.DustLimit
		budget := cmp.Or(o.Budget, bitcoin.MaxMoney)
		if len(free) == 0 {
			budget = min(budget, spare)
		}
		fee, err := quote.Fee(a.Weight(), budget)
		switch {
		case len(free) == 0 && spare <= 0:
			return a, ErrFunds
		case err != nil:
			return a, err
		case fee <= spare:
			rest.Value += int64(a.Fee() - fee - t.settings.Tip + t.settings.Discount)
			return a, nil
		case !a.Spends(free[0].OutPoint):
			inputs = append(inputs, must.Get(t.wallet.Input(free[0])))
		}
	}
}

// prepare validates a proposal and returns a function that executes it.
func (t *Owner) prepare(p module.Motion) (func(module.Env) error, error) {
	var o Order
	if !codec.Read(p.Body, o.layout) {
		return nil, wallet.ErrMalformed
	}
	o.proposal = p.ID
	o.voters = p.Voters

	var inputs []wallet.Input
	for _, outpoint := range o.Inputs {
		utxo, _ := t.chain.Output(outpoint) // Input rejects the zero value.
		in, err := t.wallet.Input(utxo)
		if err != nil {
			return nil, err
		}
		inputs = append(inputs, in)
	}

	quote, err := t.wallet.Quote(o.Inputs...)
	if replaced, ok := t.wallet.Payment(o.Replaces); ok {
		quote, err = t.wallet.QuoteReplacement(replaced)
	}
	if err != nil {
		return nil, err
	}
	a, err := t.Build(o, inputs, quote)
	if err != nil {
		return nil, err
	}

	if o.Replaces != 0 {
		add := func(env module.Env) error { return t.wallet.AddAttempt(env, t.name, o.Replaces, a) }
		return add, t.wallet.CheckAddAttempt(t.name, o.Replaces, a)
	}
	terms := wallet.Terms{Owner: t.name, Conflict: o.Conflict, Exempt: o.Exempt}
	return func(env module.Env) error {
		id, err := t.wallet.Begin(env, terms, a)
		t.seen.addf("began %d", id)
		return err
	}, t.wallet.CheckBegin(terms, a)
}

// These methods implement module.Module.

func (t *Owner) Name() string             { return t.name }
func (t *Owner) Snapshot() []byte         { return codec.Write(t.layout) }
func (t *Owner) Restore(raw []byte) error { return codec.Parse(raw, t.layout) }

func (t *Owner) layout(c *codec.Codec) {
	t.settings.layout(c)
	codec.Int(c, 8, &t.revision)
	c.Fixed(t.seen[:])
}

func (t *Owner) Apply(_ module.Env, _ module.MemberID, directOp []byte) error {
	return codec.Parse(directOp, t.settings.layout)
}

func (t *Owner) Check(_ module.View, p module.Motion) error {
	_, err := t.prepare(p)
	return err
}

func (t *Owner) Decide(env module.Env, p module.Motion) error {
	execute, err := t.prepare(p)
	if err != nil {
		return err
	}
	return execute(env)
}

func (t *Owner) EndEntry(module.Env) {
	if t.revision != t.wallet.Revision() {
		t.revision = t.wallet.Revision()
		t.survey()
	}
}

// These methods implement wallet.Owner and its optional interfaces.

func (t *Owner) Bump(p wallet.Payment, quote wallet.Quote) (wallet.Attempt, error) {
	o := OrderOf(p.Newest())
	if conflict, ok := t.chain.Output(p.Conflict); ok && o.Delay != 0 {
		quote = quote.WithLock(conflict.Height, o.Delay)
	}
	if t.settings.IsUrgent {
		quote = quote.WithLock(0, 1)
	}
	a, err := t.Build(o, t.wallet.Remaining(p.Newest()), quote)
	if len(o.Script) > 0 && len(p.Attempts)%2 == 1 {
		slices.Reverse(a.Tx.TxOut) // A bump may reorder the payees.
	}
	return a, err
}

func (t *Owner) Rebuild(p wallet.Payment, quote wallet.Quote) (wallet.Attempt, error) {
	if t.settings.SkipsRebuilds {
		return wallet.Attempt{}, ErrFunds
	}
	return t.Build(OrderOf(p.Newest()), t.wallet.Remaining(p.Newest()), quote)
}

func (t *Owner) Cancel(p wallet.Payment, quote wallet.Quote) (wallet.Attempt, error) {
	isOther := func(in wallet.Input) bool { return in.OutPoint != p.Conflict }
	o := Order{Cancels: true, IsCancelable: true, Budget: OrderOf(p.Newest()).Budget}
	return t.Build(o, slices.DeleteFunc(t.wallet.Remaining(p.Newest()), isOther), quote)
}

func (*Owner) Purpose(p wallet.Payment) string {
	if OrderOf(p.Attempts[0]).IsCancelable {
		return "order"
	}
	return ""
}

func (t *Owner) Canceled(p wallet.Payment)                  { t.notice("canceled", p) }
func (t *Owner) Attempted(_ module.Env, p wallet.Payment)   { t.notice("attempted", p) }
func (t *Owner) Confirmed(_ module.Env, p wallet.Payment)   { t.notice("confirmed", p) }
func (t *Owner) Unconfirmed(_ module.Env, p wallet.Payment) { t.notice("unconfirmed", p) }
func (t *Owner) Ended(_ module.Env, p wallet.Payment)       { t.notice("ended", p) }

// Describe has nothing to say about an attempt without a Payee.
func (*Owner) Describe(p wallet.Payment) (memos []wallet.Memo) {
	o := OrderOf(p.Mined())
	for _, part := range o.Parts {
		memos = append(memos, wallet.Memo{Kind: o.Payee, Amount: part})
	}
	if o.Payee == "" {
		return memos
	}
	return append(memos, wallet.Memo{Kind: "order", Reference: o.Payee, Proposal: o.proposal, Approvers: o.voters})
}

func (t *Owner) Spent(_ module.Env, _ *chainstate.Block, tx chainstate.Tx) (wallet.Explanation, bool) {
	t.seen.addf("spent by %x", tx.ID[:])
	return wallet.Explanation{Memo: wallet.Memo{Kind: "fallback_payout"}, Fee: 500}, t.settings.ExplainsSpends
}

// MayExit gives the outputs on the bond branch a timelock of 3 blocks.
func (*Owner) MayExit(output chainstate.Output, height bitcoin.Height) bool {
	return output.Path.Branch == bitcoin.Bond && height >= output.Height+3
}

// DepositLabel gives the outputs on the bond branch a label that the ledger has to cut in the middle of a character.
func (*Owner) DepositLabel(output chainstate.Output) string {
	if output.Path.Branch != bitcoin.Bond {
		return ""
	}
	return strings.Repeat("É", 128)
}
