package wallet_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/sim/moduletest"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/recording"
	"github.com/frostfed/frostfed/internal/testutil/toyowner"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// The two owners used by every test. The shop's UTXOs are on the receive and change branches, and the bank's are on the
// pool branch.
const (
	shop = toyowner.Shop
	bank = toyowner.Bank
)

const feeMax = 200 * 250 // 200 sat/vB

type order = toyowner.Order

func orderOf(p wallet.Payment) order { return toyowner.OrderOf(p.Attempts[0]) }

// A script tells the toy owners of all members how to misbehave. Tests change it only between entries. A replay can't
// follow a script, so using one discards the test's recording.
type script struct {
	t testing.TB

	// decide replaces the decision of a proposal.
	decide func(t *toy, env module.Env) error

	// tamper modifies each fee bump and each rebuilt attempt.
	tamper func(t *toy, p wallet.Payment, next *wallet.Attempt)

	// memos replaces the description of a payment.
	memos []wallet.Memo
}

// A hook is the event that a toy owner emits when the wallet calls it.
type hook struct {
	name    string
	payment wallet.PaymentID
	state   wallet.State
}

// A toy is an owner that follows a script, and emits hooks.
type toy struct {
	*toyowner.Owner
	chain  *chainstate.Module
	wallet *wallet.Module
	script *script
}

// A dryRun stands in for the Env in Check.
type dryRun struct{ module.Env }

func (t *toy) Check(view module.View, p module.Motion) error {
	if t.script.decide != nil {
		return t.script.decide(t, dryRun{})
	}
	return t.Owner.Check(view, p)
}

func (t *toy) Decide(env module.Env, p module.Motion) error {
	if t.script.decide != nil {
		return t.script.decide(t, env)
	}
	return t.Owner.Decide(env, p)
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
		return t.wallet.CheckAddAttempt(t.Name(), id, next)
	}
	return t.wallet.AddAttempt(env, t.Name(), id, next)
}

func (t *toy) Bump(p wallet.Payment, quote wallet.Quote) (wallet.Attempt, error) {
	a, err := t.Owner.Bump(p, quote)
	return t.tampered(p, a, err)
}

func (t *toy) Rebuild(p wallet.Payment, quote wallet.Quote) (wallet.Attempt, error) {
	a, err := t.Owner.Rebuild(p, quote)
	return t.tampered(p, a, err)
}

func (t *toy) tampered(p wallet.Payment, a wallet.Attempt, err error) (wallet.Attempt, error) {
	if err == nil && t.script.tamper != nil {
		recording.Discard(t.script.t)
		t.script.tamper(t, p, &a)
	}
	return a, err
}

func (t *toy) Attempted(env module.Env, p wallet.Payment) {
	emitHook(env, "Attempted", p, t.Owner.Attempted)
}
func (t *toy) Confirmed(env module.Env, p wallet.Payment) {
	emitHook(env, "Confirmed", p, t.Owner.Confirmed)
}
func (t *toy) Ended(env module.Env, p wallet.Payment) { emitHook(env, "Ended", p, t.Owner.Ended) }

func (t *toy) Unconfirmed(env module.Env, p wallet.Payment) {
	emitHook(env, "Unconfirmed", p, t.Owner.Unconfirmed)
}

func emitHook(env module.Env, name string, p wallet.Payment, next func(module.Env, wallet.Payment)) {
	env.Emit(hook{name: name, payment: p.ID, state: p.State})
	next(env, p)
}

func (t *toy) Describe(p wallet.Payment) []wallet.Memo {
	if t.script.memos != nil {
		recording.Discard(t.script.t)
		return t.script.memos
	}
	return t.Owner.Describe(p)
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
	w := &world{t: t, script: script{t: t}, market: market.New(market.Config{VerifyScripts: verifyScripts})}
	w.submitted = make(map[string]*wire.MsgTx)
	for i := range w.nodes {
		w.nodes[i] = w.market.NewNode()
		w.nodes[i].OnSubmit = func(tx *wire.MsgTx, _ error) { w.submitted[tx.TxID()] = tx }
	}

	_, genesis := w.market.Tip()
	params := chainstate.Params{BirthdayHash: genesis}
	cfg.Recording = recording.Setup{Name: "wallet", Params: [][]byte{params.Encode()}}
	w.Cluster = moduletest.New(t, cfg, func(base *moduletest.Base) (*app, []module.Instance) {
		a := new(app)
		node := w.nodes[base.Index]
		a.chain = chainstate.New(base.Keys, bitcoin.Regtest, params)
		own := chainstate.ReactorConfig{Node: node, FeeMax: feeMax, Poll: protocols.Never}
		a.chainReactor = chainstate.NewReactor(a.chain, own)
		a.wallet = wallet.New(a.chain)
		a.reactor = wallet.NewReactor(a.wallet, wallet.ReactorConfig{
			Chain:  a.chainReactor,
			Node:   node,
			Pauses: base.Pauses,
		})

		plainShop, plainBank := toyowner.New(a.chain, a.wallet)
		a.shop = &toy{Owner: plainShop, chain: a.chain, wallet: a.wallet, script: &w.script}
		a.bank = &toy{Owner: plainBank, chain: a.chain, wallet: a.wallet, script: &w.script}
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
		return w.app().bank.Watch(bitcoin.Path{Branch: bitcoin.Pool}).Script
	}
	return w.app().shop.Watch(bitcoin.Path{Branch: bitcoin.Receive}).Script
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
	w.MustDecide(owner, o.Encode())
	return moduletest.Only[wallet.AttemptAdded](w.Events[before:])[0].Payment.ID
}

func (w *world) pay(payee string, amount bitcoin.Sat) wallet.PaymentID {
	w.t.Helper()
	return w.order(shop, order{Payee: payee, Amount: amount})
}

// configure changes both owners' settings.
func (w *world) configure(s toyowner.Settings) {
	for _, owner := range []string{shop, bank} {
		must.Do(w.t, w.Members[0].Submit(owner, s.Encode()))
	}
}

// decide has the members decide a proposal that runs f on the shop.
func (w *world) decide(f func(t *toy, env module.Env) error) error {
	recording.Discard(w.t)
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
