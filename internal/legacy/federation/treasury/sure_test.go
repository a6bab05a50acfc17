//go:build legacy

package treasury

import (
	"testing"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
)

// A payment spends the change of another one in the last block. If that one has variants, a short reorganisation may put another
// of them into the chain, and then neither the payment nor what spends its change can ever confirm.
func TestSureChange(t *testing.T) {
	const depth = 6
	for _, variants := range []int{1, 2} {
		w := funded(t, 4, 3, 1)
		for range depth {
			w.mine()
		}
		w.estimate(bitcoin.MinFeeRate)
		w.say(w.list("first", btc/10, 1), 0, 1, 2)
		w.settle()
		if variants == 2 {
			w.sign()
			w.estimate(8 * bitcoin.MinFeeRate)
		}
		live := w.state.Live()
		if len(live) != variants {
			t.Fatalf("%d variants, not %d", len(live), variants)
		}
		w.mine(live[0].TxID)
		w.say(w.list("second", btc/10, 1), 0, 1, 2)
		w.settle()
		live = w.state.Live()
		second := live[len(live)-1]
		if len(live) != variants+1 || second.Inputs[0].Hash != live[0].TxID {
			t.Fatalf("%d attempts, the last one spends %v", len(live), second.Inputs)
		}
		w.mine(second.TxID)
		change := wire.OutPoint{Hash: second.TxID, Index: second.Own[0].Index}
		sure := func() bool { return w.state.Sure(w.anchor(), w.view(), change, depth) }
		if sure() != (variants == 1) {
			t.Errorf("%d variants, and the change is sure: %v", variants, sure())
		}
		for range depth - 2 {
			w.mine()
		}
		if !sure() {
			t.Error("the payment on which the change rests is deep enough, and the change is not sure")
		}
	}
}

// A transaction composed elsewhere is signed, and no block takes it for a day. Payments may have its coin then. A transition that
// spent it could be undone by whoever still has the transaction.
func TestSignedTransactionMayComeBack(t *testing.T) {
	w := funded(t, 4, 3, 1)
	coin := w.view().Unspent()[0].OutPoint
	w.say(w.transaction(stranger), upTo(4)...)
	w.settle()
	w.sign()
	for range expiry + 2 {
		w.mine()
		w.settle()
		w.estimate(bitcoin.SatPerKWU(1000 + 500*(int(w.tip())%2))) // so that the log has entries
	}
	if !w.state.Spends(coin) || w.state.Held(w.anchor(), w.view(), coin) {
		t.Fatal("payments may not have the coin")
	}
	if w.state.Sure(w.anchor(), w.view(), coin, 1) {
		t.Error("a transition may spend it")
	}
}

// A payment was replaced by one with a higher fee, and both are signed. The next payment needs change that no block holds yet. Nodes
// have only that of the replacement.
func TestChangeOfReplacement(t *testing.T) {
	w := funded(t, 4, 3, 1)
	w.estimate(bitcoin.MinFeeRate)
	w.say(w.list("first", btc/10, 1), 0, 1, 2)
	w.settle()
	w.sign()
	w.estimate(8 * bitcoin.MinFeeRate)
	w.sign()
	w.say(w.list("second", btc/10, 1), 0, 1, 2)
	w.settle()
	live := w.state.Live()
	if len(live) != 3 || live[2].Inputs[0].Hash != live[1].TxID {
		t.Fatalf("%d attempts, the last one spends %v", len(live), live[len(live)-1].Inputs)
	}
}

// One member can have the others sign transactions of which each spends two outputs of the last one. Questions about the
// last of them look at each once, and not on each of the 2^60 ways to it.
func TestLadder(t *testing.T) {
	w := funded(t, 4, 3, 1)
	coin := w.view().Unspent()[0].OutPoint
	inputs := []wire.OutPoint{coin}
	var live []*Attempt
	for i := range 60 {
		id := chainhash.Hash{1, byte(i)}
		live = append(live, &Attempt{Debt: DebtID(id), TxID: id, Inputs: inputs, Signed: true, Own: []Output{{Index: 0}, {Index: 1}}})
		inputs = []wire.OutPoint{{Hash: id}, {Hash: id, Index: 1}}
	}
	s := w.state
	s.live = arrange(live)
	if s.Exclusive(last(live), live[0]) || !s.Exclusive(last(live), &Attempt{TxID: chainhash.Hash{2}, Inputs: []wire.OutPoint{coin}}) {
		t.Error("the last one must need the first, and exclude its rivals")
	}
	if !s.Held(w.anchor(), w.view(), last(live).Inputs[0]) || !s.Sure(w.anchor(), w.view(), inputs[0], 1) {
		t.Error("the last one must keep its coins, and nothing can replace it")
	}
}
