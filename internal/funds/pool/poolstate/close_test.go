package poolstate_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
	"github.com/frostfed/frostfed/protocols/module"
)

// TestClosingPaysTheSmallBalances checks rule pool-8: the vote empties a carry that no ordinary payday would pay.
func TestClosingPaysTheSmallBalances(t *testing.T) {
	w := newWorld(t, setup{})
	w.reward(btc, weights{"alice": 99_989, "bob": 5, "carol": 5, "tiny": 1})
	w.skip(99)
	w.mine(1) // the fan-out
	w.mine(1) // its batch output
	w.wantBalance("bob", poolstate.Balance{Credited: 5000})

	w.MustDecide(poolstate.Name, poolstate.CloseProposal())
	w.Members[0].Restart()
	w.skip(int(w.pool().NextPayday() - w.market.Height()))
	w.mine(1) // the fan-out
	w.mine(1) // its batch output
	w.wantPaid("bob", 5000, 10)
	w.wantPaid("tiny", 1000, 10)
	if utxos := w.pool().UTXOs(); len(utxos) > 0 {
		t.Errorf("UTXOs after the closing = %+v, want none", utxos)
	}
	w.wantExactAccounts()
	err := w.Members[0].Check(poolstate.Name, module.Proposal, poolstate.CloseProposal())
	if !errors.Is(err, module.ErrDecided) {
		t.Errorf("a second closing gave %v, want ErrDecided", err)
	}
}

// TestClosedPoolWritesOffAnUnpayableCarry checks rule bonds-14: the carry counts until a payday has been attempted
// under the closing terms.
func TestClosedPoolWritesOffAnUnpayableCarry(t *testing.T) {
	w := newWorld(t, setup{unchecked: true})
	w.reward(btc, weights{"alice": uint64(btc) - 1800, "bob": 600, "carol": 600, "dave": 600})
	w.skip(99)
	w.mine(2)
	w.skipTo(w.pool().NextPayday())
	w.MustDecide(poolstate.Name, poolstate.CloseProposal())
	before := w.pool().Owed()
	w.skipTo(w.pool().NextPayday())
	if after := w.pool().Owed(); before != 1800 || after != 0 || len(w.pool().UTXOs()) != 1 {
		t.Errorf("the pool owes %v and then %v of %+v, want its carry and then nothing",
			before, after, w.pool().UTXOs())
	}
}

// TestPlanningErrorDoesNotWriteOffTheCarry checks rule bonds-14: only a payday that is too small ends the pool's debt.
func TestPlanningErrorDoesNotWriteOffTheCarry(t *testing.T) {
	w := newWorld(t, setup{founders: 2, unchecked: true})
	w.reward(btc, weights{"alice": uint64(btc) - 10_000, "bob": 5000, "carol": 5000})
	w.skip(99)
	w.mine(2)
	w.MustDecide(poolstate.Name, poolstate.CloseProposal())
	carry := w.pool().UTXOs()[0].OutPoint
	for _, m := range w.Members {
		m.App.pool.CorruptValue(t, carry)
	}

	w.skipTo(w.pool().NextPayday())

	if owed := w.pool().Owed(); owed < 10_000 {
		t.Errorf("the pool owes %v, want its carry", owed)
	}
	if wait := w.wantWait(0, poolstate.WaitWallet); !strings.Contains(wait.Until, carry.String()) {
		t.Errorf("the pool is waiting until %q, want the error about %v", wait.Until, carry)
	}
}

// TestOneBlocksRateDoesNotWriteOffTheCarry checks rule bonds-14.
func TestOneBlocksRateDoesNotWriteOffTheCarry(t *testing.T) {
	w := newWorld(t, setup{founders: 2, unchecked: true})
	w.reward(btc, weights{"alice": uint64(btc) - 10_000, "bob": 5000, "carol": 5000})
	w.skip(99)
	w.mine(2)
	w.MustDecide(poolstate.Name, poolstate.CloseProposal())
	w.skipTo(w.pool().NextPayday() - 2)
	w.market.SetFeeRate(bitcoin.PerVByte(50))
	w.mine(2)
	if owed := w.pool().Owed(); owed != 10_000 {
		t.Errorf("in a spike the pool owes %v, want its carry", owed)
	}
	w.market.SetFeeRate(bitcoin.PerVByte(2))
	w.mine(4)
	w.wantPaid("bob", 5000, 10)
}
