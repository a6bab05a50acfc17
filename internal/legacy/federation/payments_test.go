//go:build legacy

package federation

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/federation/ledger"
	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
	"github.com/frostfed/frostfed/internal/policy"
	"github.com/frostfed/frostfed/protocols"
)

// over lets time pass on a network whose links all have delays of their own, up to most
// milliseconds. Messages of one link keep their order, others overtake each other.
func (w *world) over(r *rand.Rand, most, duration protocols.Time) {
	w.Helper()
	usual, links := w.Delay, make(map[[2]int]protocols.Time)
	w.Delay = func(from, to int) protocols.Time {
		link := [2]int{from, to}
		if from == to {
			return 0
		}
		if links[link] == 0 {
			links[link] = 1 + protocols.Time(r.Int64N(int64(most)))
		}
		return links[link] + protocols.Time(r.Int64N(20))
	}
	w.Run(duration)
	w.Delay = usual
	w.run()
}

// treasured returns a world with a key and coins of one million satoshi.
func treasured(t *testing.T, n, coins int, change func(i int, cfg *Config)) *world {
	t.Helper()
	w := newWorld(t, n, change)
	w.newKey("main")
	script := w.address(0, "main").Script
	var txs []*wire.MsgTx
	for range coins {
		txs = append(txs, w.deposit(script, 1_000_000))
	}
	w.mine(nil, 0, txs...)
	return w
}

// add has one operator consent, without waiting for what follows.
func (w *world) add(i int, list bitcoin.PayoutList) RequestID {
	w.Helper()
	id, e, err := w.cores[i].AddPayoutList(w.Now, list, PayoutOptions{})
	w.must(err)
	w.settle(i, e)
	return id
}

// lastConsent returns a world in which an operator has just given the last consent to a payment.
func lastConsent(t *testing.T) (*world, RequestID) {
	t.Helper()
	w := newWorld(t, 5, nil)
	w.newKey("main")
	w.fund("main", 100_000_000)
	list := payouts(t, "week 1", 20, 100_000)
	w.addList(list, 0, 1, 2)
	return w, w.add(3, list)
}

// A payment that lacks one consent is signed as soon as messages can make it: nobody waits for more consents.
func TestLastConsent(t *testing.T) {
	t.Parallel()
	w, id := lastConsent(t)
	for w.step() { // it ends when members wait for time to pass
	}
	for i := range 4 {
		if state := w.state(i, id); state != StateSigned {
			t.Errorf("member %d: %s", i, state)
		}
	}
}

// Members exchange nonces while they vote. One that looks again at what it signs, since a block or a payload came, keeps
// them: the payment takes as many message delays as without.
func TestNewsDuringVote(t *testing.T) {
	t.Parallel()
	delays := func(member int) (steps int) {
		w, id := lastConsent(t)
		core, news := w.cores[member], 0
		for w.step() {
			steps++
			for _, p := range core.acting.log.payments {
				if p.prepared && !p.approved {
					news++
					w.settle(member, core.ChainReady(w.Now, false))
					w.settle(member, core.ChainReady(w.Now, true))
				}
			}
		}
		if state := w.state(0, id); state != StateSigned || member != 4 && news == 0 {
			t.Errorf("member %d: %s after news came %d times", member, state, news)
		}
		return steps
	}
	undisturbed := delays(4) // it does not consent, and so signs nothing
	for i := range 4 {
		if steps := delays(i); steps != undisturbed {
			t.Errorf("news for member %d: %d message delays instead of %d", i, steps, undisturbed)
		}
	}
}

// A leader is silent, and the others have news all the time. They still vote for another leader when the round is over.
func TestNewsDuringSilence(t *testing.T) {
	t.Parallel()
	w, _ := lastConsent(t)
	l := w.cores[0].acting.log
	leader, before := l.machine.View().Leader, l.state.Position()
	w.deliver = func(p packet) bool { return w.configs[p.from].Self == leader && p.env.Protocol == protocols.Log }
	for begun := w.Now; l.state.Position() == before; w.Run(20) {
		for _, core := range w.cores {
			core.touchLogs()
		}
		if w.Now > begun+2_000 {
			t.Fatal("the members wait for a silent leader")
		}
	}
}

// What is signed follows from the entry that was decided, not from another one with a payment of the same transaction ID.
func TestPreparedForAnotherEntry(t *testing.T) {
	t.Parallel()
	w, id := lastConsent(t)
	misled := make(map[*Core]bool)
	for w.step() {
		for _, core := range w.cores[:4] {
			l := core.acting.log
			for txid, spend := range l.draft.spends {
				if misled[core] {
					continue
				}
				misled[core] = true
				other := *spend
				other.Inputs = slices.Clone(spend.Inputs)
				other.Inputs[0].Coin.Amount-- // signatures commit to it, the transaction's ID does not
				l.draft.entry, l.draft.spends[txid] = []byte("another entry"), &other
			}
		}
	}
	if len(misled) != 4 {
		t.Fatalf("%d members voted", len(misled))
	}
	w.run()
	if state := w.state(0, id); state != StateSigned {
		t.Fatal(state)
	}
	l := w.cores[0].acting.log
	for _, a := range l.state.Live() {
		spend, err := l.state.Rebuild(a, l.whole())
		if err != nil {
			t.Fatal(err)
		}
		if _, err := spend.Finish(l.payments[a.TxID].signatures); err != nil {
			t.Error(err)
		}
	}
}

// Readiness and metrics ask for the status all the time, and a payment is settled only after many blocks. So its cost may grow
// with the payments that are not settled, and not with their square.
func TestStatusOfManyPayments(t *testing.T) { // not parallel: it counts allocations
	w := treasured(t, 4, 8, nil)
	paid := 0
	pay := func(lists int) float64 {
		for ; paid < lists; paid++ {
			for i := range 4 {
				w.add(i, payouts(t, fmt.Sprint("week ", paid), 1, 1_000))
			}
		}
		w.run()
		w.mineSigned(0)
		if open := w.cores[0].Status().Open; open > 0 {
			t.Fatalf("%d payments are not in a block", open)
		}
		return testing.AllocsPerRun(1, func() { w.cores[0].Status() })
	}
	if few, many := pay(5), pay(20); many > 5*few {
		t.Errorf("%v allocations for 5 payments, %v for 20", few, many)
	}
}

// paid counts the transactions in the chain that pay a list.
func (w *world) paid(list bitcoin.PayoutList) int {
	n := 0
	for _, b := range w.blocks {
		for _, tx := range b.Transactions {
			if !slices.ContainsFunc(list.Payees, func(p bitcoin.Payee) bool {
				return !slices.ContainsFunc(tx.TxOut, func(o *wire.TxOut) bool { return o.Value == int64(p.Amount) && string(o.PkScript) == string(p.Script) })
			}) {
				n++
			}
		}
	}
	return n
}

// Two lists are proposed at the same moment, and reach the members in different order.
func TestTwoListsAtOnce(t *testing.T) {
	t.Parallel()
	seeds := uint64(1)
	if *full {
		seeds = 4
	}
	for _, coins := range []int{1, 20} {
		for seed := range seeds {
			t.Run(fmt.Sprintf("%d coins, seed %d", coins, seed), func(t *testing.T) {
				t.Parallel()
				r := rand.New(rand.NewPCG(seed, 1))
				w := treasured(t, 5, coins, nil)
				a, b := payouts(t, "a", 3, 10_000), payouts(t, "b", 4, 20_000)
				for _, i := range r.Perm(5) {
					w.add(i, a)
				}
				for _, i := range r.Perm(5) {
					w.add(i, b)
				}
				w.over(r, 300, 10_000)
				w.mineSigned(0)
				w.mineSigned(0)
				if w.paid(a) != 1 || w.paid(b) != 1 {
					t.Errorf("paid %d and %d times", w.paid(a), w.paid(b))
				}
			})
		}
	}
}

// Three operators approve lists that differ by one satoshi, then all agree on one of them. In
// the meantime everybody sees which row differs.
func TestOperatorsDisagreeAndAgree(t *testing.T) {
	t.Parallel()
	w := treasured(t, 5, 1, nil)
	var lists []bitcoin.PayoutList
	var id RequestID
	for i := range 3 {
		lists = append(lists, payouts(t, "week 47", 3, 10_000+bitcoin.Sat(i)))
		id = w.add(i, lists[i])
	}
	w.run()
	v, err := w.cores[0].Request(id.String())
	if err != nil || len(v.Verdicts) != 3 || v.Verdicts[1].Verdict.Rule != policy.ListDiffers || v.Verdicts[1].Verdict.Reason == "" {
		t.Fatalf("%v: %d verdicts", err, len(v.Verdicts))
	}
	w.addList(lists[0], all...)
	w.wantState(id, StateSigned)
	w.mineSigned(0)
	if w.paid(lists[0]) != 1 || w.paid(lists[1])+w.paid(lists[2]) != 0 {
		t.Error("not the list that all agreed on")
	}
}

// One operator never corrects its list, and sees that it will not be paid.
func TestReplacedList(t *testing.T) {
	t.Parallel()
	w := treasured(t, 4, 1, nil)
	wrong := payouts(t, "week 47", 3, 10_001)
	w.addList(wrong, 3)
	w.addList(payouts(t, "week 47", 3, 10_000), 0, 1, 2)
	w.mineSigned(0)
	if lists := w.cores[3].PayoutLists(); len(lists) != 2 || lists[0].State != StateConfirmed || lists[1].State != StateReplaced || lists[1].List != wrong.ID() {
		t.Errorf("%+v", lists)
	}
}

func TestWithdrawnList(t *testing.T) {
	t.Parallel()
	w := treasured(t, 5, 2, nil)
	wrong, right := payouts(t, "week 47", 3, 99_000), payouts(t, "week 47", 3, 10_000)
	w.addList(wrong, 0, 1, 2)
	w.do(1, func(core *Core) (Effects, error) { return core.RemovePayoutList(wrong.ID()) })
	w.add(3, wrong) // too late: there are three again
	w.run()
	id := w.addList(right, all...)
	w.wantState(id, StateSigned)
	if _, err := w.cores[2].RemovePayoutList(right.ID()); err != ErrListSigned {
		t.Errorf("a signed list is taken back: %v", err)
	}
	w.mineSigned(0)
	if _, _, err := w.cores[3].AddPayoutList(w.Now, wrong, PayoutOptions{}); err != ErrListPaid {
		t.Errorf("another list is added though a block holds the payment: %v", err)
	}
	if w.paid(wrong) != 0 || w.paid(right) != 1 {
		t.Errorf("the wrong list is paid %d times, the right one %d times", w.paid(wrong), w.paid(right))
	}
}

// One coin pays list after list without waiting for blocks, and each names its payment for ever.
func TestPaidStaysPaid(t *testing.T) {
	t.Parallel()
	w := treasured(t, 4, 2, nil)
	var lists []bitcoin.PayoutList
	weeks := 30
	if *full {
		weeks = 1000
	}
	for week := range weeks {
		l := payouts(t, fmt.Sprint("week ", week), 1, 1_000+bitcoin.Sat(week))
		lists = append(lists, l)
		for i := range 4 {
			w.add(i, l)
		}
		if week%7 == 6 {
			w.run()
			w.mineSigned(0)
		}
		if week%140 == 139 {
			w.bury(treasury.Final) // they are settled
		}
	}
	for range 4 {
		w.run()
		w.mineSigned(0)
	}
	w.bury(102)
	w.kill(2)
	w.start(2)
	w.run()
	for i, core := range w.cores {
		views := core.PayoutLists()
		if len(views) != len(lists) {
			t.Fatalf("member %d knows %d lists", i, len(views))
		}
		for _, v := range views {
			if v.State != StateConfirmed || v.TxID == (chainhash.Hash{}) || v.Height == 0 || v.Title.Reference == "" {
				t.Errorf("member %d: %+v", i, v)
			}
		}
	}
	for i, l := range lists {
		if w.paid(l) != 1 {
			t.Errorf("list %d is paid %d times", i, w.paid(l))
		}
	}
}

// foreignTx spends the newest coins of the key to scripts.
func (w *world) foreignTx(coins int, fee int64, scripts ...[]byte) []byte {
	w.Helper()
	return w.spending(protocols.Map(w.cores[0].Coins()[:coins], func(o ledger.Output) bitcoin.Coin { return o.Coin }), fee, scripts...)
}

// spending is such a transaction of certain coins.
func (w *world) spending(coins []bitcoin.Coin, fee int64, scripts ...[]byte) []byte {
	w.Helper()
	k, err := w.cores[0].keys.find("main")
	w.must(err)
	tx := wire.NewMsgTx(2)
	sum := -fee
	for _, c := range coins {
		tx.AddTxIn(&wire.TxIn{PreviousOutPoint: c.OutPoint, Sequence: bitcoin.Sequence})
		sum += int64(c.Amount)
	}
	for _, s := range scripts {
		tx.AddTxOut(wire.NewTxOut(sum/int64(len(scripts)), s))
	}
	spend, err := bitcoin.NewSpend(k.root, tx, treasury.Among(coins), nobodys)
	w.must(err)
	psbt, err := spend.PSBT(nil)
	w.must(err)
	return psbt
}

func (w *world) signPSBT(i int, psbt []byte, force bool) RequestID {
	w.Helper()
	var id RequestID
	w.do(i, func(core *Core) (e Effects, err error) {
		id, e, err = core.SignTransaction(w.Now, "main", psbt, force)
		return e, err
	})
	return id
}

// Before anybody signs a transaction, all see which coins it spends, and at what fee rate.
func TestForeignIsShown(t *testing.T) {
	t.Parallel()
	w := treasured(t, 4, 1, nil)
	coin := w.cores[0].Coins()[0].OutPoint
	id := w.signPSBT(1, w.foreignTx(1, 220, friend), true) // of 99 virtual bytes: an input of 57.5 and an output of 31
	for i, core := range w.cores {
		if r, err := core.Request(id.String()); err != nil || !slices.Equal(r.Inputs, []wire.OutPoint{coin}) || r.FeeRate != 220*250/99 || r.Born == 0 || r.Born != core.height() {
			t.Errorf("member %d: inputs %v, %v: %v", i, r.Inputs, r.FeeRate, err)
		}
	}
}

var friend = slices.Concat([]byte{0x00, 0x14}, make([]byte, 20))

// friendly lets members pay one address of a friend by rule.
func friendly(_ int, cfg *Config) {
	address, err := bitcoin.EncodeAddress(bitcoin.Regtest, friend)
	if err != nil {
		panic(err)
	}
	cfg.Policy.AllowList = []string{address}
}

// A signed transaction that hangs is replaced by one with a higher fee.
func TestRaisePSBT(t *testing.T) {
	t.Parallel()
	w := treasured(t, 4, 1, friendly)
	first := w.signPSBT(1, w.foreignTx(1, 200, friend), false)
	w.wantState(first, StateSigned)
	before, _ := w.cores[0].Request(first.String())
	again := w.signPSBT(1, w.foreignTx(1, 1_000, friend), false)
	w.wantState(again, StateSigned)
	after, _ := w.cores[0].Request(again.String())
	if again != first || after.TxID == before.TxID {
		t.Errorf("request %s then %s, transaction %v then %v", first, again, before.TxID, after.TxID)
	}
	w.mineSigned(0)
	w.wantState(first, StateConfirmed)
	if v, _ := w.cores[2].Request(first.String()); v.TxID != after.TxID {
		t.Errorf("%v confirmed, not %v", v.TxID, after.TxID)
	}
}

// An operator repeats the command for a replacement when a block holds that already. It must not hear that the coin is spent, and pay again.
func TestReplacementRepeated(t *testing.T) {
	t.Parallel()
	for fee := int64(1_000); fee < 1_004; fee++ { // the log sorts the two by their hashes
		w := treasured(t, 4, 1, friendly)
		first, raised := w.signPSBT(1, w.foreignTx(1, 200, friend), false), w.foreignTx(1, fee, friend)
		w.signPSBT(1, raised, false)
		w.mineSigned(0)
		if again := w.signPSBT(1, raised, false); again != first {
			t.Errorf("request %s, then %s", first, again)
		}
	}
}

// A payout pays what the members' nodes estimate, by the lower median, so that no single node
// counts. Without an estimate a member says 1 sat/vB, and no member says less than its fee_min.
func TestEstimatesOfNodes(t *testing.T) {
	t.Parallel()
	for _, r := range []struct {
		least     float64    // fee_min of all
		estimates [4]float64 // 0: none
		want      float64
	}{
		{1, [4]float64{}, 1},
		{1, [4]float64{20, 7, 3, 9}, 7},
		{1, [4]float64{0, 0, 400, 6}, 1},
		{1, [4]float64{0.2, 0.2, 0.2, 0.2}, 1},
		{policy.DefaultConfig().FeeMin, [4]float64{0.2, 0.4, 0, 0.1}, 0.2},
		{policy.DefaultConfig().FeeMin, [4]float64{}, 1},
	} {
		w := treasured(t, 4, 1, func(_ int, cfg *Config) { cfg.Policy.FeeMin = r.least })
		rate := func(perVByte float64) bitcoin.SatPerKWU { return bitcoin.SatPerKWU(perVByte * 250) }
		for i, estimate := range r.estimates {
			w.settle(i, w.cores[i].FeeRate(w.Now, rate(estimate)))
		}
		w.run()
		w.wantState(w.addList(payouts(t, "week 47", 3, 10_000), 0, 1, 2, 3), StateSigned)
		if live := w.cores[0].acting.log.state.Live(); len(live) != 1 || live[0].Rate != rate(r.want) {
			t.Errorf("estimates %v: %d attempts, the first at %v, want %g sat/vB", r.estimates, len(live), live[0].Rate, r.want)
		}
	}
}

// One member proposes to move all coins to the federation itself, cheaply: payouts go on at once.
func TestLockAllCoins(t *testing.T) {
	t.Parallel()
	w := treasured(t, 4, 3, nil)
	w.signPSBT(1, w.foreignTx(3, 250, w.address(0, "main").Script), false)
	list := payouts(t, "week 47", 3, 10_000)
	w.wantState(w.addList(list, 0, 1, 2, 3), StateSigned)
}

// No member agrees by rule to burn money as fees, even if nothing leaves otherwise.
func TestMoneyBurntAsFees(t *testing.T) {
	t.Parallel()
	w := treasured(t, 4, 1, nil)
	id := w.signPSBT(1, w.foreignTx(1, 50_000, w.address(0, "main").Script), true)
	v, err := w.cores[0].Request(id.String())
	if err != nil || v.State != StateRefused || v.Verdicts[0].Verdict.Rule != policy.FeeTooHigh {
		t.Errorf("%v: %+v", err, v)
	}
}

// A transaction that was proposed while too few members were there is visible, and expires.
func TestForgottenRequest(t *testing.T) {
	t.Parallel()
	w := treasured(t, 4, 1, friendly)
	psbt := w.foreignTx(1, 500, friend)
	w.kill(2)
	w.kill(3)
	id := w.signPSBT(1, psbt, false)
	if v, err := w.cores[1].Request(id.String()); err != nil || v.State != StateWaiting {
		t.Fatalf("%v %+v", err, v)
	}
	for range 160 {
		w.addBlock(nil, 0)
	}
	w.start(2)
	w.start(3)
	w.run()
	if v, err := w.cores[1].Request(id.String()); err != nil || v.State != StateExpired {
		t.Errorf("a day later: %v %+v", err, v)
	}
	for i, core := range w.cores {
		if n := len(core.acting.log.state.Live()); n != 0 {
			t.Errorf("member %d signs %d transactions", i, n)
		}
	}
}

// A merchant takes a thousand addresses of which none is paid; then the last one is.
func TestInvoices(t *testing.T) {
	t.Parallel()
	w := treasured(t, 4, 0, nil)
	var last bitcoin.Derived
	invoices := 200
	if *full {
		invoices = 1000
	}
	for i := range invoices {
		last = w.address(1, "main")
		if last.Path.Index != uint32(i+reserve) { // the first ones are member 0's
			t.Fatalf("address %d has index %d", i, last.Path.Index)
		}
	}
	w.mine(nil, 0, w.deposit(last.Script, 1_000_000))
	w.wantState(w.addList(payouts(t, "week 47", 3, 10_000), 0, 1, 2, 3), StateSigned)

	k, _ := w.cores[0].keys.find("main")
	far, err := k.root.Derive(bitcoin.Path{Branch: bitcoin.Receive, Index: 1900})
	if err != nil {
		t.Fatal(err)
	}
	w.mine(nil, 0, w.deposit(far.Script, 5_000_000))
	w.do(2, func(core *Core) (Effects, error) { return core.WatchAddresses("main", 1901) })
	for i, core := range w.cores {
		if !slices.ContainsFunc(core.Coins(), func(c ledger.Output) bool { return c.Amount == 5_000_000 }) {
			t.Errorf("member %d does not see the coin that a wallet's far address got", i)
		}
	}
	w.wantState(w.addList(payouts(t, "from it", 1, 4_000_000), 0, 1, 2, 3), StateSigned)
}

// Hundreds of messages and a payout at once: nobody waits for a block.
func TestBurst(t *testing.T) {
	t.Parallel()
	w := treasured(t, 4, 1, func(_ int, cfg *Config) { cfg.Policy.External = []string{"judge"} })
	for i := range w.out {
		w.out[i] = nil
	}
	var ids []RequestID
	messages := 60
	if *full {
		messages = 300
	}
	for i := range messages {
		id, e, err := w.cores[i%4].SignMessage(w.Now, "main", fmt.Append(nil, "message ", i), false)
		if err != nil {
			t.Fatal(err)
		}
		ids = append(ids, id)
		w.settle(i%4, e)
	}
	list := payouts(t, "week 47", 3, 10_000)
	var payout RequestID
	for i := range 4 {
		id, e, err := w.cores[i].AddPayoutList(w.Now, list, PayoutOptions{})
		if err != nil {
			t.Fatal(err)
		}
		w.settle(i, e)
		payout = id
	}
	for more := true; more; { // the command is asked a few questions at once
		more = false
		w.run()
		for i, core := range w.cores {
			asked := w.out[i]
			w.out[i] = nil
			for _, d := range asked {
				if ask, ok := d.(AskExternal); ok {
					more = true
					w.settle(i, core.ExternalVerdict(w.Now, ask.Request, consent))
				}
			}
		}
	}
	for _, id := range append(ids, payout) {
		w.wantState(id, StateSigned)
	}
}

// A member whose disk is as old as its start votes, signs and knows everything within seconds.
func TestRestoredMember(t *testing.T) {
	t.Parallel()
	w := treasured(t, 4, 3, nil)
	disk := make(map[string][]byte)
	for k, v := range w.Nodes[3].Disk {
		disk[k] = v
	}
	for week := range 3 {
		w.addList(payouts(t, fmt.Sprint("week ", week), 1, 1_000), 0, 1, 2, 3)
	}
	w.mineSigned(0)
	w.kill(3)
	w.Nodes[3].Disk, w.older = disk, true
	w.start(3)
	w.run()
	if a, b := w.cores[0].Status().Log, w.cores[3].Status().Log; a.State != b.State || a.Position != b.Position {
		t.Errorf("the others are at %+v, the restored member at %+v", a, b)
	}
	w.kill(0) // now the restored one is needed
	list := payouts(t, "week 47", 2, 5_000)
	w.wantState(w.addList(list, 1, 2, 3), StateSigned)
}

// A bug has made one member's state another one. It stops at the next entry and says why, and the others pay.
func TestStateDiffers(t *testing.T) {
	t.Parallel()
	w := treasured(t, 4, 1, nil)
	l := w.cores[3].acting.log
	snapshot := l.state.Snapshot()
	snapshot[1+4+32+32+1+8+4+7]++ // the number of attempts so far
	var err error
	l.state, err = treasury.Restore(l.rules(), l.name, snapshot)
	w.must(err)
	for _, cfg := range w.configs {
		w.faulty[cfg.Self] = true // until an entry is decided, nobody knows whose state is wrong
	}
	var broken []int
	w.Out = func(i int, d Decision) {
		if _, is := d.(LogBroken); is {
			broken = append(broken, i)
		}
	}
	id := w.addList(payouts(t, "week 47", 3, 10_000), 0, 1, 2, 3)
	if why := w.cores[3].Status().Log.Silent; !slices.Equal(broken, []int{3}) || !errors.Is(why, treasury.ErrInvalid) {
		t.Errorf("members %v stop: %v", broken, why)
	}
	if state := w.state(0, id); state != StateSigned || slices.ContainsFunc(w.faults, func(f protocols.Fault) bool { return f.Proof != nil }) {
		t.Errorf("%s, after %v", state, w.faults)
	}
}

// A member that uses newer rules waits for the others to be upgraded; payouts go on throughout.
func TestRollingUpgrade(t *testing.T) {
	t.Parallel()
	w := treasured(t, 4, 5, func(_ int, cfg *Config) { cfg.Release = 1 })
	for i := range 4 {
		w.kill(i)
		w.configs[i].Release = 0 // the newest
		w.start(i)
		w.run()
		w.wantState(w.addList(payouts(t, fmt.Sprint("week ", i), 1, 1_000+bitcoin.Sat(i)), 0, 1, 2, 3), StateSigned)
	}
	for i, core := range w.cores {
		if s := core.acting.log.state; s.Release() != s.Newest() {
			t.Errorf("member %d uses release %d", i, s.Release())
		}
	}
}

// The last operator adds a list that the others have had signed already: that costs no higher fee.
func TestLateConsent(t *testing.T) {
	t.Parallel()
	w := treasured(t, 5, 1, nil)
	list := payouts(t, "week 47", 3, 10_000)
	id := w.addList(list, 0, 1, 2, 3)
	before, _ := w.cores[0].Request(id.String())
	w.addList(list, 4)
	w.wantState(id, StateSigned)
	for i, core := range w.cores {
		if after, _ := core.Request(id.String()); after.TxID != before.TxID {
			t.Errorf("member %d replaced %v by %v", i, before.TxID, after.TxID)
		}
	}
}

// A refusal for want of coins says how much is bound, and until when.
func TestScarceCoins(t *testing.T) {
	t.Parallel()
	w := treasured(t, 4, 1, nil)
	w.addBlock(w.address(0, "main").Script, 2_000_000)
	w.run()
	w.addList(payouts(t, "week 1", 3, 200_000), 0, 1, 2, 3)
	_, err := w.cores[0].PlanPayout(payouts(t, "week 2", 3, 500_000), PayoutOptions{})
	refused := new(RefusedError)
	if !errors.As(err, &refused) || refused.Verdict.Rule != policy.FundsMissing {
		t.Fatal(err)
	}
	if want := "0 sat are free, 1000000 sat are kept for other payments until blocks hold these, 2000000 sat are too young until block 101"; !strings.Contains(refused.Verdict.Reason, want) {
		t.Errorf("the reason is %q", refused.Verdict.Reason)
	}
}

func TestFutureWitnessVersionsArePaid(t *testing.T) {
	t.Parallel()
	var payees []bitcoin.Payee
	for _, size := range []byte{2, 32} { // the shortest and the longest program
		script := append([]byte{0x52, size}, make([]byte, size)...)
		payees = append(payees, bitcoin.Payee{Script: script, Amount: 10_000})
	}
	list, err := bitcoin.NewPayoutList(bitcoin.Regtest, "future", payees)
	if err != nil {
		t.Fatal(err)
	}
	w := treasured(t, 4, 1, nil)
	for i := range 4 {
		w.add(i, list)
	}
	w.over(rand.New(rand.NewPCG(1, 1)), 300, 10_000)
	w.mineSigned(0)
	if got := w.paid(list); got != 1 {
		t.Errorf("a list with witness version 2 was paid %d times, want once", got)
	}
}
