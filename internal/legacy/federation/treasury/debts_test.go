//go:build legacy

package treasury

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/protocols"
)

// Two lists with one reference both have enough consents, the second one more of them. The first
// is paid, and the second never.
func TestOneReferenceOneList(t *testing.T) {
	w := funded(t, 5, 2, 3)
	first, second := w.list("week 47", 1000, 2), w.list("week 47", 2000, 2)
	w.say(first, 0, 1)
	w.settle()
	w.say(second, 2, 3, 4)
	w.run(20)
	if w.paid(first) != 1 || w.paid(second) != 0 {
		t.Errorf("the first list is paid %d times, the second one %d times", w.paid(first), w.paid(second))
	}
	for range Final {
		w.mine()
	}
	w.settle()
	w.say(second, upTo(5)...)
	w.run(2)
	if w.paid(second) != 0 {
		t.Error("the second list is paid after the first is settled")
	}
}

// A liar takes its consent to a payment that too few sign back and gives it again, in two entries or in
// one. Others are paid from the only coin all the same, and there are no more attempts than without that.
func TestConsentToggled(t *testing.T) {
	var usual int
	for i, toggle := range []func(w *world, bad Consent){
		func(*world, Consent) {},
		func(w *world, bad Consent) { w.say(Withdraw{bad.Debt}, 2); w.settle(); w.say(bad, 2) },
		func(w *world, bad Consent) { w.say(Withdraw{bad.Debt}, 2); w.say(bad, 2) },
	} {
		w := funded(t, 4, 3, 1)
		bad, good := w.list("too few sign it", 1000, 2), Consent{}
		w.say(bad, 0, 1, 2)
		w.settle()
		attempts := make(map[chainhash.Hash]bool)
		for block := range 100 {
			if block%20 == 1 {
				good = w.list(fmt.Sprint("block ", block), 1000, 2)
				w.say(good, upTo(4)...)
			}
			toggle(w, bad)
			for range 2 {
				w.settle()
				for _, a := range w.state.Live() {
					if a.Debt == bad.Debt {
						attempts[a.TxID] = true
					} else {
						w.signed[a.TxID] = true
					}
				}
			}
			w.mine(w.candidates()...)
			if block%20 == 14 && w.paid(good) != 1 {
				t.Errorf("way %d: a list is not paid within 14 blocks: %v", i, w.state.Waits(w.anchor(), w.view(), good.Debt))
			}
		}
		if i == 0 {
			usual = len(attempts)
		} else if len(attempts) > usual {
			t.Errorf("way %d: %d attempts for what nobody signs, %d without it", i, len(attempts), usual)
		}
	}
}

// A payout waits while its fee would be more than half of what it pays.
func TestDearPayout(t *testing.T) {
	w := funded(t, 5, 4, 1)
	w.estimate(100 * bitcoin.MinFeeRate)
	l := w.list("week 47", 5_000, 2)
	w.say(l, upTo(5)...)
	w.run(2)
	if err := w.state.Waits(w.anchor(), w.view(), l.Debt); w.paid(l) != 0 || err == nil || !strings.Contains(err.Error(), "half") {
		t.Errorf("paid %d times at 100 sat/vB, waits: %v", w.paid(l), err)
	}
	w.estimate(2 * bitcoin.MinFeeRate)
	w.run(1)
	if w.paid(l) != 1 {
		t.Errorf("not paid at 2 sat/vB: %v", w.state.Waits(w.anchor(), w.view(), l.Debt))
	}
}

// A transaction is signed that no miner takes, as its fee is too low. It keeps its coin from payouts
// for a day, and no longer.
func TestCheapTransaction(t *testing.T) {
	w := funded(t, 4, 3, 1)
	cheap := w.transaction(stranger)
	w.say(cheap, upTo(4)...)
	w.settle()
	w.sign()
	l := w.list("week 47", 1000, 2)
	w.say(l, upTo(4)...)
	w.settle()
	for len(w.state.Attempts(l.Debt)) == 0 && w.tip() < 300 {
		w.mine()
		w.settle()
	}
	if w.tip() != cheap.Born+expiry {
		t.Fatalf("the coin is free at height %d, the transaction is from %d", w.tip(), cheap.Born)
	}
	w.mine(w.state.Attempts(l.Debt)[0].TxID)
	if w.paid(l) != 1 {
		t.Error("the payout is not paid")
	}
}

// A large transaction to the federation itself that no block takes would keep payouts of its coins out of the memory of nodes. It
// is made when fees are as low as its own.
func TestCheapTransfer(t *testing.T) {
	for _, dust := range [][]*wire.TxOut{nil, {wire.NewTxOut(330, stranger)}} { // which does not make it a payment
		w := funded(t, 4, 3, 1)
		w.estimate(20 * bitcoin.MinFeeRate)
		o := w.spread(w.view().Unspent()[0], w.script(bitcoin.Receive, 1), 1, dust...) // for at most 9 sat/vB
		w.say(o, upTo(4)...)
		w.settle()
		if err := w.state.Waits(w.anchor(), w.view(), o.Debt); len(w.state.Attempts(o.Debt)) != 0 || !errors.Is(err, ErrWaits) {
			t.Errorf("%d attempts, waits: %v", len(w.state.Attempts(o.Debt)), err)
		}
		w.estimate(8 * bitcoin.MinFeeRate)
		if w.settle(); len(w.state.Attempts(o.Debt)) != 1 {
			t.Errorf("not made: %v", w.state.Waits(w.anchor(), w.view(), o.Debt))
		}
	}
}

// Liars make all proposals about the members that they may. An honest member still has room in the log
// for its vote on each, and for what else it has to say.
func TestRoomForVotes(t *testing.T) {
	const (
		proposals = 8          // that a member may make, see package membership
		vote      = 1 + 32 + 1 // bytes
	)
	w := funded(t, protocols.MaxMembers, 86, 0)
	w.say(Say{strings.Repeat("x", membership.MaxWord)}, 5)
	for i := range proposals * protocols.MaxMembers {
		word := make([]byte, vote)
		word[0], word[1] = byte(i), byte(i>>8)
		if w.say(Say{string(word)}, 5); i%100 == 99 {
			w.settle()
		}
	}
	w.settle()
	if n := len(w.state.Words()); n != 1+proposals*protocols.MaxMembers {
		t.Errorf("the log holds %d words", n)
	}
}

// One member can have the others sign thousands of transactions that send one coin to the federation itself. An entry has
// room for some of them, whatever became of them at once.
func TestThousandsOfTransactions(t *testing.T) {
	w := funded(t, 4, 3, 1)
	coin := w.view().Unspent()[0].OutPoint
	live := make([]*Attempt, 2100)
	for i := range live {
		id := [32]byte{1, byte(i), byte(i >> 8)}
		live[i] = &Attempt{Debt: id, Payload: id, Key: testKeyID, Inputs: []wire.OutPoint{coin}, TxID: id, Order: uint64(i + 1)}
		w.signed[id] = true
	}
	w.state.live = arrange(live)
	w.state.sum = w.state.hash()
	for range 9 {
		w.decide()
	}
	if i := slices.IndexFunc(w.state.Live(), func(a *Attempt) bool { return !a.Signed }); i >= 0 {
		t.Errorf("the log does not say that attempt %d is signed", i)
	}

	other := wire.NewMsgTx(2)
	other.AddTxIn(&wire.TxIn{PreviousOutPoint: coin})
	w.txs[other.TxHash()] = other
	w.mine(other.TxHash())
	for range Final {
		w.mine()
	}
	if e := w.decide(); len(e.Facts) != maxFacts || len(w.state.Live()) != len(live)-maxFacts {
		t.Errorf("%d facts, and %d attempts are left", len(e.Facts), len(w.state.Live()))
	}
}

// One member has the others sign large transactions that pay only the federation itself, and miners. For some time the log has
// room for one, and for those of other members.
func TestFeesOfOneMember(t *testing.T) {
	w := funded(t, 4, 3, 4)
	coins := w.view().Unspent()
	propose := func(coin, author, outputs int) DebtID {
		o := w.spread(coins[coin], w.script(bitcoin.Receive, 1), outputs)
		w.say(o, author)
		w.settle()
		w.say(o, upTo(4)...)
		w.settle()
		return o.Debt
	}
	first, second, small, other := propose(0, 3, 2000), propose(1, 3, 2000), propose(2, 3, 10), propose(3, 2, 2000)
	if len(w.state.Attempts(first)) != 1 || len(w.state.Attempts(second)) != 0 || len(w.state.Attempts(small)) != 1 || len(w.state.Attempts(other)) != 1 {
		t.Error("not one large transaction of each member")
	}
	w.sign()
	w.mine(w.candidates()...)
	for range Final - 2 {
		w.mine()
	}
	if w.settle(); len(w.state.Attempts(second)) != 0 {
		t.Error("another one before the first one is settled")
	}
	w.mine()
	if w.settle(); len(w.state.Attempts(second)) != 1 {
		t.Error("none after the first one is settled")
	}
}

// One member proposes as many transactions as it may, and the others agree to them by rule. They still can have their own
// lists paid.
func TestRoomForOwnLists(t *testing.T) {
	w := newWorld(t, 4, 3, 1)
	propose := func(i int) bool {
		o := Consent{Kind: Transaction, Payload: PayloadID{1, byte(i), byte(i >> 8)}, Size: 300}
		o.Debt = DebtID(o.Payload)
		if !o.fold(w.state, 3) {
			return false
		}
		o.Seconds = true
		for member := range 3 {
			if !o.fold(w.state, member) {
				t.Fatalf("member %d has no room for transaction %d", member, i)
			}
		}
		return true
	}
	for i := range maxDebts {
		if !propose(i) {
			t.Fatalf("no room for transaction %d", i)
		}
	}
	if propose(maxDebts) {
		t.Error("a member proposes more than it may")
	}
	list := w.list("week 47", 1000, 2)
	for member := range 3 {
		if !list.fold(w.state, member) {
			t.Errorf("member %d has no room for a payout list", member)
		}
	}
}
