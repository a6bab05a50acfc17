package treasury_test

import (
	"errors"
	"slices"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/membership"
)

// TestDustTheftsDoNotHideTheNewestKey checks rule wallet-10. Operators who only saw old keys in the status would blame
// former members and resume. The keys are numbered 9 and 10, whose names sort the other way.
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

	spends := w.node().wallet.UnrecognizedSpends()
	if !slices.ContainsFunc(spends, func(s wallet.UnrecognizedSpend) bool { return s.Key == "treasury/10" }) {
		t.Errorf("unrecognized spends = %v, want one from treasury/10", spends)
	}
	if len(spends) != 16 {
		t.Errorf("got %d unrecognized spends, want the limit of 16", len(spends))
	}
}

// TestNoAddressUntilTheOperatorsResume checks rule wallet-10. A thief with t seeds has past, current and future keys,
// so only the operators can tell when it's safe to pay the federation again.
func TestNoAddressUntilTheOperatorsResume(t *testing.T) {
	thefts := map[string]func(w *world, old []byte){
		"theft from an old key": func(w *world, old []byte) {
			w.steal(wire.OutPoint{Hash: w.fundAt(old, btc).TxHash()})
		},
		"a member leaves afterward": func(w *world, _ []byte) {
			w.steal(wire.OutPoint{Hash: w.fund(btc).TxHash()})
			leaver := w.Members[4]
			must.Do(w.t, leaver.Submit(membership.Name, must.Get(leaver.Membership.LeaveOp(leaver.ID))))
		},
		"dust spends fill the list": func(w *world, old []byte) {
			dust := w.fundAt(old, repeat(330, 16)...).TxHash()
			w.steal(wire.OutPoint{Hash: w.fund(btc).TxHash()})
			for i := range uint32(16) {
				w.steal(wire.OutPoint{Hash: dust, Index: i})
			}
		},
	}

	for name, steal := range thefts {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, options{founders: 5})
			old := w.script(bitcoin.Receive, 0)
			w.Rotate()

			steal(w, old)
			if _, err := w.reserve(w.Members[0]); !errors.Is(err, wallet.ErrUnrecognizedSpend) {
				t.Errorf("reservation during the pause: got %v, want %v", err, wallet.ErrUnrecognizedSpend)
			}

			w.retire(int(w.Committee().Number) - 1)
			w.MustDecide(wallet.Name, w.resumeProposal())
			_, err := w.reserve(w.Members[0])
			must.Succeed(t, "reserve an address after resuming", err)
		})
	}
}
