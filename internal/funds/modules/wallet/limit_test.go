package wallet_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/sim/moduletest"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/module"
)

// flood starts n payments for the bank in one entry. Each has its own UTXO and no change.
func (w *world) flood(n int) {
	w.t.Helper()
	err := w.decide(func(t *toy, env module.Env) error {
		if _, ok := env.(dryRun); ok {
			return nil
		}
		utxos := t.wallet.Spendable(bank)[:n]
		in := must.Get(t.wallet.Input(utxos[0]))
		for _, utxo := range utxos {
			in.OutPoint = utxo.OutPoint
			a := t.wallet.NewAttempt([]wallet.Input{in}, []*wire.TxOut{market.Output(market.Script("x"), in.Value-500)})
			must.Get(t.wallet.Begin(env, wallet.Terms{Owner: bank}, a))
		}
		return nil
	})
	if err != nil {
		w.t.Fatal(err)
	}
}

// fundFlood gives the bank n equal UTXOs.
func (w *world) fundFlood(n int) {
	w.force(w.market.PayMany(slices.Repeat([]*wire.TxOut{market.Output(w.address(bank), 10_000)}, n)...))
	w.skip(wallet.DepositDepth - 1)
}

// TestLimitOfPaymentsIsVisibleAndPerOwner checks rules wallet-17 and wallet-20: only unconfirmed payments count, and
// the status says when the limit is reached.
func TestLimitOfPaymentsIsVisibleAndPerOwner(t *testing.T) {
	w := newWorldWith(t, moduletest.Config{Founders: 2, Unchecked: true}, false)
	w.fund(shop, 1_000_000)
	w.fundFlood(wallet.MaxUnconfirmed)
	w.flood(wallet.MaxUnconfirmed)
	isLimit := func(wait module.Wait) bool { return wait.Reason == wallet.WaitPaymentLimit }
	if err := w.wallet().CheckTerms(wallet.Terms{Owner: bank}); !errors.Is(err, wallet.ErrTooManyPayments) {
		t.Errorf("CheckTerms at the limit: %v, want %v", err, wallet.ErrTooManyPayments)
	}
	if waits := w.Members[0].Waits(); len(waits) != 2 || !slices.ContainsFunc(waits, isLimit) {
		t.Errorf("the waits are %v, want one for the unconfirmed payments and one for the limit", waits)
	}
	w.pay("alice", 300_000)
	w.mine(1)
	w.wantPaid("alice", 300_000)
	waits := w.Members[0].Waits()
	if err := w.wallet().CheckTerms(wallet.Terms{Owner: bank}); err != nil || waits != nil {
		t.Errorf("after all have confirmed, CheckTerms returns %v and the waits are %v, want neither", err, waits)
	}
}

// TestBumpMakesRoomForAnotherPayment checks rule wallet-17 for the advice in the status.
func TestBumpMakesRoomForAnotherPayment(t *testing.T) {
	w := newWorldWith(t, moduletest.Config{Founders: 2, Unchecked: true}, false)
	w.fund(bank, 1_000_000)
	id := w.order(bank, order{Payee: "alice", Amount: 300_000})
	w.market.SetFees(market.Fees{Clearing: bitcoin.PerVByte(50), Floor: bitcoin.MinFeeRate})
	w.fundFlood(wallet.MaxUnconfirmed - 1)
	w.flood(wallet.MaxUnconfirmed - 1)
	w.mine(1)
	if err := w.wallet().CheckTerms(wallet.Terms{Owner: bank}); !errors.Is(err, wallet.ErrTooManyPayments) {
		t.Fatalf("CheckTerms at the limit: %v, want %v", err, wallet.ErrTooManyPayments)
	}

	w.MustDecide(wallet.Name, wallet.BumpProposal(id, bitcoin.PerVByte(50)))
	w.mine(1)

	w.wantPaid("alice", 300_000)
	must.Succeed(t, "begin another payment", w.wallet().CheckTerms(wallet.Terms{Owner: bank}))
}

// TestLimitOfAttemptsLeavesRoomToCancel checks rule wallet-17: bumps stop first, and the status says so.
func TestLimitOfAttemptsLeavesRoomToCancel(t *testing.T) {
	w := newWorldWith(t, moduletest.Config{Founders: 2, Unchecked: true}, false)
	w.fund(shop, 1_000_000)
	id := w.pay("alice", 300_000)

	fill := func(attempts int) {
		t.Helper()
		err := w.decide(func(t *toy, env module.Env) error {
			p, _ := t.wallet.Payment(id)
			for range attempts - len(p.Attempts) {
				if err := t.addAttempt(env, id, p.Newest()); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			t.Fatalf("adding attempts up to %d: %v", attempts, err)
		}
	}

	fill(wallet.MaxAttempts/2 - 1)
	w.market.SetFeeRate(bitcoin.PerVByte(50))
	w.idle(4)
	w.wantAttempts("after the last bump", id, wallet.MaxAttempts/2)
	if wait := w.wantWait("after the last bump", id, wallet.WaitAtLimit); !strings.Contains(wait.Until, "attempts") {
		t.Errorf("the payment is waiting until %q, want the limit of attempts", wait.Until)
	}

	fill(wallet.MaxAttempts)
	if err := w.wallet().CheckAddAttempt(shop, id, w.payment(id).Newest()); !errors.Is(err, wallet.ErrTooManyAttempts) {
		t.Errorf("one attempt too many: %v, want %v", err, wallet.ErrTooManyAttempts)
	}

	w.mine(1)
	w.Members[1].Restart()
	p, _ := w.Members[1].App.wallet.Payment(id)
	if p.State != wallet.Confirmed || p.MinedIndex != wallet.MaxAttempts-1 {
		t.Errorf("after a restart the payment is %v with attempt %d, want its last attempt", p.State, p.MinedIndex)
	}
}
