package wallet_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/sim/moduletest"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// The two owners used by every test. The shop's UTXOs are on the receive and change branches, and the bank's are on the
// pool branch.
const (
	shop = "shop"
	bank = "bank"
)

const feeMax = 200 * 250 // 200 sat/vB

// An order is a toy owner's proposal to pay one payee.
type order struct {
	payee  string
	amount bitcoin.Sat
	exempt bool

	// Decide sets proposal and voters.
	proposal module.ProposalID
	voters   []module.MemberID
}

func (o *order) layout(c *codec.Codec) {
	codec.Bytes(c, 1, &o.payee)
	codec.Int(c, 8, &o.amount)
	c.Bool(&o.exempt)
	codec.Int(c, 8, &o.proposal)
	codec.List(c, 1, &o.voters, func(id *module.MemberID) { codec.Bytes(c, 1, id) })
}

func orderOf(p wallet.Payment) (o order) {
	codec.Read(p.Attempts[0].Note, o.layout)
	return o
}

// A script tells the toy owners of all members how to misbehave. Tests change it only between entries.
type script struct {
	// decide replaces the decision of a proposal.
	decide func(t *toy, env module.Env) error

	// tamper modifies each fee bump and each rebuilt attempt.
	tamper func(t *toy, p wallet.Payment, next *wallet.Attempt)

	// isUrgent makes the owners bump fees as if a time lock were about to expire.
	isUrgent bool

	// memos replaces the description of a payment.
	memos []wallet.Memo

	// expectsSpends makes the owners explain every spend that isn't an attempt.
	expectsSpends bool
}

// A hook is the event that a toy owner emits when the wallet calls it.
type hook struct {
	name    string
	payment wallet.PaymentID
	state   wallet.State
}

// A toy is the smallest useful owner. It has no state: the note of an attempt holds the order.
type toy struct {
	name   string
	change bitcoin.Branch
	chain  *chainstate.Module
	wallet *wallet.Module
	script *script
}

var errFunds = errors.New("not enough UTXOs")

func (t *toy) Name() string                                  { return t.name }
func (*toy) Apply(module.Env, module.MemberID, []byte) error { return wallet.ErrMalformed }
func (*toy) EndEntry(module.Env)                             {}
func (*toy) Snapshot() []byte                                { return nil }
func (*toy) Restore([]byte) error                            { return nil }

// A dryRun stands in for the Env in Check.
type dryRun struct{ module.Env }

func (t *toy) Check(_ module.View, p module.Motion) error { return t.Decide(dryRun{}, p) }

func (t *toy) Decide(env module.Env, p module.Motion) error {
	if t.script.decide != nil {
		return t.script.decide(t, env)
	}
	var o order
	if !codec.Read(p.Body, o.layout) {
		return wallet.ErrMalformed
	}
	o.proposal, o.voters = p.ID, p.Voters
	quote, err := t.wallet.Quote()
	if err != nil {
		return err
	}
	first, err := t.build(o, nil, quote)
	if err != nil {
		return err
	}
	return t.begin(env, wallet.Terms{Owner: t.name, Exempt: o.exempt}, first)
}

func (t *toy) begin(env module.Env, terms wallet.Terms, first wallet.Attempt) error {
	if _, ok := env.(dryRun); ok {
		return t.wallet.CheckBegin(terms, first)
	}
	_, err := t.wallet.Begin(env, terms, first)
	return err
}

func (t *toy) addAttempt(env module.Env, id wallet.PaymentID, next wallet.Attempt) error {
	if _, ok := env.(dryRun); ok {
		return t.wallet.CheckAddAttempt(t.name, id, next)
	}
	return t.wallet.AddAttempt(env, t.name, id, next)
}

func (t *toy) watch(path bitcoin.Path) chainstate.Watch {
	key, _ := t.chain.CurrentKey()
	return chainstate.Watch{Script: must.Get(key.Derive(path)).Script, Owner: t.name, Key: key.PublicKey(), Path: path}
}

// build pays an order from the given inputs, and from as many free UTXOs as it needs. If the UTXOs run out, the fee
// takes whatever they can spare.
func (t *toy) build(o order, inputs []wallet.Input, quote wallet.Quote) (wallet.Attempt, error) {
	change := t.watch(bitcoin.Path{Branch: t.change})
	free := t.wallet.Spendable(t.name)
	for inputs = slices.Clone(inputs); ; free = free[1:] {
		outputs := []*wire.TxOut{market.Output(market.Script(o.payee), o.amount), market.Output(change.Script, 0)}
		a := t.wallet.NewAttempt(inputs, outputs)
		a.Change = []chainstate.Watch{change}
		a.Note = codec.Write(o.layout)

		spare := a.Fee() - chainstate.DustLimit
		budget := bitcoin.MaxMoney
		if len(free) == 0 {
			budget = spare
		}
		fee, err := quote.Fee(a.Weight(), budget)
		switch {
		case len(free) == 0 && spare <= 0:
			return a, errFunds
		case err != nil:
			return a, err
		case fee <= spare:
			outputs[1].Value = int64(a.Fee() - fee)
			return a, nil
		}
		inputs = append(inputs, must.Get(t.wallet.Input(free[0])))
	}
}

func (t *toy) Bump(p wallet.Payment, quote wallet.Quote) (wallet.Attempt, error) {
	if t.script.isUrgent {
		quote = quote.WithLock(0, 1)
	}
	return t.nextAttempt(p, p.Newest().Inputs, quote)
}

func (t *toy) Rebuild(p wallet.Payment, quote wallet.Quote) (wallet.Attempt, error) {
	return t.nextAttempt(p, t.wallet.Remaining(p.Newest()), quote)
}

func (t *toy) nextAttempt(p wallet.Payment, inputs []wallet.Input, quote wallet.Quote) (wallet.Attempt, error) {
	a, err := t.build(orderOf(p), inputs, quote)
	if err == nil && t.script.tamper != nil {
		t.script.tamper(t, p, &a)
	}
	return a, err
}

func (*toy) Attempted(env module.Env, p wallet.Payment)   { emitHook(env, "Attempted", p) }
func (*toy) Confirmed(env module.Env, p wallet.Payment)   { emitHook(env, "Confirmed", p) }
func (*toy) Unconfirmed(env module.Env, p wallet.Payment) { emitHook(env, "Unconfirmed", p) }
func (*toy) Ended(env module.Env, p wallet.Payment)       { emitHook(env, "Ended", p) }

func emitHook(env module.Env, name string, p wallet.Payment) {
	env.Emit(hook{name: name, payment: p.ID, state: p.State})
}

func (t *toy) Describe(p wallet.Payment) []wallet.Memo {
	if t.script.memos != nil {
		return t.script.memos
	}
	o := orderOf(p)
	return []wallet.Memo{{Kind: "order", Reference: o.payee, Proposal: o.proposal, Approvers: o.voters}}
}

func (t *toy) Spent(module.Env, *chainstate.Block, chainstate.Tx) (wallet.Explanation, bool) {
	return wallet.Explanation{Memo: wallet.Memo{Kind: "fallback_payout"}, Fee: 500}, t.script.expectsSpends
}

// An app is the modules and reactors of one member.
type app struct {
	chain        *chainstate.Module
	chainReactor *chainstate.Reactor
	wallet       *wallet.Module
	reactor      *wallet.Reactor
	shop, bank   *toy
}

type member = moduletest.Member[*app]

// A world is four members with two toy owners on a market. State is read from the first member, which tests keep
// running.
type world struct {
	*moduletest.Cluster[*app]
	t      testing.TB
	market *market.Market
	nodes  [8]*market.Node
	script script

	// submitted holds every transaction that a member has sent to its node, by txid.
	submitted map[string]*wire.MsgTx
}

func newWorld(t testing.TB) *world { return newWorldWith(t, moduletest.Config{}, true) }

// newSmallWorld returns a world with only two members, which is faster.
func newSmallWorld(t testing.TB) *world { return newWorldWith(t, moduletest.Config{Founders: 2}, true) }

func newWorldWith(t testing.TB, cfg moduletest.Config, verifyScripts bool) *world {
	w := &world{t: t, market: market.New(market.Config{VerifyScripts: verifyScripts})}
	w.submitted = make(map[string]*wire.MsgTx)
	for i := range w.nodes {
		w.nodes[i] = w.market.NewNode()
		w.nodes[i].OnSubmit = func(tx *wire.MsgTx, _ error) { w.submitted[tx.TxID()] = tx }
	}

	_, genesis := w.market.Tip()
	w.Cluster = moduletest.New(t, cfg, func(base *moduletest.Base) (*app, []module.Instance) {
		a := new(app)
		node := w.nodes[base.Index]
		a.chain = chainstate.New(base.Keys, bitcoin.Regtest, chainstate.Params{BirthdayHash: genesis})
		own := chainstate.ReactorConfig{Node: node, FeeMax: feeMax, Poll: protocols.Never}
		a.chainReactor = chainstate.NewReactor(a.chain, own)
		a.wallet = wallet.New(a.chain)
		a.reactor = wallet.NewReactor(a.wallet, wallet.ReactorConfig{
			Chain:  a.chainReactor,
			Node:   node,
			Pauses: base.Pauses,
		})

		a.shop = &toy{name: shop, change: bitcoin.Change, chain: a.chain, wallet: a.wallet, script: &w.script}
		a.bank = &toy{name: bank, change: bitcoin.Pool, chain: a.chain, wallet: a.wallet, script: &w.script}
		a.wallet.AddOwner(shop, a.shop)
		a.wallet.AddOwner(bank, a.bank)
		a.chain.WatchBranch(shop, bitcoin.Receive, 1)
		a.chain.WatchBranch(bank, bitcoin.Pool, 1)

		return a, []module.Instance{
			{Module: a.chain, Reactor: a.chainReactor},
			{Module: a.wallet, Reactor: a.reactor},
			{Module: a.shop},
			{Module: a.bank},
		}
	})
	return w
}

func (w *world) app() *app              { return w.Members[0].App }
func (w *world) wallet() *wallet.Module { return w.app().wallet }

// address returns the script at which an owner receives UTXOs under the current key.
func (w *world) address(owner string) []byte {
	if owner == bank {
		return w.app().bank.watch(bitcoin.Path{Branch: bitcoin.Pool}).Script
	}
	return w.app().shop.watch(bitcoin.Path{Branch: bitcoin.Receive}).Script
}

// sync lets the members read their nodes.
func (w *world) sync() {
	for _, m := range w.Running() {
		m.App.chainReactor.Wake()
	}
	w.Settle()
}

// mine adds ordinary blocks, and lets the members act after each.
func (w *world) mine(n int) {
	for range n {
		w.market.Mine(1)
		w.sync()
	}
}

// idle adds empty blocks, and lets the members act after each.
func (w *world) idle(n int) {
	for range n {
		w.skip(1)
	}
}

// skip adds empty blocks, which the members see all at once.
func (w *world) skip(n int) {
	w.market.MineEmpty(n)
	w.sync()
}

// force mines a block with exactly these transactions.
func (w *world) force(txs ...*wire.MsgTx) {
	w.t.Helper()
	if _, err := w.market.MineBlock(market.Template{Txs: txs, IgnoreMempool: true}); err != nil {
		w.t.Fatalf("mining a block: %v", err)
	}
	w.sync()
}

func (w *world) reorg(depth int, txs ...*wire.MsgTx) {
	w.t.Helper()
	if err := w.market.Reorg(depth, txs...); err != nil {
		w.t.Fatalf("reorganizing %d blocks: %v", depth, err)
	}
	w.sync()
}

// deposit pays an owner in one block.
func (w *world) deposit(owner string, values ...bitcoin.Sat) (utxos []wire.OutPoint) {
	var txs []*wire.MsgTx
	for _, value := range values {
		utxos = append(utxos, w.market.Pay(w.address(owner), value))
		txs = append(txs, w.market.Tx(utxos[len(utxos)-1].Hash))
	}
	w.force(txs...)
	return utxos
}

// fund gives an owner mature UTXOs.
func (w *world) fund(owner string, values ...bitcoin.Sat) []wire.OutPoint {
	utxos := w.deposit(owner, values...)
	w.skip(wallet.DepositDepth - 1)
	return utxos
}

// order decides an owner's order and returns the new payment.
func (w *world) order(owner string, o order) wallet.PaymentID {
	w.t.Helper()
	before := len(w.Events)
	w.MustDecide(owner, codec.Write(o.layout))
	return moduletest.Only[wallet.AttemptAdded](w.Events[before:])[0].Payment.ID
}

func (w *world) pay(payee string, amount bitcoin.Sat) wallet.PaymentID {
	w.t.Helper()
	return w.order(shop, order{payee: payee, amount: amount})
}

// decide has the members decide a proposal that runs f on the shop.
func (w *world) decide(f func(t *toy, env module.Env) error) error {
	w.script.decide = f
	defer func() { w.script.decide = nil }()
	return w.Decide(shop, []byte("x")).Err
}

func (w *world) payment(id wallet.PaymentID) wallet.Payment {
	w.t.Helper()
	p, ok := w.wallet().Payment(id)
	if !ok {
		w.t.Fatalf("payment %d has ended, want it open", id)
	}
	return p
}

// signed returns an attempt as it was broadcast, or nil.
func (w *world) signed(a wallet.Attempt) *wire.MsgTx { return w.submitted[a.TxID.String()] }

func (w *world) status(m *member, id wallet.PaymentID) wallet.Status {
	status, _ := m.App.reactor.Status(m.Local(wallet.Name), id)
	return status
}

func (w *world) pause(members ...*member) {
	for _, m := range members {
		m.Pause("audit")
	}
	w.Settle()
}

// wantState checks the state of a payment, even after it has ended.
func (w *world) wantState(when string, id wallet.PaymentID, want wallet.State) {
	w.t.Helper()
	p, _ := w.wallet().Payment(id)
	for _, h := range moduletest.Only[hook](w.Events) {
		if h.name == "Ended" && h.payment == id {
			p.State = h.state
		}
	}
	if p.State != want {
		w.t.Fatalf("%s: payment %d is %v, want %v", when, id, p.State, want)
	}
}

func (w *world) wantAttempts(when string, id wallet.PaymentID, want int) {
	w.t.Helper()
	if got := len(w.payment(id).Attempts); got != want {
		w.t.Fatalf("%s: payment %d has %d attempts, want %d", when, id, got, want)
	}
}

func (w *world) wantWait(when string, id wallet.PaymentID, want string) module.Wait {
	w.t.Helper()
	wait := w.status(w.Members[0], id).Wait
	if wait.Reason != want {
		w.t.Fatalf("%s: payment %d is waiting for %+v, want the reason %q", when, id, wait, want)
	}
	return wait
}

func (w *world) wantPaid(payee string, want ...bitcoin.Sat) {
	w.t.Helper()
	got := xslices.Map(w.market.Received(market.Script(payee)), func(c market.TXO) bitcoin.Sat { return c.Value })
	if !slices.Equal(got, want) {
		w.t.Fatalf("%s received %v, want %v", payee, got, want)
	}
}

// ledger replays the events, and returns the entries that are posted at the end, in order.
func (w *world) ledger() (entries []wallet.Entry) {
	w.t.Helper()
	find := func(id string) int { return slices.IndexFunc(entries, func(e wallet.Entry) bool { return e.ID == id }) }
	for _, event := range w.Events {
		switch event := event.(type) {
		case wallet.LedgerPosted:
			if e := event.Entry; find(e.ID) >= 0 || e.In < 0 || e.Out < 0 || e.Fee < 0 {
				w.t.Fatalf("the entry %+v is posted twice or has a negative amount", e)
			}
			entries = append(entries, event.Entry)
		case wallet.LedgerReverted:
			i := find(event.Entry.ID)
			if i < 0 || summary(entries[i]) != summary(event.Entry) {
				w.t.Fatalf("the entry %+v was reverted without having been posted", event.Entry)
			}
			entries = slices.Delete(entries, i, i+1)
		}
	}
	return entries
}

func summary(e wallet.Entry) string {
	return fmt.Sprintf("%s %s %q in=%d out=%d fee=%d", e.Account, e.Kind, e.Reference, e.In, e.Out, e.Fee)
}

// wantBalanced checks that the events alone give the balance of each account.
func (w *world) wantBalanced(when string) {
	w.t.Helper()
	sums := make(map[string]bitcoin.Sat)
	for _, entry := range w.ledger() {
		sums[entry.Account] += entry.Net()
	}
	for _, account := range []string{shop, bank} {
		if want := w.wallet().Balance(account); sums[account] != want {
			w.t.Fatalf("%s: the ledger of %s adds up to %v, want its UTXOs of %v", when, account, sums[account], want)
		}
	}
}
