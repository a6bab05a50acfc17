package wallet_test

import (
	"bytes"
	"testing"

	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/sim/moduletest"
	"github.com/frostfed/frostfed/protocols"
)

// newBusyWorld returns a world in which every kind of operation can succeed. Payment 1 is confirmed, payment 2 is due
// for a bump that paused members hold back, payment 3 is orphaned, and a thief has spent a UTXO.
func newBusyWorld(t testing.TB) *world {
	w := newWorldWith(t, moduletest.Config{Founders: 2}, false)
	stolen := w.deposit(bank, 10_000)
	w.fund(shop, 1_000_000, 900_000)
	w.pay("alice", 950_000)
	w.mine(1)
	w.pay("bob", 800_000)
	w.pause(w.Members[1])
	lost := w.fund(shop, 500_000)[0]
	w.pay("carol", 100_000)
	theft := w.market.Spend(stolen, market.Output(market.Script("thief"), 9_000))
	w.reorg(wallet.DepositDepth, w.market.DoubleSpend(lost.Hash), theft)
	return w
}

func validOps(w *world) []moduletest.Op {
	return []moduletest.Op{
		{Kind: moduletest.Observation, Body: wallet.BumpObservation(2, 1)},
		{Kind: moduletest.Decision, Body: wallet.AbandonProposal(3)},
		{Kind: moduletest.Decision, Body: wallet.ResumeProposal(w.wallet().UnrecognizedSpends()[0].TxID)},
	}
}

// FuzzOperations applies arbitrary operations. The cluster checks that nothing panics, and that errors leave the state
// unchanged.
func FuzzOperations(f *testing.F) {
	f.Add(moduletest.EncodeOps(validOps(newBusyWorld(f))...))
	f.Fuzz(func(t *testing.T, data []byte) {
		w := newBusyWorld(t)
		w.Fuzz(wallet.Name, data)
		w.wantBalanced("after the operations")
	})
}

func TestMutatedOperationsAreHarmless(t *testing.T) {
	w := newBusyWorld(t)
	w.Fuzz(wallet.Name, moduletest.EncodeOps(validOps(w)...))
	w.wantAttempts("after the valid operations", 2, 2)
	w.wantState("after the valid operations", 3, wallet.Dead)
	w.Mutate(wallet.Name, 1, 200)
	w.wantBalanced("after the mutated operations")
}

// FuzzDecode feeds arbitrary bytes to every decoder. Anything a decoder accepts must re-encode to the same bytes.
func FuzzDecode(f *testing.F) {
	w := newBusyWorld(f)
	p := w.payment(3)
	seeds := [][]byte{
		w.wallet().Snapshot(),
		wallet.EncodePayment(&p),
		wallet.EncodeAttempt(p.Newest()),
		w.ledger()[3].Encode(),
		wallet.AbandonProposal(3),
		w.Members[0].Records(wallet.Name)[0].Value,
	}
	for _, seed := range seeds {
		f.Add(seed)
	}

	f.Fuzz(func(t *testing.T, data []byte) {
		same := func(what string, encoded []byte) {
			if !bytes.Equal(encoded, data) {
				t.Errorf("%s decodes from %x and encodes to %x", what, data, encoded)
			}
		}

		if w.wallet().Restore(data) == nil {
			same("a snapshot", w.wallet().Snapshot())
		}
		if p, err := wallet.DecodePayment(data); err == nil {
			same("a payment", wallet.EncodePayment(p))
		}
		if a, err := wallet.DecodeAttempt(data); err == nil {
			same("an attempt", wallet.EncodeAttempt(a))
		}
		if entry, err := wallet.DecodeEntry(data); err == nil {
			same("an entry", entry.Encode())
		}

		reactor := wallet.NewReactor(w.wallet(), wallet.ReactorConfig{Chain: w.app().chainReactor})
		_, err := wallet.ParseProposal(data)
		if (err != nil) != (reactor.Describe(data) == wallet.ErrMalformed.Error()) {
			t.Errorf("ParseProposal returns %v for %x, but Describe returns %q", err, data, reactor.Describe(data))
		}
		_ = reactor.Start([]protocols.Record{{Key: "signatures/x", Value: data}}) // It may fail, but must not panic.
	})
}
