//go:build legacy

package treasury

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/membership"
)

const btc = 100_000_000

// funded returns a world of n members with that many coins of one bitcoin each.
func funded(t testing.TB, n, threshold, coins int) *world {
	w := newWorld(t, n, threshold, 1)
	var deposits []chainhash.Hash
	for range coins {
		deposits = append(deposits, w.pay(btc))
	}
	w.mine(deposits...)
	for range minConfirmations {
		w.mine()
	}
	return w
}

// sign has the members sign whatever is live.
func (w *world) sign() {
	for _, a := range w.state.Live() {
		w.signed[a.TxID] = true
	}
}

// run signs, decides and mines until nothing more happens.
func (w *world) run(blocks int) {
	w.t.Helper()
	for range blocks {
		w.settle()
		w.sign()
		w.settle()
		w.sign()
		w.mine(w.candidates()...)
	}
	w.settle()
}

func TestPayout(t *testing.T) {
	w := funded(t, 5, 4, 1)
	l := w.list("week 47", 1000, 20)
	w.say(l, 0, 1, 2)
	w.settle()
	if len(w.state.Live()) != 0 {
		t.Fatal("three of four consents made an attempt")
	}
	w.say(l, 3)
	e := w.decide()
	if len(e.Attempts) != 1 {
		t.Fatalf("%d attempts, want 1", len(e.Attempts))
	}
	w.sign()
	w.mine(w.candidates()...)
	for range Final {
		w.mine()
	}
	w.settle()
	if s, ok := w.state.Settled(l.Debt); !ok || s.TxID != e.Attempts[0].TxID || s.Height != 8 || w.paid(l) != 1 {
		t.Fatalf("settled: %v %+v", ok, s)
	}
	w.say(l, 0, 1, 2, 3, 4)
	if e := w.decide(); e != nil {
		t.Fatalf("a settled debt is discussed again: %+v", e)
	}
}

// Three members approve lists one satoshi apart, then all agree on a fourth.
func TestThreeVersionsOfAList(t *testing.T) {
	w := funded(t, 5, 4, 1)
	var last Consent
	for i, amount := range []bitcoin.Sat{1000, 1001, 1002} {
		last = w.list("week 47", amount, 3)
		w.say(last, i)
		w.settle()
	}
	last = w.list("week 47", 1003, 3)
	w.say(last, 0, 1, 2, 3, 4)
	w.run(3)
	if w.paid(last) != 1 {
		t.Error("the list that all agreed on is not paid")
	}
	if d := w.state.Debt(last.Debt); len(d.Claims) != 1 {
		t.Errorf("%d versions are left", len(d.Claims))
	}
}

// A small list is corrected before anybody signed it, while fees are high. To outbid its attempt would cost more than half of the
// amount. When fees have fallen, the right list is paid all the same.
func TestCorrectedWhileFeesAreHigh(t *testing.T) {
	w := funded(t, 5, 4, 1)
	w.estimate(bitcoin.PerVByte(30))
	wrong, right := w.list("week 47", 10_001, 1), w.list("week 47", 10_000, 1)
	w.say(wrong, upTo(5)...)
	w.settle()
	w.say(right, upTo(5)...)
	w.estimate(bitcoin.PerVByte(1))
	if live := w.state.Live(); len(live) != 1 || live[0].Payload != wrong.Payload {
		t.Fatalf("%d attempts", len(live))
	}
	for range w.state.release().hold {
		w.mine()
		w.settle()
	}
	live := w.state.Live()
	if len(live) != 2 || live[1].Payload != right.Payload || live[1].Rate != bitcoin.PerVByte(1) || !w.state.Exclusive(live[0], live[1]) {
		t.Errorf("%d attempts, the last one %+v", len(live), last(live))
	}
}

// Two lists with equal amounts and different references are two payments.
func TestSameAmountsTwice(t *testing.T) {
	w := funded(t, 5, 4, 2)
	a := w.list("week 47", 1000, 3)
	b, _ := w.Payout(a.Payload)
	twin, err := bitcoin.NewPayoutList(b.Network, "week 48", b.Payees)
	if err != nil {
		t.Fatal(err)
	}
	id := PayloadID(twin.ID())
	w.payouts[id] = &twin
	w.say(a, upTo(5)...)
	w.say(Consent{Kind: Payout, Debt: PayoutDebt(&twin), Payload: id, Size: uint32(len(twin.Encode()))}, upTo(5)...)
	w.run(2)
	if n := w.paid(a); n != 2 {
		t.Errorf("%d payments, want 2", n)
	}
}

// A correction never adds to a mistake, even if the wrong list was signed before.
func TestWithdrawnList(t *testing.T) {
	for _, signed := range []bool{false, true} {
		w := funded(t, 5, 4, 3)
		wrong := w.list("week 47", 5000, 3)
		w.say(wrong, 0, 1, 2, 3)
		w.settle()
		if signed {
			w.sign()
			w.settle()
		}
		right := w.list("week 47", 500, 3)
		w.say(right, 0, 1, 2, 3)
		w.run(20)
		if w.paid(wrong)+w.paid(right) != 1 || !signed && w.paid(right) != 1 {
			t.Errorf("signed %v: wrong list %d times, right one %d times", signed, w.paid(wrong), w.paid(right))
		}
	}
}

// What its proposer takes back is not paid, even if all others consent in the same entry: they answer the
// entry that names it, as its proposer does. Commands may stand in any order.
func TestWithdrawnTransaction(t *testing.T) {
	proposal := Consent{Kind: Transaction, Debt: DebtID{1}, Payload: PayloadID{1}, Size: 100}
	second := proposal
	second.Seconds = true
	for _, author := range []int{0, 2, 4} {
		s := funded(t, 5, 3, 1).state
		proposal.fold(s, author)
		for i := range 5 {
			if i == author {
				Withdraw{proposal.Debt}.fold(s, i)
			} else {
				second.fold(s, i)
			}
		}
		if d := s.Debt(proposal.Debt); d != nil && d.Due() {
			t.Errorf("member %d took it back: %+v", author, d)
		}
		proposal.fold(s, 1) // now it is the proposal of this one
		for i := range 5 {
			second.fold(s, i)
		}
		if d := s.Debt(proposal.Debt); d == nil || !d.Due() || d.Claims[0].Author != 1 {
			t.Errorf("proposed again: %+v", d)
		}
	}
}

// Seven lists from one coin are all paid, in order, without waiting for blocks.
func TestSevenListsOneCoin(t *testing.T) {
	w := funded(t, 4, 3, 1)
	var lists []Consent
	for i := range 7 {
		lists = append(lists, w.list(fmt.Sprint("list ", i), 1000, 2))
		w.say(lists[i], upTo(4)...)
	}
	for range 8 {
		w.settle()
		w.sign()
	}
	w.settle()
	if n := len(w.state.Live()); n != 7 {
		t.Fatalf("%d payments are under way before the next block", n)
	}
	for i, a := range w.state.Live() {
		if a.Debt != lists[i].Debt {
			t.Errorf("payment %d is not of list %d", i, i)
		}
	}
	w.mine(w.candidates()...)
	w.mine(w.candidates()...)
	w.mine(w.candidates()...)
	for i, l := range lists {
		if w.paid(l) != 1 {
			t.Errorf("list %d is paid %d times", i, w.paid(l))
		}
	}
}

// Liars complete the consents and never sign: others are paid in the meantime, and the coin is
// free again soon.
func TestLiarsConsent(t *testing.T) {
	w := funded(t, 4, 3, 1)
	bad, good := w.list("nobody wants it", 1000, 2), w.list("week 47", 1000, 2)
	w.say(bad, 0, 1, 2)
	w.settle()
	w.say(good, upTo(4)...)
	for range 60 {
		w.settle()
		for _, a := range w.state.Live() {
			w.signed[a.TxID] = a.Debt == good.Debt
		}
		maps := w.candidates()
		w.mine(slices.DeleteFunc(maps, func(id chainhash.Hash) bool { return !w.signed[id] })...)
		if w.paid(good) == 1 {
			break
		}
	}
	if h := w.tip(); w.paid(good) != 1 || h > 8+2*6 {
		t.Errorf("the other debt is paid %d times at height %d", w.paid(good), h)
	}
}

// A payment that hangs is raised up to the limit, each time by so much that nodes relay it, and
// at once when estimates rise.
func TestRaises(t *testing.T) {
	t.Run("from 1 sat/vB", func(t *testing.T) { raises(t, bitcoin.MinFeeRate) })
	t.Run("from 0.1 sat/vB", func(t *testing.T) { raises(t, bitcoin.LowestFeeRate) })
}

func raises(t *testing.T, first bitcoin.SatPerKWU) {
	w := funded(t, 5, 4, 1)
	w.estimate(first)
	l := w.list("week 47", 1_000_000, 2)
	w.say(l, upTo(5)...)
	w.settle()
	rates := []bitcoin.SatPerKWU{w.state.Live()[0].Rate}
	for range 40 {
		w.sign()
		w.mine()
		w.settle()
		if live := w.state.Live(); live[len(live)-1].Rate != rates[len(rates)-1] {
			a := live[len(live)-1]
			if a.Fee < live[len(live)-2].Fee+a.Rate.Increment().Fee(a.Weight) {
				t.Errorf("fee %v after %v: no node relays it", a.Fee, live[len(live)-2].Fee)
			}
			rates = append(rates, a.Rate)
		}
	}
	if len(rates) != 11 || rates[0] != first {
		t.Errorf("rates %v within 40 blocks", rates)
	}
	w.estimate(300 * bitcoin.MinFeeRate)
	live := w.state.Live()
	if got := live[len(live)-1].Rate; got != 300*bitcoin.MinFeeRate {
		t.Errorf("rate %v after all estimates rose: %v", got, w.state.Waits(w.anchor(), w.view(), l.Debt))
	}
	w.sign()
	w.mine(w.candidates()...)
	if w.paid(l) != 1 {
		t.Error("not paid")
	}
}

// estimate has all members report a fee rate.
func (w *world) estimate(rate bitcoin.SatPerKWU) {
	w.say(Report{FeeRate: rate, MaxFeeRate: 400 * bitcoin.MinFeeRate, Confirmations: 1, Release: 1}, upTo(w.rules.Members)...)
	w.settle()
}

// One operator can double the fee of a payout, and no more; a cheap wish uses up nothing.
func TestWish(t *testing.T) {
	w := funded(t, 5, 4, 1)
	w.estimate(10 * bitcoin.MinFeeRate)
	l := w.list("week 47", 1_000_000, 2)
	for _, rate := range []bitcoin.SatPerKWU{1, 2, 3, 4, 5} {
		l.Wish = rate * bitcoin.MinFeeRate
		w.say(l, upTo(5)...)
		w.settle()
	}
	if live := w.state.Live(); len(live) != 1 || live[0].Rate != 10*bitcoin.MinFeeRate {
		t.Fatalf("%d attempts after cheap wishes", len(live))
	}
	l.Wish = 499 * bitcoin.MinFeeRate
	w.say(l, 2)
	w.settle()
	if live := w.state.Live(); len(live) != 2 || live[1].Rate != 20*bitcoin.MinFeeRate {
		t.Errorf("%d attempts, the last at %v", len(live), live[len(live)-1].Rate)
	}
}

// Exclusive, by the trap of a child: an attempt that spends the change of an earlier one for the
// same debt would pay it twice.
func TestExclusive(t *testing.T) {
	w := funded(t, 4, 3, 2)
	s := w.state
	op := func(b byte) wire.OutPoint { return wire.OutPoint{Hash: chainhash.Hash{b}} }
	add := func(id byte, inputs ...wire.OutPoint) *Attempt {
		a := &Attempt{TxID: chainhash.Hash{id}, Inputs: inputs}
		s.live = arrange(append(s.Live(), a))
		return a
	}
	c, other := op(200), op(201)
	a := add(1, c)                                                      // pays A from c
	b := add(2, c)                                                      // pays B from c, when A stalled
	child := &Attempt{TxID: chainhash.Hash{3}, Inputs: inputs(a.TxID)}  // the change of a
	cousin := &Attempt{TxID: chainhash.Hash{4}, Inputs: inputs(b.TxID)} // the change of b
	stranger := &Attempt{TxID: chainhash.Hash{5}, Inputs: []wire.OutPoint{other}}
	for _, test := range []struct {
		name string
		x, y *Attempt
		want bool
	}{
		{"the same coin", a, b, true},
		{"a child needs its parent", a, child, false},
		{"the change of what excludes it", a, cousin, true},
		{"nothing in common", a, stranger, false},
		{"children of rivals", child, cousin, true},
	} {
		if got := s.Exclusive(test.x, test.y); got != test.want || s.Exclusive(test.y, test.x) != test.want {
			t.Errorf("%s: %v, want %v", test.name, got, test.want)
		}
	}
}

func inputs(txid chainhash.Hash) []wire.OutPoint { return []wire.OutPoint{{Hash: txid}} }

// If a transaction can never confirm, neither can its child: otherwise the child's debt could
// never be paid.
func TestOrphans(t *testing.T) {
	w := newWorld(t, 4, 3, 1)
	w.unaware = 2 // one never saw the deposit, and one lies
	deposit := w.pay(btc)
	w.mine(deposit)
	for range minConfirmations {
		w.mine()
	}
	a, b := w.list("a", 1000, 1), w.list("b", 1000, 1)
	w.say(a, upTo(4)...)
	w.say(b, upTo(4)...)
	w.settle()
	w.sign()
	w.settle()
	if len(w.state.Live()) != 2 {
		t.Fatalf("%d attempts, want one and its child", len(w.state.Live()))
	}
	for w.tip() > 0 { // the payer takes its deposit back
		w.undo()
	}
	thief := wire.NewMsgTx(2)
	thief.AddTxIn(w.txs[deposit].TxIn[0])
	w.txs[thief.TxHash()] = thief
	w.mine(thief.TxHash())
	w.mine(w.pay(btc))
	for range Final {
		w.mine()
	}
	w.run(3)
	if w.paid(a) != 1 || w.paid(b) != 1 {
		t.Errorf("paid %d and %d times", w.paid(a), w.paid(b))
	}
}

// A voter that lacks signatures checks them against the coins. So nobody states them while a coin is out of the chain: if each
// member held some that the others lack, no entry would be decided again.
func TestSignedWithoutCoin(t *testing.T) {
	w := funded(t, 4, 2, 1)
	w.say(w.list("a", 1000, 1), upTo(2)...)
	w.settle()
	w.sign()
	a := w.state.Live()[0]
	for w.tip() > 0 {
		w.undo()
	}
	for range a.At + w.state.release().hold {
		w.mine()
	}
	if w.settle(); w.state.Attempt(a.TxID).Signed {
		t.Error("a leader states signatures that the others cannot check")
	}
	w.mine(a.Inputs[0].Hash)
	if w.settle(); !w.state.Attempt(a.TxID).Signed {
		t.Error("the coin is back, and nobody states the signatures")
	}
}

// Liars cannot have an attempt dropped, which could then confirm beside the next one.
func TestFalseWitnesses(t *testing.T) {
	w := funded(t, 7, 5, 1)
	w.say(w.list("a", 1000, 1), upTo(7)...)
	w.settle()
	lie := Lost{w.state.Live()[0].TxID}
	w.say(lie, upTo(7)...)
	for _, anchor := range []Block{w.anchor(), {}} {
		if w.state.Propose(anchor, w.view(), w.commands()) != nil {
			t.Errorf("at height %d members hear that a coin is lost which is there", anchor.Height)
		}
	}
	clear(w.said)
	for w.tip() > 0 {
		w.undo()
	}
	w.mine()
	for _, members := range [][]int{{0, 1}, {1}, {2}} { // the coin may come back, and two lie
		if len(w.state.Live()) != 1 {
			t.Fatalf("dropped before %v spoke", members)
		}
		w.say(lie, members...)
		w.settle()
	}
	if len(w.state.Live()) != 0 {
		t.Error("three witnesses are not enough")
	}
}

// A proposal can take the place of an earlier one by the same member, and of nothing else: else a
// liar could block a payout list by using its name first.
func TestReplacement(t *testing.T) {
	w := funded(t, 4, 3, 1)
	list := w.list("week 47", 1000, 1)
	first := Consent{Kind: Transaction, Debt: DebtID{1}, Payload: PayloadID{1}, Size: 100}
	instead := func(debt DebtID, payload byte) Consent {
		return Consent{Kind: Transaction, Debt: debt, Payload: PayloadID{payload}, Size: 100}
	}
	for _, step := range []struct {
		name   string
		op     Op
		author int
		want   bool
	}{
		{"the name of a list that nobody added yet", instead(list.Debt, 2), 0, false},
		{"that list", list, 1, true},
		{"a transaction", first, 0, true},
		{"another member consents", first, 1, true},
		{"another member's replacement", instead(first.Debt, 3), 1, false},
		{"the author's replacement", instead(first.Debt, 4), 0, true},
		{"consent to it", instead(first.Debt, 4), 1, true},
		{"the author takes it back", Withdraw{first.Debt}, 0, true},
		{"as does the other one", Withdraw{first.Debt}, 1, true},
		{"a replacement of what is gone", instead(first.Debt, 5), 0, false},
	} {
		if got := step.op.fold(w.state, step.author); got != step.want {
			t.Errorf("%s: changes something: %v", step.name, got)
		}
	}
}

func TestAddresses(t *testing.T) {
	w := funded(t, 4, 3, 1)
	w.say(Reserve{Key: testKeyID, Total: 5}, 2)
	w.say(Reserve{Key: testKeyID, Total: 3}, 3)
	w.say(Reserve{Key: testKeyID, Total: 5000}, 1)
	w.settle()
	k := w.state.Addresses(testKeyID)
	if k.Receive != 5+3+MaxAddresses || k.Given[2].Last-k.Given[2].First != 5 || k.Given[1].Total != MaxAddresses {
		t.Errorf("%+v", k)
	}
	w.say(Watch{Key: testKeyID, Below: 1 << 30}, 0)
	w.settle()
	if got := w.state.Addresses(testKeyID).Watched; got != 12_000 { // 1,008 given out and MaxWatched, in whole steps
		t.Errorf("watched below %d", got)
	}
	for range day {
		w.mine()
	}
	w.say(Reserve{Key: testKeyID, Total: 1500}, 1)
	w.settle()
	if k := w.state.Addresses(testKeyID); k.Given[1].Total != 1500 {
		t.Errorf("%+v after a day", k)
	}
}

var seeds = flag.Int("seeds", 5, "random histories of TestHistories")

// TestHistories mixes everything: consents that change, few and late signatures, blocks that
// leave transactions out, and reorganisations. No debt is paid twice, all that stay due are
// paid, and the State survives a snapshot at any time.
func TestHistories(t *testing.T) {
	t.Parallel()
	for seed := range *seeds {
		w := newWorld(t, 4+seed%4, 3+seed%4, uint64(seed))
		for range 1 + w.rand.IntN(4) {
			w.mine(w.pay(btc / 100 * bitcoin.Sat(1+w.rand.IntN(50))))
		}
		var debts []Consent
		for step := range 160 {
			calm := step > 80
			if !calm && w.rand.IntN(4) == 0 {
				l := w.list(fmt.Sprint("list ", w.rand.IntN(6)), bitcoin.Sat(100_000+w.rand.IntN(100)), 1+w.rand.IntN(3))
				debts = append(debts, l)
				for _, m := range upTo(w.rules.Members) {
					if w.rand.IntN(4) > 0 {
						w.say(l, m)
					}
				}
			}
			if !calm && w.rand.IntN(10) == 0 && len(debts) > 0 {
				w.say(Withdraw{debts[w.rand.IntN(len(debts))].Debt}, w.rand.IntN(w.rules.Members))
			}
			for range 3 {
				w.decide()
				for _, a := range w.state.Live() {
					if d := w.state.Debt(a.Debt); d.Chosen == a.Payload && (calm || w.rand.IntN(3) == 0) {
						w.signed[a.TxID] = true
					}
				}
			}
			back := 0
			if !calm && w.rand.IntN(8) == 0 {
				back = min(w.rand.IntN(8), len(w.blocks)-5)
			}
			for range max(0, back) {
				w.undo()
			}
			for range max(0, back) + 1 {
				w.mine(slices.DeleteFunc(w.known(), func(chainhash.Hash) bool { return !calm && w.rand.IntN(3) == 0 })...)
			}
			restored, err := Restore(w.rules, testLog, w.state.Snapshot())
			if err != nil || restored.Hash() != w.state.Hash() || !bytes.Equal(restored.Snapshot(), w.state.Snapshot()) {
				t.Fatalf("seed %d step %d: snapshot: %v", seed, step, err)
			}
			w.state = restored
		}
		w.run(60)
		byDebt := make(map[DebtID]map[chainhash.Hash]bool) // a transaction that pays one list may pay another of its debt, too
		for _, l := range debts {
			if byDebt[l.Debt] == nil {
				byDebt[l.Debt] = make(map[chainhash.Hash]bool)
			}
			for _, tx := range w.payments(l) {
				byDebt[l.Debt][tx] = true
			}
		}
		for id, txs := range byDebt {
			n := len(txs)
			if d := w.state.Debt(id); n > 1 || n == 0 && d != nil && d.Due() {
				t.Errorf("seed %d: debt %x is paid %d times, waits: %v", seed, id[:4], n, w.state.Waits(w.anchor(), w.view(), id))
			}
		}
		if t.Failed() {
			return
		}
	}
}

// known are all transactions that a miner may know: signed ones and deposits.
func (w *world) known() []chainhash.Hash {
	out := w.candidates()
	for id, tx := range w.txs {
		if tx.TxIn[0].PreviousOutPoint.Hash[0] == 0xff && tx.TxIn[0].PreviousOutPoint.Hash[3] == 0 {
			out = append(out, id)
		}
	}
	slices.SortFunc(out[len(w.signed):], func(a, b chainhash.Hash) int { return bytes.Compare(a[:], b[:]) })
	return out
}

// ahead is a View that knows the next epoch.
type ahead struct{ View }

func (ahead) Later([]byte) bool { return true }

// Members learn at different times which epoch acts. One that does not know it yet waits, and does
// not blame a leader that moves late coins there.
func TestNextEpochNotKnownYet(t *testing.T) {
	w := funded(t, 4, 3, 1)
	w.say(w.transaction(stranger), 0, 1, 2)
	raw := w.state.Propose(w.anchor(), ahead{w.view()}, w.commands())
	if _, err := w.state.Check(raw, ahead{w.view()}); err != nil {
		t.Fatal(err)
	}
	if _, err := w.state.Check(raw, w.view()); !errors.Is(err, ErrWaits) {
		t.Errorf("a member that does not know the next epoch says %v", err)
	}
}

// without is a View that lacks a coin.
type without struct {
	View
	coin wire.OutPoint
}

func (v without) Coin(o wire.OutPoint) (Coin, bool) {
	c, ok := v.View.Coin(o)
	return c, ok && o != v.coin
}

func (v without) Unspent() []Coin {
	return slices.DeleteFunc(v.View.Unspent(), func(c Coin) bool { return c.OutPoint == v.coin })
}

// The fee rate of an attempt depends on whether the last one can still confirm, for which it needs its coins. A member that
// sees these otherwise waits, and does not blame the leader.
func TestFeeRateNotKnownYet(t *testing.T) {
	w := funded(t, 4, 3, 2)
	l := w.list("week 47", btc*3/4, 2) // it takes both coins
	w.say(l, upTo(4)...)
	w.settle()
	w.sign()
	w.settle()
	first := w.state.Attempts(l.Debt)
	if len(first) != 1 || len(first[0].Inputs) != 2 {
		t.Fatalf("attempts %v", first)
	}
	w.mine(w.pay(btc))
	for range minConfirmations {
		w.mine()
	}
	there, gone := w.view(), without{w.view(), first[0].Inputs[1]}
	for _, c := range []struct {
		what          string
		leader, voter View
	}{{"the voter lacks a coin", there, gone}, {"the leader lacks a coin", gone, there}} {
		raw := w.state.Propose(w.anchor(), c.leader, nil)
		if _, err := w.state.Check(raw, c.leader); err != nil {
			t.Fatalf("%s: a member proposed what it refuses: %v", c.what, err)
		}
		if _, err := w.state.Check(raw, c.voter); !errors.Is(err, ErrWaits) {
			t.Errorf("%s: %v", c.what, err)
		}
	}
}

// Words about the membership are kept in order, once each and no more than a member may say. A
// change is decided as members see it, apart from payments.
func TestMembershipWords(t *testing.T) {
	w := funded(t, 4, 3, 2)
	w.say(Say{"hello"}, 1)
	w.say(Say{"hello"}, 2)
	w.run(1)
	w.say(Say{"hello"}, 1)
	w.say(Say{strings.Repeat("x", membership.MaxWord)}, 3)
	w.run(1)
	if got := len(w.state.Words()); got != 3 {
		t.Fatalf("%d words", got)
	}
	w.say(w.list("rent", 1000, 1), upTo(4)...)
	w.change = []byte("we are five now")
	raw := w.state.Propose(w.anchor(), w.view(), nil)
	w.change = []byte("we are six now")
	if _, err := w.state.Check(raw, w.view()); !errors.Is(err, ErrWaits) {
		t.Errorf("another change: %v", err)
	}
	w.change = []byte("we are five now")
	if _, err := w.state.Check(raw, w.view()); err != nil {
		t.Fatal(err)
	}
	next, err := w.state.Fold(raw)
	if err != nil {
		t.Fatal(err)
	}
	last := next.Words()[3]
	if last.Author != membership.All || string(last.Text) != "we are five now" || len(next.Live()) != 0 {
		t.Errorf("%+v, %d payments", last, len(next.Live()))
	}
	if again, err := Restore(w.rules, testLog, next.Snapshot()); err != nil || again.Hash() != next.Hash() || len(again.Words()) != 4 {
		t.Errorf("restored: %v", err)
	}
	for i := range 2 * maxSaid / membership.MaxWord {
		w.say(Say{strings.Repeat(string(rune('a'+i)), membership.MaxWord)}, 2)
		w.change = nil
		w.run(1)
	}
	if w.state.said[2] > maxSaid || w.state.said[2] < maxSaid-membership.MaxWord {
		t.Errorf("a member said %d bytes", w.state.said[2])
	}
}
