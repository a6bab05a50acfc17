package wallet_test

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sort"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/sim/moduletest"
	"github.com/frostfed/frostfed/internal/testutil/fundslog"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/recording"
	"github.com/frostfed/frostfed/internal/testutil/toyowner"
	"github.com/frostfed/frostfed/protocols/module"
)

// A bareWorld is a wallet with the toy owners, and no members or market. Its log is recorded.
type bareWorld struct {
	*fundslog.Log
	t       *testing.T
	modules map[string]module.Module
	watches map[string]*chainstate.Watch // by owner, key and branch
	ledger  map[string]bitcoin.Sat       // each account's balance, according to the events
	lastTx  int
}

// newBareWorld returns a world with the given number of keys, and a market rate of 4 sat/vB.
func newBareWorld(t *testing.T, keys int) *bareWorld {
	w := &bareWorld{t: t, watches: make(map[string]*chainstate.Watch), ledger: make(map[string]bitcoin.Sat)}
	w.Log = fundslog.New(w)
	w.modules["keys"] = fundslog.Keyring{Treasury: &w.Treasury}
	modules := []module.Module{w.Chain, w.Wallet, w.modules[shop], w.modules[bank], w.modules["keys"]}
	w.Recorder = recording.NewRecorder(t, recording.Setup{Name: "barewallet"},
		func() []module.Module { return modules }, w.Blob)

	for n := range keys {
		w.apply("keys", byte(n))
	}
	w.Skip(1) // This block has no rate.
	w.ReportRate(bitcoin.PerVByte(4))
	return w
}

// blobless adapts an owner to fundslog.Module.
type blobless struct{ *toyowner.Owner }

func (blobless) Blobs() []module.Hash   { return nil }
func (blobless) Store(module.Env)       {}
func (blobless) Load(module.View) error { return nil }

func (w *bareWorld) Build(chain *chainstate.Module, state *wallet.Module) []fundslog.Module {
	state.SetNames(func(id module.MemberID) string { return string(id) })
	shopOwner, bankOwner := toyowner.New(chain, state)
	w.modules = map[string]module.Module{wallet.Name: state, shop: shopOwner, bank: bankOwner}
	return []fundslog.Module{blobless{shopOwner}, blobless{bankOwner}}
}

// Applied checks that the ledger adds up to the UTXOs (spec wallet-18).
func (w *bareWorld) Applied(events []module.Event) {
	for _, posted := range moduletest.Only[wallet.LedgerPosted](events) {
		w.ledger[posted.Entry.Account] += posted.Entry.Net()
	}
	for _, reverted := range moduletest.Only[wallet.LedgerReverted](events) {
		w.ledger[reverted.Entry.Account] -= reverted.Entry.Net()
	}
	for account, want := range w.Wallet.Balances() {
		if got := w.ledger[account]; got != want {
			w.t.Fatalf("the ledger of %s adds up to %v, want its UTXOs of %v", account, got, want)
		}
	}
}

func (w *bareWorld) apply(name string, directOp ...byte) {
	w.Entry(func() { must.Do(w.t, w.Recorder.Apply(w.modules[name], w, "member", directOp)) })
}

func (w *bareWorld) check(name string, kind module.Kind, body []byte) error {
	return w.Recorder.Check(w.modules[name], w, module.Motion{Kind: kind, Body: body})
}

func (w *bareWorld) decide(name string, kind module.Kind, body []byte) (err error) {
	motion := module.Motion{Kind: kind, Body: body, ID: module.ProposalID(w.Tip), Voters: []module.MemberID{"b", "a"}}
	w.Entry(func() { err = w.Recorder.Decide(w.modules[name], w, motion) })
	return err
}

func (w *bareWorld) order(o order) error       { return w.decide(shop, module.Proposal, o.Encode()) }
func (w *bareWorld) propose(body []byte) error { return w.decide(wallet.Name, module.Proposal, body) }

func (w *bareWorld) payment(id wallet.PaymentID) wallet.Payment {
	p, _ := w.Wallet.Payment(id) // An ended payment has no state or attempts.
	return p
}

func (w *bareWorld) dueBump(id wallet.PaymentID) []byte {
	return wallet.BumpObservation(id, len(w.payment(id).Attempts))
}

func (w *bareWorld) watch(owner string, key int, branch bitcoin.Branch) *chainstate.Watch {
	name := fmt.Sprint(owner, key, branch)
	if w.watches[name] == nil {
		w.watches[name] = fundslog.Address(owner, w.Treasury[key], branch)
	}
	return w.watches[name]
}

// tx returns a transaction that isn't an attempt.
func (w *bareWorld) tx(spends []wire.OutPoint, to *chainstate.Watch, values ...bitcoin.Sat) *fundslog.Tx {
	w.lastTx++
	tx := &fundslog.Tx{ID: chainhash.HashH(fmt.Append(nil, w.lastTx)), Spends: spends}
	for i, value := range values {
		at := wire.OutPoint{Hash: tx.ID, Index: uint32(i)}
		tx.Creates = append(tx.Creates, fundslog.Output{OutPoint: at, Value: value, Watch: to})
	}
	return tx
}

// fund gives the shop mature UTXOs at a key.
func (w *bareWorld) fund(key int, values ...bitcoin.Sat) []wire.OutPoint {
	tx := w.tx(nil, w.watch(shop, key, bitcoin.Receive), values...)
	w.Mine(tx)
	w.Skip(wallet.DepositDepth - 1)
	return xslices.Map(tx.Creates, func(o fundslog.Output) wire.OutPoint { return o.OutPoint })
}

func (w *bareWorld) want(what string, got, want any) {
	w.t.Helper()
	if err, ok := got.(error); got != want && !(ok && want != nil && errors.Is(err, want.(error))) {
		w.t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

// dataScript returns an OP_RETURN script of the given size, which must be from 4 to 77 bytes.
func dataScript(size int) []byte {
	return append([]byte{txscript.OP_RETURN, byte(size - 2)}, make([]byte, size-2)...)
}

// TestAttemptsAtEachLimit checks rule wallet-12 with an order that's at a limit, and one that's just past it.
func TestAttemptsAtEachLimit(t *testing.T) {
	type limit struct {
		name     string
		at, past order
		want     error
	}
	heavy := func(size int) order { return order{Payee: "a", Amount: 294, Copies: 3220, Script: dataScript(size)} }
	tiny := func(size int) order { return order{Script: dataScript(size), SkipsChange: true} }
	padded := func(size int) order { return order{Padding: size - len(order{}.Encode()) - len("\x01a\x01b")} }
	limits := []limit{
		{"weight", heavy(27), heavy(28), wallet.ErrForm},
		{"size", tiny(5), tiny(4), wallet.ErrForm},
		{"note", padded(wallet.MaxNoteSize), padded(wallet.MaxNoteSize + 1), wallet.ErrForm},
		{"lock time", order{LockTime: 7}, order{LockTime: 8}, wallet.ErrForm},
		{"no outputs", order{}, order{SkipsChange: true}, wallet.ErrForm},
		{"cancellation", order{}, order{Cancels: true}, wallet.ErrOutput},
		{"conflict input", order{}, order{Conflict: wire.OutPoint{Index: 1}}, wallet.ErrConflict},
	}

	key := fundslog.Key(0).Public[1:]
	script := func(prefix string, size int, suffix string) []byte {
		return []byte(prefix + string(key[:size]) + suffix)
	}
	taproot := script("\x51\x20", 32, "")
	for dust, scripts := range map[bitcoin.Sat][][]byte{
		546: {script("\x76\xa9\x14", 20, "\x88\xac")},
		540: {script("\xa9\x14", 20, "\x87")},
		330: {script("\x00\x20", 32, ""), taproot},
		294: {script("\x00\x14", 20, "")},
		240: {txscript.PayToAnchorScript},
	} {
		for _, s := range scripts {
			at, past := order{Script: s, Value: dust}, order{Script: s, Value: dust - 1}
			limits = append(limits, limit{fmt.Sprintf("dust of %.2x", s), at, past, wallet.ErrOutput})
		}
	}
	offCurve := append([]byte{0x51, 0x20}, make([]byte, 32)...)
	for _, s := range [][]byte{offCurve, script("\x52\x20", 32, ""), script("\x21\x02", 32, "\xac")} {
		at, past := order{Script: taproot, Value: 999}, order{Script: s, Value: 999}
		limits = append(limits, limit{fmt.Sprintf("script %.2x", s), at, past, wallet.ErrOutput})
	}

	for _, l := range limits {
		w := newBareWorld(t, 1)
		w.fund(0, 5000+2000*bitcoin.Sat(l.at.Copies))
		w.want("past the "+l.name, w.order(l.past), l.want)
		w.want("at the "+l.name, w.order(l.at), nil)
	}
}

// TestVersionAtTheTRUCLimit checks that an attempt has version 3 up to a weight of 40,000.
func TestVersionAtTheTRUCLimit(t *testing.T) {
	for _, c := range []struct{ inputs, copies, data, weight, version int }{
		{1, 317, 20, 40_000, 3},
		{2, 315, 25, 40_002, 2},
		{253, 0, 4, 58_588, 2}, // The number of inputs takes three bytes.
	} {
		w := newBareWorld(t, 1)
		inputs := w.fund(0, slices.Repeat([]bitcoin.Sat{1e6}, c.inputs)...)
		o := order{Payee: "a", Amount: 294, Copies: c.copies, Script: dataScript(c.data), Inputs: inputs}
		must.Do(t, w.order(o))
		w.want("weight", int(w.payment(1).Newest().Weight()), c.weight)
		w.want("version", int(w.payment(1).Newest().Tx.Version), c.version)
	}
}

// TestFeeBoundsAreExact checks how far an owner may stray from the quote (spec wallet-5, wallet-12). The attempt has
// 142 vB, and a change output would add 43.
func TestFeeBoundsAreExact(t *testing.T) {
	w := newBareWorld(t, 1)
	w.fund(0, 1e6, 1e6)
	pay := order{Payee: "a", Amount: 1000}
	must.Do(t, w.order(pay))
	replace := order{Payee: "b", Amount: 1000, Replaces: 1, Inputs: []wire.OutPoint{w.payment(1).Conflict}}

	for _, c := range []struct {
		name, module  string
		body          []byte
		tip, discount int
	}{
		{"first attempt", shop, pay.Encode(), 500*185 + 330 - 4*142, 4*142 - 15},
		{"replacement", shop, replace.Encode(), 500*185 + 330 - 142 - 4*1000, 5*142 + 4*1000 - 15},
		{"bump", wallet.Name, wallet.BumpProposal(1, bitcoin.PerVByte(10)), 10*43 + 330, 5 * 142},
	} {
		isRefused := func(s toyowner.Settings) bool {
			w.apply(shop, s.Encode()...)
			return w.check(c.module, module.Proposal, c.body) != nil
		}
		tip := sort.Search(1e5, func(n int) bool { return isRefused(toyowner.Settings{Tip: bitcoin.Sat(n)}) })
		cut := sort.Search(1e4, func(n int) bool { return isRefused(toyowner.Settings{Discount: bitcoin.Sat(n)}) })
		w.want("largest tip on a "+c.name, tip-1, c.tip)
		w.want("largest discount on a "+c.name, cut-1, c.discount)
	}
}

// TestUrgencyBeginsOnTime checks that a payment stops waiting for the last quarter of a timelock, or the last 1,008
// blocks if that's shorter (spec wallet-13).
func TestUrgencyBeginsOnTime(t *testing.T) {
	w := newBareWorld(t, 1)
	w.fund(0, slices.Repeat([]bitcoin.Sat{1e6}, 5)...)
	locks := []struct{ delay, wait int }{{15, 12}, {20, 15}, {4031, 3024}, {4036, 3028}, {4320, 3312}}
	for _, lock := range locks {
		must.Do(t, w.order(order{Payee: "a", Amount: 1000, Delay: uint16(lock.delay), Budget: 1000}))
	}

	w.ReportRate(bitcoin.PerVByte(9))
	for i, lock := range locks {
		const fundedAt = 2
		bump := w.dueBump(wallet.PaymentID(i + 1))
		w.Skip(fundedAt + lock.wait - 1 - int(w.Tip))
		w.want("a block early", w.decide(wallet.Name, module.Observation, bump), wallet.ErrAtLimit)
		w.Skip(1)
		w.want("on time", w.decide(wallet.Name, module.Observation, bump), nil)
	}
}

// TestSpikeBeginsAndEndsOnTime checks both thresholds of a spike, and that it lasts 36 blocks (spec wallet-13).
func TestSpikeBeginsAndEndsOnTime(t *testing.T) {
	for _, c := range []struct{ baseline, highest bitcoin.SatPerKWU }{{250, 2500}, {1000, 5000}, {501, 2505}} {
		w := newBareWorld(t, 1)
		w.ReportRate(c.baseline)
		w.fund(0, 1e6, 1e6, 1e6)
		for _, rate := range []bitcoin.SatPerKWU{c.highest, c.highest + 1} {
			w.ReportRate(rate)
			w.Skip(1)
			w.want(fmt.Sprint("spike at ", rate), w.Wallet.IsSpike(), rate > c.highest)
			must.Do(t, w.order(order{Payee: "a", Amount: 1000}))
		}
		w.Skip(wallet.SpikeBlocks - 3)
		w.want("spike after 35 blocks", w.Wallet.IsSpike(), true)
		w.Skip(1)
		w.want("spike after 36 blocks", w.Wallet.IsSpike(), false)
	}
}

// TestBumpsAtEachThreshold checks the fee of a due bump on both sides of the thresholds in rule wallet-13. The attempt
// has 266 vB.
func TestBumpsAtEachThreshold(t *testing.T) {
	for _, c := range []struct {
		name         string
		fee, want    bitcoin.Sat // want is 0 if the bump is refused
		rate, feeMax bitcoin.SatPerKWU
	}{
		{"below 1 sat/vB, the increment is 0.1", 265, 292, 100, 274},
		{"one less is not enough", 265, 0, 100, 273},
		{"at 1 sat/vB, the increment is 1", 266, 532, 250, 500},
		{"one less is not enough", 266, 0, 250, 499},
		{"the ceiling leaves room for the increment", 1266, 1532, 250, 50_000},
		{"the ceiling leaves no room", 1267, 0, 250, 50_000},
		{"the bid in a spike adds half", 3547, 5320, 9000, 50_000},
		{"the bid in a spike adds less", 3548, 0, 9000, 50_000},
	} {
		w := newBareWorld(t, 1)
		w.fund(0, 1e6)
		w.apply(shop, toyowner.Settings{Tip: c.fee - 4*266}.Encode()...)
		must.Do(t, w.order(order{Payee: "a", Amount: 1000, Copies: 4}))
		w.apply(shop, toyowner.Settings{}.Encode()...)
		w.Report(c.rate, c.feeMax, true)
		w.Skip(wallet.BumpAge - 1)
		w.want("a block early", w.check(wallet.Name, module.Observation, w.dueBump(1)), wallet.ErrNotDue)
		w.Skip(1)

		var got bitcoin.Sat
		if w.decide(wallet.Name, module.Observation, w.dueBump(1)) == nil {
			got = w.payment(1).Newest().Fee()
		}
		w.want(c.name, got, c.want)
	}
}

// TestSpendableNeedsMoreThanTheInputFee checks the smallest UTXO that's worth spending (spec wallet-3).
func TestSpendableNeedsMoreThanTheInputFee(t *testing.T) {
	w := newBareWorld(t, 1)
	w.ReportRate(bitcoin.PerVByte(10))
	utxos := w.fund(0, 580, 581)
	w.want("spendable UTXOs", len(w.Wallet.Spendable(shop)), 1)
	w.want("a duplicate input", w.order(order{Inputs: slices.Concat(utxos, utxos, w.fund(0, 1e6))}), wallet.ErrInput)
}

// TestReleasedInputHasTwoHolders checks rule wallet-2 for an input at a retired key that a cancellation leaves over.
func TestReleasedInputHasTwoHolders(t *testing.T) {
	for _, isExempt := range []bool{false, true} {
		w := newBareWorld(t, 2)
		utxos := w.fund(0, 1e6, 1e6, 1e6, 1e6)
		leftover := utxos[1]
		must.Do(t, w.order(order{Inputs: utxos[:2], IsCancelable: true, Exempt: isExempt}))
		must.Do(t, w.order(order{Inputs: utxos[2:3]}))
		must.Do(t, w.propose(wallet.CancelProposal(1)))
		w.Mine(fundslog.Signed(w.payment(1).Newest()))

		take := order{Inputs: []wire.OutPoint{utxos[3], leftover}, IsCancelable: true}
		w.want("before the key is retired", w.order(take), wallet.ErrReserved)
		w.apply("keys", 0)
		w.want("a replacement", w.order(order{Inputs: utxos[1:3], Replaces: 2}), wallet.ErrReserved)
		w.want("a new payment", w.order(take) == nil, !isExempt)
		w.Mine(w.Reorg(w.Tip)...)
		w.Skip(wallet.FinalDepth)
		w.want("after the first payment has ended", w.order(order{Inputs: utxos[1:2]}) == nil, isExempt)
	}
}

// TestOrphanedDescendantsWaitForTheirAncestors checks rules wallet-8 and wallet-9 for a chain of payments that
// confirmed in one block, and then lost a deposit.
func TestOrphanedDescendantsWaitForTheirAncestors(t *testing.T) {
	for _, isStolen := range []bool{false, true} {
		w := newBareWorld(t, 1)
		utxos := slices.Concat(w.fund(0, 1e6), w.fund(0, 1e6))
		must.Do(t, w.order(order{Inputs: utxos}))
		for id := range wallet.PaymentID(3) {
			w.Mine(fundslog.Signed(w.payment(id + 1).Newest()))
			must.Do(t, w.order(order{IsCancelable: true}))
		}
		w.want("abandon a confirmed payment", w.propose(wallet.AbandonProposal(2)), wallet.ErrState)
		w.Mine(w.Reorg(w.Tip - 2)...)
		w.Reorg(w.Tip)
		w.want("abandon while the parent can confirm", w.propose(wallet.AbandonProposal(2)), wallet.ErrState)
		w.apply(shop, toyowner.Settings{SkipsRebuilds: true}.Encode()...)
		removed := w.Reorg(w.Tip - wallet.DepositDepth + 1)
		w.Skip(wallet.DepositDepth + wallet.BumpAge)
		w.want("bump a broken payment", w.propose(wallet.BumpProposal(1, 5000)), wallet.ErrState)
		w.want("a broken payment is due", w.check(wallet.Name, module.Observation, w.dueBump(1)), wallet.ErrNotDue)
		w.want("cancel an orphan", w.propose(wallet.CancelProposal(4)), nil)

		if isStolen {
			w.Mine(fundslog.Theft(utxos[0]))
			w.want("the last descendant", w.payment(4).State, wallet.Conflicted)
			w.Reorg(w.Tip)
			w.Mine(fundslog.Theft(utxos[0]))
			w.Skip(wallet.FinalDepth)
			continue
		}

		for id := range wallet.PaymentID(3) {
			removed = append(removed, fundslog.Signed(w.payment(id+1).Newest()))
		}
		w.want("abandon a grandchild", w.propose(wallet.AbandonProposal(3)), wallet.ErrState)
		w.want("abandon a child", w.propose(wallet.AbandonProposal(2)), nil)
		w.want("abandon the grandchild next", w.propose(wallet.AbandonProposal(3)), nil)
		w.Mine(removed...)
		w.want("the orphan's cancellation resumes", w.payment(4).Newest().Cancels, true)
	}
}

// TestCountsAtEachLimit checks the limits on payments and attempts (spec wallet-17), and on a payment's ancestry.
func TestCountsAtEachLimit(t *testing.T) {
	level.Need(t, level.CI)
	w := newBareWorld(t, 1)
	w.Mine(w.tx(nil, w.watch(bank, 0, bitcoin.Pool), 1e6))
	w.fund(0, slices.Repeat([]bitcoin.Sat{1e6}, wallet.MaxUnconfirmed+1)...)
	w.Entry(func() {
		for i := range wallet.MaxUnconfirmed {
			motion := module.Motion{Kind: module.Proposal, Body: order{Exempt: i == 1}.Encode()}
			must.Do(t, w.Recorder.Decide(w.modules[shop], w, motion))
		}
	})
	w.want("one payment too many", w.order(order{Exempt: true}), wallet.ErrTooManyPayments)
	w.want("another owner's payment", w.decide(bank, module.Proposal, order{}.Encode()), nil)
	w.Mine(fundslog.Signed(w.payment(1).Newest()))
	w.want("a payment after one has confirmed", w.order(order{}), nil)

	w = newBareWorld(t, 1)
	replace := order{Replaces: 1, Inputs: w.fund(0, 1e8), IsCancelable: true}
	must.Do(t, w.order(order{IsCancelable: true}))
	fill := func(attempts int) {
		w.Entry(func() {
			for len(w.payment(1).Attempts) < attempts {
				motion := module.Motion{Kind: module.Proposal, Body: replace.Encode()}
				must.Do(t, w.Recorder.Decide(w.modules[shop], w, motion))
			}
		})
	}
	fill(wallet.MaxAttempts/2 - 1)
	w.want("the last bump", w.propose(wallet.BumpProposal(1, bitcoin.PerVByte(200))), nil)
	w.want("one bump too many", w.propose(wallet.BumpProposal(1, bitcoin.PerVByte(400))), wallet.ErrTooManyAttempts)
	fill(wallet.MaxAttempts)
	w.want("one attempt too many", w.propose(wallet.CancelProposal(1)), wallet.ErrTooManyAttempts)

	// The ancestry has room for all but the last of the parent's inputs.
	w = newBareWorld(t, 1)
	w.apply(shop, toyowner.Settings{ExplainsSpends: true}.Encode()...)
	inputs := w.fund(0, slices.Repeat([]bitcoin.Sat{1000}, 2049)...)
	w.Mine(w.tx(inputs, w.watch(shop, 0, bitcoin.Receive), 1e6))
	w.Skip(wallet.DepositDepth - 1)
	must.Do(t, w.order(order{}))
	w.Reorg(w.Tip - wallet.DepositDepth + 1)
	w.Mine(fundslog.Theft(inputs[2048]))
	w.want("after a conflict with a dropped link", w.payment(1).State, wallet.Orphaned)
	w.Mine(fundslog.Theft(inputs[2047]))
	w.want("after a conflict with the last link", w.payment(1).State, wallet.Conflicted)
}

// TestFullListOfSpendsEvictsFromTheOldestKey checks rule wallet-10 where the keys' numbers gain a digit.
func TestFullListOfSpendsEvictsFromTheOldestKey(t *testing.T) {
	w := newBareWorld(t, 11)
	utxos := slices.Concat(w.fund(10, slices.Repeat([]bitcoin.Sat{1e6}, 12)...), w.fund(9, 1e6, 1e6))
	utxos = slices.Concat(utxos, w.fund(8, 1e6, 1e6), w.fund(10, 1e6, 1e6, 1e6), w.fund(7, 1e6))
	for _, utxo := range utxos {
		w.Mine(fundslog.Theft(utxo))
	}
	w.Mine(w.Reorg(w.Tip - 2)...)

	spends := w.Wallet.UnrecognizedSpends()
	w.want("spends", len(spends), 16)
	w.want("keys", strings.Count(fmt.Sprint(spends), "treasury/11"), 15)
	resume := wallet.ResumeProposal(spends[15].TxID)
	w.want("resume before retiring", w.propose(resume), wallet.ErrUnrecognizedSpend)
	w.apply("keys", 7)
	w.want("resume for an earlier spend", w.propose(wallet.ResumeProposal(spends[14].TxID)), wallet.ErrStale)
	w.want("resume", w.propose(resume), nil)
}

// TestDepthsAreExact checks when a mining reward matures, and when a payment settles and leaves the outflow.
func TestDepthsAreExact(t *testing.T) {
	w := newBareWorld(t, 1)
	reward := w.tx(nil, w.watch(shop, 0, bitcoin.Receive), 1e6)
	reward.IsCoinbase = true
	w.Mine(reward)
	spend := order{Inputs: []wire.OutPoint{reward.Creates[0].OutPoint}}
	w.Skip(wallet.FinalDepth - 2)
	w.want("a reward at depth 99", w.order(spend), wallet.ErrImmature)
	w.Skip(1)
	w.want("a reward at depth 100", w.order(spend), nil)

	w.Mine(fundslog.Signed(w.payment(1).Newest()))
	for depth := 1; depth <= wallet.OutflowBlocks+1; depth++ {
		w.want(fmt.Sprint("open at depth ", depth), w.payment(1).ID != 0, depth < wallet.FinalDepth)
		w.want(fmt.Sprint("outflow at depth ", depth), w.Wallet.Outflow() > 0, depth <= wallet.OutflowBlocks)
		w.Skip(1)
	}
}

// TestMalformedMotionsAreRefused checks each motion with the wrong kind, a missing byte and an extra byte.
func TestMalformedMotionsAreRefused(t *testing.T) {
	w := newBareWorld(t, 1)
	w.fund(0, 1e6)
	must.Do(t, w.order(order{IsCancelable: true}))
	w.Skip(wallet.BumpAge)

	w.want("rate 0", w.propose(wallet.BumpProposal(1, 0)), wallet.ErrMalformed)
	w.want("unknown action", w.propose([]byte{byte(wallet.Cancel) + 1}), wallet.ErrMalformed)
	w.want("direct operation", w.Recorder.Apply(w.Wallet, w, "member", w.dueBump(1)), wallet.ErrMalformed)
	for i, body := range [][]byte{w.dueBump(1), wallet.CancelProposal(1), wallet.BumpProposal(1, 5000)} {
		kind, wrongKind := module.Proposal, module.Observation
		if i == 0 {
			kind, wrongKind = wrongKind, kind
		}
		w.want("wrong kind", w.check(wallet.Name, wrongKind, body), wallet.ErrMalformed)
		w.want("short", w.check(wallet.Name, kind, body[:len(body)-1]), wallet.ErrMalformed)
		w.want("long", w.check(wallet.Name, kind, append(body, 0)), wallet.ErrMalformed)
		w.want("valid", w.check(wallet.Name, kind, body), nil)
	}
}

// A walk takes random steps, with values from around the limits.
type walk struct {
	*bareWorld
	*rand.Rand
	mempool []*fundslog.Tx // every transaction so far, oldest first
}

func pick[T any](w *walk, values ...T) (value T) {
	if len(values) > 0 {
		value = values[w.IntN(len(values))]
	}
	return value
}

func (w *walk) oneIn(n int) bool { return w.IntN(n) == 0 }

func (w *walk) anyWatch() *chainstate.Watch {
	key := w.IntN(len(w.Treasury))
	return pick(w, w.watch(shop, key, bitcoin.Receive), w.watch(shop, key, bitcoin.Receive),
		w.watch(shop, key, bitcoin.Bond), w.watch(bank, key, bitcoin.Pool), w.watch("stranger", key, bitcoin.Reserve))
}

func (w *walk) anyValue() bitcoin.Sat {
	inputFee := max(bitcoin.InputFee(w.Chain.FeeRate()), chainstate.DustLimit)
	return pick(w, inputFee, inputFee+1, 1500, 9999, 10_000, 10_000, 50_000, 50_000, 1e6, 1e12)
}

// someUTXOs returns up to three UTXOs of an owner, or of any owner if the name is empty.
func (w *walk) someUTXOs(owner string) (outpoints []wire.OutPoint) {
	utxos := slices.DeleteFunc(w.UTXOs(), func(o fundslog.Output) bool { return o.Owner != cmp.Or(owner, o.Owner) })
	for _, i := range w.Perm(len(utxos))[:min(len(utxos), 1+w.IntN(3))] {
		outpoints = append(outpoints, utxos[i].OutPoint)
	}
	return outpoints
}

func (w *walk) anyPayment() wallet.Payment {
	if w.oneIn(5) {
		return pick(w, slices.Collect(w.Wallet.Payments())...)
	}
	return pick(w, w.Wallet.AllUnconfirmed()...)
}

// mine connects a block. Each transaction that's valid has a chance of one in odds to be in it.
func (w *walk) mine(odds int, txs ...*fundslog.Tx) {
	model := fundslog.Blocks{Txs: slices.Clone(w.Txs)}
	var block []*fundslog.Tx
	for _, tx := range txs {
		if w.oneIn(odds) && model.CanMine(tx) {
			model.Txs = append(model.Txs, fundslog.MinedTx{Tx: tx})
			block = append(block, tx)
		}
		if !slices.Contains(w.mempool, tx) {
			w.mempool = append(w.mempool, tx)
		}
	}
	w.Mine(block...)
}

// broadcast adds each payment's newest attempt to the mempool, with any outputs that pay the federation.
func (w *walk) broadcast() {
	for _, p := range w.Wallet.AllUnconfirmed() {
		a := p.Newest()
		if slices.ContainsFunc(w.mempool, func(tx *fundslog.Tx) bool { return tx.ID == a.TxID }) {
			continue
		}
		for _, watch := range w.watches {
			if slices.Equal(watch.Script, toyowner.OrderOf(a).Script) && !a.IsChange(watch.Script) {
				a.Change = append(slices.Clip(a.Change), *watch)
			}
		}
		w.mempool = slices.Insert(w.mempool, w.IntN(len(w.mempool)+1), fundslog.Signed(a))
	}
}

func (w *walk) deposit() {
	tx := w.tx(nil, w.anyWatch(), w.anyValue(), w.anyValue())
	w.mine(1, tx, w.tx(nil, w.anyWatch(), w.anyValue()))
	w.Skip(pick(w, 0, 4, 5, 5))
}

func (w *walk) spend() {
	w.apply(pick(w, shop, bank), toyowner.Settings{ExplainsSpends: !w.oneIn(3), SkipsRebuilds: w.oneIn(3)}.Encode()...)
	values := []bitcoin.Sat{w.anyValue()}[:w.IntN(2)]
	if spends := w.someUTXOs(""); len(spends) > 0 {
		w.mine(1, w.tx(spends, w.anyWatch(), values...))
	}
}

func (w *walk) reorg() {
	heights := append([]bitcoin.Height{w.Tip}, w.Removable()...)
	if height := pick(w, heights[:min(len(heights), 5)]...); height > 1 && height+99 > w.MaxHeight {
		if removed := w.Reorg(height); w.oneIn(2) {
			w.mine(2, removed...)
		}
	}
}

func (w *walk) report() {
	rate := pick(w, 25, 100, 249, 250, 251, 1000, 2500, 2501, 5000, 30_000, bitcoin.MaxFeeRate,
		25+bitcoin.SatPerKWU(w.IntN(6000)), min(w.Chain.MarketRate()*3/2, bitcoin.MaxFeeRate))
	w.Report(rate, pick(w, rate, max(rate-1, 25), 1000, 50_000, 50_000, 50_000, bitcoin.MaxFeeRate), !w.oneIn(4))
	w.Skip(pick(w, 1, 2))
}

func (w *walk) pay() {
	owner := pick(w, shop, shop, shop, bank)
	o := order{
		Payee:        pick(w, "a", "a", "B b", strings.Repeat("é", 128), ""),
		Amount:       max(w.anyValue()-pick[bitcoin.Sat](w, 0, 900, 1200), 300),
		Copies:       pick(w, 0, 0, 0, 1, 20),
		Budget:       pick[bitcoin.Sat](w, 0, 0, 0, 700, 3000),
		Delay:        pick[uint16](w, 0, 0, 16),
		Parts:        pick(w, nil, nil, []bitcoin.Sat{0, 200}, []bitcoin.Sat{1e13}),
		Exempt:       w.oneIn(4),
		IsCancelable: !w.oneIn(4),
		SkipsRace:    w.oneIn(4),
		SkipsChange:  w.oneIn(8),
	}
	if w.oneIn(4) {
		o.Script, o.Value = w.anyWatch().Script, 1000
	}
	if w.oneIn(2) {
		o.Inputs = w.someUTXOs(pick(w, owner, owner, owner, ""))
		o.Conflict = pick(w, wire.OutPoint{}, pick(w, o.Inputs...))
	}
	if p := w.anyPayment(); p.ID != 0 && w.oneIn(4) {
		owner = pick(w, p.Owner, p.Owner, owner)
		o.Replaces = p.ID
		o.Inputs = append(o.Inputs[:min(len(o.Inputs), 1)], pick(w, p.Conflict, p.Newest().Inputs[0].OutPoint))
		o.Cancels = o.Payee == "" || w.oneIn(8)
	}
	_ = w.decide(owner, module.Proposal, o.Encode()) // Many orders are invalid.
}

// requestBump finds the lowest and highest rates that operators can request, and then requests one of them.
func (w *walk) requestBump() {
	id := w.anyPayment().ID
	check := func(rate int) error {
		return w.check(wallet.Name, module.Proposal, wallet.BumpProposal(id, bitcoin.SatPerKWU(rate)))
	}
	if err := check(1); !errors.Is(err, wallet.ErrRate) {
		return
	}
	low := sort.Search(3e6, func(rate int) bool { return rate > 0 && !errors.Is(check(rate), module.ErrDecided) })
	high := low - 1 + sort.Search(3e6, func(n int) bool { return errors.Is(check(low+n), wallet.ErrRate) })
	rate := pick(w, low, low+250, 2*low, int(w.Chain.FeeMax()), int(w.Chain.FeeMax())+1, high)
	_ = w.propose(wallet.BumpProposal(id, bitcoin.SatPerKWU(rate))) // The owner may not be able to pay it.
}

// act checks every motion for one payment, and decides some of them. Decide must agree with Check.
func (w *walk) act() {
	id := w.anyPayment().ID
	latest := pick(w, w.Wallet.UnrecognizedSpends()...).TxID
	bodies := [][]byte{wallet.AbandonProposal(id), wallet.CancelProposal(id), wallet.ResumeProposal(latest)}
	bodies = append(bodies, w.dueBump(id), wallet.BumpObservation(id, 1))
	for i, body := range bodies {
		kind := module.Proposal
		if i >= 3 {
			kind = module.Observation
		}
		if err := w.check(wallet.Name, kind, body); err == nil && (i >= 2 || w.oneIn(6)) {
			must.Do(w.t, w.decide(wallet.Name, kind, body))
			w.broadcast()
		}
	}
}

// TestRandomWalksNearTheLimitsStayBalanced mixes payments, fee changes, thefts, reorgs and key changes. The ledger must
// match the UTXOs after every entry.
func TestRandomWalksNearTheLimitsStayBalanced(t *testing.T) {
	for seed := range level.Seeds(level.Pick(2, 10, 80)) {
		w := &walk{bareWorld: newBareWorld(t, 2), Rand: rand.New(rand.NewPCG(seed, 0))}
		steps := []func(){
			w.deposit, w.deposit, w.pay, w.pay, w.pay, w.pay, w.pay, w.spend, w.reorg, w.report, w.requestBump,
			func() { w.mine(2, w.mempool...) },
			func() { w.mine(4, w.mempool...) },
			func() { w.Skip(pick(w, 1, 1, 1, 2, 2, 35, 97)) },
		}

		// Each walk emphasizes one kind of step.
		steps = append(steps, slices.Repeat([]func(){pick(w, w.reorg, w.reorg, w.report, w.spend)}, 2)...)
		for range 3 {
			w.deposit()
		}
		for range 100 {
			if w.oneIn(30) {
				w.apply("keys", byte(pick(w, len(w.Treasury), len(w.Treasury)-2)))
			}
			pick(w, steps...)()
			w.broadcast()
			w.act()
		}
	}
}
