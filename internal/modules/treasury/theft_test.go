package treasury_test

import (
	"slices"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/modules/wallet"
)

// TestDustTheftsDoNotHideTheNewestKey checks rule W10. Operators who only saw old keys in the status would blame former
// members and resume. The keys are numbered 9 and 10, whose names sort the other way.
func TestDustTheftsDoNotHideTheNewestKey(t *testing.T) {
	w := newWorld(t, options{founders: 2})
	for range 8 {
		w.Rotate()
	}
	dust := w.fundAt(w.script(bitcoin.Receive, 0), repeat(330, 20)...).TxHash()
	w.Rotate()

	w.steal(wire.OutPoint{Hash: dust})
	w.steal(wire.OutPoint{Hash: w.fund(btc).TxHash()})
	for i := range uint32(19) {
		w.steal(wire.OutPoint{Hash: dust, Index: 1 + i})
	}

	spends := w.node().wallet.UnknownSpends()
	if !slices.ContainsFunc(spends, func(s wallet.UnknownSpend) bool { return s.Key == "treasury/10" }) {
		t.Errorf("unknown spends = %v, want one from treasury/10", spends)
	}
	if len(spends) != 16 {
		t.Errorf("got %d unknown spends, want the limit of 16", len(spends))
	}
}
